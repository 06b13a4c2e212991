// Command mutants plants one bug after the other in the production code and lets the simulation look for it. A bug that is
// not found within the seeds given is a hole in the tests.
//
// Nothing of it is in the code that runs: each bug is a few lines that are replaced in a copy (mutants.txt says which),
// and the copy stands in for the file while the simulation is compiled (go build -overlay).
//
// A bug in code that the simulation does not check names the tests that must find it instead.
//
// With -rules it says instead which rules of the judge see each bug, while the independent reader of the journal, who is
// often first, looks away; and which rules none of them has broken.
//
//	go run ./test/mutants [-seeds 200] [-only NAME] [-nodes N] [-rules]
package main

import (
	"bytes"
	"cmp"
	_ "embed"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/loadtest/judge"
)

//go:embed mutants.txt
var list string

// mutant is a bug to plant. nodes is how many the simulation runs to find it.
type mutant struct {
	name  string
	about string
	nodes string
	edits []edit
	// pkg, if set, is the package whose tests replace the simulation. tests is their -run pattern.
	pkg, tests string
}

// edit replaces a text that stands in a file exactly once.
type edit struct{ file, old, new string }

func main() {
	seeds := flag.Int("seeds", 200, "within how many seeds a bug must be found")
	only := flag.String("only", "", "only the bug of this name")
	nodes := flag.String("nodes", "", "only the bugs that take so many nodes, as the list says it")
	rules := flag.Bool("rules", false, "say which rules of the judge see each bug, within as many seeds")
	flag.Parse()
	mutants, err := parse(list)
	mutants = slices.DeleteFunc(mutants, func(m *mutant) bool { return *only != "" && m.name != *only || *nodes != "" && m.nodes != *nodes })
	switch {
	case err != nil:
	case *rules:
		err = runRules(mutants, *seeds)
	default:
		err = run(mutants, *seeds)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

// parse reads the list: "# name: what it is about", "% nodes" if it takes several (35: 3 to 5), then for each edit "@ file", the
// old lines with - in front, and the new ones with +. "! package [pattern]" names tests to run instead of the
// simulation.
func parse(text string) (mutants []*mutant, err error) {
	var e *edit
	for i, line := range strings.Split(text, "\n") {
		mark, rest := "", ""
		if line != "" {
			mark, rest = line[:1], strings.TrimPrefix(line[1:], " ")
		}
		switch {
		case mark == "":
		case mark == "#":
			name, about, ok := strings.Cut(rest, ": ")
			if !ok {
				return nil, fmt.Errorf("mutants.txt:%d: no name", i+1)
			}
			mutants = append(mutants, &mutant{name: name, about: about, nodes: "1"})
		case mark == "%" && len(mutants) > 0:
			mutants[len(mutants)-1].nodes = rest
		case mark == "!" && len(mutants) > 0:
			m := mutants[len(mutants)-1]
			m.pkg, m.tests, _ = strings.Cut(rest, " ")
		case mark == "@" && len(mutants) > 0:
			m := mutants[len(mutants)-1]
			m.edits = append(m.edits, edit{file: rest})
			e = &m.edits[len(m.edits)-1]
		case mark == "-" && e != nil:
			e.old += line[1:] + "\n"
		case mark == "+" && e != nil:
			e.new += line[1:] + "\n"
		default:
			return nil, fmt.Errorf("mutants.txt:%d: %q is not understood", i+1, line)
		}
	}
	return mutants, nil
}

func run(mutants []*mutant, seeds int) error {
	survived := 0
	for _, m := range mutants {
		found, err := m.try(seeds)
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		if found == "" {
			survived++
			found = "SURVIVED " + cmp.Or(m.pkg, fmt.Sprint(seeds, " seeds"))
		}
		fmt.Printf("%-28s %s\n", m.name, found)
	}
	if survived > 0 {
		return fmt.Errorf("%d bugs were not found", survived)
	}
	return nil
}

// runRules prints the rules that see each bug.
func runRules(mutants []*mutant, seeds int) error {
	seen := map[judge.Rule]bool{}
	for _, m := range mutants {
		if m.pkg != "" {
			continue
		}
		// told seed by seed (-test.v), because a bug may also make a seed hang: then those before it count
		out, _, err := m.simulate("-test.v", "-test.timeout", "5m", "-seeds", fmt.Sprint(seeds), "-verify=false")
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		var broken []string
		for _, rule := range judge.Rules() {
			if n := len(regexp.MustCompile(`(?m)^\s*`+string(rule)+`: `).FindAll(out, -1)); n > 0 {
				seen[rule] = true
				broken = append(broken, fmt.Sprintf("%s %d", rule, n))
			}
		}
		fmt.Printf("%-28s %s\n", m.name, strings.Join(broken, ", "))
	}
	for _, rule := range judge.Rules() {
		if !seen[rule] {
			fmt.Printf("no bug has broken %q: %s\n", rule, rule.Doc())
		}
	}
	return nil
}

// first finds the seed and the first thing that a failing run says.
var first = regexp.MustCompile(`(?s)seed (\d+) after [^\n]*:\n\s*([^\n]*)`)

// firstSeed of each run.
const firstSeed = 1

// simulate runs the simulation with the bug in it.
func (m *mutant) simulate(flags ...string) (out []byte, failed bool, err error) {
	test := "TestSeeds"
	workloads := map[string]string{"queue-": "TestMessaging", "app-": "TestAppWorkload", "rank-": "TestRankWorkload"}
	for prefix, workload := range workloads {
		if strings.HasPrefix(m.name, prefix) {
			test = workload
		}
	}
	defaults := []string{"-test.run", test, "-test.timeout", "30m", "-seed", fmt.Sprint(firstSeed), "-timeline", "0",
		"-nodes", m.nodes}
	return m.test("./test/sim", append(defaults, flags...)...)
}

// test builds a package's tests with the bug in them, runs them, and returns what they print and whether they failed.
func (m *mutant) test(pkg string, flags ...string) (out []byte, failed bool, err error) {
	dir, err := os.MkdirTemp("", "mutant-")
	if err != nil {
		return nil, false, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	here, err := os.Getwd()
	if err != nil {
		return nil, false, err
	}
	replace := map[string]string{}
	for i, e := range m.edits {
		path := filepath.Join(here, e.file)
		from := path
		if replace[path] != "" {
			from = replace[path]
		}
		code, err := os.ReadFile(from)
		if err != nil {
			return nil, false, err
		}
		if n := bytes.Count(code, []byte(e.old)); n != 1 {
			return nil, false, fmt.Errorf("the lines to replace stand in %s %d times, not once", e.file, n)
		}
		copied := filepath.Join(dir, fmt.Sprintf("%d.go", i))
		if err := os.WriteFile(copied, bytes.Replace(code, []byte(e.old), []byte(e.new), 1), 0o600); err != nil {
			return nil, false, err
		}
		replace[path] = copied
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return nil, false, err
	}
	file, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mutant.test")
	if err := os.WriteFile(file, overlay, 0o600); err != nil {
		return nil, false, err
	}
	out, err = exec.Command("go", "test", "-vet=off", "-overlay", file, "-c", "-o", binary, pkg).CombinedOutput()
	if err != nil {
		return nil, false, fmt.Errorf("does not build: %w\n%s", err, out)
	}
	run := exec.Command(binary, flags...)
	run.Dir = pkg
	run.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+file) // for tests that build a node
	out, err = run.CombinedOutput()
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		return out, true, nil
	}
	return out, false, err
}

var failedTest = regexp.MustCompile(`--- FAIL: (\S+)`)

// tryTests runs the tests that the bug names until one fails.
func (m *mutant) tryTests() (found string, err error) {
	start := time.Now()
	out, failed, err := m.test(m.pkg, "-test.failfast", "-test.timeout", "5m", "-test.run", m.tests)
	if err != nil || !failed {
		return "", err
	}
	match := failedTest.FindSubmatch(out)
	if match == nil {
		return "", fmt.Errorf("%s failed outside a test:\n%.1000s", m.pkg, out)
	}
	return fmt.Sprintf("found by %s, %.1f s", match[1], time.Since(start).Seconds()), nil
}

// try lets the simulation run until a seed fails.
func (m *mutant) try(seeds int) (found string, err error) {
	if m.pkg != "" {
		return m.tryTests()
	}
	start := time.Now()
	out, failed, err := m.simulate("-test.failfast", "-seeds", fmt.Sprint(seeds))
	if err != nil || !failed {
		return "", err
	}
	if match := first.FindSubmatch(out); match != nil {
		var seed int
		if _, err := fmt.Sscan(string(match[1]), &seed); err != nil {
			return "", err
		}
		return fmt.Sprintf("found after %d seeds, %.1f s: %.150s", seed-firstSeed+1, time.Since(start).Seconds(), match[2]), nil
	}
	if at := bytes.Index(out, []byte("panic: ")); at >= 0 && !bytes.Contains(out, []byte("panic: test timed out")) {
		return fmt.Sprintf("found, %.1f s: %.150s", time.Since(start).Seconds(), out[at:]), nil
	}
	// a seed that proves little, say, has not found the bug
	return "", fmt.Errorf("the simulation failed without a violation:\n%.1000s", out)
}
