package granary_test

import (
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"testing"
)

// maxGenericMethods bounds the methods of generic types that the exported types of one package lead to.
const maxGenericMethods = 150

// TestAPIsLeadToFewGenerics keeps builds quick. For each package, the compiler follows the fields and method signatures
// of the types that the package uses, also the unexported ones, and compiles every generic type that it meets again.
func TestAPIsLeadToFewGenerics(t *testing.T) {
	packages, exports := listPackages(t, "-export", "-deps", "./cmd/granary"), map[string]string{}
	for _, p := range packages {
		exports[p.ImportPath] = p.Export
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(exports[path])
	})
	for _, p := range packages {
		if p.path() == "" {
			continue
		}
		pkg, err := compiled.Import(p.ImportPath)
		if err != nil {
			t.Fatal(err)
		}
		found := reach{seen: map[*types.Named]bool{}}
		for _, name := range pkg.Scope().Names() {
			if declared, ok := pkg.Scope().Lookup(name).(*types.TypeName); ok && declared.Exported() {
				found.visit(declared.Type(), name)
			}
		}
		if found.methods > maxGenericMethods {
			t.Errorf("the types of %s lead to %d generic methods, as through %s; hide such a type behind an interface, or "+
				"as persistence/pebbledb does", p.path(), found.methods, found.largestPath)
		}
	}
}

// reach counts the methods of the generic types that some types lead to.
type reach struct {
	seen             map[*types.Named]bool
	methods, largest int
	largestPath      string
}

func (r *reach) visit(t types.Type, path string) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		if r.seen[t] {
			return
		}
		r.seen[t] = true
		if t.TypeArgs().Len() > 0 && t.Obj().Pkg().Path() != "sync/atomic" { // whose methods are one line each
			r.count(t.NumMethods(), path)
		}
		for argument := range t.TypeArgs().Types() {
			r.visit(argument, path)
		}
		r.visit(t.Underlying(), path)
		for method := range t.Methods() {
			r.visit(method.Type(), path+"."+method.Name())
		}
	case *types.Struct:
		for field := range t.Fields() {
			r.visit(field.Type(), path+"."+field.Name())
		}
	case *types.Interface:
		for method := range t.Methods() {
			r.visit(method.Type(), path+"."+method.Name())
		}
	case *types.Signature:
		r.visit(t.Params(), path)
		r.visit(t.Results(), path)
	case *types.Tuple:
		for v := range t.Variables() {
			r.visit(v.Type(), path)
		}
	case *types.Map:
		r.visit(t.Key(), path)
		r.visit(t.Elem(), path)
	case interface{ Elem() types.Type }:
		r.visit(t.Elem(), path)
	}
}

func (r *reach) count(methods int, path string) {
	r.methods += methods
	if methods > r.largest {
		r.largest, r.largestPath = methods, path
	}
}
