package spec_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const events = `app: shop
events:
  payment: {fields: {id: string, at: time, card: string, cents: int, rate: double, type: string}, id: id, time: at}
  login: {fields: {user: int, card: int}}
`

const card = events + "entities:\n  card:\n    key: card\n    features:\n"

// prefixes are the lines before the input of each directive.
var prefixes = map[string]string{
	"file": "", "entities": events + "entities:\n", "features": card,
	"derive": card + "      spend: {avg: payment.cents}\n      types: {last: payment.type, n: 2}\nderive:\n",
	"labels": spend + "labels:\n",
	"decide": spend + "models: {m: {file: named, shadow: true}}\ndecide:\n",
	"fields": "app: shop\nentities: {card: {key: card, features: {n: {count: payment}}}}\n" +
		"events:\n  payment:\n    fields:\n      card: string\n",
	"stops":  spend + "labels: {fraud: {of: payment}}\nmodels: {m: {learn: fraud}}\ndecide:\n  payment:\n",
	"models": spend + "labels: {fraud: {of: payment}}\ndecide: {payment: {}}\nmodels:\n",
}

// printed has the items that a directive prints, if not features and derived values.
var printed = map[string]string{"derive": "derive", "labels": "label", "models": "model", "decide": "decide rule"}

const spend = card + "      spend: {avg: payment.cents}\n"

// parse knows the model files named, unnamed and text.
func parse(source string) (*appv1.Spec, []spec.Problem, error) {
	return spec.CheckWith(source, func(_, path string) (string, []*treesv1.Input, error) {
		inputs := map[string][]*treesv1.Input{"named": {{Name: "cents"}, {Name: "card_spend"}}, "unnamed": {{}, {}},
			"text": {{Name: "type", Categories: []string{"sale"}}}}[path]
		if inputs == nil {
			return "", nil, errors.New("no such file")
		}
		return "d", inputs, nil
	}, readScript)
}

func readScript(_, path string) (string, error) {
	text, found := map[string]string{"a.star": "def add(ctx, n, by = 1):\n  pass\ndef _own(ctx):\n  pass\n",
		"counter.star": "def add(ctx, n): pass\ndef on_payment(ctx, event, decision): pass\n",
		"helper.star":  "def fee(cents): pass\n",
		"bad.star":     "\nX = y\n", "latin.star": "# \xe9\n", "long.star": strings.Repeat("#", 129<<10)}[path]
	if !found {
		return "", errors.New("no such file")
	}
	return text, nil
}

func sourceOf(d *datadriven.TestData) string {
	indent := "  "
	switch d.Cmd {
	case "file":
		return d.Input
	case "features", "fields":
		indent = "      "
	case "stops":
		indent = "    "
	}
	source := prefixes[d.Cmd] + indent + strings.ReplaceAll(d.Input, "\n", "\n"+indent)
	if edition, ok := d.Arg("edition"); ok {
		source += "\nedition: " + edition.Vals[0]
	}
	return source
}

// describeKeys returns what the parser has stored for the keys of fields and stops.
func describeKeys(s *appv1.Spec, directive string) (out string) {
	for _, f := range s.Events[0].Fields[1:] {
		if directive == "fields" {
			out += fmt.Sprintf("%s: %s, required: %v, from %q, steps %q\n", f.Name, spec.TypeName(f.Type), f.Required,
				f.From, spec.Paths(f))
		}
	}
	for _, d := range s.Decide {
		goesOn := func(outcome string) bool { return !spec.Stops(d, outcome) }
		stops := slices.DeleteFunc([]string{"approve", "review", "decline", "deny"}, goesOn)
		out += fmt.Sprintf("stops: %v, holdout: %v\n", stops, d.Holdout)
	}
	return out
}

func TestKeys(t *testing.T) {
	datadriven.RunTest(t, "testdata/keys.txt", func(_ *testing.T, d *datadriven.TestData) string {
		s, _, err := parse(sourceOf(d))
		if err != nil {
			return err.Error()
		}
		return describeKeys(s, d.Cmd)
	})
}

