package tabular

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/granary-dev/granary/internal/lazyregexp"
)

var (
	arrayOfObjects = lazyregexp.MustCompile(`^\[\s*[{\]]`)
	// These match the normalized names of a page's position and of its rows.
	pagingMember = lazyregexp.MustCompile(`(hasmore|hasnext(page)?|cursor|pagetoken|next(page|link|token|url)?|` +
		`pagination|paging|perpage|pagesize|total(pages|count|results))$|^(page|offset)$`)
	rowsMember = lazyregexp.MustCompile(`(data|rows|records|results|value|hits|edges)$`)
	errStopped = errors.New("stopped")
)

// jsonScanner finds where the values of a JSON document start and end, and leaves their validation to the caller.
// The decoders of encoding/json and jsontext refuse Python's NaN, and cannot go on after a bad row.
type jsonScanner struct {
	in   *bufio.Reader
	line int
	text []byte
	// err is the first error. All methods do nothing after it.
	err error
}

func (t *Table) scanJSON(text source) *jsonScanner {
	in, err := t.decode(text)
	return &jsonScanner{in: in, line: 1, err: err}
}

func (s *jsonScanner) fail(err error) {
	if errors.Is(err, io.EOF) {
		err = errors.New("a JSON value is not closed")
	}
	if s.err == nil {
		s.err = unreadable(s.line-1, err)
	}
}

// peek skips separators and comment lines, and returns the next byte. It returns 0 at the end.
func (s *jsonScanner) peek() byte {
	for comment := false; s.err == nil; {
		b, err := s.in.ReadByte()
		switch {
		case errors.Is(err, io.EOF):
			return 0
		case err != nil:
			s.fail(err)
		case b == 0:
			s.fail(errors.New("a NUL byte is not JSON"))
		case b == '\n':
			s.line, comment = s.line+1, false
		case b == '/' || b == '`':
			comment = true
		case !comment && strings.IndexByte(" \t\r,:\x1a", b) < 0:
			_ = s.in.UnreadByte()
			return b
		}
	}
	return 0
}

func (s *jsonScanner) expect(b byte) {
	switch next := s.peek(); next {
	case b:
		_, _ = s.in.ReadByte()
	case 0:
		s.fail(io.EOF)
	default:
		s.fail(fmt.Errorf("invalid JSON: %q where %q is expected", next, b))
	}
}

// value consumes a value. If keep is set, it returns the text, which is valid until the next call.
func (s *jsonScanner) value(keep bool) []byte {
	if b := s.peek(); b == ']' || b == '}' {
		s.fail(fmt.Errorf("invalid JSON: %q where a value is expected", b))
	}
	s.text = s.text[:0]
	start, depth, quoted, escaped := s.line, 0, false, false
	for s.err == nil {
		b, err := s.in.ReadByte()
		switch {
		case err != nil:
			s.fail(err)
		case escaped:
			escaped = false
		case b == '"':
			quoted = !quoted
		case quoted:
			escaped = b == '\\'
		case depth == 0 && strings.IndexByte(" \t\r\n,:]}", b) >= 0:
			_ = s.in.UnreadByte()
			return s.text
		case b == '{' || b == '[':
			depth++
		case b == '}' || b == ']':
			depth--
		case b == '\n':
			s.line++
		}
		if keep {
			if s.text = append(s.text, b); len(s.text) > maxRowBytes {
				s.err = fmt.Errorf("the JSON value on line %d is longer than 1 MiB", start)
			}
		}
		if depth == 0 && !quoted && (b == '"' || b == '}' || b == ']') {
			break
		}
	}
	return s.text
}

// members consumes an object. visit gets each member's flattened name, and reports whether it consumed the value.
func (s *jsonScanner) members(prefix string, depth int, visit func(name string) bool) {
	for s.expect('{'); s.peek() == '"'; {
		var name string
		if err := json.Unmarshal(s.value(true), &name); err != nil {
			s.fail(err)
		}
		switch next := s.peek(); {
		case s.err != nil || visit(prefix+name):
		case next == '{' && depth < maxDepth:
			s.members(prefix+name+".", depth+1, visit)
		default:
			s.value(false)
		}
	}
	s.expect('}')
}

