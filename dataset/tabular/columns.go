package tabular

import (
	"cmp"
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
	// Paths lead to nested members, and are tried before the name. In JSON, or with OnlyPaths, the name is not tried.
	Paths     [][]string
	OnlyPaths bool
	// Exact makes a JSON member with exactly the field's name win over all others.
	Exact bool
	// Optional fields need no column. An Omittable field needs one unless Options.Map leaves it out.
	Optional, Omittable bool
	// Time makes the field combine separate date, time and time zone columns.
	Time bool
	// Pairs are columns that are joined if no single column matches.
	Pairs [][2]string
	// Key makes the grain's key the last resort in a table from "granary export".
	Key bool
	// Explicit fields get a column only from Options.Map.
	Explicit bool
	// Hint makes an optional field only help to find the header. It gets no column.
	Hint bool
	// List makes a Parquet list one column, with its nulls and objects. Naming it in Options.Map can do that too.
	List bool
	// Members names those that a List field reads from each object as single values.
	Members []string
	// Computed names the column that the field takes from a [Feed], such as [FeedStock].
	Computed string
	// Subject marks the key of a catalogue's items. Its column decides whether the variants of a feed are merged.
	Subject bool

	mapped, constant string
	inJSON           bool
}

// Column is where a field's values come from.
type Column struct {
	Field string `json:"field"`
	// Name is empty if the field has no column.
	Name     string `json:"column,omitempty"`
	Constant string `json:"value,omitempty"`

	indexes []int
	// keptName and keptPath are those of its [Member].
	keptName string
	keptPath []string
	// list is set for a kept column that merges the leaves of a Parquet list.
	list *parquetList
	// These are inferred from the whole column when a value first needs them.
	decimal, dateOrder           *string
	floatIDs, unixMillis, serial *bool
	rounded                      [len(precisions)]*bool
	zone                         *zoneSource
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

// Words splits a name at punctuation and at capitals, as in "amountRefunded", and returns the words in lower case.
func Words(name string) []string {
	var spaced strings.Builder
	previous := ' '
	for _, r := range name {
		if unicode.IsUpper(r) && unicode.IsLower(previous) {
			spaced.WriteByte(' ')
		}
		spaced.WriteRune(unicode.ToLower(r))
		previous = r
	}
	return strings.FieldsFunc(spaced.String(), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// CountValues returns the number of cells that look like numbers, dates or times rather than names.
func CountValues(cells []string) (n int) {
	for _, cell := range cells {
		if strings.ContainsAny(cell, "0123456789") && strings.Trim(cell, "0123456789 .,:/+-TZ") == "" {
			n++
		}
	}
	return n
}

// configure applies Map and Set to a copy of the fields.
func configure(fields []Field, o Options) ([]Field, error) {
	fields = slices.Clone(fields)
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(o.Map)), slices.Sorted(maps.Keys(o.Set))) {
		found := indexNames(fieldNames(fields)).find(name)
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

// maxNameBytes limits the names that are matched loosely, because any line may be tried as the header.
const maxNameBytes = 256

// nameIndex finds columns by their exact name, their normalized name, and that without a remark in brackets.
type nameIndex [3]map[string][]int

func indexNames(header []string) nameIndex {
	x := nameIndex{{}, {}, {}}
	for i, name := range header {
		forms := [3]string{name}
		if len(name) <= maxNameBytes {
			bare, _, _ := strings.Cut(strings.Replace(name, " [", "(", 1), "(")
			forms[1], forms[2] = Normalize(name), Normalize(bare)
		}
		for level, form := range forms {
			if form != "" {
				x[level][form] = append(x[level][form], i)
			}
		}
	}
	return x
}

// find returns the columns that best match a name.
func (x nameIndex) find(name string) []int {
	for _, level := range x {
		if found := slices.Concat(level[name], level[Normalize(name)]); len(found) > 0 {
			slices.Sort(found)
			return slices.Compact(found)
		}
	}
	return nil
}

// findParts returns one column for each name, or nothing.
func (x nameIndex) findParts(names ...string) (found []int, ok bool) {
	for i, name := range names {
		if found = append(found, x.find(name)...); len(found) != i+1 {
			return nil, false
		}
	}
	return found, true
}

// find returns the candidate columns of a field. If join is true, they are parts of one value.
func (f Field) find(header nameIndex) (found []int, join bool) {
	if f.Explicit {
		if found = header.find(f.mapped); len(found) > 0 {
			return found, false
		}
		return header.findParts(strings.Split(f.mapped, "+")...)
	}
	_, exported := header.findParts("key", "seq", "event_time")
	if f.inJSON && f.Exact && f.Paths == nil && len(header[0][f.Name]) > 0 {
		return header[0][f.Name], false
	}
	if f.Time && exported { // where "time" is that of the journal
		return header.find("event_time"), false
	}
	if f.Paths != nil && !exported { // where the columns are fields
		found = header.findPaths(f.Paths...)
		if len(found) > 0 || f.inJSON || f.OnlyPaths {
			return found, false
		}
	}
	if found = header[0][f.Computed]; len(found) > 0 {
		return found, false
	}
	if f.Time {
		for _, prefix := range []string{"", "transaction", "tx"} {
			if found, join = header.findParts(prefix+"date", prefix+"time"); join {
				return found, true
			}
		}
	}
	if found = header.find(f.Name); len(found) > 0 {
		return found, false
	}
	for _, alias := range f.Aliases {
		found = append(found, header.find(alias)...)
	}
	for _, pair := range f.Pairs {
		if parts, ok := header.findParts(pair[:]...); ok && len(found) == 0 {
			return parts, true
		}
	}
	if f.Key && exported && len(found) == 0 {
		return header.find("key"), false
	}
	if f.Subject && f.Paths == nil && len(found) == 0 {
		return header[0][feedKey], false
	}
	slices.Sort(found)
	return slices.Compact(found), false
}

// bind matches the fields to the header, which completes the table.
func (t *Table) bind() (*Table, error) {
	t.usable = slices.Clone(t.Header)
	all := indexNames(t.Header)
	for _, name := range t.options.Ignore {
		if len(all.find(name)) == 0 {
			return nil, fmt.Errorf("no column %q for --ignore; found: %s", excerpt.Of(name), List(t.Header))
		}
		for _, i := range all.find(name) {
			t.usable[i] = ""
		}
	}
	t.undoRejects()
	t.names = indexNames(t.usable)
	t = t.asFeed()
	if err := t.bindFields(t.fields, t.names); err != nil {
		return nil, cmp.Or(t.checkHeader(), err)
	}
	for i, c := range t.Columns {
		if t.fields[i].Time && t.zoneOf(c).column != nil {
			c.Name += "+" + c.zone.column.Name
		}
	}
	return t, nil
}

// checkHeader refuses names in another encoding, which would match no field.
func (t *Table) checkHeader() error {
	for _, name := range t.Header {
		if !utf8.ValidString(name) {
			return fmt.Errorf("the column name %q %s", excerpt.Of(name), notUTF8)
		}
	}
	return nil
}

func (t *Table) bindFields(fields []Field, header nameIndex) error {
	var missing []Field
	for _, f := range fields {
		found, join := f.find(header)
		if f.Hint {
			found = nil
		}
		var names []string
		for _, i := range found {
			names = append(names, t.Header[i])
		}
		c := &Column{Field: f.Name, Name: strings.Join(names, "+"), Constant: f.constant, indexes: found}
		switch {
		case len(found) > 1 && !join:
			return fmt.Errorf("several columns match %s: %s; rename one, or choose with --map %[1]s=COLUMN",
				f.Name, List(names))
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
	if row := EnvelopeRow(t.Header); row != "" {
		hint = "the rows are Debezium change records, so read their values as " + row + ".NAME"
	} else if len(t.Ignored()) == len(t.Header) {
		hint = "pass --map FIELD=COLUMN, or --columns if the file has no header, or --delimiter"
	} else if missing[0].Omittable {
		hint = fmt.Sprintf("pass --map %s=COLUMN, or --map %[1]s= if the file has none", missing[0].Name)
	}
	return fmt.Errorf("no column for %s; found: %s; wanted: %s; %s",
		List(fieldNames(missing)), List(t.Header), List(fieldNames(fields)), hint)
}

// Ignored returns the columns that are not kept, and that neither a field nor Where uses.
func (t *Table) Ignored() []string {
	names := []string{}
	for i, name := range t.Header {
		c := t.column(i)
		used := t.isBound(i) || t.IsZone(c) || t.Where.Reads(c) || t.isKept(c)
		if name != "" && !used && !t.IsComputed(c) {
			names = append(names, name)
		}
	}
	return names
}

// Spare returns the columns that have no field and that the user has not chosen to ignore. To use one, set its Field
// and add it to Columns.
func (t *Table) Spare() (spare []*Column) {
	for i, name := range t.usable {
		if name != "" && len(name) <= maxNameBytes && !t.isBound(i) && !t.IsComputed(t.column(i)) {
			spare = append(spare, t.column(i))
		}
	}
	return spare
}

// Given reports whether Options.Map or Options.Set names a field.
func (t *Table) Given(field string) bool {
	return slices.ContainsFunc(t.fields, func(f Field) bool { return f.Name == field && f.Explicit })
}

// ColumnOf returns a field's entry in Columns, which may not be present, or nil.
func (t *Table) ColumnOf(field string) *Column {
	for _, c := range t.Columns {
		if c.Field == field {
			return c
		}
	}
	return nil
}

// Parts returns the columns that c joins.
func (t *Table) Parts(c *Column) (parts []*Column) {
	for _, i := range c.indexes {
		parts = append(parts, &Column{Field: c.Field, Name: t.Header[i], indexes: []int{i}})
	}
	return parts
}

// Join adds another column to c.
func (c *Column) Join(other *Column) {
	c.Name, c.indexes = c.Name+"+"+other.Name, slices.Concat(c.indexes, other.indexes)
}

// Is reports whether both read the same cells.
func (c *Column) Is(other *Column) bool { return slices.Equal(c.indexes, other.indexes) }

func (t *Table) column(i int) *Column { return &Column{Name: t.Header[i], indexes: []int{i}} }

func (t *Table) isBound(i int) bool {
	return slices.ContainsFunc(t.Columns, func(c *Column) bool { return slices.Contains(c.indexes, i) })
}
