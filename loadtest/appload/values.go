package appload

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// MaxCardinality is the most values of a field.
	MaxCardinality = 1_000_000_000
	// A field that is no key has this many values, the lower ones more often.
	defaultCardinality, valueSkew = 10_000, 1.1
	// maxLiteralBytes is how much of a text a feature returns.
	maxLiteralBytes = 256
)

var (
	firstTime = time.Date(2024, time.January, 1, 0, 0, 0, 0, time.UTC)
	syntax    = rule.NewLanguage(nil)
)

// field draws the values of one field.
type field struct {
	*appv1.Field
	key, isAlias, isCategory bool
	hot                      float64
	cardinality              int
	draw                     func() int64
	// literals are at and next to the constants that conditions compare the field with.
	literals []any
	// keyMembers are the members of a list that are keys of its lines.
	keyMembers []string
}

func (f *Feed) setDistribution(field *field) {
	n, skew := defaultCardinality, valueSkew
	if field.key || len(field.keyMembers) > 0 {
		n, skew = f.o.Keys, f.o.Skew
	} else if field.isCategory {
		n = categories
	}
	n = cmp.Or(f.o.Cardinality[field.Name], n)
	field.cardinality = n
	field.hot, field.draw = f.o.Hot[field.Name], func() int64 { return f.random.Int64N(int64(n)) }
	if skew > 1 {
		zipf := rand.NewZipf(f.random, skew, 1, uint64(n-1))
		field.draw = func() int64 { return int64(zipf.Uint64()) }
	}
}

func (f *Feed) value(field *field) any {
	var n int64
	if !f.chance(field.hot) {
		if !field.key && len(field.literals) > 0 && f.chance(0.5) {
			return field.literals[f.random.IntN(len(field.literals))]
		}
		n = field.draw()
	}
	switch {
	case field.Type == appv1.Type_TYPE_BOOL:
		return n%2 == 1
	case field.Type == appv1.Type_TYPE_LIST:
		return f.list(field)
	case field.key && !isAmount(field.Field):
		return f.unique(field.Type, n)
	case field.Type == appv1.Type_TYPE_INT:
		return n
	case field.Type == appv1.Type_TYPE_DOUBLE:
		return float64(n) / 100
	case field.Type == appv1.Type_TYPE_TIME:
		return firstTime.Add(time.Duration(n) * time.Second)
	case strings.Contains(strings.ToLower(field.Name), "mail"):
		return fmt.Sprintf("v%d@d%d.example", n, n%100)
	case slices.Contains(strings.Split(strings.ToLower(field.Name), "_"), "ip"):
		return netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}).String()
	}
	return "v" + strconv.FormatInt(n, 10)
}

// isAmount reports whether a limit sums a field, so that a node refuses its negative values.
func isAmount(f *appv1.Field) bool { return f.SummedBy != "" }

func isNegative(number any) bool {
	n, _ := number.(int64)
	x, _ := number.(float64)
	return n < 0 || x < 0
}

// list returns up to three elements.
func (f *Feed) list(of *field) []any {
	list := make([]any, f.random.IntN(4))
	for i := range list {
		if of.Members == nil {
			element := &appv1.Field{Type: of.Element, SummedBy: of.SummedBy}
			list[i] = f.value(&field{Field: element, key: of.key, draw: of.draw})
			continue
		}
		object := map[string]any{}
		for _, member := range of.Members {
			isKey := slices.Contains(of.keyMembers, member.Name)
			object[member.Name] = f.value(&field{Field: member, key: isKey, draw: of.draw})
		}
		list[i] = object
	}
	return list
}

// unique returns a string or integer that no other run has. Integers are negative, as real keys rarely are.
func (f *Feed) unique(t appv1.Type, n int64) any {
	if t == appv1.Type_TYPE_INT {
		return math.MinInt64 + int64(f.o.Run)<<31 + n
	}
	return "load-" + strconv.FormatUint(uint64(f.o.Run), 36) + "-" + strconv.FormatInt(n, 10)
}

var logical = []string{operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot}

// conditionsOn returns the expressions that select events of a type by their fields.
func (f *Feed) conditionsOn(e *appv1.EventSpec) (conditions []string) {
	add := func(event string, some ...string) {
		if event == e.Name {
			conditions = append(conditions, some...)
		}
	}
	for _, entity := range f.spec.Entities {
		for _, feature := range entity.Features {
			add(feature.Event, feature.Where)
			add(feature.Since, feature.SinceWhere)
		}
	}
	for _, label := range f.spec.Labels {
		for _, source := range label.Sources {
			add(source.Event, source.Where, source.Value)
		}
	}
	for _, other := range f.spec.Events {
		add(other.Parent, other.Timer.GetWhere())
		for _, filter := range other.Timer.GetUnless() {
			add(filter.Event, filter.Where)
		}
	}
	for _, alias := range e.Aliases {
		add(e.Name, alias.Where)
	}
	return slices.DeleteFunc(conditions, func(condition string) bool { return condition == "" })
}

// addLiterals gives each field the constants of the comparisons in which it occurs.
func (t *eventType) addLiterals(condition string) {
	syntax.Visit(condition, func(comparison ast.Expr) {
		if comparison.Kind() != ast.CallKind || slices.Contains(logical, comparison.AsCall().FunctionName()) {
			return
		}
		var fields []*field
		var constants []any
		ast.PreOrderVisit(comparison, ast.NewExprVisitor(func(e ast.Expr) {
			if e.Kind() == ast.LiteralKind {
				constants = append(constants, e.AsLiteral().Value())
			} else if i := spec.Index(t.Fields, e.AsIdent()); i >= 0 {
				fields = append(fields, t.fields[i])
			}
		}))
		for _, field := range fields {
			for _, constant := range constants {
				field.literals = append(field.literals, around(constant, field.Type)...)
			}
			if isAmount(field.Field) {
				field.literals = slices.DeleteFunc(field.literals, isNegative)
			}
		}
	})
}

// around returns values of a type that are below, at and above a constant.
func around(constant any, t appv1.Type) []any {
	switch c := constant.(type) {
	case int64:
		return around(float64(c), t)
	case float64:
		if t == appv1.Type_TYPE_INT && math.Abs(c) < 1<<53 {
			return []any{int64(c) - 1, int64(c), int64(c) + 1}
		} else if t == appv1.Type_TYPE_DOUBLE && math.Abs(c) < 1<<53 {
			return []any{c - 0.5, c, c + 0.5}
		}
	case string:
		if at, err := time.Parse(time.RFC3339, c); t == appv1.Type_TYPE_TIME && err == nil && at.Year() > 1 &&
			at.Year() < 9999 {
			at = time.UnixMicro(at.UnixMicro()).UTC()
			return []any{at.Add(-time.Second), at, at.Add(time.Second)}
		} else if t == appv1.Type_TYPE_STRING && len(c) <= maxLiteralBytes && utf8.ValidString(c) {
			if c == "" || c != strings.TrimSpace(c) { // the editions read it differently
				return nil
			}
			return []any{c}
		}
	}
	return nil
}
