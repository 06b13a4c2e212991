package rule

import (
	"fmt"
	"math"
	"math/big"
	"math/rand/v2"
	"testing"
	"time"

	"cel.dev/cel-go/cel"
)

// evaluate takes the variables by name. A float64 named sum is an int that has overflowed.
func evaluate(t testing.TB, source string, named map[string]any) (_ any, exceeded bool) {
	t.Helper()
	e, values := compileWith(t, source, named)
	budget := NewBudget(values)
	return e.EvaluateChecked(values, &budget)
}

func compileWith(t testing.TB, source string, named map[string]any) (_ *Expression, values []any) {
	t.Helper()
	types := map[string]*cel.Type{"int64": cel.IntType, "float64": cel.DoubleType, "string": cel.StringType,
		"time.Time": cel.TimestampType, "[]interface {}": cel.ListType(cel.StringType), "<nil>": cel.IntType,
		"rule.Unusable": cel.StringType}
	var variables []Variable
	for name, value := range named {
		v := Variable{Name: name, Type: types[fmt.Sprintf("%T", value)]}
		if name == "sum" {
			v.Type = cel.IntType
		}
		variables, values = append(variables, v), append(values, value)
	}
	e, fault := NewExpression(source, variables)
	if fault != nil {
		t.Fatalf("%s: %v", source, fault)
	}
	return e, values
}

func TestOverflowAndZero(t *testing.T) {
	named := map[string]any{"max": int64(math.MaxInt64), "min": int64(math.MinInt64), "sum": 2e19, "huge": 1e308,
		"one": int64(1), "zero": 0.0, "none": nil, "cut": Unusable{}, "at": time.Unix(0, 0), "inf": "Inf", "nan": "NaN",
		"digits": "99999999999999999999"}
	type result struct {
		value    any
		exceeded bool
	}
	yes, no, null, exceeded := result{true, false}, result{false, false}, result{}, result{nil, true}
	for source, want := range map[string]result{
		`one / zero > 0.5`: null, `1.0 / zero > 0.5`: null, `zero / zero != 1.0`: null, `one / -zero < 0`: null,
		`one % zero != 1.0`: null, `1.0 / (1.0 / zero)`: null, `one / (one - 1)`: null, `1u / uint(zero)`: null,
		`double(inf) > 1`: null, `double(nan) != 1.0`: null, `int(nan)`: null, `huge < double('Inf')`: yes,

		`max + one > 1000`: yes, `max * max < 0`: no, `min - one < 0`: yes, `-min > 0`: yes, `min / -1 > 0`: yes,
		`max + one == 0`: no, `max + one != 0`: yes, `1u - 2u < 0`: yes,
		`sum + one > 1000`: yes, `sum + max > 1000`: yes, `sum / 100 > 1000`: yes, `sum * 0.5 > 1000`: yes,
		`-sum < 0`: yes, `(has(sum) ? sum : 0) + one > 1000`: yes, `double(sum) / one > 5`: yes,
		`huge * 10.0 > 1000`: yes, `huge * -10 > 1000`: no, `int(huge) > 1000`: yes,
		`one / sum`: {int64(0), false},

		`max + one > max`: exceeded, `sum == sum`: exceeded, `sum - sum > 0`: exceeded, `sum % 10 == 0`: exceeded,
		`one / (sum - sum) > 0`: exceeded, `sum in [1, 2]`: exceeded, `one in [sum]`: exceeded, `[sum] == [one]`: exceeded,
		`string(sum)`: exceeded, `[1, 2][sum]`: exceeded, `{1: 2}[sum]`: exceeded, `timestamp(sum)`: exceeded,
		`huge * 10.0`: exceeded, `huge * 10.0 - huge * 10.0 != 1.0`: exceeded, `huge * 10.0 / 100.0 > 1e307`: exceeded,
		`sum - sum`: exceeded, `int(digits)`: exceeded, `uint(-one)`: exceeded, `timestamp(max)`: exceeded,
		`timestamp(253402300799) + duration('1h')`: exceeded, `timestamp(253402300799) - at`: exceeded,
		`none > 0 || sum % 2 == 0`: exceeded, `cut == 'a'`: exceeded, `has(cut)`: yes, `sum % 2 == 0 || one > 0`: yes,

		`sum`: {2e19, true}, `sum / 2`: {1e19, true}, `max + one`: {float64(1 << 63), true}, `one * 1.0 / sum`: {5e-20, true},
		`max * 1.0`: {float64(1 << 63), false}, `max * 1.0 + 1.0`: {float64(1 << 63), false},
		`max * 1.0 / max / 2`: {0.5, false}, `(max - 1) * 1.0 / max > 0.5`: yes,
	} {
		var got result
		got.value, got.exceeded = evaluate(t, source, named)
		if got != want {
			t.Errorf("%s: got %#v, want %#v", source, got, want)
		}
	}
}

// randomInteger returns an expression and its exact value, which is nil after a division by zero.
func randomInteger(random *rand.Rand, depth int) (string, *big.Int) {
	if depth == 0 {
		n := []int64{math.MaxInt64, math.MinInt64, 1 << 53, 1 << 32, 0}[random.IntN(5)] + random.Int64N(7) - 3
		return fmt.Sprintf("(%d)", n), big.NewInt(n)
	}
	a, x := randomInteger(random, random.IntN(depth))
	b, y := randomInteger(random, random.IntN(depth))
	symbol := string("+-*/%"[random.IntN(5)])
	source := "(" + a + symbol + b + ")"
	if x == nil || y == nil || y.Sign() == 0 && (symbol == "/" || symbol == "%") {
		return source, nil
	}
	return source, operations["_"+symbol+"_"].whole(new(big.Int), x, y)
}

func TestComparisonsAgreeWithExactArithmetic(t *testing.T) {
	random, overflowed := rand.New(rand.NewPCG(1, 2)), 0
	for range 500 {
		a, x := randomInteger(random, 3)
		b, y := randomInteger(random, 2)
		got, exceeded := evaluate(t, a+" < "+b, nil)
		switch {
		case x == nil || y == nil:
			if got != nil {
				t.Errorf("%s < %s: got %v after a division by zero", a, b, got)
			}
		case got == nil && !exceeded, got != nil && got != (x.Cmp(y) < 0):
			t.Errorf("%s < %s: got %v for %v and %v", a, b, got, x, y)
		case got != nil && !x.IsInt64():
			overflowed++
		}
	}
	if overflowed < 25 {
		t.Errorf("only %d comparisons were decided after an overflow", overflowed)
	}
}
