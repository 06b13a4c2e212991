package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"
)

const module = "github.com/granary-dev/granary"

// event is described by `go doc cmd/test2json`.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

type report struct {
	out         io.Writer
	total, done int
	// running has the output of each package that has started, without that of its passed tests.
	running map[string][]event
	failed  []string
}

func newReport(out io.Writer, total int) *report {
	return &report{out: out, total: total, running: map[string][]event{}}
}

// add takes a line of input, and reports whether it has printed anything.
func (r *report) add(line []byte) bool {
	var e event
	if json.Unmarshal(line, &e) != nil || e.Action == "" {
		e = event{Action: "build-output", Output: string(line)}
	}
	name := strings.Replace(e.Package, module, ".", 1)
	switch e.Action {
	case "build-output":
		fmt.Fprint(r.out, e.Output)
		return true
	case "output":
		r.running[name] = append(r.running[name], e)
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.end(name, e)
			return true
		}
		if e.Action != "fail" {
			r.running[name] = slices.DeleteFunc(r.running[name], func(kept event) bool { return kept.Test == e.Test })
		}
	}
	return false
}

// end prints the result of a package.
func (r *report) end(name string, e event) {
	result, took := "ok", fmt.Sprintf("%.1fs", e.Elapsed)
	if e.Action == "fail" {
		result, r.failed = "FAIL", append(r.failed, name)
	}
	for _, kept := range r.running[name] {
		switch {
		case strings.HasPrefix(kept.Output, "=== "): // a test starts, pauses or continues
		case e.Action == "fail":
			fmt.Fprint(r.out, kept.Output)
		case strings.Contains(kept.Output, "\t(cached)"):
			took = "(cached)"
		}
	}
	delete(r.running, name)
	r.done++
	fmt.Fprintf(r.out, "[%d/%d] %-4s %s %s\n", r.done, r.total, result, name, took)
}

func (r *report) waiting(elapsed time.Duration) {
	names := strings.Join(slices.Sorted(maps.Keys(r.running)), " ")
	fmt.Fprintf(r.out, "[%d/%d] after %v: %s\n", r.done, r.total, elapsed.Round(time.Second), cmp.Or(names, "compiling"))
}

// finish prints the packages that were cut off, and names all failed ones again.
func (r *report) finish() {
	for _, name := range slices.Sorted(maps.Keys(r.running)) {
		r.end(name, event{Action: "fail"})
	}
	if len(r.failed) > 0 {
		fmt.Fprintln(r.out, "FAIL", strings.Join(r.failed, " "))
	}
}
