// Package granary_test holds the module to the pictures drawn in ARCHITECTURE.md: who may import whom, which packages
// are pure, and how packages and files are called.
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
	Standard   bool
	GoFiles    []string
	Imports    []string
	Deps       []string // direct and indirect imports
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
	args = append([]string{"list", "-e", "-pgo=off", "-json=ImportPath,Name,Dir,Standard,GoFiles,Imports,Deps"},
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

// block returns the lines of the fenced block of ARCHITECTURE.md that is marked with the word.
func block(t *testing.T, word string) []string {
	t.Helper()
	text, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, ok := strings.Cut(string(text), "\n```"+word+"\n")
	body, _, closed := strings.Cut(rest, "\n```")
	if !ok || !closed {
		t.Fatalf("ARCHITECTURE.md has no block marked %q", word)
	}
	return strings.Split(body, "\n")
}

// within reports whether a package is a directory or below it.
func within(pkg, dir string) bool { return pkg == dir || strings.HasPrefix(pkg, dir+"/") }

// layers maps directories to their layer in ARCHITECTURE.md.
type layers map[string]int

func readLayers(t *testing.T) layers {
	l := layers{}
	for _, line := range block(t, "layers") {
		fields := strings.Fields(line) // number, name, directories
		for _, dir := range fields[2:] {
			l[dir] = int(fields[0][0] - '0')
		}
	}
	return l
}

// of returns the layer of a package's longest listed directory, or 0.
func (l layers) of(pkg string) int {
	for l[pkg] == 0 && strings.Contains(pkg, "/") {
		pkg = path.Dir(pkg)
	}
	return l[pkg]
}

// builtinKind reports whether a package holds the logic of a built-in application.
func builtinKind(pkg string) bool {
	if pkg == "grains/portable" { // the SDK's math library
		return false
	}
	return strings.HasPrefix(pkg, "grains/") || within(pkg, "grains/account/fraud") || pkg == "grains/product/recommend"
}

// confined lists all that some packages may import from this module, besides themselves.
var confined = map[string][]string{
	// The checkers must not share the engine's mistakes.
	"loadtest/judge": {"loadtest/workload"},
	"persistence/verify": {"grains", "persistence/archive", "internal", "persistence/segment",
		"persistence/datadir", "persistence/private"},
	// Users' programs link these.
	"client": {"internal", "proto"},
	"grains": {"grains/compute/affinity", "grains/account/fraud", "grains/product/recommend", "grains/system/review",
		"grains/runtime/undo", "proto"},
	"proto": {},
}

func (l layers) violations(p goPackage) (found []string) {
	from := p.path()
	if l.of(from) == 0 {
		return []string{from + " is in no layer: add it to a group in ARCHITECTURE.md"}
	}
	// Layer 2 may import built-in kinds, so only this rule can be broken through another package.
	for _, dep := range p.Deps {
		if to := modulePath(dep); builtinKind(to) && l.of(from) >= 3 && l.of(from) <= 7 {
			found = append(found, fmt.Sprintf("%s links the built-in kind %s: take it from a grains.Catalog", from, to))
		}
	}
	for _, imported := range p.Imports {
		to := modulePath(imported)
		if to == "" {
			continue
		}
		if l.of(to) > l.of(from) {
			found = append(found, fmt.Sprintf("%s (layer %d) imports %s (layer %d)", from, l.of(from), to, l.of(to)))
		}
		for dir, allowed := range confined {
			covers := func(dir string) bool { return within(to, dir) }
			if within(from, dir) && !covers(dir) && !slices.ContainsFunc(allowed, covers) {
				found = append(found, fmt.Sprintf("%s imports %s, but may import only %v", from, to, allowed))
			}
		}
	}
	return found
}

func TestLayers(t *testing.T) {
	l := readLayers(t)
	for dir := range l {
		if _, err := os.Stat(dir); err != nil {
			t.Errorf("ARCHITECTURE.md lists a missing directory: %v", err)
		}
	}
	for _, p := range listPackages(t, "./...") {
		for _, violation := range l.violations(p) {
			t.Error(violation)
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
		{"internal/attic", "proto", "is in no layer"},
		{"cluster/replication/engine", "messaging/broker", "(layer 5) imports messaging/broker (layer 6)"},
		{"cluster/routing", "node", "(layer 5) imports node (layer 7)"},
		{"actors", "grains/account", "links the built-in kind"},
		{"gateway/api/grain", "grains/account/fraud/feature", "links the built-in kind"},
		{"persistence/verify", "internal/entry", "may import only"},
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

// TestPurePackages: what a simulation must be able to repeat starts no goroutine. The linter (forbidigo) keeps clocks
// and randomness out of the same packages.
func TestPurePackages(t *testing.T) {
	folders := strings.Fields(strings.Join(block(t, "pure"), " "))
	config, err := os.ReadFile(".golangci.yml")
	if err != nil {
		t.Fatal(err)
	}
	if rule := "path-except: ^(" + strings.Join(folders, "|") + ")/\n"; !strings.Contains(string(config), rule) {
		t.Errorf("the linter is to look at the same packages: .golangci.yml needs %s", rule)
	}
	for _, p := range listPackages(t, "./...") {
		if !slices.ContainsFunc(folders, func(dir string) bool { return within(p.path(), dir) }) {
			continue
		}
		for _, file := range p.GoFiles {
			checkNoGoroutine(t, filepath.Join(p.Dir, file))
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

// storedEventRules keep each rule about stored events in one place, because readers that repeat one come to disagree.
// In a pattern, PB stands for the package of the entity kind's messages.
var storedEventRules = []struct {
	pattern, remedy string
	// under is the directory that the rule covers, or "" for all. except has packages and files.
	under  string
	except []string
}{
	{`PB\.(Routing|Recheck)\b`, "read stored events with package eventlog", "",
		// The kinds write the records, and the simulation's checker must not share the reader's mistakes.
		[]string{"apps/stored/eventlog", "grains/app", "grains/app/decided", "test/sim"}},
	{`PB\.(Event|Ranked|RetractEvent)\{\}`, "use package wire or eventlog", "query", nil},
	{`pbwire\.(Bytes|Fixed64|Bool)\(`, "add a function to package wire", "query",
		[]string{"cluster/history/scan/extract.go"}}, // it reads an Any
	{`pbwire\.\w+\(.*\bwire\.(Event|Recheck|Routing)\w+\)`, "add a function to package wire", "", nil},
	{`[aA]pplied [<>]=? [\w.]*[cC]reated`, "use wire.BelongsTo", "internal", []string{"grains/app/wire"}},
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
				if exempt || !strings.HasPrefix(file, rule.under) || strings.HasPrefix(file, "proto/") {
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
