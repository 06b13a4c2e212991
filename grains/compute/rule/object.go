package rule

import (
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/spelling"
)

const memberFunction = "@member"

// objectType is the type of the elements of a list of objects, or of the rows of a table.
func (v Variable) objectType() *cel.Type { return cel.OpaqueType(objectPrefix + v.Name) }

const objectPrefix = "element of "

func (v Variable) celType() *cel.Type {
	if len(v.Members) > 0 {
		return cel.ListType(v.objectType())
	}
	return v.Type
}

func (t *typer) member(e ast.Expr) *cel.Type {
	object, name := e.AsSelect().Operand(), e.AsSelect().FieldName()
	given := t.visit(object)
	owner, isObject := strings.CutPrefix(given.TypeName(), objectPrefix)
	if !isObject {
		return t.fail(e.ID(), "a value of the type %s has no member %q", given, excerpt.Of(name))
	}
	v := t.bound.variables[indexOf(t.bound.variables, owner)]
	i := indexOf(v.Members, name)
	switch {
	case len(v.Members) == 0:
		return t.fail(e.ID(), "%s has no columns; write KEY in %[1]s", owner)
	case i < 0 && v.Type == tableType:
		return t.fail(e.ID(), "%s", spelling.Unknown("column", name, namesOf(v.Members)))
	case i < 0:
		return t.fail(e.ID(), "%s", spelling.Unknown("member", name, namesOf(v.Members)))
	}
	setCall(e, memberFunction, object, t.literal(types.String(name)))
	return v.Members[i].Type
}

func member(run *evaluation, args []ref.Val) ref.Val {
	object, _ := args[0].Value().(map[string]any)
	return types.DefaultTypeAdapter.NativeToValue(run.read(object[string(args[1].(types.String))]))
}
