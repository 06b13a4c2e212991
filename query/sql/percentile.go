package sql

import (
	"errors"
	"math"
	"slices"

	"github.com/ncruces/go-sqlite3"
)

// percentileShare bounds the values that percentiles hold in the Go heap: one in this many bytes of the memory limit.
const percentileShare = 4

// registerPercentiles replaces the functions of package stats, whose memory has no limit.
func (s *Statement) registerPercentiles() (err error) {
	room := s.opts.Limits.Memory / percentileShare / 8
	for _, f := range []percentile{
		{name: "median"}, {name: "percentile", scale: 100}, {name: "percentile_cont", scale: 1},
		{name: "percentile_disc", scale: 1, discrete: true},
	} {
		f.s, f.room, f.fraction = s, &room, 0.5
		const flags = sqlite3.DETERMINISTIC | sqlite3.INNOCUOUS | sqlite3.SELFORDER1
		err = errors.Join(err, s.conn.CreateWindowFunction(f.name, 1+min(f.scale, 1), flags,
			func() sqlite3.AggregateFunction { return new(f) }))
	}
	return err
}

// percentile is one group or window, as in https://sqlite.org/percentile.html.
type percentile struct {
	s    *Statement
	name string
	// scale is the largest second argument, or 0 if there is none.
	scale    int
	discrete bool
	// room is how many more values the statement may hold.
	room *int64

	fraction float64
	values   []float64
	// sorted is set by the first result. A window then keeps its values in order.
	sorted bool
}

func isNumeric(v sqlite3.Value) bool {
	class := v.NumericType()
	return class == sqlite3.INTEGER || class == sqlite3.FLOAT
}

func (p *percentile) Step(ctx sqlite3.Context, arg ...sqlite3.Value) {
	if p.scale > 0 {
		p.fraction = arg[1].Float() / float64(p.scale)
	}
	switch {
	case p.scale > 0 && !isNumeric(arg[1]), p.fraction < 0, p.fraction > 1:
		ctx.ResultError(p.s.fail(invalid("the second argument of %s() must be from 0 to %d", p.name, p.scale)))
	case arg[0].Type() == sqlite3.NULL:
	case !isNumeric(arg[0]):
		ctx.ResultError(p.s.fail(invalid("%s() takes numbers, but got %.40q", p.name, arg[0].RawText())))
	case *p.room == 0:
		ctx.ResultError(p.s.fail(exceededSetting("sql-memory", "memory", mebibytes(p.s.opts.Limits.Memory))))
	default:
		x, i := arg[0].Float(), len(p.values)
		if p.sorted {
			i, _ = slices.BinarySearch(p.values, x)
		}
		p.values = slices.Insert(p.values, i, x)
		*p.room--
	}
}

func (p *percentile) Inverse(_ sqlite3.Context, arg ...sqlite3.Value) {
	p.sort()
	if i, found := slices.BinarySearch(p.values, arg[0].Float()); found && isNumeric(arg[0]) {
		p.values = slices.Delete(p.values, i, i+1)
		*p.room++
	}
}

func (p *percentile) sort() {
	if !p.sorted {
		slices.Sort(p.values)
		p.sorted = true
	}
}

func (p *percentile) Value(ctx sqlite3.Context) {
	// SQLite also asks for a value after an error in Step.
	if len(p.values) == 0 || p.s.failure != nil {
		return
	}
	p.sort()
	rank, part := math.Modf(p.fraction * float64(len(p.values)-1))
	x := p.values[int(rank)]
	if part > 0 && !p.discrete && p.values[int(rank)+1] != x {
		x = x*(1-part) + p.values[int(rank)+1]*part
	}
	ctx.ResultFloat(x)
}

// Close is called at the end of a group or partition.
func (p *percentile) Close() error {
	*p.room += int64(len(p.values))
	return nil
}
