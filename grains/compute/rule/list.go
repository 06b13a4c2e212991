package rule

import (
	"cmp"
	"math"
	"math/bits"
	"slices"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

const least, greatest = "math.least", "math.greatest"

func newList(elements []ref.Val) ref.Val {
	return types.NewRefValList(types.DefaultTypeAdapter, elements)
}

// length returns 0 unless a value is a list.
func length(v ref.Val) int64 {
	if list, isList := v.(traits.Lister); isList {
		return int64(list.Size().(types.Int))
	}
	return 0
}

// elementsOf returns a new slice, which is nil only if the value is no list.
func elementsOf(v ref.Val) []ref.Val {
	list, isList := v.(traits.Lister)
	if !isList {
		return nil
	}
	elements := make([]ref.Val, length(list))
	for i := range elements {
		elements[i] = list.Get(types.Int(i))
	}
	return elements
}

// summing adds from left to right, as + would.
func summing(overload string) operator {
	zero := cmp.Or[ref.Val](map[string]ref.Val{"sum_double": types.Double(0), "sum_uint": types.Uint(0)}[overload],
		types.IntZero)
	add := arithmetic(operators.Add, false, func(*evaluation, []ref.Val) ref.Val { return errNull },
		builtinOf(operators.Add, ""))
	return func(run *evaluation, args []ref.Val) ref.Val {
		elements := elementsOf(args[0])
		if elements == nil {
			return errNull
		}
		pair := []ref.Val{zero, nil}
		for _, element := range elements {
			pair[1] = element
			pair[0] = add(run, pair)
		}
		return pair[0]
	}
}

func extreme(name string) operator {
	order, pick := types.IntNegOne, math.Min
	if name == greatest {
		order, pick = types.IntOne, math.Max
	}
	return func(run *evaluation, args []ref.Val) ref.Val {
		best := errNull
		for i, element := range elementsOf(args[0]) {
			x, isNumber := estimateOf(element)
			y, _ := estimateOf(best)
			switch {
			case !isNumber || math.IsNaN(x.low):
				return errNull
			case i == 0:
				best = element
			case !isEstimate(element) && !isEstimate(best):
				if compare(element, best) == order {
					best = element
				}
			case x.low <= y.high && y.low <= x.high:
				best = estimate{pick(x.value, y.value), pick(x.low, y.low), pick(x.high, y.high), x.whole && y.whole}
			case pick(x.low, y.low) == x.low:
				best = element
			}
		}
		return best
	}
}

func compare(a, b ref.Val) ref.Val {
	if comparer, ok := a.(traits.Comparer); ok {
		return comparer.Compare(b)
	}
	return errNull
}

// sortByKeys sorts its first argument by its last. CEL's sort is not stable, so its ties depend on the release of Go.
func sortByKeys(run *evaluation, args []ref.Val) ref.Val {
	last := args[len(args)-1]
	if !run.spend(product(weigh(last, 1), int64(bits.Len64(uint64(length(last)))))) {
		return run.exceed()
	}
	elements, keys := elementsOf(args[0]), elementsOf(last)
	pairs := make([]struct{ key, element ref.Val }, len(keys))
	for i, key := range keys {
		if types.IsError(compare(key, keys[0])) {
			return errNull
		}
		pairs[i].key, pairs[i].element = key, elements[i]
	}
	if elements == nil {
		return errNull
	}
	slices.SortStableFunc(pairs, func(a, b struct{ key, element ref.Val }) int {
		order, _ := compare(a.key, b.key).(types.Int)
		return int(order)
	})
	for i, pair := range pairs {
		elements[i] = pair.element
	}
	return newList(elements)
}
