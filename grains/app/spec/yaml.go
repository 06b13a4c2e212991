package spec

import (
	"errors"
	"fmt"
	"io"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/internal/yamlsize"
)

var yamlError = lazyregexp.MustCompile(`(?s)^(?:yaml: )?(?:line (\d+): )?(.*)$`)

func decode(source string) (*yaml.Node, *Problem) {
	if len(source) > MaxSourceBytes {
		return nil, &Problem{1, 1, fmt.Sprintf("the file has %d bytes; at most %d are allowed", len(source), MaxSourceBytes)}
	} else if !utf8.ValidString(source) {
		return nil, &Problem{1, 1, "the file is not UTF-8; save it in that encoding"}
	}
	documents, err := documentsOf(source)
	switch {
	case err != nil:
		return nil, syntaxProblem(source, err)
	case len(documents) == 0:
		return nil, &Problem{1, 1, "the file is empty; it needs app, events and entities"}
	case len(documents) > 1:
		return nil, &Problem{documents[1].Line, 1, "a second document starts here; put each app in its own file"}
	}
	if err := yamlsize.Check(documents[0]); err != nil {
		parts := yamlError.FindStringSubmatch(err.Error())
		line, _ := strconv.Atoi(parts[1])
		return nil, &Problem{max(1, line), 1, parts[2]}
	}
	return documents[0].Content[0], nil
}

// documentsOf omits empty documents.
func documentsOf(source string) (documents []*yaml.Node, _ error) {
	for decoder := yaml.NewDecoder(strings.NewReader(source)); ; {
		document := &yaml.Node{}
		if err := decoder.Decode(document); errors.Is(err, io.EOF) {
			return documents, nil
		} else if err != nil {
			return nil, err
		} else if !isNull(document.Content[0]) {
			documents = append(documents, document)
		}
	}
}

// syntaxProblem finds the shortest part of the file with the same error. The library names only a line before the
// enclosing collection, which may be far away.
func syntaxProblem(source string, err error) *Problem {
	lines := strings.SplitAfter(source, "\n")
	i := sort.Search(len(lines)-1, func(i int) bool {
		_, partial := documentsOf(strings.Join(lines[:i+1], ""))
		return partial != nil && partial.Error() == err.Error()
	})
	return &Problem{i + 1, 1 + len(lines[i]) - len(strings.TrimLeft(lines[i], " ")),
		"invalid YAML: " + excerpt.Message(yamlError.FindStringSubmatch(err.Error())[2], 100) +
			"; indent with spaces, and put an expression in quotes if it has one of : , [ ] { } ? # ! ' \""}
}

// withInvisible adds a character that may have caused the first problem, unless another line has it in quotes.
func (ps Problems) withInvisible(source string) Problems {
	c, found := spelling.FindInvisible(source, ps[0].Line)
	if !found {
		return ps
	}
	before := []rune(strings.Split(source, "\n")[c.Line-1])[:c.Column-1]
	if c.Line != ps[0].Line && strings.ContainsAny(string(before), `"'`) {
		return ps
	}
	return append(Problems{{c.Line, c.Column, "this is " + c.String()}}, ps...)
}
