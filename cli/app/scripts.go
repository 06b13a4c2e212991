package app

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/script"
	"github.com/granary-dev/granary/internal/charset"
)

// maxScriptLine shortens the line that a problem quotes.
const maxScriptLine = 140

// scriptFiles reads the scripts of an app file, and keeps them for the report of their problems.
type scriptFiles struct {
	dir string
	// texts has each script and shared file by its path relative to the app file.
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
	data, err := io.ReadAll(io.LimitReader(charset.Reader(in), script.MaxScriptBytes+1))
	s.texts[path] = string(data)
	return string(data), err
}

// placeInScript matches the start of a problem in a script or a shared file.
var placeInScript = regexp.MustCompile(`^(.+?):(\d+): `)

// report quotes the line of a problem in a script. It returns "" for any other problem.
func (s *scriptFiles) report(problem string) string {
	place := placeInScript.FindStringSubmatch(problem)
	if place == nil {
		return ""
	}
	path := place[1]
	text, known := s.texts[path]
	if !known {
		return ""
	}
	report := cli.Plain(s.locate(path)+problem[len(path):]) + "\n"
	number, _ := strconv.Atoi(place[2]) // it has only digits
	if line := lineOf(text, number); line != "" {
		report += "  " + cli.Plain(cli.Clip(line, maxScriptLine)) + "\n"
	}
	return report
}

// lineOf returns a line without the space around it, or "" beyond the end of the text.
func lineOf(text string, number int) string {
	lines := strings.Split(text, "\n")
	if number < 1 || number > len(lines) {
		return ""
	}
	return strings.TrimSpace(lines[number-1])
}
