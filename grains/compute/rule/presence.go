package rule

import (
	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// Tests reports whether the expression applies has() to the variable with an index.
func (e *Expression) Tests(variable int) bool {
	for _, s := range e.slots {
		if s.index == variable && s.presence {
			return true
		}
	}
	return false
}

// presentFunction is has() of anything but a variable.
const presentFunction = "@present"

func (t *typer) presence(e ast.Expr) *cel.Type {
	t.visit(e)
	if name := e.AsCall().FunctionName(); name != memberFunction && name != rowFunction {
		t.fail(e.ID(), "expected the name of a field, feature, member or column")
	}
	return cel.BoolType
}

// present tells a null from a value that could not be used, about which it knows nothing.
func present(value interpreter.InterpretableV2) control {
	return func(run *evaluation, frame *interpreter.ExecutionFrame) ref.Val {
		earlier := run.exceeded
		run.exceeded = false
		result := value.Exec(frame)
		undecided := types.IsUnknown(result) || types.IsError(result) && run.exceeded
		run.exceeded = run.exceeded || earlier
		if undecided {
			return result
		}
		return types.Bool(!types.IsError(result))
	}
}
