package columns

import (
	"encoding/binary"
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/encoding/protowire"
)

// An object below maxDepth is one value. A table with more than maxMembers is irregular.
const maxDepth, maxMembers = 8, 512

// member is a node in the tree of the paths that a table's events have.
type member struct {
	path     []string
	children map[string]*member
	// column is nil until the member has a value that is no object.
	column *column
	// nextRow is the one after the last that had the member.
	nextRow int
}

// splitter cuts one JSON object into its members and its shape.
type splitter struct {
	table *tableBuilder
	text  string
	// done is the length of the text that the shape covers.
	done  int
	shape []byte
}

func (t *tableBuilder) addJSON(text string) {
	s := splitter{table: t, text: text, shape: t.scratch[:0]}
	if object := gjson.Parse(text); object.IsObject() {
		s.split(object, &t.root)
	} else {
		t.irregular = true
	}
	t.scratch = append(protowire.AppendString(s.shape, text[s.done:]), 0)
	t.column(shapeSource, 0).add(t.rows, t.scratch)
}

func (s *splitter) split(object gjson.Result, parent *member) {
	t := s.table
	object.ForEach(func(key, value gjson.Result) bool {
		m := t.child(parent, key.Str)
		located := value.Index >= s.done && value.Index < len(s.text) && strings.HasPrefix(s.text[value.Index:], value.Raw)
		if m == nil || m.nextRow > t.rows || !located {
			t.irregular = true
			return true
		}
		m.nextRow = t.rows + 1
		if value.IsObject() && len(m.path) < maxDepth {
			s.split(value, m)
			return true
		}
		if m.column == nil {
			m.column = t.newColumn(memberSource, 0, m.path)
		}
		m.column.add(t.rows, []byte(value.Raw))
		s.shape = protowire.AppendString(s.shape, s.text[s.done:value.Index])
		s.shape = binary.AppendUvarint(s.shape, uint64(m.column.index+1))
		s.done = value.Index + len(value.Raw)
		return true
	})
}

// child returns nil if the table has no room for a new member.
func (t *tableBuilder) child(parent *member, name string) *member {
	if m := parent.children[name]; m != nil || t.members == maxMembers {
		return m
	}
	if parent.children == nil {
		parent.children = map[string]*member{}
	}
	name = strings.Clone(name)
	parent.children[name] = &member{path: append(slices.Clip(parent.path), name)}
	t.members++
	return parent.children[name]
}

// appendWhole appends the JSON of a row as it came. columns has nil for those that are no members.
func appendWhole(dst, shape []byte, columns []*cells, row int) ([]byte, error) {
	for {
		text, n := protowire.ConsumeBytes(shape)
		if n < 0 {
			return dst, ErrCorrupt
		}
		number, size := binary.Uvarint(shape[n:])
		if size <= 0 || number > uint64(len(columns)) || number > 0 && columns[number-1] == nil {
			return dst, ErrCorrupt
		}
		dst = append(dst, text...)
		if number == 0 {
			return dst, nil
		}
		dst, shape = append(dst, columns[number-1].at(row)...), shape[n+size:]
	}
}

// selectedMember is a column with the texts that put a value at its path.
type selectedMember struct {
	*cells
	before, after []byte
}

func selectMember(c *cells, path []string) selectedMember {
	m := selectedMember{cells: c}
	for i, step := range path {
		if i > 0 {
			m.before, m.after = append(m.before, '{'), append(m.after, '}')
		}
		name, _ := json.Marshal(step) // a string cannot fail
		m.before = append(append(m.before, name...), ':')
	}
	return m
}

// appendSelected appends an object with some members of a row. It repeats a nested object for each of them, which
// readers of paths accept.
func appendSelected(dst []byte, members []selectedMember, row int) []byte {
	dst = append(dst, '{')
	empty := len(dst)
	for i := range members {
		m := &members[i]
		cell := m.at(row)
		if len(cell) == 0 {
			continue
		}
		if len(dst) > empty {
			dst = append(dst, ',')
		}
		dst = append(dst, m.before...)
		dst = append(dst, cell...)
		dst = append(dst, m.after...)
	}
	return append(dst, '}')
}
