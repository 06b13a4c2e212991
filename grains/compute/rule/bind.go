package rule

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"

	"github.com/granary-dev/granary/internal/spelling"
)

// slot is the value of a variable, or whether it has one.
type slot struct {
	index    int
	presence bool
	// whole says that the variable is an int.
	whole bool
	// local says that it is the variable of a loop. The index is then the depth of that loop.
	local bool
}

// bind resolves the names in a tree. [binder.check] reports its fault.
func bind(tree *ast.AST, variables []Variable) *binder {
	b := &binder{Expression: &Expression{slots: map[string]slot{}, variableCount: len(variables)}, variables: variables,
		positions: tree.SourceInfo()}
	b.bind(tree.Expr())
	return b
}

// binder replaces the names in an expression by generated ones. A variable may therefore be named like a CEL type, or
// be a prefix of another, and only the variables that are used need declarations.
type binder struct {
	*Expression
	variables    []Variable
	positions    *ast.SourceInfo
	declarations []*decls.VariableDecl
	// locals has the names of the variables of the enclosing loops.
	locals []string
	// hasObjects says that the expression uses a member, a list of objects or a table.
	hasObjects bool
	fault      *Fault
}

func (b *binder) fail(e ast.Expr, message string) {
	for e.Kind() == ast.SelectKind {
		e = e.AsSelect().Operand()
	}
	if b.fault == nil {
		b.fault = faultAt(b.positions.GetStartLocation(e.ID()), message)
	}
}

func (b *binder) bind(e ast.Expr) {
	switch e.Kind() {
	case ast.IdentKind, ast.SelectKind:
		b.name(e)
	case ast.ListKind:
		for _, element := range e.AsList().Elements() {
			b.bind(element)
		}
	case ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			b.bind(entry.AsMapEntry().Key())
			b.bind(entry.AsMapEntry().Value())
		}
	case ast.CallKind:
		b.call(e)
	case ast.LiteralKind:
		if e.AsLiteral() == types.NullValue {
			b.fail(e, "null cannot be compared or computed with; test a value with has(NAME)")
		}
	}
}

func (b *binder) name(e ast.Expr) {
	switch {
	case b.isVariable(e):
		b.replace(e, e, false)
	case e.Kind() == ast.SelectKind:
		b.hasObjects = true
		b.bind(e.AsSelect().Operand())
	default:
		depth := len(b.locals) - 1
		for b.locals[depth] != e.AsIdent() {
			depth--
		}
		b.assign(e, slot{index: depth, local: true}, cel.DynType)
	}
}

// isVariable reports whether e is a name that no loop hides. The variable need not exist.
func (b *binder) isVariable(e ast.Expr) bool {
	name, isName := qualifiedName(e)
	root, _, _ := strings.Cut(name, ".")
	return isName && !slices.Contains(b.locals, root)
}

func (b *binder) call(e ast.Expr) {
	call := e.AsCall()
	name, args := call.FunctionName(), call.Args()
	isHas := name == operators.Has && !call.IsMemberFunction() && len(args) == 1
	switch {
	case slices.Contains(loopNames, name):
		b.loop(e)
		return
	case isHas && b.isVariable(args[0]):
		b.replace(e, args[0], true)
		return
	case isHas:
		setCall(e, presentFunction, args...)
	case call.IsMemberFunction() && b.hasNamespace(call):
		setCall(e, call.Target().AsIdent()+"."+name, args...)
	}
	for _, operand := range operands(e.AsCall()) {
		b.bind(operand)
	}
}

// hasNamespace tells math.abs(x) from a call on a field that is named math.
func (b *binder) hasNamespace(call ast.CallExpr) bool {
	root, name := call.Target().AsIdent(), call.FunctionName()
	if !slices.Contains([]string{"ip", "lists", "math", "sets", "strings"}, root) {
		return false
	} else if extended().HasFunction(root + "." + name) {
		return name != overloads.Contains || len(call.Args()) != 1
	}
	isMisspelled := !extended().HasFunction(name)
	return isMisspelled && b.isVariable(call.Target()) && indexOf(b.variables, root) < 0
}

func (b *binder) replace(e, named ast.Expr, presence bool) {
	name, _ := qualifiedName(named)
	i := indexOf(b.variables, name)
	if i < 0 {
		if b.fault == nil {
			b.fail(named, b.describeUnknown(name))
			b.fault.Unknown = name
		}
		return
	}
	v := b.variables[i]
	typ := v.celType()
	if presence {
		typ = cel.BoolType
	}
	b.hasObjects = b.hasObjects || len(v.Members) > 0 || v.Type == tableType
	b.Uses = append(b.Uses, i)
	b.assign(e, slot{index: i, presence: presence, whole: typ.Kind() == types.IntKind}, typ)
}

func (b *binder) describeUnknown(name string) string {
	for _, v := range b.variables {
		rest, isInside := strings.CutPrefix(name, v.Name+".")
		switch {
		case !isInside || indexOf(v.Members, rest) < 0:
		case v.Type == tableType:
			return fmt.Sprintf("%s is a table; write %[1]s[KEY].%s", v.Name, rest)
		default:
			return fmt.Sprintf("%s is a list; write %[1]s[0].%[2]s or %[1]s.map(x, x.%[2]s)", v.Name, rest)
		}
	}
	return spelling.Unknown("name", name, slices.Concat(b.locals, namesOf(b.variables)))
}

func (b *binder) assign(e ast.Expr, s slot, typ *cel.Type) {
	id := "v" + strconv.Itoa(len(b.slots))
	b.slots[id] = s
	b.declarations = append(b.declarations, decls.NewVariable(id, typ))
	e.SetKindCase(factory.NewIdent(e.ID(), id))
}

func qualifiedName(e ast.Expr) (string, bool) {
	if e.Kind() != ast.SelectKind {
		return e.AsIdent(), e.Kind() == ast.IdentKind
	}
	prefix, ok := qualifiedName(e.AsSelect().Operand())
	return prefix + "." + e.AsSelect().FieldName(), ok
}
