package dataset

import (
	"math"
	"math/big"
	"strconv"
	"time"

	"github.com/granary-dev/granary/internal/dataset/tabular"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// appField converts the cells of a column to a declared field of an app's event.
type appField struct {
	*appv1.Field
	column *tabular.Column
	factor *big.Rat
	// isID marks the event's id and the keys of entities, isTime the event time, and isTruth a label's value.
	isID, isTime, isTruth bool
	// total is the sum of the rows so far.
	total float64
}

// checkTotal refuses a total row, which has no missing time to give it away. A label alone does not suffice, because a
// shop can be named Total.
func (f *appField) checkTotal(r *tabular.Row, value string) {
	n, err := strconv.ParseFloat(value, 64)
	if err != nil || n == 0 || f.isID {
		return
	}
	if math.Abs(n-f.total) <= 1e-9*math.Abs(n) && r.HasTotalLabel() {
		r.Fail(f.column, "is the sum of the rows above")
	}
	f.total += n
}

// json returns a cell as a JSON value, or "" if it is missing.
func (f *appField) json(r *tabular.Row) string {
	c, isText := f.column, f.Type == appv1.Type_TYPE_STRING
	switch {
	case f.isTime && c.Present() && r.Missing(c): // the current time would put an old row into live windows
		r.FailCell(c, "the event time is missing")
		return ""
	case r.MissingText(c) || !isText && r.Missing(c):
		return ""
	case f.isTruth:
		return strconv.FormatBool(isFraud(r, c))
	case f.isID && r.Missing(c):
		r.NeedOption(c, "may mark a missing value; pass --null %s if it does, and otherwise --null ''", r.Text(c))
	case f.isID:
		r.ID(c, maxKeyBytes) // refuses what a spreadsheet has corrupted
	}
	switch f.Type {
	case appv1.Type_TYPE_STRING:
		return tabular.JSONString(r.Name(c))
	case appv1.Type_TYPE_BOOL:
		return strconv.FormatBool(r.Bool(c))
	case appv1.Type_TYPE_TIME:
		return tabular.JSONString(r.Time(c).Format(time.RFC3339Nano))
	case appv1.Type_TYPE_INT:
		return f.integer(r)
	}
	return f.double(r)
}

// scaled returns a number from Row.Number times the factor, or 0 for a bad cell.
func (f *appField) scaled(text string) *big.Rat {
	n, ok := new(big.Rat).SetString(text)
	if !ok {
		return new(big.Rat)
	} else if f.factor != nil {
		n.Mul(n, f.factor)
	}
	return n
}

func (f *appField) integer(r *tabular.Row) string {
	text := r.Number(f.column)
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || f.factor != nil {
		exact := f.scaled(text)
		if !exact.IsInt() && f.factor == nil {
			r.Fail(f.column, "is not a whole number; declare a double, or scale and round it with --multiply %s=FACTOR", f.Name)
		} else if n, err = strconv.ParseInt(exact.FloatString(0), 10, 64); err != nil {
			r.Fail(f.column, "does not fit a 64-bit integer")
		}
	}
	return strconv.FormatInt(n, 10)
}

func (f *appField) double(r *tabular.Row) string {
	text := r.Number(f.column)
	if f.factor != nil {
		text = new(big.Float).SetPrec(53).SetRat(f.scaled(text)).Text('g', -1)
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		r.Fail(f.column, "does not fit a double")
	}
	return strconv.FormatFloat(n, 'f', -1, 64)
}
