package rule

import (
	"strconv"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/granary-dev/granary/internal/base/spelling"
)

// slot is the value of a variable, or whether it has one.
type slot struct {
	index    int
	presence bool
	// whole says that the variable is an int.
	whole bool
}

// bind resolves the names in a tree. It returns an expression without a program, and the environment of the tree.
func bind(tree *cel.Ast, variables []Variable) (*Expression, *cel.Env, *Fault) {
	b := binder{Expression: &Expression{slots: map[string]slot{}, variableCount: len(variables)}, variables: variables,
		positions: tree.NativeRep().SourceInfo()}
	b.bind(tree.NativeRep().Expr())
	if b.fault != nil {
		return nil, nil, b.fault
	}
	env, err := expressions().Extend(b.declarations...)
	if err != nil {
		return nil, nil, faultAt(common.NoLocation, err.Error())
	}
	return b.Expression, env, nil
}

// binder replaces the names in an expression by generated ones. A variable may therefore be named like a CEL type, or
// be a prefix of another, and only the variables that are used need declarations.
type binder struct {
	*Expression
	variables    []Variable
	positions    *ast.SourceInfo
	declarations []cel.EnvOption
	fault        *Fault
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
		b.replace(e, e, false)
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
		call := e.AsCall()
		if call.FunctionName() == operators.Has && !call.IsMemberFunction() && len(call.Args()) == 1 {
			b.replace(e, call.Args()[0], true)
			return
		}
		if call.IsMemberFunction() {
			b.bind(call.Target())
		}
		for _, argument := range call.Args() {
			b.bind(argument)
		}
	case ast.LiteralKind:
		if e.AsLiteral() == types.NullValue {
			b.fail(e, "null cannot be compared or computed with; test a value with has(NAME)")
		}
	}
}

func (b *binder) replace(e, named ast.Expr, presence bool) {
	name, ok := qualifiedName(named)
	if !ok {
		b.fail(named, "expected the name of a field or feature")
		return
	}
	names := make([]string, len(b.variables))
	for i, v := range b.variables {
		names[i] = v.Name
		if v.Name != name {
			continue
		}
		id, typ := "v"+strconv.Itoa(len(b.slots)), v.Type
		if presence {
			typ = cel.BoolType
		}
		b.slots[id] = slot{index: i, presence: presence, whole: typ.Kind() == types.IntKind}
		b.Uses = append(b.Uses, i)
		b.declarations = append(b.declarations, cel.Variable(id, typ))
		e.SetKindCase(ast.NewExprFactory().NewIdent(e.ID(), id))
		return
	}
	if b.fault == nil {
		b.fail(named, spelling.Unknown("name", name, names))
		b.fault.Unknown = name
	}
}

func qualifiedName(e ast.Expr) (string, bool) {
	if e.Kind() != ast.SelectKind {
		return e.AsIdent(), e.Kind() == ast.IdentKind
	}
	prefix, ok := qualifiedName(e.AsSelect().Operand())
	return prefix + "." + e.AsSelect().FieldName(), ok
}
