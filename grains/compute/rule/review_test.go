package rule

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cel.dev/cel-go/cel"
)

var (
	reviewVariables = []Variable{
		{Name: "a", Type: cel.IntType}, {Name: "b", Type: cel.IntType}, {Name: "x", Type: cel.DoubleType},
		{Name: "s", Type: cel.StringType}, {Name: "at", Type: cel.TimestampType},
	}
	reviewValues = []any{int64(1), int64(2), 0.25, "UTC", time.Unix(0, 0)}
)

// store returns a new expression with real quotients as an app keeps it.
func store(t *testing.T, source string) (string, *Expression) {
	t.Helper()
	r, fault := Review(source, reviewVariables)
	if fault != nil {
		t.Fatalf("%.40s: %v", source, fault)
	}
	text := Canonical(source, r.Divisions...)
	e, fault := NewExpression(text, reviewVariables)
	if fault != nil || !e.Type.IsExactType(r.Type) {
		t.Fatalf("%.40s: stored as %.40s: %v", source, text, fault)
	}
	return text, e
}

func TestRealQuotients(t *testing.T) {
	for source, want := range map[string]string{
		`a/b == 0.5`:             `double(a) / b == 0.5 is true`,
		`a / b / b`:              `double(a) / b / b is 0.25`,
		`a / (b / a)`:            `a / (double(b) / a) is 0.5`,
		`(a + b) * a / b`:        `double((a + b) * a) / b is 1.5`,
		`a / x + x / b`:          `a / x + x / b is 4.125`,
		`int(3 * a / b) / b`:     `double(int(double(3 * a) / b)) / b is 0.5`,
		`a > b ? x : size(s)/2u`: `(a > b) ? x : (double(size(s)) / 2u) is 1.5`,
		`[a, x][0] / b`:          `double([a, x][0]) / b is 0.5`,
		`a / (b - 2) > 0.5`:      `double(a) / (b - 2) > 0.5 is <nil>`,
		`a % b == 1 && s != '/'`: `a % b == 1 && s != "/" is true`,
	} {
		text, e := store(t, source)
		if got := fmt.Sprint(text, " is ", e.Evaluate(reviewValues)); got != want {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestRealQuotientsAtTheLimits(t *testing.T) {
	for source, want := range map[string]any{
		"[" + strings.Repeat("a/b,", 510) + "x][0]":                                    0.5,
		strings.Repeat("a*int(", maxNesting) + "b" + strings.Repeat(")/a", maxNesting): 2.0,
		strings.Repeat("a*", 245) + "a/b":                                              0.5,
	} {
		if _, e := store(t, source); e.Evaluate(reviewValues) != want {
			t.Errorf("%.40s: got %v", source, e.Evaluate(reviewValues))
		}
	}
}

// The canonical form of a chain of conditionals nests brackets, which an earlier release would refuse.
func TestCanonicalStaysWithinTheLimits(t *testing.T) {
	for _, source := range []string{strings.Repeat("a>b?1:", 40) + "0", "[" + strings.Repeat("a,", 1000) + "b][0]"} {
		if got := Canonical(source); got != source {
			t.Errorf("got %.60s", got)
		}
	}
}

// An earlier release may have stored what is now refused.
func TestStoredExpressionsCompile(t *testing.T) {
	for _, source := range []string{
		`at.getHours('Local')`, `at.getHours('Europe/Pari')`, `a / 0`,
		`s.matches('(` + strings.Repeat("ab", 1000) + `){1000}')`,
	} {
		_, refusal := Review(source, reviewVariables)
		e, fault := NewExpression(source, reviewVariables)
		if refusal == nil || fault != nil || e.Evaluate(reviewValues) != nil {
			t.Errorf("%.40s: new: %v; stored: %v", source, refusal, fault)
		}
	}
}

// FuzzReview checks that a stored expression means what was reviewed, and that its value has its type.
func FuzzReview(f *testing.F) {
	f.Add(`a / b == 0.5 || at.getHours(s) < 6`)
	f.Add(`(9223372036854775807 + a) / b * x`)
	f.Add(`s.matches('^U' + s) ? [a / b][0] : {'k': x}[s]`)
	f.Fuzz(func(t *testing.T, source string) {
		r, fault := Review(source, reviewVariables)
		if fault != nil {
			return
		}
		_, e := store(t, source)
		budget := NewBudget(reviewValues)
		got, exceeded := e.EvaluateChecked(reviewValues, &budget)
		goType := map[string]string{"int": "int64", "double": "float64", "bool": "bool", "string": "string"}[e.Type.String()]
		if goType == "" {
			return
		}
		if want := r.Evaluate(reviewValues); got != want || got != nil && !exceeded && fmt.Sprintf("%T", got) != goType {
			t.Errorf("got %#v, want %#v of type %s", got, want, goType)
		}
	})
}
