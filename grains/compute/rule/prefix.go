package rule

import (
	"errors"
	"reflect"
	"strings"

	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
)

// Prefix stands for a text of which only the start is known. It may be a value, or an element of one. An expression can
// tell that it differs from a text with another start, and fails on any other use.
type Prefix string

var prefixType = types.NewOpaqueType("prefix")

// ConvertToNative implements [ref.Val].
func (p Prefix) ConvertToNative(reflect.Type) (any, error) {
	return nil, errors.New("the text was cut")
}

// ConvertToType implements [ref.Val].
func (p Prefix) ConvertToType(ref.Type) ref.Val { return errNull }

// Equal implements [ref.Val].
func (p Prefix) Equal(ref.Val) ref.Val { return errNull }

// Type implements [ref.Val].
func (p Prefix) Type() ref.Type { return prefixType }

// Value implements [ref.Val].
func (p Prefix) Value() any { return p }

// orPrefixes tries a call again that has failed, for the results that the rest of a [Prefix] cannot change. Otherwise
// one long text would disable a rule such as "device in card.devices".
func orPrefixes(function string, exact operator) operator {
	var decide func(args []ref.Val) ref.Val
	switch function {
	case operators.Equals, operators.NotEquals:
		decide = func(args []ref.Val) ref.Val {
			return unlessUndecided(differs(args[0].Value(), args[1].Value()), function == operators.NotEquals)
		}
	case operators.In:
		decide = func(args []ref.Val) ref.Val { return among(args[0].Value(), args[1].Value()) }
	default:
		return exact
	}
	return func(run *evaluation, args []ref.Val) ref.Val {
		result := exact(run, args)
		if result == errNull {
			return decide(args)
		}
		return result
	}
}

func unlessUndecided(decided, result bool) ref.Val {
	if !decided {
		return errNull
	}
	return types.Bool(result)
}

// among takes the list of a variable, for whose length [evaluation.read] has charged.
func among(text, list any) ref.Val {
	elements, decided := list.([]any)
	for _, element := range elements {
		if whole, isWhole := text.(string); isWhole && element == whole {
			return types.True
		}
		decided = decided && differs(text, element)
	}
	return unlessUndecided(decided, false)
}

// differs reports whether two values are texts that cannot be equal.
func differs(a, b any) bool {
	x, xIsCut, xIsText := textOf(a)
	y, yIsCut, yIsText := textOf(b)
	mayBeEqual := x == y || xIsCut && strings.HasPrefix(y, x) || yIsCut && strings.HasPrefix(x, y)
	return xIsText && yIsText && !mayBeEqual
}

func textOf(value any) (text string, isCut, isText bool) {
	if prefix, isPrefix := value.(Prefix); isPrefix {
		return string(prefix), true, true
	}
	text, isText = value.(string)
	return text, false, isText
}
