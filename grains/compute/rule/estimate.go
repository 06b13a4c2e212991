package rule

import (
	"errors"
	"math"
	"reflect"

	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

const (
	// overflowError is the relative error of a float64 that stands for an integer, such as a sum beyond 64 bits.
	overflowError = 1e-9
	// maxApproximationError lets such a value pass through a few operations.
	maxApproximationError = 10 * overflowError
)

// estimate is a number that has overflowed, or was computed from one. The true value is from low to high. Failing
// instead would let the largest amounts pass a limit.
type estimate struct {
	value, low, high float64
	whole            bool
}

func estimateOfOverflow(value float64) estimate {
	margin := float64(math.Abs(value) * overflowError)
	return estimate{value, value - margin, value + margin, true}
}

// estimateOf reports false if a value is no number.
func estimateOf(v ref.Val) (estimate, bool) {
	var whole float64
	switch v := v.(type) {
	case estimate:
		return v, true
	case types.Double:
		return estimate{float64(v), float64(v), float64(v), false}, true
	case types.Int:
		whole = float64(v)
	case types.Uint:
		whole = float64(v)
	default:
		return estimate{}, false
	}
	e := estimate{whole, whole, whole, true}
	if math.Abs(whole) >= maxExactDouble {
		e = e.widened()
	}
	return e, true
}

func isEstimate(v ref.Val) bool {
	_, is := v.(estimate)
	return is
}

// widened allows for the rounding of the bounds. It also turns an infinity into "above the largest double".
func (e estimate) widened() estimate {
	e.low, e.high = math.Nextafter(e.low, math.Inf(-1)), math.Nextafter(e.high, math.Inf(1))
	return e
}

func (e estimate) truncated() estimate {
	return estimate{math.Trunc(e.value), math.Trunc(e.low), math.Trunc(e.high), true}
}

// combined applies an operation that is monotonic in each operand. The bounds are NaN if nothing is known.
func (e estimate) combined(other estimate, operate func(x, y float64) float64) estimate {
	a, b := operate(e.low, other.low), operate(e.low, other.high)
	c, d := operate(e.high, other.low), operate(e.high, other.high)
	return estimate{value: operate(e.value, other.value), low: min(a, b, c, d), high: max(a, b, c, d)}.widened()
}

// approximation returns a float64, or nil if the bounds are too far apart.
func (e estimate) approximation() any {
	if isFinite(e.value) && e.high-e.low <= 2*maxApproximationError*math.Abs(e.value) {
		return e.value
	}
	return nil
}

// ConvertToNative implements [ref.Val].
func (estimate) ConvertToNative(reflect.Type) (any, error) { return nil, errors.New("overflow") }

// ConvertToType implements [ref.Val].
func (estimate) ConvertToType(ref.Type) ref.Val { return errNull }

// Equal implements [ref.Val].
func (estimate) Equal(ref.Val) ref.Val { return errNull }

// Type implements [ref.Val].
func (estimate) Type() ref.Type { return estimateType }

// Value implements [ref.Val].
func (e estimate) Value() any { return e }

var estimateType = types.NewOpaqueType("estimate")
