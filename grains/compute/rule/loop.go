package rule

import (
	"fmt"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
	"cel.dev/cel-go/interpreter"
)

const sortBy = "sortBy"

// loopNames are CEL's macros. Its own expansions could not stop at the end of a budget, and would iterate over maps.
var loopNames = []string{operators.All, operators.Exists, operators.ExistsOne, operators.Filter, operators.Map, sortBy}

// loop turns LIST.NAME(x, BODY...) into NAME(LIST, BODY...).
func (b *binder) loop(e ast.Expr) {
	name, args := e.AsCall().FunctionName(), e.AsCall().Args()
	isComplete := len(args) == 2 || len(args) == 3 && name == operators.Map
	if !e.AsCall().IsMemberFunction() || !isComplete || args[0].Kind() != ast.IdentKind {
		b.fail(e, fmt.Sprintf("%s takes a name for the element and an expression; write LIST.%[1]s(x, ...)", name))
		return
	}
	b.bind(e.AsCall().Target())
	b.locals = append(b.locals, args[0].AsIdent())
	for _, body := range args[1:] {
		b.bind(body)
	}
	b.locals = b.locals[:len(b.locals)-1]
	setCall(e, name, slices.Delete(operands(e.AsCall()), 1, 2)...)
}

// loop turns NAME(LIST, BODY...) into NAME(LIST, STEPS, BODY...).
func (t *typer) loop(e, list ast.Expr, bodies []ast.Expr) *cel.Type {
	name, element := e.AsCall().FunctionName(), t.elementType(list)
	before := t.steps
	t.locals = append(t.locals, element)
	results := t.visitAll(bodies)
	t.locals = t.locals[:len(t.locals)-1]
	steps := t.literal(types.Int(elementSteps + t.steps - before))
	setCall(e, name, append([]ast.Expr{list, steps}, bodies...)...)

	switch first := results[0]; {
	case hasCondition(name, len(bodies)) && !first.IsAssignableType(cel.BoolType):
		return t.fail(bodies[0].ID(), "the condition of %s has the type %s; write a comparison", name, first)
	case name == sortBy && first.Kind() != types.DynKind && !first.HasTrait(traits.ComparerType):
		return t.fail(bodies[0].ID(), "cannot sort by the type %s; use a number, text or time", first)
	case name == operators.Map:
		return cel.ListType(results[len(results)-1])
	case name == operators.Filter, name == sortBy:
		return cel.ListType(element)
	}
	return cel.BoolType
}

func hasCondition(name string, bodies int) bool {
	return name != sortBy && name != operators.Map || bodies == 2
}

func (t *typer) elementType(list ast.Expr) *cel.Type {
	if t.isTable(list) {
		t.lookup(list, keysFunction, list)
		return cel.StringType
	}
	given := t.visit(list)
	switch given.Kind() {
	case types.ListKind:
		return given.Parameters()[0]
	case types.DynKind:
		return given
	}
	return t.fail(list.ID(), "cannot loop over the type %s; use a list", given)
}

// loop evaluates a condition, a value or both for each element of a list.
type loop struct {
	name                   string
	list, condition, value interpreter.InterpretableV2
	stepsPerElement        int64
}

func newLoop(name string, args []interpreter.InterpretableV2) *loop {
	l := &loop{name: name, list: args[0], stepsPerElement: int64(constantOf(args[1]).(types.Int))}
	bodies := args[2:]
	if hasCondition(name, len(bodies)) {
		l.condition, bodies = bodies[0], bodies[1:]
	}
	if len(bodies) > 0 {
		l.value = bodies[0]
	}
	return l
}

func (l *loop) exec(run *evaluation, frame *interpreter.ExecutionFrame) ref.Val {
	source := l.list.Exec(frame)
	list, isList := source.(traits.Lister)
	if !isList {
		return failure(source)
	}
	depth := len(run.locals)
	if depth == 0 { // a loop and those inside it count as one call
		run.loopLimit = run.spent + run.available()
	}
	run.locals = append(run.locals, nil)
	defer func() { run.locals = slices.Delete(run.locals, depth, depth+1) }()
	if l.name == operators.Exists || l.name == operators.All {
		return l.search(run, frame, list)
	}
	return l.collect(run, frame, list)
}

// failure is the result of an operand that lacks the required type.
func failure(operand ref.Val) ref.Val {
	if types.IsUnknown(operand) {
		return unknown
	}
	return errNull
}

// enter starts an iteration if the budget allows it.
func (l *loop) enter(run *evaluation, element ref.Val) bool {
	run.locals[len(run.locals)-1] = element
	run.spent += l.stepsPerElement
	return run.spent <= run.loopLimit
}

// search is like a chain of || or &&, in which one element can decide although others fail.
func (l *loop) search(run *evaluation, frame *interpreter.ExecutionFrame, list traits.Lister) ref.Val {
	decisive := types.Bool(l.name == operators.Exists)
	var result ref.Val = !decisive
	for i := range types.Int(length(list)) {
		if !l.enter(run, list.Get(i)) {
			return run.exceed()
		}
		holds := l.condition.Exec(frame)
		if holds == decisive {
			return decisive
		} else if holds != !decisive && !types.IsUnknown(result) {
			result = failure(holds)
		}
	}
	return result
}

// collect fails if any element does.
func (l *loop) collect(run *evaluation, frame *interpreter.ExecutionFrame, list traits.Lister) ref.Val {
	var results []ref.Val
	for i := range types.Int(length(list)) {
		element := list.Get(i)
		if !l.enter(run, element) {
			return run.exceed()
		}
		if l.condition != nil {
			holds := l.condition.Exec(frame)
			if holds == types.False {
				continue
			} else if holds != types.True {
				return failure(holds)
			}
		}
		if l.value != nil {
			element = l.value.Exec(frame)
		}
		if types.IsUnknownOrError(element) {
			return element
		}
		results = append(results, element)
	}
	switch l.name {
	case operators.ExistsOne:
		return types.Bool(len(results) == 1)
	case sortBy:
		return sortByKeys(run, []ref.Val{list, newList(results)})
	}
	return newList(results)
}
