package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// tableFile describes its own format.
const tableFile = ".ci/paths"

type table []row

type row struct {
	patterns []*regexp.Regexp
	stages   []string
	// last keeps the later rows from applying to a path that this row matches.
	last bool
}

func readTable(root string) (rows table, err error) {
	text, err := os.ReadFile(filepath.Join(root, tableFile))
	for i, line := range strings.Split(string(text), "\n") {
		line, _, _ = strings.Cut(line, "#")
		line, last := strings.CutSuffix(strings.TrimSpace(line), "!")
		if line == "" {
			continue
		}
		patterns, stages, _ := strings.Cut(line, ":")
		r := row{stages: strings.Fields(stages), last: last}
		for _, pattern := range strings.Fields(patterns) {
			expression := strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")
			r.patterns = append(r.patterns, regexp.MustCompile("^"+expression+"$"))
		}
		if len(r.patterns) == 0 || len(r.stages) == 0 {
			return nil, fmt.Errorf("%s:%d: write a row as PATTERN... : STAGE", tableFile, i+1)
		}
		rows = append(rows, r)
	}
	return rows, err
}

// stagesFor returns the sorted stages of some paths, and the paths that no row matches.
func (t table) stagesFor(paths []string) (stages, unknown []string) {
	for _, path := range paths {
		before := len(stages)
		for _, r := range t {
			if !slices.ContainsFunc(r.patterns, func(p *regexp.Regexp) bool { return p.MatchString(path) }) {
				continue
			}
			stages = append(stages, r.stages...)
			if r.last {
				break
			}
		}
		if len(stages) == before {
			unknown = append(unknown, path)
		}
	}
	slices.Sort(stages)
	return slices.Compact(stages), unknown
}
