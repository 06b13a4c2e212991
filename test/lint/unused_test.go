package lint

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// calledIndirectly has the methods that only a library or a template calls.
var calledIndirectly = []string{
	// encoding, protobuf, Kafka, OpenTelemetry and CEL
	"MarshalJSON", "MarshalText", "ProtoMethods", "MaxVersion", "NewIDs", "ConvertToNative",
	// SQLite
	"BestIndex", "CheckReservedLock", "DeviceCharacteristics", "FullPathname", "Inverse", "RowID", "SectorSize",
	// gRPC
	"GRPCStatus", "SetHeader", "SendHeader", "PutStream",
	// protoactor-go
	"PostSystemMessage", "RegisterHandlers", "UserMessageCount",
	// memberlist
	"NodeMeta", "NotifyAlive", "NotifyJoin", "NotifyUpdate", "NotifyLeave", "NotifyPingComplete", "NotifyConflict",
	"AckPayload", "NotifyMsg", "GetBroadcasts", "LocalState", "MergeRemoteState", "PacketCh", "FinalAdvertiseAddr",
	// Pebble and Raft
	"UpdateGetAllowedWithoutPermission", "MeasureCPU", "CumulativeStats", "Preallocate", "Debugf", "Infof",
	// Starlark
	"Iterate", "SetIndex",
	// cli/eval/report.html
	"Polyline",
}

// testProbes serve only tests, but need a package's unexported names: counters of work, and a few others.
var testProbes = []symbol{
	{"cluster/history/search", "BytesRead"},
	{"cluster/history/scan", "RecordsRead"}, {"cluster/history/scan", "ColumnRowsRead"},
	{"cluster/history/scan", "ColumnBytesRead"}, {"cluster/history/columns", "Requests"},
	{"cluster/replication", "ReplicaID"}, {name: "Persisted"},
	{"loadtest/ratings", "Open"}, {"loadtest/transactions", "Open"}, {"loadtest/judge", "Summary"},
}

// calledFromOutside matches the files whose callers are users' programs, generated code or test drivers.
var calledFromOutside = regexp.MustCompile(
	`^((examples|proto|tools|test/(chaos|crash|sim))/.*|(client/|grains/((grainstest|catalog|window|portable)/)?)?[^/]+)$`)

// testSupport has the directories whose functions exist for tests.
var testSupport = []string{"test/testkit", "persistence/archive/archivetest"}

// symbol is a function of the package in a directory, or without one, the methods of all types that have a name.
type symbol struct{ dir, name string }

func symbolOf(f sourceFile, fn *ast.FuncDecl) symbol {
	if fn.Recv != nil {
		return symbol{name: fn.Name.Name}
	}
	return symbol{f.dir(), fn.Name.Name}
}

// addUses notes the symbols that a file mentions outside their own declarations.
func addUses(used map[symbol]bool, f sourceFile) {
	imports := map[string]string{}
	for _, spec := range f.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value)
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = strings.TrimPrefix(imported, module+"/")
	}
	for _, decl := range f.Decls {
		fn, _ := decl.(*ast.FuncDecl)
		var visit func(ast.Node) bool
		visit = func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
					used[symbol{imports[x.Name], n.Sel.Name}] = true
				}
				used[symbol{name: n.Sel.Name}] = true // a variable may hide an import
				ast.Inspect(n.X, visit)
				return false
			case *ast.Ident:
				if fn == nil || n != fn.Name && (fn.Recv != nil || n.Name != fn.Name.Name) {
					used[symbol{f.dir(), n.Name}] = true
				}
			}
			return true
		}
		ast.Inspect(decl, visit)
	}
}

// unusedFunctions returns the functions and methods outside the public API that only tests use, or nothing does.
func unusedFunctions(files []sourceFile) (unused []string) {
	byProduct, byTests := map[symbol]bool{}, map[symbol]bool{}
	for _, name := range calledIndirectly {
		byProduct[symbol{name: name}] = true
	}
	isSupport := func(f sourceFile) bool {
		return slices.ContainsFunc(testSupport, func(dir string) bool { return within(f.path, dir) })
	}
	for _, f := range files {
		if f.isTest() || isSupport(f) {
			addUses(byTests, f)
		} else {
			addUses(byProduct, f)
		}
	}
	for _, f := range files {
		if f.isTest() || calledFromOutside.MatchString(f.path) {
			continue
		}
		for _, decl := range f.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Name.Name == "init" || fn.Name.Name == "main" {
				continue
			}
			s := symbolOf(f, fn)
			servesTests := byTests[s] && (isSupport(f) || slices.Contains(testProbes, s))
			if !byProduct[s] && !servesTests {
				unused = append(unused, f.path+": "+s.name)
			}
		}
	}
	return unused
}

// The linter `unused` skips exported names, and deadcode takes the exported methods of most types for reachable by
// reflection. This check goes by names, so it misses a method whose name is in use on another type.
func TestInternalFunctionsAreUsed(t *testing.T) {
	for _, function := range unusedFunctions(parseFiles(t, "*.go", ":!*.pb.go")) {
		t.Errorf("%s has no caller outside tests; call it, delete it, move it to a test file, or list it in "+
			"calledIndirectly", function)
	}
}

func TestUnusedFunctionsAreFound(t *testing.T) {
	const imports = `; import "` + module + `/internal/a"; `
	got := unusedFunctions([]sourceFile{
		parse(t, "internal/a/a.go", `package a
			func Used() { helper() }
			func helper() {}
			func Recursive() { Recursive() }
			func Tested() {}
			func Namesake() {}
			func (T) Called() {}
			func (T) Guard() {}`),
		parse(t, "internal/a/a_test.go", `package a; func TestA() { Tested(); T{}.Guard(); testkit.Wait() }`),
		parse(t, "test/testkit/testkit.go", `package testkit; func (T) Wait() {}; func Idle() {}`),
		parse(t, "cmd/main.go", "package main"+imports+`func main() { a.Used(); a.T{}.Called(); b.Namesake() }`),
	})
	want := []string{"internal/a/a.go: Recursive", "internal/a/a.go: Tested", "internal/a/a.go: Namesake",
		"internal/a/a.go: Guard", "test/testkit/testkit.go: Idle"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
