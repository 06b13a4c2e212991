// Package granary_test checks the rules of ARCHITECTURE.md: which package may import which, which are pure, and how
// packages and files are named.
package granary_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/granary-dev/granary"

// goPackage is what `go list` tells of a package. Imports and Deps leave out what only tests import.
type goPackage struct {
	ImportPath string
	Name       string
	Dir        string
	Doc        string
	Standard   bool
	GoFiles    []string
	Imports    []string
	Deps       []string // direct and indirect imports
	Export     string   // the compiled package, with -export
}

// path is the package's folder below the module, "." for the root, or "" for packages from elsewhere.
func (p goPackage) path() string { return modulePath(p.ImportPath) }

func modulePath(importPath string) string {
	if importPath == module {
		return "."
	}
	path, ok := strings.CutPrefix(importPath, module+"/")
	if !ok {
		return ""
	}
	return path
}

func listPackages(t *testing.T, args ...string) []goPackage {
	t.Helper()
	// -e: what does not compile yet is for the compiler to tell.
	args = append([]string{"list", "-e", "-pgo=off", "-json=ImportPath,Name,Dir,Doc,Standard,GoFiles,Imports,Deps,Export"},
		args...)
	cmd := exec.CommandContext(t.Context(), "go", args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, &stderr)
	}
	var packages []goPackage
	for dec := json.NewDecoder(strings.NewReader(string(out))); ; {
		var p goPackage
		if err := dec.Decode(&p); errors.Is(err, io.EOF) {
			return packages
		} else if err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
}

// within reports whether a package is a directory or below it.
func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

// layers lists the top-level directories from the top down, as the first block of ARCHITECTURE.md does.
type layers []string

func readLayers(t *testing.T) (l layers) {
	t.Helper()
	text, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(text), "\n```layers\n")
	block, _, _ := strings.Cut(rest, "\n```")
	for line := range strings.Lines(block) {
		l = append(l, strings.Fields(line)[0])
	}
	return l
}

// depth returns the position of a package's layer, or -1.
func (l layers) depth(pkg string) int {
	return slices.IndexFunc(l, func(dir string) bool { return within(pkg, dir) })
}

// isEngine reports whether a package is part of every node, whichever kinds it runs.
func (l layers) isEngine(pkg string) bool {
	return l.depth(pkg) >= l.depth("node") && l.depth(pkg) <= l.depth("persistence")
}

// builtinKinds are those that a binary may leave out.
var builtinKinds = []string{"grains/user", "grains/product", "grains/account", "grains/samples", "grains/catalog"}

// confined lists all that some packages may import from this module, besides themselves.
var confined = map[string][]string{
	// The checker must not share the engine's mistakes. TestIndependent does the same for persistence/verify.
	"loadtest/judge": {"loadtest/workload"},
	// Users' programs link the client.
	"client": {"internal", "proto"},
}

func withinAny(pkg string, dirs []string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return within(pkg, dir) })
}

func (l layers) violations(p goPackage) (found []string) {
	from := p.path()
	if l.depth(from) < 0 {
		return []string{from + " is in no layer: move it to a directory that ARCHITECTURE.md lists"}
	}
	// Packages in grains may import built-in kinds, so only this rule can be broken through another package.
	for _, dep := range p.Deps {
		if to := modulePath(dep); withinAny(to, builtinKinds) && l.isEngine(from) {
			found = append(found, fmt.Sprintf("%s links the built-in kind %s: take it from a grains.Catalog", from, to))
		}
	}
	for _, imported := range p.Imports {
		to := modulePath(imported)
		if to == "" {
			continue
		}
		if l.depth(to) < l.depth(from) {
			found = append(found, fmt.Sprintf("%s imports %s, which is in a higher layer", from, to))
		}
		for dir, allowed := range confined {
			if within(from, dir) && !within(to, dir) && !withinAny(to, allowed) {
				found = append(found, fmt.Sprintf("%s imports %s, but may import only %v", from, to, allowed))
			}
		}
	}
	return found
}