func TestWarnings(t *testing.T) {
	datadriven.RunTest(t, "testdata/warnings.txt", func(_ *testing.T, d *datadriven.TestData) string {
		_, warnings, err := parse(sourceOf(d))
		if err != nil {
			return err.Error()
		}
		return cmp.Or(spec.Problems(warnings).Error(), "none")
	})
}

func TestWarningsStayReadable(t *testing.T) {
	_, warnings, err := parse(card + repeat(50, "      f%d: {max: payment.cents}\n") +
		"decide:\n  payment:\n    rules:\n" +
		repeat(10, "      - {name: s%d, when: card.f1 == %[1]d, then: decline}\n") +
		repeat(50, "      - {name: r%d, when: card.f%[1]d > 50, then: decline}\n"))
	text := spec.Problems(warnings).Error()
	if len(warnings) != 21 || !strings.Contains(text, "(also on lines 63, 64, 65, 66, 67, 68, 69, 70 and 2 more)") ||
		!strings.HasSuffix(text, ": 30 more warnings start here") {
		t.Error(text, err)
	}
}

func TestGrowingTextsAreRefused(t *testing.T) {
	source := prefixes["derive"] + "  d0: type\n"
	for i := range 30 {
		source += fmt.Sprintf("  d%d: d%d + d%[2]d\n", i+1, i)
	}
	_, _, err := parse(source)
	if !strings.Contains(fmt.Sprint(err), "even if each text has one character") {
		t.Errorf("got %v", err)
	}
}

func TestParse(t *testing.T) {
	datadriven.RunTest(t, "testdata/parse.txt", func(_ *testing.T, d *datadriven.TestData) (out string) {
		s, _, err := parse(sourceOf(d))
		if err != nil {
			return err.Error()
		}
		for _, c := range plan.Changes(nil, plan.Resolve(&pb.App{}, s, 1)) {
			if slices.Contains(strings.Fields(cmp.Or(printed[d.Cmd], "feature derive actor")), c.Item) {
				out += c.Name + " = " + c.Detail + "\n"
			}
		}
		return out
	})
}

func repeat(n int, format string) (text string) {
	for i := range n {
		text += fmt.Sprintf(format, i+1)
	}
	return text
}

func TestLimits(t *testing.T) {
	wide := "  e%d: {key: card, features: {" + strings.ReplaceAll(repeat(200, "f%d: {count: payment}, "), "%", "") + "}}\n"
	for want, source := range map[string]string{
		"at most 262144":        strings.Repeat("#", spec.MaxSourceBytes+1),
		"at most 64 entries":    "app: a\nentities: {a: b}\nevents:\n" + repeat(65, "  e%d: {fields: {a: int}}\n"),
		"at most 16 entries":    events + "entities:\n" + repeat(17, "  e%d: {}\n"),
		"at most 256 entries":   card + repeat(257, "      f%d: {count: payment}\n"),
		"at most 256 features":  card + repeat(129, "      f%d: {count: payment, over: [1m, 1h]}\n"),
		"16 different windows":  card + repeat(17, "      f%[1]d: {count: payment, over: %[1]dm}\n"),
		"at most 1024 features": events + "entities:\n" + repeat(6, wide),
		"could exceed 60 MiB":   card + repeat(20, "      f%d: {top: payment.type, over: 1d}\n"),
		"that return text":      card + repeat(129, "      f%d: {last: payment.type}\n"),
		"nested more than 32":   card + "      f: {count: payment, where: '" + strings.Repeat("(", 33) + "'}",
		"more than 10000 names": card + repeat(60, "      f%d: {count: payment, where: cents > 1"+
			strings.Repeat(" + 1", 100)+"}\n"),
		"expression code point": card + "      f: {count: payment, where: cents > 1" + strings.Repeat(" + 1", 600) + "}",
		"more than 100000 instructions": card + "      f: {count: payment, where: \"type.matches('(" +
			strings.Repeat("ab", 60) + "){1000}')\"}",
		"more than 500000 instructions": card + repeat(10, "      f%d: {count: payment, where: \"type.matches('("+
			strings.Repeat("ab", 30)+"){1000}')\"}\n"),
		"aliases expand to more": "a0: &a0 " + strings.Repeat("x", 1e5) + "\n" + repeat(20, "b%d: *a0\n"),
	} {
		if _, err := spec.Parse(source); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want an error with %q, got %v", want, err)
		}
	}
}

