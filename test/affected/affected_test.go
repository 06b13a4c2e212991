package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const root = "../.."

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func TestAffectedPackages(t *testing.T) {
	g := must(loadGraph(root))
	for _, c := range []struct{ why, file, in, out string }{
		{"importers, also indirect", "internal/lru/lru.go", "./internal/lru ./persistence ./node", "./internal/bloom"},
		{"a deleted source", "internal/lru/gone.go", "./internal/lru ./node", "./internal/bloom"},
		{"an import of tests", "test/testkit/testnode/testnode.go", "./gateway", "./cmd/granary ./actors"},
		{"a test has no importers", "internal/lru/lru_test.go", "./internal/lru", "./persistence ./node"},
		{"nor has its data", "actors/testdata/new/script.txt", "./actors", "./node"},
		{"an embedded file", "internal/version/VERSION", "./internal/version ./cmd/granary", "./actors"},
		{"an embedded directory", "gateway/console/assets/new.js", "./gateway/console ./cmd/granary", "./actors"},
		{"not embedded", "client/python/new.py", "./client", "./cmd/granary"},
		{"a page that tests read", "docs/retry.json", "./client ./test/e2e ./test/lint", "./actors ./cmd/granary"},
		{"another package's data", "internal/entry/testdata/golden/a.golden", "./persistence/verify", "./actors"},
		{"a binary that a test builds", "cli/topic/topic.go", "./test/chaos ./test/e2e", "./actors ./persistence"},
	} {
		got := g.affectedBy([]string{c.file})
		for _, dir := range strings.Fields(c.in + " " + c.out) {
			if g[filepath.Clean(dir)] == nil {
				t.Errorf("%s: %s is not a package", c.why, dir)
			}
			if want := slices.Contains(strings.Fields(c.in), dir); slices.Contains(got, dir) != want {
				t.Errorf("%s: a change of %s affects %s: %v, want %v", c.why, c.file, dir, !want, want)
			}
		}
	}
}

func TestDeletedPackageAffectsItsImporters(t *testing.T) {
	g := graph{"user": {Deps: []string{module + "/gone"}}, "other": {}}
	if got := g.affectedBy([]string{"gone/gone.go"}); !slices.Equal(got, []string{"./user"}) {
		t.Errorf("got %v, want ./user", got)
	}
}

func TestStagesOfPaths(t *testing.T) {
	rows := must(readTable(root))
	for file, want := range map[string]string{
		"docs/adr/0001-any.md":       "test",
		"actors/turn_test.go":        "check race test test-long",
		"actors/turn.go":             "chaos check compat race test test-frozen test-long",
		"cluster/network/peer/a.go":  "chaos chaos-partial check compat race test test-frozen test-long",
		"client/python/granary/a.py": "check-clients test test-clients test-dist",
		"examples/a/README.md":       "check check-console test test-clients test-examples test-long",
		"scripts/long-tests.txt":     "default race test-long",
		"go.mod":                     "",
		"granary.go":                 "",
		"newlayer/a.go":              "",
	} {
		stages, unknown := rows.stagesFor([]string{file})
		if got := strings.Join(stages, " "); got != want || (len(unknown) == 1) != (want == "") {
			t.Errorf("%s: got the stages %q and the unknown paths %v, want %q", file, got, unknown, want)
		}
	}
}

// A row would silently stop applying after its directory was renamed.
func TestTableNamesFilesAndStages(t *testing.T) {
	files := strings.Split(must(output(root, "git", "ls-files", "--cached", "--others", "--exclude-standard")), "\n")
	var stages []string
	for _, r := range must(readTable(root)) {
		stages = append(stages, r.stages...)
		for _, pattern := range r.patterns {
			if !slices.ContainsFunc(files, pattern.MatchString) {
				t.Errorf("no file matches %s; correct it in %s", pattern, tableFile)
			}
		}
	}
	must(output(root, ".ci/run", append([]string{"--list"}, stages...)...)) // fails for an unknown stage
	for _, stage := range strings.Fields(must(output(root, ".ci/run", "--list", "full"))) {
		if !slices.Contains(stages, stage) {
			t.Errorf("no path selects the stage %s; add it to a row of %s", stage, tableFile)
		}
	}
}

func TestChangedSince(t *testing.T) {
	dir := t.TempDir()
	git := func(args string) {
		const config = "-c user.name=a -c user.email=a@example.com -c commit.gpgsign=false "
		must(output(dir, "git", strings.Fields(config+args)...))
	}
	write := func(names ...string) {
		for _, name := range names {
			file := must(os.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
			must(file.WriteString(name + "\n"))
			must(0, file.Close())
		}
	}
	git("init -q")
	write(".gitignore", "same", "committed", "edited", "moved")
	git("add -f .")
	git("commit -qm first")
	write("committed")
	git("mv moved renamed")
	git("commit -qam second")
	write("edited", "new é")

	got := must(changedSince(dir, "HEAD~"))
	if want := []string{"committed", "edited", "moved", "renamed", "new é"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, name := range []string{"missing", "same", "--all"} {
		_, err := changedSince(dir, name)
		if err == nil || !strings.Contains(err.Error(), "is not a commit") {
			t.Errorf("%s: got %v, want an error that it is no commit", name, err)
		}
	}
}