// jsonDocument reads a sequence of arrays and objects. Each object is a row, unless list names its array of rows.
func (t *Table) jsonDocument(text source, list string) objects {
	return func(yield func(int, []byte) bool) error {
		s, line := t.scanJSON(text), 0
		row := func() {
			line = max(line+1, s.line)
			if text := s.value(true); s.err == nil && !yield(line, text) {
				s.err = errStopped
			}
		}
		array := func() {
			for s.expect('['); s.peek() != ']' && s.err == nil; {
				row()
			}
			s.expect(']')
		}
		for next := s.peek(); next != 0; next = s.peek() {
			switch start, found := s.line, false; {
			case next == '[':
				array()
			case list == "":
				row()
			default:
				s.members("", 1, func(name string) bool {
					if name == list {
						found = true
						array()
					}
					return name == list
				})
				if !found && s.err == nil { // such as an error response among the pages of an API
					s.err = fmt.Errorf("the JSON object on line %d has no array %q", start, list)
				}
			}
		}
		if errors.Is(s.err, errStopped) {
			return nil
		}
		return s.err
	}
}

// openJSON opens a file that starts with an object: a row on one or several lines, or a wrapper around the rows.
func (t Table) openJSON(text source) (*Table, error) {
	var names, lists []string
	s := t.scanJSON(text)
	s.peek()
	firstLine := s.line
	s.members("", 1, func(name string) bool {
		if names = append(names, name); len(names) > maxColumns {
			s.err = errStopped
		}
		if start, _ := s.in.Peek(256); arrayOfObjects.Match(start) {
			lists = append(lists, name)
		}
		return false
	})
	t.fields = t.fieldsForJSON()
	if len(lists) > 0 && (t.options.Member != "" || t.isWrapper(*s, names, lists)) {
		return t.openList(text, lists, names)
	}
	t.Lists = lists
	rows := t.jsonLines(text)
	// A JSON Lines file may have a broken first line, but not a lone brace.
	if head, _ := t.head(text); s.line > firstLine && (s.err == nil || len(head) >= firstLine &&
		strings.TrimSpace(head[firstLine-1]) == "{") {
		rows = t.jsonDocument(text, "")
	}
	opened, err := t.openObjects(rows)
	if err != nil && len(lists) > 0 {
		err = fmt.Errorf("%w; if the rows are in an array, choose it with --member: %s", err, List(lists))
	}
	return opened, err
}

// isWrapper reports whether the first object only holds the rows. It has the members names, of which lists are arrays
// of objects, and rest continues after it.
func (t *Table) isWrapper(rest jsonScanner, names, lists []string) bool {
	outer := indexNames(names)
	readsItem := func(path []string) bool {
		i := slices.IndexFunc(path, isDigits)
		return i > 0 && slices.Contains(lists, pathName(path[:i]))
	}
	isField := func(f Field) bool {
		found, _ := f.find(outer)
		return len(found) > 0 || slices.ContainsFunc(f.Paths, readsItem)
	}
	switch {
	case EnvelopeRow(names) != "", slices.ContainsFunc(t.fields, isField):
		return false
	case len(t.fields) > 0:
		return true
	}
	// Without fields to go by, a sequence of objects is rows, unless they are the pages of an API.
	isPaging := func(name string) bool { return pagingMember.MatchString(Normalize(name)) }
	isRows := func(list string) bool { return rowsMember.MatchString(Normalize(list)) }
	hasID := len(outer.find("id")) > 0
	return rest.peek() == 0 || len(names) == len(lists) ||
		!hasID && (slices.ContainsFunc(names, isPaging) || slices.ContainsFunc(lists, isRows))
}

// openList reads the rows from one of the arrays in an object, which has the members outer.
func (t Table) openList(text source, lists, outer []string) (*Table, error) {
	wanted := t.options.Member
	t.options.Member = ""
	opened, err := t.choose("--member", wanted, lists, func(t Table, list string) (*Table, error) {
		t.List = list
		return t.openObjects(t.jsonDocument(text, list))
	})
	if err != nil {
		return nil, err
	}
	for i, f := range t.fields {
		if found, _ := f.find(indexNames(outer)); len(found) > 0 && !opened.Columns[i].Present() && f.Name[0] != '@' {
			return nil, fmt.Errorf("%q is outside the rows; pass --set %s=VALUE, or --map %[2]s= to leave it out",
				outer[found[0]], f.Name)
		}
	}
	return opened, nil
}
