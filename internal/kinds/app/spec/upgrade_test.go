package spec_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/granary-dev/granary/internal/kinds/app/spec"
)

// oldestFile runs on release 0.3.0. Each word in capitals stands for further keys.
const oldestFile = `
app: a
events:
  pay: {fields: {id: string, at: time, card: string, cents: int, FIELD}, id: id, time: at, PAY}
  refund: {fields: {id: string, pay: string, cents: int}, REFUND}
  home: {fields: {card: string, HOME}}
  EVENT
labels: {fraud: {of: pay, FRAUD}, LABEL}
entities:
  card: {key: card, features: {n: {count: pay, COUNT}, FEATURE}}
  item: {key: pay, features: {cards: {last: refund.id, n: 2}, last: {last: refund.id}}}
decide: {pay: {DECIDE}}
TOP`

func TestRequires(t *testing.T) {
	const (
		refunds = "back: {of: pay, by: refund.pay, amount: refund.cents"
		ranking = "rank: {home: {each: item, from: request"
	)
	for _, c := range []struct {
		edits []string
		want  string
	}{
		{nil, "0.3.0"},
		{[]string{"TOP", "edition: 1"}, "0.3.0"},
		{[]string{"LABEL", "fact: {of: pay}"}, "0.3.0"},
		{[]string{"FEATURE", "f: {last: pay.cents, n: 100}"}, "0.3.0"},

		{[]string{"TOP", "edition: 2"}, "0.4.0 edition"},
		{[]string{"FEATURE", "f: {last: pay.cents, n: 101}"}, "0.4.0 such a large n entities.card.features.f"},
		{[]string{"FEATURE", "f: {first: pay.cents}"}, "0.4.0 first entities.card.features.f"},
		{[]string{"FIELD", "tags: [string]"}, "0.4.0 a list events.pay.fields.tags"},
		{[]string{"DECIDE", "stops: []"}, "0.4.0 stops decide.pay"},
		{[]string{"DECIDE", "rules: [{name: r, when: cents > 1, points: 0}]"}, "0.4.0 points decide.pay"},
		{[]string{"TOP", "derive: {d: card.lowerAscii()}"}, "0.4.0 a function beyond standard CEL"},

		{[]string{"PAY", "store: declared"}, "0.5.0 store events.pay"},
		{[]string{"FIELD", "tags: [string]", "FEATURE", "f: {distinct: pay.tags}"}, "0.5.0 a list entities.card.features.f"},

		{[]string{"TOP", "derive: {d: fold(card)}"}, "0.6.0 fold"},
		{[]string{"LABEL", refunds + "}"}, "0.6.0 amount without a ranking labels.back"},
		{[]string{"LABEL", refunds + "}", "REFUND", "id: id", "FEATURE", "f: {sum: back.amount}"},
			"0.6.0 a label's amount entities.card.features.f"},
		{[]string{"LABEL", refunds + ", running: true}", "FEATURE", "f: {sum: back.amount}"},
			"0.6.0 a label's amount entities.card.features.f"},
		{[]string{"TOP", ranking + ", score: {a: 1, b: 2}, shares: {b: 0}}}"}, "0.6.0 a share of 0 rank.home"},

		{[]string{"TOP", "rank: {home: {each: item, from: [request, {item.cards: item.last}], product: item.last}}"},
			"0.8.0 the sizes of a product rank.home"},

		{[]string{"COUNT", "over: 1d, ahead: 0s"}, "0.7.0 ahead entities.card.features.n"},
		{[]string{"EVENT", "late: {after: pay, wait: 1h, per: card}"}, "0.7.0 after events.late"},
		{[]string{"FIELD", "parts: [{sku: string}]", "EVENT", "part: {each: pay.parts}"}, "0.7.0 each events.part"},
		{[]string{"REFUND", "alias: {of: pay, id: pay, as: id}"}, "0.7.0 alias events.refund"},
		{[]string{"FRAUD", "unless: failed", "LABEL", "failed: {of: pay}"}, "0.7.0 unless labels.fraud"},
		{[]string{"DECIDE", "amount: d", "TOP", "derive: {d: cents * 2}"}, "0.7.0 a derived amount decide.pay"},
		{[]string{"HOME", "cart: [{sku: string}]", "TOP", ranking + ", exclude: cart.sku}}"},
			"0.7.0 keys from a list of objects rank.home"},
		{[]string{"TOP", ranking + ", product: item.last}}"}, "0.7.0 product rank.home"},
		{[]string{"TOP", "rank: {home: {each: item, from: cart.sku}}", "HOME", "cart: [{sku: string}]"},
			"0.7.0 keys from a list of objects rank.home"},
		{[]string{"TOP", ranking + ", exclude: {item.cards: card}}}"}, "0.7.0 a mapping in exclude rank.home"},
		{[]string{"LABEL", refunds + "}", "FEATURE", "f: {sum: back.amount}",
			"TOP", "sources: {s: {id: id, events: refund}}"},
			"0.7.0 the amounts of an event without an id entities.card.features.f"},
	} {
		source := strings.NewReplacer(c.edits...).Replace(oldestFile)
		s, err := spec.Parse(placeholder.ReplaceAllString(source, ""))
		if err != nil {
			t.Errorf("%q: %v", c.edits, err)
			continue
		}
		r := spec.Requires(s)
		if got := strings.TrimSpace(fmt.Sprintln(r.Release, r.Key, r.Place)); got != c.want {
			t.Errorf("%q: got %q, want %q", c.edits, got, c.want)
		}
	}
}

var placeholder = regexp.MustCompile(`[A-Z]{3,}`)
