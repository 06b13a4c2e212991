package dataset

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/dataset/tabular"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// appField converts cells to a declared field of an app's event.
type appField struct {
	*appv1.Field
	column *tabular.Column
	factor *big.Rat
	skus   []skuMapping
	// isID marks the event's id and the keys of entities, isTime the event time, and isTruth a label's value.
	isID, isTime, isTruth bool
	// feedsKey marks a field from which a key is computed.
	feedsKey bool
	// moved means that the column is at none of the field's paths.
	moved bool
	// hashedByName puts the converted value into the row's hash.
	hashedByName bool
}

// hasOption reports whether a flag says how to read the field's values.
func (f *appField) hasOption(o tabular.Options) bool {
	switch f.Type {
	case appv1.Type_TYPE_INT, appv1.Type_TYPE_DOUBLE:
		return f.factor != nil || o.Decimal != ""
	case appv1.Type_TYPE_TIME:
		return o.Location != nil || o.DateOrder != "" || o.TimeUnit != ""
	}
	return false
}

// valueJSON returns a field's value as [appField.json] would.
func valueJSON(value any) string {
	switch v := value.(type) {
	case string:
		return tabular.JSONString(v)
	case time.Time:
		return tabular.JSONString(v.Format(time.RFC3339Nano))
	case float64:
		return strconv.FormatFloat(v, 'f', -1, 64)
	}
	return fmt.Sprint(value)
}

// json returns a cell as a JSON value, or "" if it is missing.
func (f *appField) json(r *tabular.Row, c *tabular.Column) string {
	if cells, merged := r.Variants(c); merged {
		return variantsJSON(cells)
	}
	switch isText := f.Type == appv1.Type_TYPE_STRING; {
	case r.MissingText(c) || !isText && r.Missing(c):
		return ""
	case f.isTruth:
		return strconv.FormatBool(isFraud(r, c))
	case (f.isID || f.feedsKey) && r.Missing(c):
		r.NeedOption(c, "may mark a missing value; pass --null %s if it does, and otherwise --null ''", r.Text(c))
	case f.isID, (f.feedsKey && isText || f.Element == appv1.Type_TYPE_STRING) && r.IsRounded(c):
		r.ID(c, maxKeyBytes) // refuses what a spreadsheet has corrupted
	}
	switch f.Type {
	case appv1.Type_TYPE_STRING:
		return tabular.JSONString(r.Name(c))
	case appv1.Type_TYPE_LIST:
		if f.Element == appv1.Type_TYPE_STRING && isPlainList(r.Text(c)) {
			return plainListJSON(r.Text(c))
		}
		return arrayJSON(r, c)
	case appv1.Type_TYPE_BOOL:
		return strconv.FormatBool(r.Bool(c))
	case appv1.Type_TYPE_TIME:
		return valueJSON(r.Time(c))
	case appv1.Type_TYPE_INT:
		return f.integer(r, c)
	}
	return f.double(r, c)
}

// isPlainList accepts a and a|b. It refuses a,b, which may be one element or two.
func isPlainList(text string) bool {
	return strings.IndexAny(text, "[{") != 0 && (strings.Contains(text, "|") || !strings.ContainsAny(text, ",;"))
}

func plainListJSON(text string) string {
	var elements []string
	for element := range strings.SplitSeq(text, "|") {
		element = strings.TrimSpace(element)
		if element != "" {
			elements = append(elements, tabular.JSONString(element))
		}
	}
	return "[" + strings.Join(elements, ",") + "]"
}

// variantsJSON returns the different elements in the cells of a product's variants.
func variantsJSON(cells []string) string {
	var elements []string
	for _, cell := range cells {
		if !strings.HasPrefix(cell, "[") || !json.Valid([]byte(cell)) {
			cell = plainListJSON(cell)
		}
		for _, element := range gjson.Parse(cell).Array() {
			if !slices.Contains(elements, element.Raw) {
				elements = append(elements, element.Raw)
			}
		}
	}
	return "[" + strings.Join(elements, ",") + "]"
}

// arrayJSON leaves the elements to the reader of live events.
func arrayJSON(r *tabular.Row, c *tabular.Column) string {
	var compact bytes.Buffer
	err := json.Compact(&compact, []byte(r.Text(c)))
	if err != nil || !bytes.HasPrefix(compact.Bytes(), []byte("[")) {
		r.Fail(c, `is not a JSON array, such as ["a", "b"]`)
	}
	return compact.String()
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

func (f *appField) integer(r *tabular.Row, c *tabular.Column) string {
	text := r.Number(c)
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || f.factor != nil {
		exact := f.scaled(text)
		if !exact.IsInt() && f.factor == nil {
			r.Fail(c, "is not a whole number; declare a double, or scale and round it with --multiply %s=FACTOR", f.Name)
		} else if n, err = strconv.ParseInt(exact.FloatString(0), 10, 64); err != nil {
			r.Fail(c, "does not fit a 64-bit integer")
		}
	}
	return strconv.FormatInt(n, 10)
}

func (f *appField) double(r *tabular.Row, c *tabular.Column) string {
	text := r.Number(c)
	if f.factor != nil {
		text = new(big.Float).SetPrec(53).SetRat(f.scaled(text)).Text('g', -1)
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		r.Fail(c, "does not fit a double")
	}
	return valueJSON(n)
}
