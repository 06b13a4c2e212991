package tabular

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/granary-dev/granary/internal/excerpt"
)

// Field is a value that the caller wants from each row.
type Field struct {
	Name string
	// Aliases are other usual column names. They apply if no column has the field's name.
	Aliases []string
	// Optional fields need no column. An Omittable field needs one unless Options.Map leaves it out.
	Optional, Omittable bool
	// Time makes the field combine separate date, time and time zone columns.
	Time bool
	// Explicit fields get a column only from Options.Map.
	Explicit bool

	mapped, constant string
}

// Column is where a field's values come from.
type Column struct {
	Field string `json:"field"`
	// Name is empty if the field has no column.
	Name     string `json:"column,omitempty"`
	Constant string `json:"value,omitempty"`

	indexes []int
	// These are inferred from the whole column when a value first needs them.
	decimal, dateOrder *string
	floatIDs           *bool
}

// Present reports whether the field has a column or a constant.
func (c *Column) Present() bool { return len(c.indexes) > 0 || c.Constant != "" }

// Normalize drops the case, spacing and punctuation of a name.
func Normalize(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// configure applies Map and Set to a copy of the fields.
func configure(fields []Field, o Options) ([]Field, error) {
	fields = slices.Clone(fields)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(o.Map)), slices.Sorted(maps.Keys(o.Set))) {
		found := findName(fieldNames(fields), name)
		if len(found) == 0 {
			return nil, fmt.Errorf("unknown field %q in --map or --set; the fields are %s",
				excerpt.Of(name), List(fieldNames(fields)))
		}
		f := &fields[found[0]]
		if f.mapped != "" || f.constant != "" {
			return nil, fmt.Errorf("field %s is given twice; use either --map or --set", f.Name)
		}
		f.mapped, f.constant, f.Explicit = o.Map[name], o.Set[name], true
		f.Optional = f.mapped == "" && (f.Optional || f.Omittable)
	}
	return fields, nil
}

func fieldNames(fields []Field) (names []string) {
	for _, f := range fields {
		names = append(names, f.Name)
	}
	return names
}

// List joins names for a message.
func List(names []string) string { return excerpt.Message(strings.Join(names, ", "), 600) }

// findName returns the columns that best match one of the names.
func findName(header []string, names ...string) (found []int) {
	exact := func(s string) string { return s }
	withoutUnit := func(s string) string {
		s, _, _ = strings.Cut(s, "(")
		return Normalize(s)
	}
	for _, form := range []func(string) string{exact, Normalize, withoutUnit} {
		for i, column := range header {
			if column = form(column); column != "" &&
				slices.ContainsFunc(names, func(name string) bool { return name == column || Normalize(name) == column }) {
				found = append(found, i)
			}
		}
		if len(found) > 0 {
			break
		}
	}
	return found
}

// find returns the candidate columns of a field. If join is true, they are parts of one value.
func (f Field) find(header []string) (found []int, join bool) {
	if f.Explicit {
		if found = findName(header, f.mapped); len(found) > 0 {
			return found, false
		}
		return findParts(header, strings.Split(f.mapped, "+")...)
	}
	if f.Time {
		for _, prefix := range []string{"", "transaction", "tx"} {
			if found, join = findParts(header, prefix+"date", prefix+"time"); join {
				return append(found, findName(header, prefix+"timezone")...), true
			}
		}
	}
	if found = findName(header, f.Name); len(found) > 0 {
		return found, false
	}
	for _, alias := range f.Aliases {
		found = append(found, findName(header, alias)...)
	}
	slices.Sort(found)
	return slices.Compact(found), false
}

func findParts(header []string, names ...string) (found []int, ok bool) {
	for i, name := range names {
		if found = append(found, findName(header, name)...); len(found) != i+1 {
			return nil, false
		}
	}
	return found, true
}

func (t *Table) bind(fields []Field) error {
	var missing []Field
	for _, f := range fields {
		found, join := f.find(t.Header)
		var names []string
		for _, i := range found {
			names = append(names, t.Header[i])
		}
		c := &Column{Field: f.Name, Name: strings.Join(names, "+"), Constant: f.constant, indexes: found}
		switch {
		case len(found) > 1 && !join:
			return fmt.Errorf("several columns match %s: %s; rename one, or choose with --map %[1]s=COLUMN",
				f.Name, List(names))
		case len(found) == 0 && f.mapped != "" && !utf8.ValidString(strings.Join(t.Header, ",")):
			return fmt.Errorf("no column %q for %s, and the header %s", excerpt.Of(f.mapped), f.Name, notUTF8)
		case len(found) == 0 && f.mapped != "":
			return fmt.Errorf("no column %q for %s; found: %s", excerpt.Of(f.mapped), f.Name, List(t.Header))
		case !c.Present() && !f.Optional:
			missing = append(missing, f)
		}
		t.Columns = append(t.Columns, c)
	}
	if len(missing) == 0 {
		return nil
	}
	hint := fmt.Sprintf("pass --map %s=COLUMN or --set %[1]s=VALUE", missing[0].Name)
	if len(t.Ignored()) == len(t.Header) {
		hint = "pass --map FIELD=COLUMN, or --columns if the file has no header, or --delimiter"
	} else if missing[0].Omittable {
		hint = fmt.Sprintf("pass --map %s=COLUMN, or --map %[1]s= if the file has none", missing[0].Name)
	}
	return fmt.Errorf("no column for %s; found: %s; wanted: %s; %s",
		List(fieldNames(missing)), List(t.Header), List(fieldNames(fields)), hint)
}

// Ignored returns the columns that no field uses.
func (t *Table) Ignored() []string {
	names := []string{}
	for i, name := range t.Header {
		if name != "" && !slices.ContainsFunc(t.Columns, func(c *Column) bool { return slices.Contains(c.indexes, i) }) {
			names = append(names, name)
		}
	}
	return names
}
