package spec

import (
	"errors"
	"strings"
	"testing"
)

const testedApp = `app: shop
events:
  sale: {fields: {card: string, till: {type: string, from: at.till}, short: {type: bool, value: "size(card) < 4"}}}
  visit: {fields: {card: string}}
lists: {places: {type: cidr, columns: {country: string}}}
entities: {card: {key: card, features: {sales: {count: sale}}}}
decide: {sale: {rules: [{name: burst, when: card.sales > 3, then: decline}]}}
tests:
  one:
`

var badSteps = map[string]string{
	"{send: sael, with: {}}": `line 10, column 12: unknown event "sael"; did you mean "sale"?`,
	"{send: sale, with: {}}": "line 9, column 3: the test expects nothing",
	"{send: sale}":           `send needs "with"`,
	"{sale: {card: c}}":      "a step needs one of",
	"sale":                   "a step must be a mapping",
	"{send: sale, with: {}, expect: {features: {}}}":          "expects nothing",
	"{send: sale, with: {}, expcet: {}}":                      `did you mean "expect"?`,
	"{send: sale, with: {crad: c}}":                           `did you mean "card"?`,
	"{send: sale, with: {till: t}}":                           "is read from at.till",
	"{send: sale, with: {short: true}}":                       "is computed",
	"{send: sale, with: {card: &a [*a, *a, *a]}}":             "more than 32 levels",
	"{send: sale, with: {}, expect: {rule: brust}}":           `did you mean "burst"?`,
	"{send: sale, with: {}, expect: {features: {sales: 1}}}":  `did you mean "card.sales"?`,
	"{send: sale, with: {}, expect: {refused: x, points: 1}}": "expect only refused",
	"{send: sale, with: {}, expect: {refused: ''}}":           "a part of the reason",
	"{send: visit, with: {}, expect: {outcome: approve}}":     "visit is not decided",
	"{send: sale, with: {}, scores: {risk: 1}}":               "unknown model",
	"{send: sale, with: {}, every: 1m}":                       "add repeat",
	"{send: sale, with: {}, repeat: 9999, every: 3650d}":      "between 1970 and 2200",
	"{get: card, key: c, expect: {state: {n: 1}}}":            "expect its features",
	"{get: card, key: c, at: noon}":                           "at must be a time",
	"{list: places, entries: {10.0.0.0/8: {contry: DE}}}":     `did you mean "country"?`,

	"&a {send: sale, with: {}, repeat: 60000}\n  - *a":                       "more than 100000 events",
	"{get: card, key: c}\n  - {get: card, key: c, at: 2020-01-01T00:00:00Z}": "the clock is already at",
}

const testedActors = `app: bank
actors: {wallet: {file: wallet.star}}
endpoints: {bank: {url: "https://bank.example"}}
tests:
  one:
`

var badActorSteps = map[string]string{
	"{call: wallet, key: a}":      "an actor and a method",
	"{call: walet.pay, key: a}":   `did you mean "wallet"?`,
	"{call: wallet.pya, key: a}":  `unknown method of wallet "pya"`,
	"{call: wallet._own, key: a}": "clients cannot call",
	"{call: wallet.pay}":          `call needs "key"`,
	"{call: wallet.pay, key: a}":  "the argument cents is missing",
	"{get: walet, key: a}":        `unknown entity or actor "walet"`,
	"{after: 1m}":                 "expects nothing; add expect to a step, such as expect: {result: 5}",
	"{after: 1m, key: a}":         "for example {call: wallet.METHOD",
	"{after: 1m, at: noon}":       "either at or after",

	"{call: wallet.pay, key: a, with: {cent: 1}, expect: {refused: true}}":         `did you mean "cents"?`,
	"{call: wallet.pay, key: a, with: [1]}":                                        "a mapping of the arguments",
	"{call: wallet.pay, key: a, with: {cents: 1}, expect: {failed: ''}}":           "a part of the reason",
	"{call: wallet.pay, key: a, with: {cents: 1}, expect: {result: 1, failed: x}}": "only one of",
	"{get: wallet, key: a, expect: {features: {n: 1}}}":                            "expect its state",

	"{respond: bnak}":                    `unknown endpoint "bnak"; did you mean "bank"?`,
	"{respond: bank}":                    "expects nothing",
	"{respond: bank, status: 100}":       "from 200 to 599",
	"{respond: bank, expect: {boyd: 1}}": `did you mean "body"?`,
	"{respond: bank, scores: {risk: 1}}": "unknown model",
	"{fired: paid, expect: {count: 1}}":  `unknown timer or event "paid"`,
}

func TestExampleProblems(t *testing.T) { checkBadSteps(t, testedApp, badSteps) }

func TestActorExampleProblems(t *testing.T) { checkBadSteps(t, testedActors, badActorSteps) }

func checkBadSteps(t *testing.T, app string, steps map[string]string) {
	script := func(_, _ string) (string, error) { return "def pay(ctx, cents): pass\ndef _own(ctx): pass", nil }
	for step, want := range steps {
		source := app + "  - " + step
		s, _, err := CheckWith(source, nil, script)
		if err != nil {
			t.Fatalf("%s: an app must not depend on its tests: %v", step, err)
		}
		_, err = Examples(source, s)
		if problems, _ := errors.AsType[Problems](err); len(problems) != 1 || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", step, err, want)
		}
	}
}
