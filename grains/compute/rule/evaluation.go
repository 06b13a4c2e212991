package rule

import (
	"math"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// Unusable stands for a value that exists, but must not be compared or computed with.
type Unusable struct{}

// Unknown stands for any value. It is also the result if that depends on such a value.
type Unknown struct{}

// Evaluate is [Expression.EvaluateChecked] with a budget of its own.
func (e *Expression) Evaluate(values []any) any {
	budget := NewBudget(values[:e.variableCount])
	value, _ := e.EvaluateChecked(values, &budget)
	return value
}

// EvaluateChecked takes a value, nil, [Prefix], [Unusable] or [Unknown] for each variable. A float64 for an int is an
// approximation of one that has overflowed.
//
// The result is nil if the expression fails. If exceeded is set, a nil stands for an overflow or a limit, and any other
// result is such an approximation, as a float64.
func (e *Expression) EvaluateChecked(values []any, budget *Budget) (_ any, exceeded bool) {
	run := evaluations.Get().(*evaluation)
	defer run.release()
	run.slots, run.values, run.Budget = e.slots, values, *budget
	run.BadKey = false
	result, _, err := e.program.Eval(run)
	*budget = run.Budget
	if err != nil {
		return nil, run.exceeded
	}
	return e.native(result, budget)
}

func (e *Expression) native(result ref.Val, budget *Budget) (_ any, exceeded bool) {
	switch v := result.(type) {
	case *types.Unknown:
		return Unknown{}, false
	case estimate:
		return v.approximation(), true
	case Prefix:
		return nil, true
	case types.String:
		if !budget.spend(int64(len(v))) { // previews and exports copy even a text that is only renamed
			return nil, true
		}
	case types.Double:
		if !isFinite(float64(v)) {
			return nil, true
		}
	case types.Int, types.Uint:
		if e.Type.Kind() == types.DoubleKind { // mixed arithmetic keeps large integers exact
			result = v.ConvertToType(types.DoubleType)
		}
	}
	return result.Value(), false
}

func isFinite(x float64) bool { return math.Abs(x) <= math.MaxFloat64 }

// evaluationName is the name by which a call finds its evaluation. No variable can have it.
const evaluationName = "#"

// errNull is the failure of any part of an expression. CEL would write to an error without a node id.
var errNull = types.NewErrWithNodeID(-1, "null")

var unknown = types.NewUnknown(-1, nil)

// evaluation is the state of one run of an expression.
type evaluation struct {
	Budget
	slots  map[string]slot
	values []any
	// exceeded says that a value has overflowed or a limit was hit. It is not part of the error, because CEL keeps only
	// one of several errors.
	exceeded bool
	// stack has the arguments of the calls in progress.
	stack []ref.Val
	// locals has the current element of each loop in progress. They all stop when the spent steps pass loopLimit.
	locals    []ref.Val
	loopLimit int64
}

var evaluations = sync.Pool{New: func() any { return &evaluation{} }}

func (run *evaluation) release() {
	*run = evaluation{stack: run.stack[:0], locals: run.locals[:0]}
	evaluations.Put(run)
}

// exceed returns the result of a call that has hit a limit or overflowed.
func (run *evaluation) exceed() ref.Val {
	run.exceeded = true
	return errNull
}

// ResolveName implements [cel.Activation].
func (run *evaluation) ResolveName(name string) (any, bool) {
	if name == evaluationName {
		return run, true
	}
	s, found := run.slots[name]
	if !found {
		return nil, false
	} else if s.local {
		return run.read(run.locals[s.index]), true
	}
	value := run.values[s.index]
	if _, isUnknown := value.(Unknown); isUnknown {
		return unknown, true
	} else if s.presence {
		return value != nil, true
	}
	switch v := value.(type) {
	case int64, bool:
	case float64:
		if s.whole {
			run.exceeded = true
			return estimateOfOverflow(v), true
		}
	default:
		return run.read(value), true
	}
	return value, true
}

// Parent implements [cel.Activation].
func (run *evaluation) Parent() cel.Activation { return nil }
