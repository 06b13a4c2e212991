package spec_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/app/spec"
)

func withSource(source string) string {
	return `app: a
edition: 2
events: {pay: {fields: {id: string, card: string}, id: id}, view: {fields: {card: string}}}
entities: {card: {key: card, features: {n: {count: pay}}}}
sources: {s: ` + source + "}"
}

func TestSources(t *testing.T) {
	for source, want := range map[string]string{
		`{verify: stripe, events: {a.b: [pay, view]}}`: "by: type id: id events: a.b to pay and view",
		`{verify: adyen, events: {REFUND: view}}`:      "each: notificationItems by: NotificationRequestItem.eventCode",
		`{verify: shopify, events: view}`:              "by:  id:  events: view",
		`{by: type, events: {a: pay, b: view}}`:        "neither the source nor view has an id",

		`{by: [a, b.0], id: {header: X-Id}, events: {1: view}}`: "by: a or b.0 id: the header x-id events: 1 to view",

		`{verify: strype, events: pay}`:                    `did you mean "stripe"`,
		`{verify: stripe, secret: whsec_1, events: pay}`:   `unknown key "secret"`,
		`{verify: stripe}`:                                 "the source has no events",
		`{events: {a: pay}}`:                               "add by: PATH",
		`{by: type, events: pay}`:                          "with by, events must map",
		`{by: type, events: {a: pai}}`:                     `did you mean "pay"`,
		`{by: type, events: {a: }}`:                        "unknown event",
		`{by: type, events: {a: [pay, pay]}}`:              "listed twice",
		`{by: type, events: {"a.*": pay}}`:                 "without wildcards",
		`{by: {}, events: {a: pay}}`:                       "needs a path, or a header",
		`{id: {header: Authorization}, events: pay}`:       "holds a secret",
		`{each: "$.batch", events: pay}`:                   "is not a path",
		`{verify: adyen, each: other, events: pay}`:        "signs only the elements",
		`{verify: adyen, by: eventCode, events: {A: pay}}`: "write by: NotificationRequestItem.eventCode",

		`{where: body.livemode, events: pay}`: "where: body.livemode",
		`{where: livemode, events: pay}`:      "a condition on body and item",
		`{where: size(body), events: pay}`:    "has type int, want bool",
		`{where: "", events: pay}`:            "where is empty",
		`{verify: hmac, events: pay}`:         "describe its HMAC",
		`{verify: {}, events: pay}`:           "want the name of a header",
		`{verify: {header: A}, events: pay}`:  `{header: a, prefix: "", encoding: hex, signs: "{body}"`,

		`{verify: {header: A, encoding: text}, events: pay}`:             "use hex or base64",
		`{verify: {header: A, signs: body}, events: pay}`:                "needs {body} once",
		`{verify: {header: A, signs: "{id}{body}"}, events: pay}`:        "needs {body} once",
		`{verify: {header: A, signs: "{timestamp}{body}"}, events: pay}`: "say where the time is",
		`{verify: {header: A, timestamp: {header: B}}, events: pay}`:     "stops no replay",

		`{verify: {header: A, timestamp: {}, signs: "{timestamp}{body}"}, events: pay}`: "share a header",
	} {
		s, warnings, err := spec.Check(withSource(source), nil)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(spec.DescribeSource(s.Sources[0]), warnings)
		}
		if !strings.Contains(got, want) || len(warnings) > 0 && !strings.HasPrefix(want, "neither") {
			t.Errorf("%s: got %s, want %s", source, got, want)
		}
	}
}

func TestSourceIdentifiesAmounts(t *testing.T) {
	const file = `app: a
edition: 2
events:
  pay: {fields: {id: string, card: string}, id: id}
  refund: {fields: {ref: {type: string, from: NotificationRequestItem.pspReference}, pay: string, cents: int}, %s}
labels: {back: {of: pay, by: refund.pay, amount: refund.cents}}
entities: {card: {key: card, features: {n: {sum: back.amount}}}}
sources: {s: {verify: %s, events: {A: refund, B: refund}}}`
	for _, c := range []struct{ key, scheme, want string }{
		{"store: all", "adyen", "[] <nil>"},
		{"store: all", "stripe", "[] <nil>"},
		{"", "standard", "add id: FIELD"},
		{"", "adyen", "add a field with from: NotificationRequestItem.eventCode"},
		{"id: ref", "adyen", "[] line 8, column 11: the id of refund is pspReference, which A and B may share"},
	} {
		_, warnings, err := spec.Check(fmt.Sprintf(file, c.key, c.scheme), nil)
		if got := fmt.Sprint(warnings, err); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
