package sql

import (
	"bytes"
	"cmp"
	"errors"
	"math/big"
	"slices"
	"unicode/utf8"

	"github.com/ncruces/go-sqlite3"
)

// registerFunctions adds functions that analysts know from PostgreSQL and DuckDB.
func (s *Statement) registerFunctions() error {
	const flags = sqlite3.DETERMINISTIC | sqlite3.INNOCUOUS
	// A strict function returns NULL if any argument is NULL.
	strict := func(name string, arguments int, f func([]sqlite3.Value) (value, error)) error {
		return s.conn.CreateFunction(name, arguments, flags, func(ctx sqlite3.Context, arg ...sqlite3.Value) {
			if slices.ContainsFunc(arg, func(v sqlite3.Value) bool { return v.Type() == sqlite3.NULL }) {
				return
			}
			v, err := f(arg)
			if err != nil {
				ctx.ResultError(s.fail(invalid("%s(): %v", name, err)))
				return
			}
			v.result(ctx)
		})
	}
	dates := &dateFunctions{s: s}
	return errors.Join(
		strict("now", 0, dates.now),
		strict("date_trunc", 2, dates.truncate),
		strict("date_trunc", 3, dates.truncate),
		strict("date_part", 2, dates.part),
		strict("date_diff", 3, dates.difference),
		strict("timezone", 2, dates.wallClock),
		strict("left", 2, leftPart),
		strict("right", 2, rightPart),
		strict("split_part", 3, splitPart),
		s.conn.CreateFunction("least", -1, flags, s.extremeArgument(-1)),
		s.conn.CreateFunction("greatest", -1, flags, s.extremeArgument(1)),
		s.conn.CreateWindowFunction("count_if", 1, flags, func() sqlite3.AggregateFunction { return &countIf{} }),
		s.conn.CreateWindowFunction("variance", 1, flags, func() sqlite3.AggregateFunction { return &variance{} }),
		s.conn.CreateWindowFunction("stddev", 1, flags, func() sqlite3.AggregateFunction { return &variance{root: true} }))
}

// extremeArgument returns least or greatest. Unlike min and max, they skip NULL.
func (s *Statement) extremeArgument(sign int) sqlite3.ScalarFunction {
	return func(ctx sqlite3.Context, arg ...sqlite3.Value) {
		best := -1
		for i, v := range arg {
			if v.Type() != sqlite3.NULL && (best < 0 || s.compareArguments(borrow(v), borrow(arg[best])) == sign) {
				best = i
			}
		}
		if best >= 0 {
			ctx.ResultValue(arg[best])
		}
	}
}

// compareArguments orders values as SQLite does under the time collation.
func (s *Statement) compareArguments(a, b value) int {
	exact := func(v value) *big.Float {
		if v.class == sqlite3.INTEGER {
			return new(big.Float).SetInt64(v.integer)
		}
		return big.NewFloat(v.real)
	}
	switch {
	case a.isNumber() && b.isNumber():
		return exact(a).Cmp(exact(b))
	case a.class == sqlite3.TEXT && b.class == sqlite3.TEXT:
		return s.times.compare(a.bytes, b.bytes)
	}
	return cmp.Or(cmp.Compare(a.class, b.class), bytes.Compare(a.bytes, b.bytes))
}

// leftPart returns the first n characters, or all but the last -n.
func leftPart(arg []sqlite3.Value) (value, error) {
	s, n := []byte(arg[0].Text()), arg[1].Int64()
	if n < 0 {
		n += int64(utf8.RuneCount(s))
	}
	return text(s[:characterOffset(s, n)]), nil
}

// rightPart returns the last n characters, or all but the first -n.
func rightPart(arg []sqlite3.Value) (value, error) {
	s, n := []byte(arg[0].Text()), max(arg[1].Int64(), -maxValueBytes)
	if n >= 0 {
		n -= int64(utf8.RuneCount(s))
	}
	return text(s[characterOffset(s, -n):]), nil
}

func characterOffset(s []byte, characters int64) (offset int) {
	for ; characters > 0 && offset < len(s); characters-- {
		_, size := utf8.DecodeRune(s[offset:])
		offset += size
	}
	return offset
}

// splitPart returns the nth part of a text, counting from the end if n is negative.
func splitPart(arg []sqlite3.Value) (value, error) {
	s, separator, n := []byte(arg[0].Text()), []byte(arg[1].Text()), arg[2].Int64()
	switch {
	case n == 0:
		return value{}, errors.New("the position is 0; the first part is 1, and the last is -1")
	case len(separator) == 0 && (n == 1 || n == -1):
		return text(s), nil
	case len(separator) == 0:
		return text(nil), nil
	case n < 0:
		n += int64(bytes.Count(s, separator)) + 2
	}
	for part := range bytes.SplitSeq(s, separator) {
		if n == 1 {
			return text(part), nil
		}
		n--
	}
	return text(nil), nil
}
