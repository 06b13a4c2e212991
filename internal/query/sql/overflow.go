package sql

import (
	"errors"
	"math"
	"math/bits"

	"github.com/ncruces/go-sqlite3"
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
	real      compensated
}

func (s *sum) Step(_ sqlite3.Context, arg ...sqlite3.Value) {
	switch arg[0].NumericType() {
	case sqlite3.NULL:
	case sqlite3.INTEGER:
		n := arg[0].Int64()
		low, carry := bits.Add64(s.low, uint64(n), 0)
		s.high, s.low = s.high+uint64(n>>63)+carry, low
		s.count++
	default:
		s.real.add(arg[0].Float())
		s.count++
		s.hadReal = true
	}
}

func (s *sum) Inverse(_ sqlite3.Context, arg ...sqlite3.Value) {
	switch arg[0].NumericType() {
	case sqlite3.NULL:
	case sqlite3.INTEGER:
		n := arg[0].Int64()
		low, borrow := bits.Sub64(s.low, uint64(n), 0)
		s.high, s.low = s.high-uint64(n>>63)-borrow, low
		s.count--
	default:
		s.real.add(-arg[0].Float())
		s.count--
	}
}

func (s *sum) Value(ctx sqlite3.Context) {
	low := int64(s.low)
	wraps := int64(s.high) - low>>63
	switch {
	case s.count == 0:
	case !s.hadReal && wraps == 0:
		ctx.ResultInt64(low)
	default:
		const lowBits = 1<<32 - 1 // each part converts exactly
		total := s.real
		total.add(math.Ldexp(float64(wraps), 64))
		total.add(float64(low &^ lowBits))
		total.add(float64(low & lowBits))
		ctx.ResultFloat(total.value())
	}
}

// compensated is a Kahan-Babuška sum, which SQLite uses too.
type compensated struct{ sum, lost float64 }

func (c *compensated) add(x float64) {
	next := c.sum + x
	if math.Abs(c.sum) > math.Abs(x) {
		c.lost += c.sum - next + x
	} else {
		c.lost += x - next + c.sum
	}
	c.sum = next
}

func (c compensated) value() float64 {
	if math.IsInf(c.lost, 0) || math.IsNaN(c.lost) {
		return c.sum
	}
	return c.sum + c.lost
}
