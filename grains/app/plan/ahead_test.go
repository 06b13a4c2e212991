package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
)

func TestLookAheadFollowsTheRules(t *testing.T) {
	const file = `
app: a
events:
  pay: {fields: {id: string, at: time, card: string, cents: int, items: [{units: int}]}, id: id, time: at}
  line: {each: pay.items}
  reset: {fields: {card: string, ok: bool}}
labels: {fraud: {of: pay}}
entities: {card: {key: card, features: {f: {%s}, twin: {%[1]s}}}}
derive: {twice: cents * 2}
decide: {pay: {rules: [{name: r, when: "%s", %s}]}}
`
	const day, stop, limit = 24 * time.Hour, "then: decline", "card.f >= 5"
	for _, c := range []struct {
		feature, when, effect string
		ahead                 time.Duration
		guarded               bool
	}{
		{"sum: pay.cents, over: 1d, outcome: approve", limit, stop, day, true},
		{"sum: pay.twice, over: 1m", limit, stop, time.Minute, true},
		{"sum: line.units, over: 1d", limit, stop, day, true},
		{"count: pay", limit, stop, spec.MaxWindow, true},
		{"count: pay, over: 1d", limit, "then: review", day, false},
		{"count: fraud", limit, stop, spec.MaxWindow, false},
		{"count: pay, over: 1d, ahead: 1h", limit, stop, time.Hour, true},
		{"count: pay, over: 1d, ahead: 0s", limit, stop, 0, false},
		{"count: reset, over: 1d", limit, stop, 0, false},
		{"since_last: pay", limit, stop, 0, false},
		{"last: pay.cents, over: 1d", limit, stop, 0, false},
		{"count: pay, over: 1d", "cents > 9", stop, MaxAhead, false},
		{"count: pay, over: 1d", limit, stop + ", shadow: true", MaxAhead, false},
	} {
		card := compileText(t, fmt.Sprintf(file, c.feature, c.when, c.effect)).Entity("card")
		for i, q := range card.QueriesFor(false) {
			if q.Ahead != c.ahead.Microseconds() || card.Guards(i) != c.guarded || card.QueriesFor(true)[i].Ahead != 0 {
				t.Errorf("%+v: feature %d looks ahead by %d µs; guarded: %t", c, i, q.Ahead, card.Guards(i))
			}
		}
	}
}
