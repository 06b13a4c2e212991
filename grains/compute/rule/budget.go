package rule

import (
	"math"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/common/types/traits"
)

// Work is counted in steps, so that a limit gives the same result on every node. A step takes about 10 ns.
const (
	// baseSteps and stepsPerByte make up a budget. It grows with the event, so the size of a request bounds a batch.
	baseSteps, stepsPerByte = 200_000, 64
	// maxCountedBytes is the size of the largest event. Several fields may be read from one member.
	maxCountedBytes = 64 << 10
	// smallSteps are always granted, so that an ordinary expression still works after a costly one. The length of the
	// expressions bounds the number of such calls. A loop stops once its share is spent.
	smallSteps = 256
	// elementSteps is the work on one element of a list, or on one node of an expression in a loop.
	elementSteps = 8
	// unaffordable is above every budget, and small enough to be added up.
	unaffordable = math.MaxInt32

	// maxTextBytes bounds a text that an expression builds.
	maxTextBytes = 128 << 10
)

// UnknownWeight is that of an expression that may take a whole budget, however small the event is.
const UnknownWeight = 100 * baseSteps

// Budget bounds the time and memory of several evaluations for one event.
type Budget struct {
	// BadKey says that the latest evaluation searched a [Table] for a text that it does not accept.
	BadKey bool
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
		bytes += fieldBytes(field)
	}
	return int64(min(bytes, maxCountedBytes))
}

// fieldBytes counts elements and members with the least that they take in JSON.
func fieldBytes(field any) (bytes int) {
	switch v := field.(type) {
	case string:
		return len(v)
	case []any:
		for _, element := range v {
			bytes += len("0,") + fieldBytes(element)
		}
	case map[string]any:
		for _, value := range v {
			bytes += len(`"a":0,`) + fieldBytes(value)
		}
	}
	return bytes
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

// read charges for each use of a named value, and returns it unless it fails. Every element that reaches a call has
// thus been paid for, which covers the time of weighing it even if the call is then refused.
func (run *evaluation) read(value any) any {
	switch v := value.(type) {
	case nil, types.Null:
		return errNull
	case Unusable:
		return run.exceed()
	case []any:
		if !run.spend(int64(len(v))) {
			return run.exceed()
		}
	}
	if len(run.locals) == 0 {
		return value
	} else if run.spent > run.loopLimit {
		return run.exceed()
	}
	run.spent += extent(value)
	return value
}

// extent returns the steps of visiting the elements of a value and hashing its texts.
func extent(value any) (steps int64) {
	const bytesPerStep = 128
	switch v := value.(type) {
	case string, types.String, types.Bytes:
		return weigh(v, bytesPerStep)
	case []any:
		for _, element := range v {
			steps += extent(element)
		}
		return steps + int64(len(v))
	case []ref.Val:
		for _, element := range v {
			steps += 2 + extent(element)
		}
	case map[ref.Val]ref.Val:
		for key, element := range v {
			steps += elementSteps + extent(key) + extent(element)
		}
	case traits.Lister, traits.Mapper:
		return elementSteps + extent(v.(ref.Val).Value())
	}
	return steps
}
