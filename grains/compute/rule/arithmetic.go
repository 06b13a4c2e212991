package rule

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
)

// operation is an arithmetic operator for numbers of different types. CEL has none, but JSON has only one type of
// number, so a field may be whole in one message and fractional in the next.
type operation struct {
	whole    func(z, x, y *big.Int) *big.Int
	fraction func(x, y float64) float64
}

var operations = map[string]operation{
	operators.Add:      {(*big.Int).Add, func(x, y float64) float64 { return x + y }},
	operators.Subtract: {(*big.Int).Sub, func(x, y float64) float64 { return x - y }},
	operators.Multiply: {(*big.Int).Mul, func(x, y float64) float64 { return x * y }},
	operators.Divide:   {(*big.Int).Quo, func(x, y float64) float64 { return x / y }},
	operators.Modulo:   {(*big.Int).Rem, math.Mod},
}

var numberTypes = []*cel.Type{cel.IntType, cel.UintType, cel.DoubleType}

// DeclareMixedArithmetic makes the type checker accept what [MixedArithmetic] computes, as values of type result.
func DeclareMixedArithmetic(result *cel.Type) cel.EnvOption {
	return func(env *cel.Env) (_ *cel.Env, err error) {
		for _, name := range slices.Sorted(maps.Keys(operations)) {
			var overloads []cel.FunctionOpt
			for _, x := range numberTypes {
				for _, y := range numberTypes {
					if x != y || x == cel.DoubleType && name == operators.Modulo {
						overloads = append(overloads, cel.Overload(fmt.Sprint(x, name, y), []*cel.Type{x, y}, result))
					}
				}
			}
			if env, err = cel.Function(name, overloads...)(env); err != nil {
				return nil, err
			}
		}
		return env, nil
	}
}

// MixedArithmetic is a decorator that replaces the arithmetic operators of a program.
func MixedArithmetic(i interpreter.InterpretableV2) (interpreter.InterpretableV2, error) {
	call, ok := i.(interpreter.InterpretableCall)
	if !ok || operations[call.Function()].whole == nil {
		return i, nil
	}
	name := call.Function()
	return interpreter.NewCall(call.ID(), name, call.OverloadID(), call.Args(), func(args ...ref.Val) ref.Val {
		return calculate(name, args[0], args[1])
	}), nil
}

// maxExactDouble is where doubles begin to skip integers.
const maxExactDouble = 1 << 53

func calculate(name string, a, b ref.Val) ref.Val {
	if x, ok := a.(types.Double); ok {
		if y, ok := b.(types.Double); ok { // either may be NaN
			return types.Double(operations[name].fraction(float64(x), float64(y)))
		}
	}
	x, y := numberOf(a), numberOf(b)
	if x == nil || y == nil {
		if adder, ok := a.(interface{ Add(ref.Val) ref.Val }); ok && name == operators.Add {
			return adder.Add(b)
		} else if minuend, ok := a.(interface{ Subtract(ref.Val) ref.Val }); ok && name == operators.Subtract {
			return minuend.Subtract(b)
		}
		return types.NewErr("cannot apply %s to %s and %s", name[1:2], a.Type().TypeName(), b.Type().TypeName())
	}
	if a.Type() == types.DoubleType || b.Type() == types.DoubleType {
		fx, _ := x.Float64()
		fy, _ := y.Float64()
		result := operations[name].fraction(fx, fy)
		// A whole number that is written as 1.0 must not round a large integer.
		rounds := max(math.Abs(fx), math.Abs(fy), math.Abs(result)) >= maxExactDouble
		if !rounds || !x.IsInt() || !y.IsInt() || name == operators.Divide {
			return types.Double(result)
		} else if exact := calculateWhole(name, x, y, false); !types.IsError(exact) {
			return exact
		}
		return types.Double(result)
	}
	return calculateWhole(name, x, y, a.Type() == types.UintType && b.Type() == types.UintType)
}

func calculateWhole(name string, a, b *big.Float, unsigned bool) ref.Val {
	x, _ := a.Int(nil)
	y, _ := b.Int(nil)
	if y.Sign() == 0 && (name == operators.Divide || name == operators.Modulo) {
		return types.NewErr("division by zero")
	}
	switch z := operations[name].whole(x, x, y); {
	case z.IsInt64() && !unsigned:
		return types.Int(z.Int64())
	case z.IsUint64():
		return types.Uint(z.Uint64())
	}
	return types.NewErr("integer overflow")
}

// numberOf returns nil for other values.
func numberOf(v ref.Val) *big.Float {
	switch v := v.(type) {
	case types.Int:
		return new(big.Float).SetInt64(int64(v))
	case types.Uint:
		return new(big.Float).SetUint64(uint64(v))
	case types.Double:
		if !math.IsNaN(float64(v)) {
			return big.NewFloat(float64(v))
		}
	}
	return nil
}
