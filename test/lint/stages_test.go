package lint

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// manualTests are in no stage of CI, for these reasons.
var manualTests = map[string]string{
	"TestWalkThrough":  "downloads Go modules; `make walkthrough` runs it",
	"TestSQLScale":     "only measures speed and memory",
	"TestMovieLens":    "reads a data set that the repository does not include",
	"TestHandbook":     "reads a data set that the repository does not include",
	"TestPlantedChild": "is the child process of TestPlanted",
	"TestFreeze":       "records a release; `make freeze` runs it",
}

func isSelected(commands []command, test testFunc) bool {
	return slices.ContainsFunc(commands, func(c command) bool { return c.selects(test) })
}

func named(tests []testFunc, name string) []testFunc {
	return slices.DeleteFunc(slices.Clone(tests), func(test testFunc) bool { return test.name != name })
}

func TestFullRunSelectsEveryTest(t *testing.T) {
	full, left := stageCommands(t, "full"), map[string]bool{}
	for _, test := range findTests(t) {
		if isSelected(full, test) {
			continue
		}
		left[test.name] = true
		if manualTests[test.name] == "" {
			t.Errorf("%s: no stage of `.ci/run full` runs %s (gates: %v); add it to a target of the Makefile",
				test.file, test.name, test.gates)
		}
	}
	for name := range manualTests {
		if !left[name] {
			t.Errorf("%s is gone or runs in CI; remove it from manualTests", name)
		}
	}
}

func TestDefaultRunTestsEveryGuarantee(t *testing.T) {
	commands, tests, table := stageCommands(t), findTests(t), read(t, "docs/design/testing.md")
	heading := regexp.MustCompile(`(?m)^## (G\d+ .*)`)
	guarantees := heading.FindAllStringSubmatch(read(t, "docs/reference/guarantees.md"), -1)
	if len(guarantees) == 0 {
		t.Fatal("guarantees.md has no heading such as `## G1 Durability`")
	}
	for _, guarantee := range guarantees {
		_, row, _ := strings.Cut(table, "\n| ["+guarantee[1]+"]")
		row, _, _ = strings.Cut(row, "\n")
		var main []testFunc
		for _, name := range regexp.MustCompile(`\bTest\w+`).FindAllString(row, -1) {
			found := named(tests, name)
			if len(found) == 0 {
				t.Errorf("testing.md lists %s, which does not exist", name)
			}
			main = append(main, found...)
		}
		if !slices.ContainsFunc(main, func(test testFunc) bool { return isSelected(commands, test) }) {
			t.Errorf("`.ci/run` runs no test of %s; add a short one to its row in testing.md", guarantee[1])
		}
	}
}

// A renamed test would silently leave its list, or lose the cases that once failed.
func TestListsAndSavedCasesNameTests(t *testing.T) {
	tests := findTests(t)
	for _, list := range listFiles(t, "scripts/*-tests.txt") {
		for _, name := range regexp.MustCompile(`(?m)^Test\w+`).FindAllString(read(t, list), -1) {
			if len(named(tests, name)) == 0 {
				t.Errorf("%s lists %s, which does not exist", list, name)
			}
		}
	}
	for _, file := range listFiles(t, "*/testdata/rapid/*.fail") {
		dir, _, _ := strings.Cut(file, "/testdata/")
		name, _, _ := strings.Cut(path.Base(path.Dir(file)), "_")
		if !slices.ContainsFunc(named(tests, name), func(test testFunc) bool { return test.isIn(dir) }) {
			t.Errorf("%s belongs to no test; rename it and its directory", file)
		}
	}
}

func TestCommandsSelect(t *testing.T) {
	const link = "go test -c -tags examples -o build/e2e.test ./test/e2e\n"
	tagged := testFunc{name: "TestA", file: "test/e2e/tutorial_test.go", module: "."}
	plain := testFunc{name: "TestA", file: "test/e2e/links_test.go", module: "."}
	gated := testFunc{name: "TestA", file: plain.file, module: ".", gates: []string{"slow"}}
	foreign := testFunc{name: "TestA", file: "examples/ownkind/main_test.go", module: "examples/ownkind"}
	for _, c := range []struct {
		script string
		test   testFunc
		want   bool
	}{
		{"go test ./...", plain, true},
		{"go test ./actors/...", plain, false},
		{"go test -race ./...", plain, false},
		{"go test ./... -test.skip=^(TestB|TestA)$", plain, false},
		{"go test ./test/e2e -run '^(TestB|TestA)$' | grep -v x", plain, true},
		{"go test ./...", tagged, false},
		{link, tagged, false},
		{link + `"/a/build/e2e.test" -test.run '^TestA'`, tagged, true},
		{link + `"/a/build/e2e.test" -test.run '^TestB'`, tagged, false},
		{"go test ./test/e2e", gated, false},
		{"go test ./test/e2e -slow", gated, true},
		{"go test ./...", foreign, false},
		{"go test ./examples/ownkind/...", foreign, true},
	} {
		if got := isSelected(parseCommands(c.script), c.test); got != c.want {
			t.Errorf("%q selects %+v: %t", c.script, c.test, got)
		}
	}
}
