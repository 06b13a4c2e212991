package app

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/script"
)

// maxScriptLine shortens the line that a problem quotes.
const maxScriptLine = 140

// scriptFiles reads the scripts of an app file, and keeps them for the report of their problems.
type scriptFiles struct {
	dir string
	// texts has each script by its path in the app file.
	texts map[string]string
}

func (s *scriptFiles) locate(path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(s.dir, path)
}

// read takes one byte more than a script may have, so that the check of the app reports the limit.
func (s *scriptFiles) read(_, path string) (string, error) {
	in, err := os.Open(s.locate(path))
	if err != nil {
		return "", err
	}
	defer in.Close()
	data, err := io.ReadAll(io.LimitReader(in, script.MaxScriptBytes+1))
	s.texts[path] = string(data)
	return string(data), err
}

// faults maps the error of each invalid script to its report, which quotes the script's line.
func (s *scriptFiles) faults() map[string]string {
	reports := map[string]string{}
	for path, text := range s.texts {
		_, err := script.Compile(path, text)
		fault, ok := errors.AsType[*script.Error](err)
		if !ok {
			continue
		}
		report := cli.Plain(fmt.Sprintf("%s:%d: %s", s.locate(path), fault.Line, fault.Message)) + "\n"
		if line := lineOf(text, int(fault.Line)); line != "" {
			report += "  " + cli.Plain(cli.Clip(line, maxScriptLine)) + "\n"
		}
		reports[fault.Error()] = report
	}
	return reports
}

// lineOf returns a line without the space around it, or "" beyond the end of the text.
func lineOf(text string, number int) string {
	lines := strings.Split(strings.TrimPrefix(text, "\ufeff"), "\n")
	if number < 1 || number > len(lines) {
		return ""
	}
	return strings.TrimSpace(lines[number-1])
}