func TestLayers(t *testing.T) {
	l, documented := readLayers(t), map[string]bool{}
	for _, p := range listPackages(t, "./...") {
		documented[p.path()] = p.Doc != ""
		for _, violation := range l.violations(p) {
			t.Error(violation)
		}
	}
	for _, dir := range l {
		if !documented[dir] {
			t.Errorf("the layer %s has no package comment", dir)
		}
	}
}

func TestCoreDoesNotLinkGRPC(t *testing.T) {
	for _, p := range listPackages(t, "-deps", "./actors", "./cluster/placement", "./cluster/replication") {
		if within(p.ImportPath, "google.golang.org/grpc") {
			t.Fatalf("the core depends on %s", p.ImportPath)
		}
	}
}

func TestLayersFindViolations(t *testing.T) {
	l := readLayers(t)
	for _, c := range []struct{ from, to, want string }{
		{"gateway", "messaging/broker", ""},
		{"cluster/routing", "cluster/routing/answer", ""},
		{"cli/load", "grains/account", ""},
		{"attic", "proto", "is in no layer"},
		{"cluster/replication/engine", "messaging/broker", "in a higher layer"},
		{"messaging/broker", "apps/registry", "in a higher layer"},
		{"internal/auth", "grains", "in a higher layer"},
		{"actors", "grains/account", "links the built-in kind"},
		{"gateway/api/grain", "grains/account/fraud/feature", "links the built-in kind"},
		{"client", "grains", "may import only"},
		{"loadtest/judge", "actors", "may import only"},
	} {
		p := goPackage{ImportPath: module + "/" + c.from, Imports: []string{"fmt", module + "/" + c.to}}
		p.Deps = p.Imports
		if got := strings.Join(l.violations(p), "; "); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s -> %s: got %q, want %q", c.from, c.to, got, c.want)
		}
	}
}

