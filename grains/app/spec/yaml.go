package spec

import (
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/internal/yamlfile"
)

func decode(source string) (*yaml.Node, *Problem) {
	if len(source) > MaxSourceBytes {
		return nil, &Problem{1, 1, fmt.Sprintf("the file has %d bytes; at most %d are allowed", len(source), MaxSourceBytes)}
	} else if !utf8.ValidString(source) {
		return nil, &Problem{1, 1, "the file is not UTF-8; save it in that encoding"}
	}
	root, err := yamlfile.Parse(source)
	e, failed := errors.AsType[*yamlfile.Error](err)
	switch {
	case failed && e.Syntax:
		line := strings.Split(source, "\n")[e.Line-1]
		return nil, &Problem{e.Line, 1 + len(line) - len(strings.TrimLeft(line, " ")), e.Message +
			"; indent with spaces, and put an expression in quotes if it has one of : , [ ] { } ? # ! ' \""}
	case failed:
		return nil, &Problem{e.Line, 1, e.Message}
	case root == nil:
		return nil, &Problem{1, 1, "the file is empty; it needs app, events and entities"}
	}
	return root, nil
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
