package rule

import (
	"errors"
	"math"
	"strconv"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/overloads"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// The slow cases of numbers are charged afterwards, which suffices to stop a loop.
const bigNumberSteps, exponentSteps = 64, 1000

// arithmetic continues with an [estimate] after an overflow. The divisor is not 0. Values other than numbers go to
// other. ofDouble says that an operand has the type double, although [calculate] may have made it an integer.
func arithmetic(name string, ofDouble bool, other operator, ofIntegers builtin) operator {
	fraction, isQuotient := operations[name].fraction, ofDouble && name == operators.Divide
	return func(run *evaluation, args []ref.Val) ref.Val {
		x, isNumber := estimateOf(args[0])
		y, isOtherNumber := estimateOf(args[1])
		if !isNumber || !isOtherNumber {
			result := other(run, args)
			isTime := args[0].Type() == types.TimestampType || args[0].Type() == types.DurationType
			if isTime && types.IsError(result) {
				return run.exceed()
			}
			return result
		}
		x.whole = x.whole && !isQuotient
		var result ref.Val
		if name == operators.Modulo { // math.Mod takes a round for each bit of the quotient
			_, high := math.Frexp(x.value)
			_, low := math.Frexp(y.value)
			run.spent += int64(max(0, high-low))
		}
		rounded := fraction(x.value, y.value)
		isSmall := max(math.Abs(x.value), math.Abs(y.value), math.Abs(rounded)) < maxExactDouble
		switch {
		case isEstimate(args[0]) || isEstimate(args[1]):
			return run.estimate(name, x, y)
		case x.whole && args[0].Type() == args[1].Type():
			result = ofIntegers(args)
		case isSmall && !(x.whole && y.whole):
			return types.Double(rounded)
		case isQuotient:
			result = types.Double(rounded)
		default:
			run.spent += bigNumberSteps
			result = calculate(name, args[0], args[1])
		}
		double, _ := result.(types.Double)
		if types.IsError(result) || !isFinite(float64(double)) {
			return run.estimate(name, x, y)
		}
		return result
	}
}

func (run *evaluation) estimate(name string, x, y estimate) ref.Val {
	if name == operators.Modulo || name == operators.Divide && y.low <= 0 && y.high >= 0 {
		return run.exceed()
	}
	result := x.combined(y, operations[name].fraction)
	result.whole = x.whole && y.whole
	if result.whole && name == operators.Divide {
		result = result.truncated()
	}
	return run.estimated(result)
}

func (run *evaluation) estimated(e estimate) ref.Val {
	run.exceeded = true
	switch {
	case math.IsNaN(e.low) || math.IsNaN(e.high):
		return errNull
	case e.whole && e.low == e.high && math.Abs(e.low) < maxExactDouble:
		return types.Int(e.low)
	}
	return e
}

func negation(negate builtin) operator {
	return func(run *evaluation, args []ref.Val) ref.Val {
		result := negate(args)
		x, isNumber := estimateOf(args[0])
		if isNumber && types.IsError(result) {
			return run.estimated(estimate{-x.value, -x.high, -x.low, x.whole})
		}
		return result
	}
}

// onBounds applies a function of one number to an estimate too. Apart from math.abs, it must not decrease.
func onBounds(name string, compute builtin) operator {
	ofAnyType := builtinOf(name, "")
	at := func(x float64) float64 { return float64(ofAnyType([]ref.Val{types.Double(x)}).(types.Double)) }
	return func(run *evaluation, args []ref.Val) ref.Val {
		x, isNumber := estimateOf(args[0])
		overflows := name == "math.abs" && args[0] == types.Int(math.MinInt64)
		switch {
		case !isNumber || name == "math.sqrt" && x.high < 0:
			return errNull
		case !isEstimate(args[0]) && !overflows:
			return compute(args)
		case name == "math.abs":
			x.low, x.high = max(0, x.low, -x.high), max(-x.low, x.high)
		}
		return run.estimated(estimate{at(x.value), at(x.low), at(x.high), x.whole && name != "math.sqrt"})
	}
}

func isComparison(function string) bool {
	switch function {
	case operators.Equals, operators.NotEquals, operators.Less, operators.LessEquals, operators.Greater,
		operators.GreaterEquals:
		return true
	}
	return false
}

// comparison takes an estimate only if the result is the same for all its values.
func comparison(metered operator, compare builtin) operator {
	return func(run *evaluation, args []ref.Val) ref.Val {
		if !isEstimate(args[0]) && !isEstimate(args[1]) {
			switch args[0].(type) {
			case types.Int, types.Double:
				return compare(args)
			}
			return metered(run, args)
		}
		x, isNumber := estimateOf(args[0])
		y, isOtherNumber := estimateOf(args[1])
		if !isNumber || !isOtherNumber || !(x.high < y.low || x.low > y.high) {
			return run.exceed()
		}
		args[0], args[1] = types.Double(x.low), types.Double(y.low)
		return compare(args)
	}
}

// exactly returns its argument, unless that is an estimate or a prefix.
func exactly(run *evaluation, args []ref.Val) ref.Val {
	if _, isPrefix := args[0].(Prefix); isPrefix || isEstimate(args[0]) {
		return run.exceed()
	}
	return args[0]
}

// conversion tells a value that is out of range from a text that is malformed.
func conversion(name string, convert operator) operator {
	toDouble, toInt := name == overloads.TypeConvertDouble, name == overloads.TypeConvertInt
	return func(run *evaluation, args []ref.Val) ref.Val {
		result := convert(run, args)
		if toDouble && len(run.locals) > 0 && result != errNull && strings.ContainsAny(stringOf(args[0]), "eE") {
			run.spent += exponentSteps
		}
		double, _ := result.(types.Double)
		if !isFinite(float64(double)) { // the text "NaN" or "Inf"
			return errNull
		} else if !types.IsError(result) {
			return result
		}
		x, isNumber := estimateOf(args[0])
		switch {
		case isNumber && toInt:
			return run.estimated(x.truncated())
		case isNumber && toDouble:
			return run.estimated(estimate{x.value, x.low, x.high, false})
		case isNumber || result != errNull && isOutOfRange(name, args[0]):
			return run.exceed()
		}
		return result
	}
}

func isOutOfRange(conversion string, v ref.Val) bool {
	text, _ := v.(types.String)
	var err error
	switch conversion {
	case overloads.TypeConvertInt:
		_, err = strconv.ParseInt(string(text), 10, 64)
	case overloads.TypeConvertUint:
		_, err = strconv.ParseUint(string(text), 10, 64)
	case overloads.TypeConvertDouble:
		_, err = strconv.ParseFloat(string(text), 64)
	}
	return errors.Is(err, strconv.ErrRange)
}
