package rule

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/functions"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"

	"github.com/granary-dev/granary/internal/excerpt"
)

// planner turns a checked expression into a program in which every call is metered. It also notes what a new
// expression should not have. A stored one compiles regardless, and fails in those parts when it runs.
type planner struct {
	positions   *ast.SourceInfo
	refusal     *Fault
	warnings    []*Fault
	patternSize int
	weight      int64
	folds       bool
}

func (p *planner) refuse(id int64, format string, args ...any) {
	if p.refusal == nil {
		p.refusal = faultAt(p.positions.GetStartLocation(id), fmt.Sprintf(format, args...))
	}
}

func (p *planner) warn(id int64, message string) {
	p.warnings = append(p.warnings, faultAt(p.positions.GetStartLocation(id), message))
}

func (p *planner) plan(env dialect, checked *ast.AST) (cel.Program, *Fault) {
	p.positions = checked.SourceInfo()
	program, err := env.PlanProgram(checked, cel.EvalOptions(cel.OptOptimize), cel.CustomDecoratorV2(p.decorate))
	switch {
	case err == nil:
		return program, nil
	case p.refusal != nil:
		return nil, p.refusal
	}
	return nil, faultAt(common.NoLocation, err.Error())
}

func (p *planner) decorate(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	original, isCall := i.(interpreter.InterpretableCall)
	if !isCall || len(original.Args()) == 0 {
		return i, nil
	}
	p.weight++
	name, args := original.Function(), original.Args()
	last := args[len(args)-1]
	constant := constantOf(last)
	builtin := builtinOf(name, original.OverloadID())
	c := &call{id: i.ID(), args: args, apply: metered(priceOf(name), builtin)}
	switch {
	case slices.Contains(loopNames, name):
		c.control = newLoop(name, args).exec
		p.weight += UnknownWeight
	case name == presentFunction:
		c.control = present(last)
	case name == doubleFunction && constant != nil:
		return interpreter.NewConstValue(i.ID(), new(evaluation).toDoubles(constant)), nil
	case !basic().HasFunction(name):
		apply, weight := extension(name, original.OverloadID(), builtin)
		c.apply = apply
		p.weight += weight
		p.folds = p.folds || name == foldFunction
		if name == "subnet" {
			p.checkSubnet(args[1:])
		}
	case operations[name].whole != nil:
		c.apply = arithmetic(name, strings.Contains(original.OverloadID(), "double"), c.apply, builtin)
		c.divides = name == operators.Divide || name == operators.Modulo
		if c.divides && isZero(constant) {
			p.refuse(last.ID(), "this divides by zero, so the result would be null; change the divisor")
		}
	case name == operators.Negate:
		c.apply = negation(builtin)
	case isComparison(name):
		c.apply = comparison(c.apply, builtin)
	case overloads.IsTypeConversionFunction(name) && constant != nil:
		p.checkConversion(name, last.ID(), constant, builtin)
		return i, nil // CEL computes it once
	case overloads.IsTypeConversionFunction(name):
		c.apply = conversion(name, c.apply)
	case original.OverloadID() == overloads.InList && constant != nil:
		exact := &call{id: args[0].ID(), args: args[:1], apply: exactly}
		// CEL turns this into a lookup in a set.
		return interpreter.NewCall(i.ID(), name, overloads.InList, []interpreter.InterpretableV2{exact, last},
			func(args ...ref.Val) ref.Val { return builtin(args) }), nil
	case name == overloads.Matches:
		c.apply = p.matching(last.ID(), constant)
		if _, isNamed := args[0].(interpreter.InterpretableAttribute); !isNamed {
			p.weight += UnknownWeight
		}
	case takesZone(name, len(args)):
		c.apply = inZone(name)
	}
	c.apply = orPrefixes(name, c.apply)
	return c, nil
}

// constantOf returns nil unless a part of a program is constant.
func constantOf(i interpreter.InterpretableV2) ref.Val {
	if constant, ok := i.(interpreter.InterpretableConst); ok {
		return constant.Value()
	}
	return nil
}

var conversionHints = map[string]string{
	overloads.TypeConvertTimestamp: "; write a time as in '2026-03-01T09:00:00Z'",
	overloads.TypeConvertDuration:  "; use the units h, m and s, as in '24h' for a day",
}

func (p *planner) checkConversion(name string, id int64, constant ref.Val, convert builtin) {
	if types.IsError(convert([]ref.Val{constant})) {
		p.refuse(id, "cannot convert %q to %s%s", excerpt.Of(fmt.Sprint(constant.Value())), name, conversionHints[name])
	}
}

// builtin is CEL's implementation of a function.
type builtin func(args []ref.Val) ref.Val

// bindings has CEL's implementations by overload, or by function if one serves all overloads.
var bindings = sync.OnceValue(func() map[string]*functions.Overload {
	all := map[string]*functions.Overload{}
	for _, function := range extended().Functions() {
		implementations, _ := function.Bindings() // the environment has checked them
		for _, implementation := range implementations {
			all[implementation.Operator] = implementation
		}
	}
	return all
})

func builtinOf(function, overload string) builtin {
	switch function {
	case operators.Equals:
		return func(args []ref.Val) ref.Val { return types.Equal(args[0], args[1]) }
	case operators.NotEquals:
		return func(args []ref.Val) ref.Val { return types.Bool(types.Equal(args[0], args[1]) != types.True) }
	}
	f := bindings()[overload]
	if f == nil {
		f = bindings()[function]
	}
	return func(args []ref.Val) ref.Val {
		switch {
		case f == nil || f.OperandTrait != 0 && !args[0].Type().HasTrait(f.OperandTrait):
			return errNull
		case len(args) == 1 && f.Unary != nil:
			return f.Unary(args[0])
		case len(args) == 2 && f.Binary != nil:
			return f.Binary(args[0], args[1])
		}
		return f.Function(slices.Clone(args)...)
	}
}

func metered(steps price, compute builtin) operator {
	return func(run *evaluation, args []ref.Val) ref.Val {
		if !run.spend(steps(args)) {
			return run.exceed()
		}
		return flatten(compute(args))
	}
}

func priced(steps price, apply operator) operator {
	return func(run *evaluation, args []ref.Val) ref.Val {
		if !run.spend(steps(args)) {
			return run.exceed()
		}
		return apply(run, args)
	}
}

// flatten copies a list. CEL joins lists lazily, so an element would cost more with each further join.
func flatten(v ref.Val) ref.Val {
	if v.Type() != types.ListType {
		return v
	}
	return newList(elementsOf(v))
}
