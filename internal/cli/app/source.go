package app

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/granary-dev/granary/internal/cli"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
)

// readSource reads an app file and checks it without a node.
func readSource(a *cli.App, path string) (string, error) {
	in, err := a.Open(path)
	if err != nil {
		return "", cli.Fail("pass an app file in YAML, or - for standard input", "%w", err)
	}
	defer in.Close()
	if path == "-" {
		path = "<stdin>"
	}
	data, err := io.ReadAll(io.LimitReader(in, spec.MaxSourceBytes+1))
	if err != nil {
		return "", err
	} else if len(data) > spec.MaxSourceBytes {
		return "", cli.Fail("pass an app file in YAML", "%s is larger than %d KiB", path, spec.MaxSourceBytes>>10)
	}
	source := string(data)
	_, err = spec.Parse(source)
	problems, ok := errors.AsType[spec.Problems](err)
	if !ok {
		return source, err
	}
	f := cli.Fail("", "%s has %s; nothing was applied", path, cli.Plural(len(problems), "problem"))
	f.Reason = "INVALID_APP"
	lines := strings.Split(strings.TrimPrefix(source, "\ufeff"), "\n")
	for _, p := range problems {
		if a.JSON() {
			place := fmt.Sprintf("line %d, column %d", p.Line, p.Column)
			f.Fields = append(f.Fields, cli.FieldProblem{Field: place, Problem: p.Message})
			continue
		}
		fmt.Fprintln(a.Err, cli.Plain(fmt.Sprintf("%s:%d:%d: %s", path, p.Line, p.Column, p.Message)))
		if p.Line <= len(lines) {
			fmt.Fprint(a.Err, pointAt(lines[p.Line-1], p.Column))
		}
	}
	return "", f
}

// pointAt returns the part of a line around a column, and a caret below that column.
func pointAt(line string, column int) string {
	const margin = 70
	runes := []rune(strings.TrimRight(line, " \t\r"))
	if len(runes) == 0 {
		return ""
	}
	at := min(column-1, len(runes))
	before, after := cli.Plain(string(runes[max(0, at-margin):at])), cli.Plain(cli.Clip(string(runes[at:]), margin))
	if at > margin {
		before = "…" + before
	}
	indent := strings.Map(func(r rune) rune {
		if r == '\t' {
			return r
		}
		return ' '
	}, before)
	return "  " + before + after + "\n  " + indent + "^\n"
}
