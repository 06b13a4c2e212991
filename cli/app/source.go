package app

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/charset"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// ReadFile reads an app file with its imported models, and checks them without a node. It prints the warnings, or the
// problems of an invalid file. The paths of models are relative to the file, or for "-" to the working directory.
func ReadFile(a *cli.App, path string) (*File, error) {
	file, warnings, err := checkFile(a, path)
	if !a.JSON() {
		for _, w := range warnings {
			printWarning(a, w.String())
		}
	}
	return file, err
}

func printWarning(a *cli.App, text string) { fmt.Fprintln(a.Err, "warning:", cli.Plain(text)) }

// checkFile is [ReadFile], but returns the warnings.
func checkFile(a *cli.App, path string) (_ *File, warnings []spec.Problem, _ error) {
	in, err := a.Open(path)
	if err != nil {
		return nil, nil, cli.Fail("pass an app file in YAML, or - for standard input", "%w", err)
	}
	defer in.Close()
	dir := filepath.Dir(path)
	path = sourceName(path)
	data, err := io.ReadAll(io.LimitReader(charset.Reader(in), spec.MaxSourceBytes+1))
	if err != nil {
		return nil, nil, err
	} else if len(data) > spec.MaxSourceBytes {
		return nil, nil, cli.Fail("pass an app file in YAML", "%s is larger than %d KiB", path, spec.MaxSourceBytes>>10)
	}
	file := &File{Source: string(data), Models: map[string]*treesv1.Ensemble{}, contents: map[string][]byte{}}
	scripts := &scriptFiles{dir: dir, texts: map[string]string{}}
	file.Spec, warnings, err = spec.CheckWith(file.Source,
		func(_, model string) (string, []*treesv1.Input, error) { return file.readModel(dir, model) },
		scripts.read)
	problems, ok := errors.AsType[spec.Problems](err)
	if !ok {
		return file, warnings, err
	}
	return nil, nil, reportProblems(a, path, file.Source, scripts, problems, "nothing was applied")
}

func sourceName(path string) string {
	if path == "-" {
		return "<stdin>"
	}
	return path
}

// reportProblems prints each problem with its line of the file or of a script, and returns the failure.
func reportProblems(a *cli.App, path, source string, scripts *scriptFiles, problems spec.Problems, consequence string,
) error {
	f := cli.Fail("", "%s has %s; %s", path, cli.Plural(len(problems), "problem"), consequence)
	f.Reason = "INVALID_APP"
	lines := strings.Split(source, "\n")
	for _, p := range problems {
		if a.JSON() {
			place := fmt.Sprintf("line %d, column %d", p.Line, p.Column)
			f.Fields = append(f.Fields, cli.FieldProblem{Field: place, Problem: p.Message})
			continue
		}
		if text := scripts.report(p.Message); text != "" {
			fmt.Fprint(a.Err, text)
			continue
		}
		fmt.Fprintln(a.Err, cli.Plain(fmt.Sprintf("%s:%d:%d: %s", path, p.Line, p.Column, p.Message)))
		if p.Line <= len(lines) {
			fmt.Fprint(a.Err, pointAt(lines[p.Line-1], p.Column))
		}
	}
	return f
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
