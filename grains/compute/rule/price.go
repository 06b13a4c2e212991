package rule

import (
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// price returns the steps of a call before it is made.
type price func(args []ref.Val) int64

// priceOf needs a case for each basic function that builds a large value, or that reads its arguments more than once.
func priceOf(function string) price {
	switch {
	case isComparison(function), function == overloads.StartsWith, function == overloads.EndsWith:
		return comparingPrice
	case function == overloads.Contains:
		return searchingPrice
	case function == overloads.Size:
		return sizePrice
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
	return product(weigh(args[0], bytesPerStep), 1+weigh(args[1], longNeedle))
}

func sizePrice(args []ref.Val) int64 {
	if args[0].Type() == types.ListType {
		return 0
	}
	return readingPrice(args)
}

func joiningPrice(args []ref.Val) int64 { return building(weigh(args[0], 1) + weigh(args[1], 1)) }

// building is far above the time of a copy, in order to bound the memory.
func building(size int64) int64 {
	if size > maxTextBytes {
		return unaffordable
	}
	return 2 * size
}

// parsingPrice covers the error, which quotes the whole text.
func parsingPrice(args []ref.Val) int64 { return 2 * weigh(args[0], 1) }

func product(a, b int64) int64 { return min(min(a, unaffordable)*min(b, unaffordable), unaffordable) }

// copyingPrice serves the extensions that take linear time.
func copyingPrice(args []ref.Val) int64 {
	steps := int64(2 * elementSteps)
	for _, arg := range args {
		steps += 2 * weigh(arg, 1)
	}
	return steps
}

// lengthPrice admits a list with estimates or prefixes.
func lengthPrice(args []ref.Val) int64 {
	if args[0].Type() != types.ListType {
		return copyingPrice(args)
	}
	return elementSteps*length(args[0]) + copyingPrice(args[1:])
}

// pairingPrice compares each element of the first argument with each of the last.
func pairingPrice(args []ref.Val) int64 {
	return readingPrice(args) + product(weigh(args[0], 1), length(args[len(args)-1]))/2
}

func rangePrice(args []ref.Val) int64 {
	count, _ := args[0].(types.Int)
	return readingPrice(args) + product(elementSteps, max(0, int64(count)))
}

// aligningPrice compares each character of a text with each of another.
func aligningPrice(args []ref.Val) int64 {
	const pairsPerStep = 4
	return 2*readingPrice(args) + product(weigh(args[0], 1), weigh(args[1], 1))/pairsPerStep
}

// countingPrice pays for [occurrences], on which the rest of a price depends.
func countingPrice(args []ref.Val) int64 { return copyingPrice(args) + searchingPrice(args) }

// occurrences counts the second argument in the first, up to the optional argument at an index.
func occurrences(args []ref.Val, limitIndex int) int64 {
	count := int64(strings.Count(stringOf(args[0]), stringOf(args[1])))
	if len(args) > limitIndex {
		if limit, _ := args[limitIndex].(types.Int); limit >= 0 {
			return min(count, int64(limit))
		}
	}
	return count
}

func splittingPrice(args []ref.Val) int64 { return 2 * elementSteps * occurrences(args, 2) }

func replacingPrice(args []ref.Val) int64 {
	growth := int64(len(stringOf(args[2])) - len(stringOf(args[1])))
	return building(weigh(args[0], 1) + growth*occurrences(args, 3))
}

func separatingPrice(args []ref.Val) int64 {
	size := product(max(0, length(args[0])-1), int64(len(stringOf(args[len(args)-1]))))
	for _, element := range elementsOf(args[0]) {
		size += weigh(element, 1)
	}
	return building(size)
}

// maxPrecision is the most decimals of a format.
const maxPrecision = 100

// formattingPrice allows for texts that double, as in hexadecimal. It refuses nested values, because equal keys of a
// map would be printed in any order.
func formattingPrice(args []ref.Val) int64 {
	const maxNumberBytes = 330 + maxPrecision
	size := 2 * weigh(args[0], 1)
	for _, element := range elementsOf(args[len(args)-1]) {
		switch element.(type) {
		case traits.Lister, traits.Mapper:
			return unaffordable
		case types.String:
		default:
			size += maxNumberBytes
		}
		size += 2 * weigh(element, 1)
	}
	return building(size)
}

// weigh returns the steps of reading a value. An estimate or a prefix is unaffordable, which keeps it from every
// function that would take it for exact.
func weigh(value any, bytesPerStep int) (steps int64) {
	const elementBytesPerStep = 32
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
	case map[string]any:
		return 4 * elementSteps * int64(len(v))
	case ref.Val:
		if v.Type() == types.ListType || v.Type() == types.MapType {
			return weigh(v.Value(), bytesPerStep)
		}
	}
	return steps
}