func TestLayersFindIndirectImports(t *testing.T) {
	p := listPackages(t, "./grains/catalog")[0]
	p.ImportPath, p.Imports = module+"/messaging/broker", nil
	got := strings.Join(readLayers(t).violations(p), "; ")
	if want := "links the built-in kind grains/account/fraud/feature"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// TestGrainsStandAlone: who writes a grain needs the standard library and protobuf, and downloads nothing else.
func TestGrainsStandAlone(t *testing.T) {
	for _, p := range listPackages(t, "-deps", "./grains") {
		sdk := p.path() == "grains" || p.path() == "proto/granary/stateless/v1"
		if !p.Standard && !strings.HasPrefix(p.ImportPath, "google.golang.org/protobuf/") && !sdk {
			t.Errorf("grains depends on %s", p.ImportPath)
		}
	}
}

// TestPackageNames refuses names that say nothing, and packages whose main file cannot be guessed from their name.
func TestPackageNames(t *testing.T) {
	banned := map[string]string{
		"util": "what it does", "utils": "what it does", "common": "what it holds", "helpers": "whom they help",
		"helper": "whom it helps", "types": "the nouns it holds",
	}
	for _, p := range listPackages(t, "./...") {
		if name, ok := banned[p.Name]; ok {
			t.Errorf("%s: name the package after %s", p.ImportPath, name)
		}
		generated := strings.HasPrefix(p.path(), "proto/")
		if !generated && len(p.GoFiles) > 0 && !slices.Contains(p.GoFiles, p.Name+".go") {
			t.Errorf("%s: a package begins in a file of its name, but there is no %s.go", p.ImportPath, p.Name)
		}
	}
}

// TestPurePackages: what a simulation must be able to repeat starts no goroutine. The linter's configuration lists
// these packages, and keeps clocks and randomness out of them.
func TestPurePackages(t *testing.T) {
	config, err := os.ReadFile(".golangci.yml")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut(string(config), "path-except: ")
	pattern, _, _ := strings.Cut(rest, "\n")
	pure := regexp.MustCompile(pattern)
	if !pure.MatchString("actors/shard.go") || pure.MatchString("node/node.go") {
		t.Fatalf("%q is not the list of pure packages", pattern)
	}
	for _, p := range listPackages(t, "./...") {
		for _, file := range p.GoFiles {
			if pure.MatchString(path.Join(p.path(), file)) {
				checkNoGoroutine(t, filepath.Join(p.Dir, file))
			}
		}
	}
}

func checkNoGoroutine(t *testing.T, file string) {
	t.Helper()
	fset := token.NewFileSet()
	parsed, err := parser.ParseFile(fset, file, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	ast.Inspect(parsed, func(n ast.Node) bool {
		if n, ok := n.(*ast.GoStmt); ok {
			t.Errorf("%s: a pure package starts a goroutine; let its driver own it", fset.Position(n.Pos()))
		}
		return true
	})
}

// Libraries change or remove their test hooks without notice.
func TestProductionUsesNoTestHooks(t *testing.T) {
	hook := regexp.MustCompile(`\.(\w+ForTest(s|ing)?|(TestOnly|Testing)[A-Z]\w*)\b`)
	for _, p := range listPackages(t, "./...") {
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			if use := hook.FindSubmatch(source); use != nil {
				t.Errorf("%s/%s uses %s: use a supported API", p.path(), name, use[1])
			}
		}
	}
}

var queries = []string{"query", "cluster/history/scan", "cluster/history/columns", "cluster/history/group"}

// storedEventRules keep each rule about stored events in one place, because readers that repeat one come to disagree.
// In a pattern, PB stands for the package of the entity kind's messages.
var storedEventRules = []struct {
	pattern, remedy string
	// under has the directories that the rule covers, or none for all. except has packages and files.
	under, except []string
}{
	{`PB\.(Routing|Recheck)\b`, "read stored events with package eventlog", nil,
		// The kinds and erasures write the records, and the simulation's checker must not share the reader's mistakes.
		[]string{"apps/stored/eventlog", "apps/revise/erase/scrub", "grains/app", "grains/app/decided",
			"grains/app/kinds/casekind", "grains/app/kinds/entitykind", "test/sim"}},
	{`PB\.(Event|Ranked|RetractEvent)\{\}`, "use package wire or eventlog", queries, nil},
	{`pbwire\.(Bytes|Fixed64|Bool)\(`, "add a function to package wire", queries,
		[]string{"cluster/history/scan/extract.go"}}, // it reads an Any
	{`pbwire\.\w+\(.*\bwire\.(Event|Recheck|Routing)\w+\)`, "add a function to package wire", nil, nil},
	{`[aA]pplied [<>]=? [\w.]*[cC]reated`, "use wire.BelongsTo", nil, []string{"grains/app/wire", "test/sim"}},
}

func TestStoredEventsHaveOneReader(t *testing.T) {
	imported := regexp.MustCompile(`(\w+) "` + module + `/proto/granary/entity/v1"`)
	for _, p := range listPackages(t, "./...") {
		for _, name := range p.GoFiles {
			source, err := os.ReadFile(filepath.Join(p.Dir, name))
			if err != nil {
				t.Fatal(err)
			}
			alias, file := "entityv1", path.Join(p.path(), name)
			if match := imported.FindSubmatch(source); match != nil {
				alias = string(match[1])
			}
			for _, rule := range storedEventRules {
				exempt := slices.Contains(rule.except, p.path()) || slices.Contains(rule.except, file)
				if exempt || rule.under != nil && !withinAny(file, rule.under) || strings.HasPrefix(file, "proto/") {
					continue
				}
				use := regexp.MustCompile(strings.ReplaceAll(rule.pattern, "PB", alias)).Find(source)
				if use != nil {
					t.Errorf("%s has %s: %s", file, use, rule.remedy)
				}
			}
		}
	}
}
