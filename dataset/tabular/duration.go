package tabular

import (
	"cmp"
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var elapsedTime = lazyregexp.MustCompile(`^(-?\d+):([0-5]\d):([0-5]\d(?:\.\d+)?)$`)

// Duration parses a length of time.
func (r *Row) Duration(c *Column) time.Duration {
	text := cmp.Or(r.Seconds(c), r.Text(c))
	d, err := time.ParseDuration(elapsedTime.ReplaceAllString(text, "${1}h${2}m${3}s"))
	if err != nil {
		r.Fail(c, "is not a duration such as 90s, 1h30m or 1:30:00")
	}
	return d
}

// Unit returns the unit of a Parquet column of durations, whose cells are whole numbers. It returns 0 for others.
func (t *Table) Unit(c *Column) time.Duration {
	if leaf := t.scalarLeaf(c); leaf != nil {
		return leaf.unit
	}
	return 0
}

// Seconds returns a cell of a column with a [Table.Unit] in the form 1.5s, and otherwise "".
func (r *Row) Seconds(c *Column) string {
	unit := r.table.Unit(c)
	if unit == 0 || r.Missing(c) {
		return ""
	}
	return secondsText(r.values[r.table.scalarLeaf(c).index][0].Int64(), unit)
}

// secondsText has the form of protobuf's JSON, which Go and CEL also parse.
func secondsText(count int64, unit time.Duration) string {
	text := big.NewRat(count, int64(time.Second/unit)).FloatString(9)
	return strings.TrimSuffix(strings.TrimRight(text, "0"), ".") + "s"
}

// clockText is like a time of day, but its hours may be negative or exceed 23.
func clockText(d time.Duration) string {
	sign := ""
	if d < 0 {
		sign = "-"
	}
	return fmt.Sprintf("%s%02d:%s", sign, d.Abs()/time.Hour, time.Time{}.Add(d.Abs()).Format("04:05.999999999"))
}
