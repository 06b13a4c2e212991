package rule

import (
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// operator computes a call from arguments that have not failed. It may modify them, but must not keep the slice.
type operator func(run *evaluation, args []ref.Val) ref.Val

// control computes a call that decides itself when to evaluate its arguments.
type control func(run *evaluation, frame *interpreter.ExecutionFrame) ref.Val

// call replaces CEL's own calls, which cannot see the evaluation. It must not implement
// [interpreter.InterpretableCall], or CEL's optimizer would replace it in turn.
type call struct {
	id    int64
	args  []interpreter.InterpretableV2
	apply operator
	// control replaces args and apply if it is set.
	control control
	// divides says that the call fails if its second argument is 0.
	divides bool
}

// ID implements [interpreter.Interpretable].
func (c *call) ID() int64 { return c.id }

// Eval implements [interpreter.Interpretable].
func (c *call) Eval(variables interpreter.Activation) ref.Val {
	return interpreter.EvalActivation(variables, c.Exec)
}

// Exec implements [interpreter.InterpretableV2].
func (c *call) Exec(frame *interpreter.ExecutionFrame) ref.Val {
	found, _ := frame.ResolveName(evaluationName)
	run := found.(*evaluation)
	if c.control != nil {
		return c.control(run, frame)
	}
	base := len(run.stack)
	result := c.exec(run, frame, base)
	clear(run.stack[base:])
	run.stack = run.stack[:base]
	return result
}

func (c *call) exec(run *evaluation, frame *interpreter.ExecutionFrame, base int) ref.Val {
	known := true
	for _, arg := range c.args {
		value := arg.Exec(frame)
		switch value.(type) {
		case *types.Err:
			return value
		case *types.Unknown:
			known = false
		}
		run.stack = append(run.stack, value)
	}
	args := run.stack[base:]
	switch {
	case c.divides && isZero(args[1]):
		return errNull
	case !known:
		return unknown
	}
	return c.apply(run, args)
}

func isZero(v ref.Val) bool { return v == types.Int(0) || v == types.Double(0) || v == types.Uint(0) }
