package sql

import (
	"math"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/group"
)

// countIf counts the true values of one group or window.
type countIf struct{ count int64 }

func (c *countIf) Step(_ sqlite3.Context, arg ...sqlite3.Value) {
	if arg[0].Float() != 0 {
		c.count++
	}
}

func (c *countIf) Inverse(_ sqlite3.Context, arg ...sqlite3.Value) {
	if arg[0].Float() != 0 {
		c.count--
	}
}

func (c *countIf) Value(ctx sqlite3.Context) { ctx.ResultInt64(c.count) }

// variance is the sample variance by Welford's method. Package stats cannot register its own under another name.
type variance struct {
	root          bool // return the standard deviation
	count         float64
	mean, squares group.Sum
}

func (v *variance) Step(_ sqlite3.Context, arg ...sqlite3.Value)    { v.add(arg[0], 1) }
func (v *variance) Inverse(_ sqlite3.Context, arg ...sqlite3.Value) { v.add(arg[0], -1) }

func (v *variance) add(arg sqlite3.Value, weight float64) {
	if !isNumeric(arg) {
		return
	}
	v.count += weight
	if v.count == 0 {
		*v = variance{root: v.root}
		return
	}
	x := arg.Float()
	before := v.mean.From(x)
	v.mean.Add(weight * before / v.count)
	v.squares.Add(weight * before * v.mean.From(x))
}

func (v *variance) Value(ctx sqlite3.Context) {
	if v.count < 2 {
		return
	}
	result := max(0, v.squares.Value()/(v.count-1))
	if v.root {
		result = math.Sqrt(result)
	}
	ctx.ResultFloat(result)
}
