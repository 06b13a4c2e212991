package rule

import (
	"fmt"
	"slices"
	"strconv"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/decls"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types/ref"
)

// maxTypeSize stops a chain of loops from doubling a type at each step.
const maxTypeSize = 2 * maxNesting

var factory = ast.NewExprFactory()

// typer checks a bound expression in the extended dialect. It gives CEL's checker one call at a time, so that it can
// convert numbers where the types require it. It turns loops, members and tables into calls that users cannot name.
type typer struct {
	*ast.AST
	bound *binder
	// locals has the types of the variables of the enclosing loops.
	locals []*cel.Type
	lastID int64
	// steps is the work of running the visited nodes once, apart from the prices of calls.
	steps int64
	fault *Fault
}

func checkExtended(tree *ast.AST, bound *binder) (*ast.AST, *Fault) {
	checked := ast.NewCheckedAST(tree, map[int64]*cel.Type{}, map[int64]*ast.ReferenceInfo{})
	t := typer{AST: checked, bound: bound, lastID: ast.MaxID(tree)}
	t.visit(tree.Expr())
	if t.fault != nil {
		return nil, t.fault
	}
	issues := cel.NewIssuesWithSourceInfo(common.NewErrors(noSource), tree.SourceInfo())
	for _, validator := range extended().Validators() { // of literal addresses and formats
		validator.Validate(extended().Env, nil, checked, issues)
	}
	if len(issues.Errors()) > 0 {
		return nil, firstFault(issues)
	}
	return checked, nil
}

func (t *typer) fail(id int64, format string, args ...any) *cel.Type {
	if t.fault == nil {
		t.fault = faultAt(t.SourceInfo().GetStartLocation(id), fmt.Sprintf(format, args...))
	}
	return cel.DynType
}

func (t *typer) newID() int64 {
	t.lastID++
	return t.lastID
}

func (t *typer) literal(value ref.Val) ast.Expr { return factory.NewLiteral(t.newID(), value) }

func setCall(e ast.Expr, function string, args ...ast.Expr) {
	e.SetKindCase(factory.NewCall(e.ID(), function, args...))
}

func (t *typer) visit(e ast.Expr) *cel.Type {
	if t.fault != nil {
		return cel.DynType
	}
	result := t.infer(e)
	if typeSize(result) > maxTypeSize {
		result = t.fail(e.ID(), "the lists and maps are nested too deeply; build simpler values")
	}
	t.SetType(e.ID(), result)
	return result
}

func typeSize(t *cel.Type) int {
	size := 1
	for _, parameter := range t.Parameters() {
		size += typeSize(parameter)
	}
	return size
}

func (t *typer) visitAll(all []ast.Expr) []*cel.Type {
	found := make([]*cel.Type, len(all))
	for i, e := range all {
		found[i] = t.visit(e)
	}
	return found
}

func (t *typer) infer(e ast.Expr) *cel.Type {
	if e.Kind() == ast.LiteralKind {
		t.steps++
		return e.AsLiteral().Type().(*cel.Type)
	}
	t.steps += elementSteps
	switch e.Kind() {
	case ast.IdentKind:
		return t.variable(e)
	case ast.SelectKind:
		return t.member(e)
	case ast.CallKind:
		return t.call(e)
	case ast.ListKind:
		elements := e.AsList().Elements()
		return cel.ListType(t.unify(elements, t.visitAll(elements)))
	case ast.MapKind:
		return t.entries(e.AsMap().Entries())
	}
	return t.fail(e.ID(), "messages are not supported; write a map as in {'a': 1}")
}

func (t *typer) variable(e ast.Expr) *cel.Type {
	t.SetReference(e.ID(), ast.NewIdentReference(e.AsIdent(), nil))
	s := t.bound.slots[e.AsIdent()]
	switch {
	case s.local:
		return t.locals[s.index]
	case s.presence:
		return cel.BoolType
	case t.isTable(e):
		return t.fail(e.ID(), "cannot use %s as a value; write KEY in %[1]s, %[1]s[KEY].COLUMN or %[1]s.exists(k, ...)",
			t.bound.variables[s.index].Name)
	}
	return t.bound.variables[s.index].celType()
}

func (t *typer) entries(entries []ast.EntryExpr) *cel.Type {
	var keys, values []ast.Expr
	for _, entry := range entries {
		keys, values = append(keys, entry.AsMapEntry().Key()), append(values, entry.AsMapEntry().Value())
	}
	result := cel.MapType(commonType(t.visitAll(keys)), t.unify(values, t.visitAll(values)))
	for i, entry := range entries {
		entries[i] = factory.NewMapEntry(entry.ID(), keys[i], values[i], false)
	}
	t.steps += elementSteps * int64(len(entries))
	return result
}

// operands returns the arguments of a call in a new slice, after its receiver.
func operands(call ast.CallExpr) []ast.Expr {
	if call.IsMemberFunction() {
		return append([]ast.Expr{call.Target()}, call.Args()...)
	}
	return slices.Clone(call.Args())
}

// withOperands is the inverse of [operands].
func withOperands(e ast.Expr, args []ast.Expr) ast.Expr {
	if e.AsCall().IsMemberFunction() {
		return factory.NewMemberCall(e.ID(), e.AsCall().FunctionName(), args[0], args[1:]...)
	}
	return factory.NewCall(e.ID(), e.AsCall().FunctionName(), args...)
}

func (t *typer) call(e ast.Expr) *cel.Type {
	name, args := e.AsCall().FunctionName(), operands(e.AsCall())
	switch {
	case slices.Contains(loopNames, name):
		return t.loop(e, args[0], args[1:])
	case name == presentFunction:
		return t.presence(args[0])
	case name == operators.In && t.isTable(args[1]):
		t.lookup(e, listedFunction, args[1], args[0])
		return cel.BoolType
	case name == operators.Index && t.isTable(args[0]):
		return t.lookup(e, rowFunction, args[0], args[1])
	case !extended().HasFunction(name):
		return t.fail(e.ID(), "%s", describeUnknownFunction(name))
	case (name == least || name == greatest) && len(args) > 1:
		args = []ast.Expr{factory.NewList(t.newID(), args, nil)}
	}
	given := t.visitAll(args)
	if (name == "format" || name == operators.In) && len(args) == 2 {
		keepIntegers(args[1].AsList().Elements())
	}
	result, problem := t.resolve(e, args, given)
	if result == nil {
		result = t.resolveMixed(e, args, given)
	}
	if result == nil {
		return t.fail(problem.ExprID, "%s", reword(problem.Message))
	}
	e.SetKindCase(withOperands(e, args))
	return result
}

// resolve chooses the overload of a call for arguments of some types.
func (t *typer) resolve(e ast.Expr, args []ast.Expr, given []*cel.Type) (*cel.Type, *common.Error) {
	placeholders, variables := make([]ast.Expr, len(args)), make([]*decls.VariableDecl, len(args))
	for i, arg := range args {
		name := "a" + strconv.Itoa(i)
		placeholders[i], variables[i] = factory.NewIdent(arg.ID(), name), decls.NewVariable(name, given[i])
	}
	checked, problems := extended().check(ast.NewAST(withOperands(e, placeholders), ast.NewSourceInfo(nil)), variables)
	if len(problems) > 0 {
		return nil, problems[0]
	}
	t.SetReference(e.ID(), checked.ReferenceMap()[e.ID()])
	return checked.GetType(e.ID()), nil
}
