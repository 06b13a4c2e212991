package rule

import (
	"testing"

	"cel.dev/cel-go/cel"
)

func TestPrefixDecidesOnlyWhatItsRestCannotChange(t *testing.T) {
	variables := []Variable{
		{Name: "cut", Type: cel.StringType}, {Name: "list", Type: cel.ListType(cel.StringType)},
	}
	values := []any{Prefix("abc"), []any{"x", Prefix("abc")}}
	for source, want := range map[string]any{
		"cut == 'abd'": false, "'ab' != cut": true, "list[1] != 'x'": true, "has(cut)": true, "size(list)": int64(2),
		"'x' in list": true, "'y' in list": false, "list[0] + 'y'": "xy",
		"cut == 'abc'": nil, "'abcd' != cut": nil, "cut == list[1]": nil, "'abcd' in list": nil, "cut in list": nil,
		"cut in ['abc']": nil, "cut < 'abcd'": nil, "size(cut)": nil, "cut.endsWith('c')": nil, "cut.matches('c$')": nil,
		"cut + 'd'": nil, "cut": nil, "string(cut)": nil, "list == ['x', 'abc']": nil, "'abc' in list + ['y']": nil,
		"'abc' in [cut]": nil, "{'abc': 1}[cut]": nil, "cut in {'abc': 1}": nil,
	} {
		e, fault := NewExpression(source, variables)
		if fault != nil {
			t.Fatalf("%s: %v", source, fault)
		}
		if got := e.Evaluate(values); got != want {
			t.Errorf("%s: got %v, want %v", source, got, want)
		}
	}
}
