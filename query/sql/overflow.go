package sql

import (
	"errors"
	"math"
	"math/bits"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/cluster/history/group"
)

// registerOverflowSafe replaces the functions with which SQLite fails a statement on an integer overflow, so that one
// extreme value cannot break a query. They return a real instead, as SQLite's operators do.
func (s *Statement) registerOverflowSafe() error {
	const flags = sqlite3.DETERMINISTIC | sqlite3.INNOCUOUS
	return errors.Join(s.conn.CreateFunction("abs", 1, flags, abs),
		s.conn.CreateWindowFunction("sum", 1, flags, func() sqlite3.AggregateFunction { return &sum{} }))
}

func abs(ctx sqlite3.Context, arg ...sqlite3.Value) {
	switch class := arg[0].Type(); {
	case class == sqlite3.NULL:
	case class == sqlite3.INTEGER && arg[0].Int64() != math.MinInt64:
		n := arg[0].Int64()
		ctx.ResultInt64(max(n, -n))
	default:
		ctx.ResultFloat(math.Abs(arg[0].Float()))
	}
}

// sum is one group or window.
type sum struct {
	count int64
	// hadReal stays set when the real leaves a window, as in SQLite.
	hadReal bool
	// high and low are the 128 bits of the sum of the integers.
	high, low uint64
	real      group.Sum
}

func (s *sum) Step(_ sqlite3.Context, arg ...sqlite3.Value)    { s.add(arg[0], 1, 1) }
func (s *sum) Inverse(_ sqlite3.Context, arg ...sqlite3.Value) { s.add(arg[0], -1, -1) }

// add adds a multiple of a value, which stands for some rows.
func (s *sum) add(v sqlite3.Value, times, rows int64) {
	switch v.NumericType() {
	case sqlite3.NULL:
		return
	case sqlite3.INTEGER:
		n := v.Int64()
		high, low := bits.Mul64(uint64(n), uint64(times))
		high -= uint64(n>>63&times + times>>63&n) // the factors are signed
		low, carry := bits.Add64(s.low, low, 0)
		s.high, s.low = s.high+high+carry, low
	default:
		s.real.Add(v.Float() * float64(times))
		s.hadReal = true
	}
	s.count += rows
}

// wraps returns how often the sum of the integers has overflowed 64 bits.
func (s *sum) wraps() int64 { return int64(s.high) - int64(s.low)>>63 }

func (s *sum) Value(ctx sqlite3.Context) {
	switch {
	case s.count == 0:
	case !s.hadReal && s.wraps() == 0:
		ctx.ResultInt64(int64(s.low))
	default:
		ctx.ResultFloat(s.total())
	}
}

func (s *sum) total() float64 {
	const lowBits = 1<<32 - 1 // each part converts exactly
	total, low := s.real, int64(s.low)
	total.Add(math.Ldexp(float64(s.wraps()), 64))
	total.Add(float64(low &^ lowBits))
	total.Add(float64(low & lowBits))
	return total.Value()
}
