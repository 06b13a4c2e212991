package rule

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const words = `(?i)\\b(viagra|casino|bitcoin|lottery|winner|urgent|password|invoice|refund|transfer|prince|crypto|` +
	`gift card|wire|bonus|jackpot|account|suspended|verify|inheritance)\\b`

func largeValues() map[string]any {
	return map[string]any{
		"prose": strings.Repeat("The quick brown fox paid 12.50 for a parcel to 10 Main Street. ", 1000),
		"aaa":   strings.Repeat("a", 60_000), "short": "ada@example.com", "n": int64(7), "x": 2.5, "at": time.Unix(0, 0),
		"list": slices.Repeat([]any{strings.Repeat("d", 256)}, 100), "few": []any{"a", "b", "c", "d", "e"},
		"russian": strings.Repeat("Съешь же ещё этих мягких французских булок. ", 700),
	}
}

func TestOrdinaryWorkFitsTheBudget(t *testing.T) {
	for source, want := range map[string]bool{
		`prose.matches('` + words + `')`:                        false,
		`(prose + ' CASINO').matches('` + words + `')`:          true,
		`prose.matches('[\\w.+-]+@[\\w-]+\\.[a-z]{2,}')`:        false,
		`prose.matches('(\\d[ -]?){13,19}')`:                    false,
		`prose.matches('^[\\pL\\pN .]+$')`:                      true,
		`prose.matches('(?s).*quick.*slow.*')`:                  false,
		`aaa.matches('^[a-z]{1,1000}$')`:                        false,
		`russian.matches('(?i)казино|ставки|выигрыш|[ю-я]{5}')`: false,
		`prose.matches(short)`:                                  false,
		`prose.contains(short) || size(prose) < 5`:              false,
		`short in list + list + few`:                            false,
		`size(aaa + aaa) == 120000`:                             true,
	} {
		if got, _ := evaluate(t, source, largeValues()); got != want {
			t.Errorf("%s: got %v", source, got)
		}
	}
}

func TestCostlyWorkExceeds(t *testing.T) {
	named := largeValues()
	named["repeats"], named["giant"] = "[a-z]{1000}[a-z]{1000}x", "("+strings.Repeat("ab", 1000)+"){1000}"
	named["tables"], named["folds"] = strings.Repeat(`\pL`, 2000), "(?i)"+strings.Repeat(`[B-\x{1e942}]`, 500)
	for _, source := range []string{
		`aaa.matches('[a-z]{1,1000}[a-z]{1000}[a-z]{1000}[a-z]{1000}x$')`, `matches(aaa, '(a|aa){200}b')`,
		`short.matches('` + named["giant"].(string) + `')`,
		`aaa.matches(repeats)`, `short.matches(giant)`, `short.matches(tables)`, `short.matches(folds)`, `short.matches(aaa)`,
		`aaa + aaa + aaa`, `size(bytes(aaa) + bytes(aaa) + bytes(aaa))`,
		`short in ` + strings.Repeat("list + ", 200) + "list",
		strings.Repeat(`(aaa + aaa).contains(aaa + 'b') || `, 20) + "false",
		strings.Repeat(`timestamp(aaa) > at || `, 80) + "false",
	} {
		if got, exceeded := evaluate(t, source, named); got != nil || !exceeded {
			t.Errorf("%.80s: got %.20v, exceeded: %v", source, got, exceeded)
		}
	}
}

func TestManyOrdinaryRulesShareABudget(t *testing.T) {
	for source, rules := range map[string]int{
		`prose.matches('` + words + `')`: 20, `prose.contains('casino')`: 256, `prose == short`: 10_000, `short in list`: 256,
	} {
		e, values := compileWith(t, source, largeValues())
		budget := NewBudget(values)
		for i := range rules {
			if got, _ := e.EvaluateChecked(values, &budget); got != false {
				t.Fatalf("%s: rule %d got %v", source, i, got)
			}
		}
	}
}

func TestPatternsFitASmallEvent(t *testing.T) {
	e, values := compileWith(t, `email.matches('`+words+`')`, map[string]any{"email": "ada.lovelace@example.com"})
	budget := NewBudget(values)
	for i := range 100 {
		if got, _ := e.EvaluateChecked(values, &budget); got != false {
			t.Fatalf("rule %d got %v", i, got)
		}
	}
}

func TestBudgetBoundsAllRules(t *testing.T) {
	const rules = 256
	for _, bytes := range []int{4000, 60_000} {
		e, values := compileWith(t, `s.matches('[a-z]{15}x')`, map[string]any{"s": strings.Repeat("a", bytes)})
		budget, decided := NewBudget(values), 0
		for range rules {
			if _, exceeded := e.EvaluateChecked(values, &budget); !exceeded {
				decided++
			}
		}
		limit := int64(baseSteps + stepsPerByte*bytes + rules*2*smallSteps)
		if decided == 0 || decided == rules || budget.spent > limit {
			t.Errorf("%d bytes: %d rules decided in %d steps, of at most %d", bytes, decided, budget.spent, limit)
		}
	}
}
