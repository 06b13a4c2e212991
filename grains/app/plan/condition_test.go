package plan

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const costlyCondition = `text.matches('[a-z]{1000}[a-z]{1000}x')`

// paymentOf compiles an app whose entity has the feature spent and some more, and returns its event.
func paymentOf(t *testing.T, features, sections string) *Event {
	t.Helper()
	v, err := Compile(resolve(t, &pb.App{}, `app: a
edition: 2
events: {pay: {fields: {id: string, card: string, text: string, cents: int}, id: id}}
entities: {card: {key: card, features: {spent: {sum: pay.cents}, `+features+"}}}\n"+sections).Version)
	if err != nil {
		t.Fatal(err)
	}
	return v.Event("pay")
}

func decidePayment(e *Event, text string, cents int64, spent any) (Row, []aggregate.Precision, *appv1.Decision) {
	row, precisions := e.Widen(Row{"1", "c", text, cents}), make([]aggregate.Precision, len(e.Columns))
	row[len(e.Fields)] = spent
	e.DeriveWith(row, precisions, nil)
	return row, precisions, e.Decider.Decide(Input{Row: row, Precisions: precisions})
}

func TestOverflowStillDeclines(t *testing.T) {
	e := paymentOf(t, "", `derive: {total: card.spent + cents, digit: (card.spent + cents) % 10}
decide:
  pay:
    rules:
      - {name: direct, when: card.spent + cents > 1000, then: decline}
      - {name: derived, when: total > 1000, then: decline}
      - {name: digit, when: digit == 0, then: decline}`)
	for _, spent := range []any{int64(math.MaxInt64), float64(math.MaxInt64)} {
		row, precisions, decision := decidePayment(e, "", math.MaxInt64, spent)
		if !slices.Equal(decision.Matched, []string{"direct", "derived"}) ||
			!slices.Equal(decision.Failed, []string{"digit"}) {
			t.Errorf("%T: got %v", spent, decision)
		}
		if !reflect.DeepEqual(row[5:], Row{float64(1 << 64), nil}) ||
			!slices.Equal(precisions[5:], []aggregate.Precision{aggregate.Approximate, aggregate.Cut}) {
			t.Errorf("%T: got %v with %v", spent, row[5:], precisions[5:])
		}
	}
}

func TestDerivedTextsAreBoundedTogether(t *testing.T) {
	const maxBytes = 4 << 20
	for _, format := range []string{"'size(text) > 9 ? d%[1]d + d%[1]d : text'", "text + '%[1]d'", "d%[1]d"} {
		derive := "derive:\n  d0: text\n"
		for i := range 255 {
			derive += fmt.Sprintf("  d%d: %s\n", i+1, fmt.Sprintf(format, i))
		}
		e := paymentOf(t, "", derive+"decide: {pay: {}}")
		row, precisions, _ := decidePayment(e, strings.Repeat("a", 60_000), 1, nil)
		total := 0
		for _, value := range row {
			text, _ := value.(string)
			total += len(text)
		}
		if last := len(row) - 1; total > maxBytes || row[6] == nil || row[last] != nil || precisions[last] != aggregate.Cut {
			t.Errorf("%q: %d bytes, and the last value has precision %d", format, total, precisions[last])
		}
	}
}

func TestCostlyRulesFailAlone(t *testing.T) {
	rules := func(shadow bool) (text string) {
		for i := range 20 {
			text += fmt.Sprintf("      - {name: r%d, when: %q, then: review, shadow: %v}\n", i, costlyCondition, shadow)
		}
		return "decide:\n  pay:\n    rules:\n" + text + `      - {name: long, when: "text.matches('a$')", then: review}
      - {name: short, when: "cents > 0 && card.contains('c')", then: decline}`
	}
	for shadow, want := range map[bool][]string{false: {"short"}, true: {"long", "short"}} {
		_, _, decision := decidePayment(paymentOf(t, "", rules(shadow)), strings.Repeat("a", 60_000), 1, nil)
		if !slices.Equal(decision.Matched, want) || len(decision.Failed) != 22-len(want) {
			t.Errorf("shadow: %v: matched %v, failed %v", shadow, decision.Matched, decision.Failed)
		}
	}
}

func TestCheckConditions(t *testing.T) {
	e := paymentOf(t, fmt.Sprintf("odd: {count: pay, where: %q}, large: {count: pay, where: cents * 2 > 5}",
		costlyCondition), "labels: {bad: {of: pay, by: pay.id, value: (cents + 1) % 2 == 0}}")
	long := strings.Repeat("a", 60_000)
	for _, c := range []struct {
		row  Row
		want string
	}{
		{Row{"1", "c", "short", int64(math.MaxInt64 - 1)}, ""},
		{Row{"1", "c", nil, nil}, ""},
		{Row{"1", nil, long, int64(1)}, ""},
		{Row{"1", "c", long, int64(1)}, "the where of card.odd"},
		{Row{"1", "c", "short", int64(math.MaxInt64)}, "the value of the label bad"},
	} {
		text, _ := json.Marshal(map[string]any{"id": c.row[0], "card": c.row[1], "text": c.row[2], "cents": c.row[3]})
		_, fault := e.Check(string(text), now)
		if (fault == nil) != (c.want == "") || fault != nil && !strings.HasPrefix(fault.Reason, c.want) {
			t.Errorf("%.20v: got %v, want %q", c.row, fault, c.want)
		}
	}
}

func TestStepsAllowForTextsBeyondTheEvent(t *testing.T) {
	for when, costly := range map[string]bool{
		"text.matches('a+b') && cents > 5": false, "('aaa' + text).matches('a+b')": true, "card.matches(text)": true,
		"card.before.matches('a+b')": true,
	} {
		e := paymentOf(t, "before: {last: pay.text}",
			fmt.Sprintf("decide: {pay: {rules: [{name: r, when: %q, then: review}]}}", when))
		if steps := e.Steps(Row{"1", "c", "short", int64(1)}); (steps > 100_000) != costly {
			t.Errorf("%s: %d steps", when, steps)
		}
	}
}
