// Package yamlfile parses the YAML files that users write, and gives each error a line.
//
// The parser is yaml/v3, which has positions only in the texts of its errors. No other package reads those. yaml/v4
// would change stored app files: it refuses 'a'#comment and "\'", and reads [a:] as a mapping.
package yamlfile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

// Error is a fault of a file.
type Error struct {
	Line    int
	Message string
	// Syntax means that the text is not YAML.
	Syntax bool
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Message) }

// Parse returns the root of a text's only document, or nil if the text is empty. Its error is an [Error].
func Parse(text string) (*yaml.Node, error) {
	documents, err := documentsOf(text)
	switch {
	case err != nil:
		return nil, syntaxError(text, err)
	case len(documents) == 0:
		return nil, nil
	case len(documents) > 1:
		return nil, &Error{Line: documents[1].Line, Message: "a second document starts here; a file holds one document"}
	}
	return documents[0].Content[0], checkSize(documents[0])
}

// documentsOf omits empty documents, such as the one after a final "---".
func documentsOf(text string) (documents []*yaml.Node, _ error) {
	for decoder := yaml.NewDecoder(strings.NewReader(text)); ; {
		document := &yaml.Node{}
		if err := decoder.Decode(document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		} else if root := document.Content[0]; root.Kind != yaml.ScalarNode || root.Tag != "!!null" {
			documents = append(documents, document)
		}
	}
}

// maxSearched is the size of the largest text that is parsed repeatedly to locate an error.
const maxSearched = 256 << 10

// syntaxError finds the shortest part of the text with the same error. The library names only a line before the
// enclosing collection, which may be far away.
func syntaxError(text string, err error) *Error {
	e := located(err.Error(), 1)
	e.Message, e.Syntax = "invalid YAML: "+excerpt.Message(e.Message, 100), true
	if len(text) <= maxSearched {
		lines := strings.SplitAfter(text, "\n")
		e.Line = 1 + sort.Search(len(lines)-1, func(i int) bool {
			_, partial := documentsOf(strings.Join(lines[:i+1], ""))
			return partial != nil && partial.Error() == err.Error()
		})
	}
	return e
}

// Entry is a pair of a mapping. Its value is not an alias.
type Entry struct {
	Key   string
	Line  int
	Value *yaml.Node
}

// Mapping returns the entries of a mapping by line, with those that << merges into it. Its error is an [Error].
func Mapping(n *yaml.Node) (entries []Entry, _ error) {
	var values map[any]yaml.Node
	if err := n.Decode(&values); err != nil {
		return nil, firstError(err, n.Line)
	}
	lines := map[string]int{}
	for pair := range slices.Chunk(n.Content, 2) {
		lines[pair[0].Value] = pair[0].Line
	}
	for key, value := range values {
		name := fmt.Sprint(key)
		entries = append(entries, Entry{name, cmp.Or(lines[name], value.Line), cmp.Or(value.Alias, &value)})
	}
	slices.SortFunc(entries, func(a, b Entry) int { return cmp.Or(a.Line-b.Line, strings.Compare(a.Key, b.Key)) })
	return entries, nil
}

// Unmarshal is [Parse] into a struct. It refuses unknown keys.
func Unmarshal(text string, out any) error {
	root, err := Parse(text)
	if err != nil || root == nil {
		return err
	}
	decoder := yaml.NewDecoder(strings.NewReader(text)) // a node's Decode ignores unknown keys
	decoder.KnownFields(true)
	for err == nil {
		err = decoder.Decode(out) // empty documents may come first
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return firstError(err, root.Line)
}

func firstError(err error, line int) error {
	if mismatch, ok := errors.AsType[*yaml.TypeError](err); ok {
		return located(mismatch.Errors[0], line)
	}
	return located(err.Error(), line)
}

var (
	libraryError = lazyregexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)
	unknownField = lazyregexp.MustCompile(`^field (.+) not found in type `)
)

// located splits a message of the library. The given line applies if the message has none.
func located(message string, line int) *Error {
	parts := libraryError.FindStringSubmatch(message)
	if n, err := strconv.Atoi(parts[1]); err == nil {
		line = n
	}
	if field := unknownField.FindStringSubmatch(parts[2]); field != nil {
		return &Error{Line: line, Message: "unknown key " + field[1]}
	}
	return &Error{Line: line, Message: parts[2]}
}
