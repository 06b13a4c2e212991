// Package spec reads and checks app files.
//
// Invariant: a spec that [Parse] returns is within the limits, and all its names and expressions resolve.
package spec

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"cel.dev/cel-go/cel"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of an app file.
const (
	MaxSourceBytes = 256 << 10
	MaxEvents      = 64
	MaxFields      = 256
	MaxEntities    = 16
	MaxKeyFields   = 4
	MaxDerived     = 256
	// MaxFeatures and MaxWindows apply to each entity.
	MaxFeatures = 256
	MaxWindows  = 16
	// MaxStateBytes bounds the worst case of an entity, below the default of max_state_size.
	MaxStateBytes = 60 << 20
	// MaxAppFeatures applies to the app. MaxTextFeatures of them may be the top or last of a string.
	MaxAppFeatures  = 1024
	MaxTextFeatures = 128
	MaxLast         = 1000
	MaxTop          = 32

	MinWindow = time.Second
	MaxWindow = 3650 * duration.Day
	MinTTL    = time.Second
	MaxStale  = time.Minute
)

// CurrentDefaults is the revision of the defaults that the parser applies. A stored spec keeps its own.
const CurrentDefaults = 1

// edition is that of every new file. Stored specs may have 0 or 1.
const edition = 2

type named interface{ GetName() string }

// Index returns the index of the item with a name, or -1.
func Index[T named](items []T, name string) int {
	return slices.IndexFunc(items, func(item T) bool { return item.GetName() == name })
}

// Find returns the item with a name, or nil.
func Find[T named](items []T, name string) (none T) {
	if i := Index(items, name); i >= 0 {
		return items[i]
	}
	return none
}

// Names returns the names of items.
func Names[T named](items []T) []string {
	names := make([]string, len(items))
	for i, item := range items {
		names[i] = item.GetName()
	}
	return names
}

// TypeName returns a type as a file spells it.
func TypeName(t appv1.Type) string { return strings.ToLower(strings.TrimPrefix(t.String(), "TYPE_")) }

// AggregateName returns an aggregate as a file spells it.
func AggregateName(a appv1.Aggregate) string {
	return strings.ToLower(strings.TrimPrefix(a.String(), "AGGREGATE_"))
}

var celTypes = map[appv1.Type]*cel.Type{
	appv1.Type_TYPE_STRING: cel.StringType, appv1.Type_TYPE_INT: cel.IntType, appv1.Type_TYPE_DOUBLE: cel.DoubleType,
	appv1.Type_TYPE_BOOL: cel.BoolType, appv1.Type_TYPE_TIME: cel.TimestampType,
}

// TypeOf returns the type of an expression's values, or 0 if a field could not have them.
func TypeOf(e *rule.Expression) appv1.Type {
	for t, c := range celTypes {
		if e.Type.IsExactType(c) {
			return t
		}
	}
	return 0
}

// FieldVariables returns what a feature's condition may use.
func FieldVariables(event *appv1.EventSpec) []rule.Variable { return variablesOf(event.Fields) }

func variablesOf(fields []*appv1.Field) (variables []rule.Variable) {
	for _, f := range fields {
		v := rule.Variable{Name: f.Name, Type: celTypes[f.Type], Members: variablesOf(f.Members)}
		if f.Type == typeList {
			v.Type = cel.ListType(cmp.Or(celTypes[f.Element], cel.DynType))
		}
		variables = append(variables, v)
	}
	return variables
}

// Variables returns an event's fields, and then the features of each role whose key it has.
func Variables(s *appv1.Spec, event *appv1.EventSpec) []rule.Variable {
	variables := FieldVariables(event)
	for _, entity := range s.Entities {
		for _, role := range Roles(event, entity) {
			for _, f := range entity.Features {
				variables = append(variables, FeatureVariable(role.Name+"."+f.Name, f.Type, ReturnsList(f)))
			}
		}
	}
	return variables
}
