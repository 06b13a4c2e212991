package rule

import (
	"math"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// Work is counted in steps, so that a limit gives the same result on every node. A step takes about 10 ns.
const (
	// baseSteps and stepsPerByte make up a budget. It grows with the event, so the size of a request bounds a batch.
	baseSteps, stepsPerByte = 200_000, 64
	// maxCountedBytes is the size of the largest event. Several fields may be read from one member.
	maxCountedBytes = 64 << 10
	// smallSteps are always granted, so that an ordinary expression still works after a costly one. The length of the
	// expressions bounds the number of such calls. A loop would have to stop once the budget is spent.
	smallSteps = 256
	// unaffordable is above every budget, and small enough to be added up.
	unaffordable = math.MaxInt32

	// maxTextBytes bounds a text that an expression builds.
	maxTextBytes = 128 << 10
)

// UnknownWeight is that of an expression that may take a whole budget, however small the event is.
const UnknownWeight = 100 * baseSteps

// Budget bounds the time and memory of several evaluations for one event.
type Budget struct {
	fields []any
	// total is 0 until it is needed.
	total, spent int64
}

// NewBudget returns the budget for an event with some fields.
func NewBudget(fields []any) Budget { return Budget{fields: fields} }

// available returns the most steps that one call may take. It leaves half of the rest to the later calls.
func (b *Budget) available() int64 {
	if b.total == 0 {
		b.total = baseSteps + stepsPerByte*textBytes(b.fields)
	}
	return max(smallSteps, (b.total-b.spent)/2)
}

func textBytes(fields []any) int64 {
	bytes := 0
	for _, field := range fields {
		text, _ := field.(string)
		bytes += len(text)
	}
	return int64(min(bytes, maxCountedBytes))
}

// EstimateSteps returns about the most steps of some expressions, with a total weight and a number of budgets.
func EstimateSteps(fields []any, weight, budgets int64) int64 {
	bytes := textBytes(fields)
	return min(weight*(1+bytes), budgets*(baseSteps+stepsPerByte*bytes))
}

// spend takes some steps if they are available.
func (b *Budget) spend(steps int64) bool {
	if steps > smallSteps && steps > b.available() {
		return false
	}
	b.spent += steps
	return true
}

// price returns the steps of a call before it is made.
type price func(args []ref.Val) int64

// priceOf needs a case for each function that builds a large value, or that reads its arguments more than once.
func priceOf(function string) price {
	switch {
	case isComparison(function), function == overloads.StartsWith, function == overloads.EndsWith:
		return comparingPrice
	case function == overloads.Contains:
		return searchingPrice
	case function == operators.Add:
		return joiningPrice
	case overloads.IsTypeConversionFunction(function):
		return parsingPrice
	}
	return readingPrice
}

func readingPrice(args []ref.Val) (steps int64) {
	const bytesPerStep = 4
	for _, arg := range args {
		steps += weigh(arg, bytesPerStep)
	}
	return steps
}

func comparingPrice(args []ref.Val) int64 {
	const bytesPerStep = 64
	a, isText := args[0].(types.String)
	b, isOtherText := args[1].(types.String)
	if isText && isOtherText {
		return int64(min(len(a), len(b)) / bytesPerStep)
	}
	return readingPrice(args)
}

// searchingPrice grows with a long needle, which may be compared at many positions.
func searchingPrice(args []ref.Val) int64 {
	const bytesPerStep, longNeedle = 8, 1024
	return weigh(args[0], bytesPerStep) * (1 + weigh(args[1], longNeedle))
}

// joiningPrice is far above the time of a copy, in order to bound the memory.
func joiningPrice(args []ref.Val) int64 {
	size := weigh(args[0], 1) + weigh(args[1], 1)
	if size > maxTextBytes {
		return unaffordable
	}
	return 2 * size
}

// parsingPrice covers the error, which quotes the whole text.
func parsingPrice(args []ref.Val) int64 { return 2 * weigh(args[0], 1) }

// weigh returns the steps of reading a value. An estimate or a prefix is unaffordable, which keeps it from every
// function that would take it for exact.
func weigh(value any, bytesPerStep int) (steps int64) {
	const elementSteps, elementBytesPerStep = 8, 32
	switch v := value.(type) {
	case types.Int, types.Double, types.Bool, types.Timestamp:
	case types.String:
		return int64(len(v) / bytesPerStep)
	case string:
		return int64(len(v) / bytesPerStep)
	case types.Bytes:
		return int64(len(v) / bytesPerStep)
	case estimate, Prefix:
		return unaffordable
	case []any:
		for _, element := range v {
			steps += elementSteps + weigh(element, elementBytesPerStep)
		}
	case []ref.Val:
		for _, element := range v {
			steps += elementSteps + weigh(element, elementBytesPerStep)
		}
	case map[ref.Val]ref.Val:
		for key, element := range v {
			steps += 2*elementSteps + weigh(key, elementBytesPerStep) + weigh(element, elementBytesPerStep)
		}
	case ref.Val:
		if v.Type() == types.ListType || v.Type() == types.MapType {
			return weigh(v.Value(), bytesPerStep)
		}
	}
	return steps
}