// FuzzParse checks that a file is refused with a position, or else compiles and takes an event.
func FuzzParse(f *testing.F) {
	f.Add(baskets)
	f.Add(aliasApp)
	f.Add(prefixes["decide"] + "  payment: {amount: rate, costs: {fee: 1500, margin: 0.3, review: 200}}\n")
	f.Add(prefixes["derive"] + "  x: has(card.spend) ? cents / card.spend : 0.0\n  y: type in card.types\n")
	f.Add(card + "      f: &f {quantile: payment.rate, q: 0.5, over: [1m, 2d], where: at.getHours() < 6}\n      g: *f\n")
	f.Add(card + "      f: {count: payment, over: 1d, ahead: 0s, session: 1m, since: {event: login, where: user > 1}}\n")
	f.Add(events + "entities: {pair: {key: [card, type], ttl: 1d, stale: 1s, features: {n: {top: payment.at, n: 2}}}}")
	f.Add(withSource(`{verify: {header: A, prefix: v=, timestamp: {prefix: t=}, signs: "{timestamp}{header:B}{body}"},
  where: "has(body.a) && item.b[0] > 1", events: pay}`))
	f.Add(withSource("{verify: adyen, each: notificationItems, id: {header: A}, events: {a: [pay, view]}}"))
	f.Add(prefixes["labels"] + "  f: {of: payment, by: [login.card], value: user > 1, otherwise: false, after: 1d}\n")
	f.Add(prefixes["models"] + "  a: {learn: fraud}\n  b: {file: unnamed, inputs: [cents, card.spend]}\n  c: {file: text}")
	f.Add(prefixes["decide"] + "  payment: {entity: card, blocked: no, rules: [{name: r, when: m > 0.5, then: x, " +
		"shadow: true}]}\n  login: {}\n")
	f.Add(prefixes["fields"] + "      a: {type: int, from: [x.0.y, '\\$.z'], required: true}\nedition: 2\n")
	f.Add(prefixes["stops"] + "    stops: [deny]\n    holdout: 0.02\n    rules: [{name: r, when: m > 0.5, then: deny}]\n")
	f.Add(prefixes["derive"] + "  x: cents / size(type) / card.spend\n  y: at.getHours('Asia/Tokyo')\nedition: 2\n")
	f.Add(prefixes["decide"] + "  payment: {rules: [{name: r, when: \"type.matches('a{99}') || 1 / card.spend > 2\", " +
		"then: x}]}\n")
	f.Fuzz(func(t *testing.T, source string) {
		s, warnings, err := parse(source)
		if slices.ContainsFunc(warnings, func(w spec.Problem) bool { return w.Line < 1 || w.Column < 1 }) {
			t.Fatalf("no position: %v", warnings)
		}
		if err != nil {
			if problems, _ := errors.AsType[spec.Problems](err); problems[0].Line < 1 || problems[0].Column < 1 {
				t.Fatalf("no position: %v", err)
			}
			return
		}
		v, err := plan.Compile(plan.Resolve(&pb.App{}, s, 1).Version)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range v.Events {
			row := e.Widen(e.Read(`{"card":"1","cents":2,"rate":0.5,"type":"t","at":5}`))
			precisions := make([]aggregate.Precision, len(row))
			e.DeriveWith(row, precisions, nil)
			if e.Decider != nil {
				e.Decider.Decide(plan.Input{Row: row, Precisions: precisions, Models: make([]*pb.Model, len(e.Decider.Models))})
			}
		}
	})
}
