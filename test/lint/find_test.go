package lint

import (
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testFunc is a test or a fuzz target.
type testFunc struct {
	name, file string
	// module is the directory of its go.mod.
	module string
	// gates are the flags and environment variables without which it skips itself.
	gates []string
}

// isIn reports whether a package pattern includes the test. A wildcard does not enter another module.
func (test testFunc) isIn(pattern string) bool {
	dir, wildcard := strings.CutSuffix(path.Clean(pattern), "...")
	dir = path.Clean(dir)
	if !wildcard {
		return dir == path.Dir(test.file)
	}
	return within(test.file, dir) && within(dir, test.module)
}

var testName = regexp.MustCompile(`^(Test|Fuzz)($|[^a-z])`)

func findTests(t *testing.T) (tests []testFunc) {
	files, modules := parseFiles(t, "*_test.go"), listFiles(t, "*/go.mod")
	flags := map[string]map[string]string{}
	for _, f := range files {
		if flags[f.dir()] == nil {
			flags[f.dir()] = map[string]string{}
		}
		addFlags(flags[f.dir()], f)
	}
	for _, f := range files {
		module := "."
		for _, name := range modules {
			if within(f.path, path.Dir(name)) {
				module = path.Dir(name)
			}
		}
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if ok && fn.Recv == nil && testName.MatchString(fn.Name.Name) && fn.Name.Name != "TestMain" {
				tests = append(tests, testFunc{fn.Name.Name, f.path, module, gatesOf(fn, flags[f.dir()])})
			}
		}
	}
	return tests
}

// addFlags notes the name of each flag under that of its variable.
func addFlags(flags map[string]string, f sourceFile) {
	for n := range ast.Preorder(f.File) {
		if v, ok := n.(*ast.ValueSpec); ok && len(v.Values) == 1 {
			if name := firstArgument(v.Values[0], "flag."); name != "" {
				flags[v.Names[0].Name] = name
			}
		}
	}
}

// gatesOf returns the flags and variables that a test reads until its last `if` that skips it.
func gatesOf(fn *ast.FuncDecl, flags map[string]string) (gates []string) {
	var seen []string
	for _, statement := range fn.Body.List {
		for n := range ast.Preorder(statement) {
			if name := firstArgument(n, "os.Getenv"); name != "" {
				seen = append(seen, name)
			} else if star, ok := n.(*ast.StarExpr); ok && flags[types.ExprString(star.X)] != "" {
				seen = append(seen, flags[types.ExprString(star.X)])
			}
		}
		if condition, ok := statement.(*ast.IfStmt); ok && slices.ContainsFunc(condition.Body.List, isSkip) {
			gates = seen
		}
	}
	return gates
}

func isSkip(statement ast.Stmt) bool {
	call, ok := statement.(*ast.ExprStmt)
	return ok && strings.HasPrefix(types.ExprString(call.X), "t.Skip")
}

// firstArgument returns "" unless a node calls a function whose name has a prefix.
func firstArgument(n ast.Node, prefix string) string {
	call, ok := n.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 || !strings.HasPrefix(types.ExprString(call.Fun), prefix) {
		return ""
	}
	return strings.Trim(types.ExprString(call.Args[0]), `"`)
}
