package tabular

import (
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/format"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

// listItem matches the levels that Parquet writers put between a list and its items.
var listItem = lazyregexp.MustCompile(`\.(list\.(element|item)|bag\.array(_element)?|array)$`)

// parquetLeaf is a column as Parquet stores it. Within a list, its cell is an array of its values that are not null,
// which suits a repeated protobuf field.
type parquetLeaf struct {
	// index is its position among the leaves, and cell that in the header.
	index, cell int
	name        string
	kind        parquet.Kind
	logical     format.LogicalTypeValue
	isInterval  bool
	// unit is set for durations.
	unit time.Duration
	// isBinary reports whether the column is neither marked as text nor all UTF-8.
	isBinary func() bool

	// list is the outermost list around the leaf, steps lead from there to the leaf, and depth counts all lists.
	list  *parquetList
	steps []step
	depth int
	// onlyInList means that the leaf's cell is that of the whole list.
	onlyInList bool
	// apart means that the list's column lacks the leaf, because its field would refuse a further list there.
	apart bool
}

func (l *parquetLeaf) isText() bool {
	return l.kind == parquet.ByteArray || l.kind == parquet.FixedLenByteArray && !l.isHalfFloat()
}

func (l *parquetLeaf) isHalfFloat() bool {
	_, ok := l.logical.(*format.Float16Type)
	return ok
}

func (l *parquetLeaf) mayBeBinary() bool {
	switch l.logical.(type) {
	case *format.StringType, *format.EnumType, *format.JsonType, *format.UUIDType, *format.DecimalType:
		return false
	}
	return l.isText() && !l.isInterval
}

// parquetList is a list or map that is in no other.
type parquetList struct {
	path   []string
	leaves []*parquetLeaf
	isMap  bool
	// usual means that the list is a bare repeated field, or that its levels have the names in listItem.
	usual bool
	// isColumn means that a field reads the whole list, from cell.
	isColumn bool
	cell     int
}

// schemaReader finds the leaves and lists of a file.
type schemaReader struct {
	table    *Table
	file     *parquetFile
	elements map[*parquet.Column]*format.SchemaElement
}

// readSchema fills in the header.
func (f *parquetFile) readSchema(t *Table) {
	s := schemaReader{t, f, map[*parquet.Column]*format.SchemaElement{}}
	s.index(f.plain.Root())
	s.members(f.plain.Root(), nil, nil)
	units := arrowUnits(f.footer.KeyValueMetadata)
	for i, leaf := range f.leaves {
		if len(units) == len(f.leaves) && leaf.kind == parquet.Int64 {
			leaf.unit = units[i]
		}
		t.addLeaf(leaf)
	}
	for _, list := range f.lists {
		t.ignoreLeaves(list)
	}
}

// index pairs columns with their elements, whose annotations the library does not all expose.
func (s schemaReader) index(c *parquet.Column) {
	s.elements[c] = &s.file.footer.Schema[len(s.elements)]
	for _, child := range c.Columns() {
		s.index(child)
	}
}

func (s schemaReader) hasType(c *parquet.Column, t deprecated.ConvertedType) bool {
	return s.elements[c].ConvertedType.Valid && s.elements[c].ConvertedType.V == t
}

func (s schemaReader) members(group *parquet.Column, list *parquetList, steps []step) {
	for _, c := range group.Columns() {
		steps := append(slices.Clip(steps), step{name: c.Name(), level: group.MaxDefinitionLevel()})
		if c.Repeated() {
			list, steps := s.enter(c, list, steps, parquetList{path: c.Path(), usual: true})
			s.value(c, list, steps)
		} else {
			s.value(c, list, steps)
		}
	}
}

// enter adds the step to the items of a repeated node. If that is in no list yet, it starts the given one.
func (s schemaReader) enter(repeated *parquet.Column, list *parquetList, steps []step, started parquetList,
) (*parquetList, []step) {
	if list == nil {
		list, steps = &started, nil
		s.file.lists = append(s.file.lists, list)
	}
	items := step{repeated: true, isMap: started.isMap, level: repeated.MaxDefinitionLevel() - 1}
	return list, append(slices.Clip(steps), items)
}

// value visits a node, or one item if it is repeated.
func (s schemaReader) value(c *parquet.Column, list *parquetList, steps []step) {
	if c.Leaf() {
		s.leaf(c, list, steps)
		return
	}
	if len(c.Columns()) != 1 || !c.Columns()[0].Repeated() {
		s.members(c, list, steps)
		return
	}
	repeated := c.Columns()[0]
	item, fields := itemOf(c), repeated.Columns()
	_, isList := s.elements[c].LogicalType.Value.(*format.ListType)
	_, isMap := s.elements[c].LogicalType.Value.(*format.MapType)
	isList = isList || s.hasType(c, deprecated.List)
	isMap = isMap || s.hasType(c, deprecated.Map) || s.hasType(c, deprecated.MapKeyValue)
	usual := listItem.MatchString(pathName(item.Path()[len(c.Path())-1:]))
	switch {
	case !usual && (!isList && !isMap || list == nil && s.table.listField(repeated.Path()) != nil):
		s.members(c, list, steps)
	case isMap && len(fields) == 2 && fields[0].Leaf() && !fields[0].Repeated() && !fields[1].Repeated():
		list, steps = s.enter(repeated, list, steps, parquetList{path: c.Path(), isMap: true})
		for i, name := range []string{"key", "value"} {
			s.value(fields[i], list, append(slices.Clip(steps), step{name: name, level: repeated.MaxDefinitionLevel()}))
		}
	default:
		list, steps = s.enter(repeated, list, steps, parquetList{path: c.Path(), usual: usual})
		s.value(item, list, steps)
	}
}

// itemOf follows the format's rules for lists with two levels, in which the repeated node is the item.
func itemOf(list *parquet.Column) *parquet.Column {
	repeated := list.Columns()[0]
	fields := repeated.Columns()
	if len(fields) != 1 || fields[0].Repeated() || repeated.Name() == "array" || repeated.Name() == list.Name()+"_tuple" {
		return repeated
	}
	return fields[0]
}

func (s schemaReader) leaf(c *parquet.Column, list *parquetList, steps []step) {
	leaf := &parquetLeaf{
		index: len(s.file.leaves), name: pathName(c.Path()), kind: c.Type().Kind(), logical: s.elements[c].LogicalType.Value,
		isInterval: s.hasType(c, deprecated.Interval), list: list, steps: steps, depth: c.MaxRepetitionLevel(),
	}
	if logical := c.Type().LogicalType(); logical != nil { // also from the older annotations
		leaf.logical = logical.Value
	}
	leaf.isBinary = sync.OnceValue(func() bool { return leaf.mayBeBinary() && s.file.hasBinary(s.table, leaf.index) })
	if list != nil {
		leaf.name, list.leaves = listItem.ReplaceAllString(leaf.name, ""), append(list.leaves, leaf)
	}
	s.file.leaves = append(s.file.leaves, leaf)
}

func isSameName(x, y string) bool { return Normalize(x) == Normalize(y) }

// listField returns the field with [Field.List] that reads a path, or nil.
func (t *Table) listField(path []string) *Field {
	isPath := func(other []string) bool { return isSameName(pathName(other), pathName(path)) }
	for _, f := range t.fields {
		if f.List && slices.ContainsFunc(append([][]string{{f.Name}, {f.mapped}}, f.Paths...), isPath) {
			return &f
		}
	}
	return nil
}

// addLeaf gives a leaf its column, and also its list if a field reads that.
func (t *Table) addLeaf(leaf *parquetLeaf) {
	add := func(name string, path []string) int {
		t.Header, t.paths, t.leaves = append(t.Header, name), append(t.paths, path), append(t.leaves, leaf)
		return len(t.Header) - 1
	}
	list := leaf.list
	if list == nil {
		var path []string
		for _, s := range leaf.steps {
			path = append(path, s.name)
		}
		leaf.cell = add(leaf.name, path)
		return
	}
	name, field := pathName(list.path), t.listField(list.path)
	leaf.apart = leaf.depth > 1 && field != nil && slices.Contains(field.Members, leaf.steps[1].name)
	isDeclared := leaf.depth == 1 && !list.isMap && field != nil
	isMapped := !isSameName(leaf.name, name) &&
		slices.ContainsFunc(t.fields, func(f Field) bool { return strings.EqualFold(f.mapped, name) })
	if !list.isColumn && (isDeclared || isMapped) {
		list.isColumn, list.cell = true, add(name, list.path)
	}
	leaf.onlyInList, leaf.cell = isDeclared && list.usual, list.cell
	if !leaf.onlyInList {
		leaf.cell = add(leaf.name, nil)
	}
}

// ignoreLeaves replaces the name of a list in Options.Ignore with those of its columns.
func (t *Table) ignoreLeaves(list *parquetList) {
	name := pathName(list.path)
	isList := func(ignored string) bool { return isSameName(ignored, name) }
	if !slices.ContainsFunc(t.options.Ignore, isList) {
		return
	}
	t.options.Ignore = slices.Clone(t.options.Ignore)
	if !slices.ContainsFunc(t.Header, isList) {
		t.options.Ignore = slices.DeleteFunc(t.options.Ignore, isList)
	}
	for _, leaf := range list.leaves {
		if !leaf.onlyInList {
			t.options.Ignore = append(t.options.Ignore, leaf.name)
		}
	}
}
