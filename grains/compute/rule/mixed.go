package rule

import (
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// The conversions that let integers and doubles stand for each other.
const doubleFunction, wholeFunction = "@double", "@whole"

func isNumberType(t *cel.Type) bool { return slices.ContainsFunc(numberTypes, t.IsExactType) }

// withDoubles returns a type in which all numbers are doubles.
func withDoubles(t *cel.Type) *cel.Type {
	switch {
	case isNumberType(t):
		return cel.DoubleType
	case t.Kind() == types.ListKind:
		return cel.ListType(withDoubles(t.Parameters()[0]))
	case t.Kind() == types.MapKind:
		return cel.MapType(withDoubles(t.Parameters()[0]), withDoubles(t.Parameters()[1]))
	}
	return t
}

func asInteger(t *cel.Type) *cel.Type {
	if isNumberType(t) {
		return cel.IntType
	}
	return t
}

func mapped[T any](all []T, f func(T) T) []T {
	results := make([]T, len(all))
	for i, one := range all {
		results[i] = f(one)
	}
	return results
}

// commonType is dyn unless the types differ only in their numbers.
func commonType(all []*cel.Type) *cel.Type {
	for _, candidates := range [][]*cel.Type{slices.Clone(all), mapped(all, withDoubles)} {
		distinct := slices.CompactFunc(candidates, (*cel.Type).IsExactType)
		if len(distinct) == 1 {
			return distinct[0]
		}
	}
	return cel.DynType
}

// unify converts the elements of a literal to their common type.
func (t *typer) unify(elements []ast.Expr, given []*cel.Type) *cel.Type {
	result := commonType(given)
	if result.Kind() != types.DynKind {
		t.convert(elements, doubleFunction, slices.Repeat([]*cel.Type{result}, len(elements)))
	}
	return result
}

// keepIntegers undoes [typer.unify], which would round large ids.
func keepIntegers(elements []ast.Expr) {
	for i, e := range elements {
		if e.AsCall().FunctionName() == doubleFunction {
			elements[i] = e.AsCall().Args()[0]
		}
	}
}

func (t *typer) convert(all []ast.Expr, function string, wanted []*cel.Type) {
	for i, e := range all {
		if !t.GetType(e.ID()).IsExactType(wanted[i]) {
			all[i] = factory.NewCall(t.newID(), function, e)
			t.SetType(all[i].ID(), wanted[i])
			t.steps += elementSteps
		}
	}
}

// resolveMixed resolves a call with other types of numbers, and converts its arguments. It returns nil if none fit.
func (t *typer) resolveMixed(e ast.Expr, args []ast.Expr, given []*cel.Type) *cel.Type {
	name := e.AsCall().FunctionName()
	if name == operators.Index && given[0].Kind() == types.MapKind {
		if isNumberType(given[0].Parameters()[0]) && isNumberType(given[1]) {
			return given[0].Parameters()[1]
		}
		return nil
	}
	doubles, integers := mapped(given, withDoubles), mapped(given, asInteger)
	result, _ := t.resolve(e, args, doubles)
	switch {
	case result == nil:
		result, _ = t.resolve(e, args, integers)
		t.convert(args, wholeFunction, integers)
	case isComparison(name), name == operators.In, strings.HasPrefix(name, "sets."): // CEL compares any numbers
	default:
		t.convert(args, doubleFunction, doubles)
	}
	return result
}

// toDoubles converts the numbers in a value, apart from the keys of maps.
func (run *evaluation) toDoubles(value ref.Val) ref.Val {
	switch v := value.(type) {
	case types.Int, types.Uint:
		return v.ConvertToType(types.DoubleType)
	case estimate:
		v.whole = false
		return v
	case traits.Lister:
		run.spent += elementSteps * length(v)
		return newList(mapped(elementsOf(v), run.toDoubles))
	case traits.Mapper:
		if entries, isLiteral := v.Value().(map[ref.Val]ref.Val); isLiteral {
			run.spent += 2 * elementSteps * int64(len(entries))
			converted := map[ref.Val]ref.Val{}
			for key, entry := range entries {
				converted[key] = run.toDoubles(entry)
			}
			return types.NewRefValMap(types.DefaultTypeAdapter, converted)
		}
	}
	return value
}

// toWhole fails on a fraction, for which an index or a count has no meaning.
func toWhole(args []ref.Val) ref.Val {
	whole := args[0].ConvertToType(types.IntType)
	if whole.Equal(args[0]) != types.True {
		return errNull
	}
	return whole
}

// onDoubles serves an overload for doubles, which [calculate] may have made integers.
func onDoubles(overload string, apply operator) operator {
	if !strings.Contains(overload, "double") {
		return apply
	}
	return func(run *evaluation, args []ref.Val) ref.Val {
		for i, arg := range args {
			args[i] = run.toDoubles(arg)
		}
		return apply(run, args)
	}
}
