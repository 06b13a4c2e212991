package columns

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Selection names the parts of records that a reader wants.
type Selection struct {
	*scanv1.Columns
	// EventFields are the numbers of the fields of an Event, unless AllEventFields is set.
	EventFields    []int32
	AllEventFields bool
	RoutingFields  []int32
	// Narrow, if set, may drop rows with [Table.Keep] before a table's columns are decoded.
	Narrow func(*Table) error
}

// Covered reports whether copies have all the parts.
func (s *Selection) Covered() bool {
	lacks := func(field int32) bool { return !slices.Contains(routingFields, field) }
	return s.Columns != nil && len(s.RoutingFields) > 0 && !slices.ContainsFunc(s.RoutingFields, lacks)
}

// wants takes any column but those of the JSON.
func (s *Selection) wants(c *scanv1.CopyColumn) bool {
	number, judged := int32(c.Number), slices.Contains(s.RoutingFields, wire.RoutingJudgment)
	switch source(c.Source) {
	case keySource, payloadSource:
		return true
	case eventSource:
		return s.wantsField(number)
	case routingSource:
		return slices.Contains(s.RoutingFields, number)
	case judgedSource:
		return judged
	case decisionSource:
		return judged && slices.Contains(s.DecisionFields, number)
	case valueSource:
		return judged && (s.AllValues || slices.Contains(s.Values, c.Number))
	default:
		return false
	}
}

func (s *Selection) wantsField(number int32) bool {
	return s.AllEventFields || slices.Contains(s.EventFields, number)
}

// reaches reports whether any of some paths leads to a member or into it, as into an array, and whether one does the
// latter.
func reaches(paths []*scanv1.Path, member []string) (reached, inside bool) {
	for _, p := range paths {
		if len(member) <= len(p.Steps) && slices.Equal(p.Steps[:len(member)], member) {
			reached, inside = true, inside || len(member) < len(p.Steps)
		}
	}
	return reached, inside
}

// All returns the columns of whole events and decisions.
func All() *scanv1.Columns {
	return &scanv1.Columns{WholeJson: true, AllValues: true, DecisionFields: AllDecisionFieldsBut("")}
}

// AllDecisionFieldsBut returns the numbers of a decision's fields, without that with a name.
func AllDecisionFieldsBut(name protoreflect.Name) (numbers []int32) {
	fields := (&appv1.Decision{}).ProtoReflect().Descriptor().Fields()
	for i := range fields.Len() {
		if f := fields.Get(i); f.Name() != name {
			numbers = append(numbers, int32(f.Number()))
		}
	}
	return numbers
}

// Paths converts paths for a request.
func Paths(paths [][]string) (all []*scanv1.Path) {
	for _, steps := range paths {
		all = append(all, &scanv1.Path{Steps: steps})
	}
	return all
}
