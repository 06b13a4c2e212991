package plan

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Offsets reports whether a rule sets one numeric column against another, as a limit does with refunds: a large sum
// gets another result once the offset is as large. All other numbers are 1.
func (d *Decider) Offsets(index, sum, offset int) bool {
	const large = 1e12
	e := d.event
	resultWith := func(value int64) any {
		row := make(Row, len(e.Columns))
		known := map[int]int64{sum: large, offset: value}
		var kept []int
		for i, c := range e.Columns {
			n, isKnown := known[i]
			if !isKnown {
				n = 1
			}
			switch c.Type {
			case appv1.Type_TYPE_INT:
				row[i] = n
			case appv1.Type_TYPE_DOUBLE:
				row[i] = float64(n)
			default:
				row[i] = rule.Unknown{}
			}
			if !e.DependsOn(i, func(input int) bool { return input == sum || input == offset }) {
				kept = append(kept, i)
			}
		}
		e.DeriveWith(row, make([]aggregate.Precision, len(row)), NewLists().Fresh(), kept...)
		unknown := slices.Repeat([]any{rule.Unknown{}}, len(spec.RuleVariables(e.file, d.DecideSpec)))
		return d.conditions[index].Evaluate(append(row, unknown...))
	}
	return resultWith(0) != resultWith(large)
}
