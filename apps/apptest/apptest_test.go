package apptest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const bank = `
app: bank
edition: 2
events:
  transfer:
    id: id
    time: at
    fields: {id: string, at: time, a: string, b: string, cents: int, band: {type: int, value: cents % 3}}
lists:
  nets: {type: cidr, columns: {risk: int}}
labels:
  fraud: {of: transfer}
entities:
  account:
    roles: {payer: a, payee: b}
    features:
      seen: {count: transfer, over: 1h}
      received: {sum: transfer.cents, over: 1h, as: payee, outcome: approve}
      large: {count: transfer, rule: large}
      opening: {first: transfer.cents, as: payer}
      frauds: {count: fraud}
  band: {key: band, features: {risk: {rate: fraud, over: 3h}}}
derive:
  share: cents / (1 + payer.received)
decide:
  transfer:
    entity: payer
    rules:
      - {name: large, when: cents > 50, points: 10}
      - {name: total, when: points > 0 && share > 0.5, then: decline}
`

// parse returns a file's spec and tests. Every model file has the same model, whose score is 0.25. Scripts are in
// testdata.
func parse(t testing.TB, source string) (*appv1.Spec, []spec.Example, error) {
	s, _, err := spec.CheckWith(source, func(_, _ string) (string, []*treesv1.Input, error) {
		return "digest", imported["digest"].Inputs, nil
	}, func(_, path string) (string, error) {
		text, err := os.ReadFile(filepath.Join("testdata", path))
		return string(text), err
	})
	if err != nil {
		t.Fatal(err)
	}
	examples, err := spec.Examples(source, s)
	return s, examples, err
}

var imported = map[string]*treesv1.Ensemble{"digest": {Bias: 0.25, Inputs: []*treesv1.Input{{Name: "cents"}}}}

func startNode(t *testing.T, s *appv1.Spec) *node {
	n, err := start(t.Context(), s, imported)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = n.shard.Close() })
	return n
}

// pass runs all tests of a file, and returns the node of the last one.
func pass(t *testing.T, source string) (n *node) {
	t.Helper()
	s, examples, err := parse(t, source)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range examples {
		n = startNode(t, s)
		result, err := n.run(t.Context(), e)
		if !result.Passed {
			text, _ := json.Marshal(result)
			t.Errorf("%s: got %s, %v", e.Name, text, err)
		}
	}
	return n
}

func TestFiles(t *testing.T) {
	paths, _ := filepath.Glob("testdata/*.yaml")
	if len(paths) == 0 {
		t.Fatal("testdata has no app files")
	}
	for _, path := range paths {
		t.Run(filepath.Base(path), func(t *testing.T) {
			source, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			pass(t, string(source))
		})
	}
}

// Each event starts a timer, and ends the life of an earlier key.
func TestWorkDependsOnEventsButNotOnTime(t *testing.T) {
	const file = `
app: a
edition: 2
events:
  fill: {fields: {cart: int}}
  left: {after: fill, wait: 1m, per: cart}
entities: {cart: {key: cart, ttl: 1h, features: {n: {count: left}}}}
tests:
  one:
  - {send: fill, with: {cart: $n}, repeat: %d, every: 1m}
  - {fired: left, at: 2199-01-01T00:00:00Z, expect: {count: %[1]d}}`
	for _, events := range []uint64{1, 500} {
		turns := pass(t, fmt.Sprintf(file, events)).shard.Stats().Turns
		if turns > 10+15*events {
			t.Errorf("%d events took %d turns", events, turns)
		}
	}
}

func TestEveryKindRunsItsNewestVersion(t *testing.T) {
	c, err := catalog(nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, newest := range kinds.All() {
		kind, ok := c.Kind(newest.Name)
		if newest.Name != app.LearnerKind && (!ok || c.ActiveVersion(kind) != newest.Version) {
			t.Errorf("%s does not run version %d", newest.Name, newest.Version)
		}
	}
}

func TestCancelledRunHasNoResult(t *testing.T) {
	s, examples, _ := parse(t, bank+"tests: {one: [{send: transfer, with: {}, expect: {refused: true}}]}")
	n := startNode(t, s)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	result, err := n.run(ctx, examples[0])
	if result.Passed || !errors.Is(err, context.Canceled) {
		t.Errorf("got %+v, %v", result, err)
	}
}

func TestEqual(t *testing.T) {
	for _, c := range []struct {
		want        string
		same, other any
	}{
		{`0.33`, 1.0 / 3, 0.336},
		{`0.3`, 0.30000000000000004, 1.0 / 3},
		{`0`, 0.0, nil},
		{`null`, nil, ""},
		{`9007199254740993`, int64(9007199254740993), int64(9007199254740992)},
		{`11`, "11", "011"},
		{`" a"`, " a", "a"},
		{`false`, false, int64(0)},
		{`[1,2]`, []any{int64(1), 2.0}, []any{int64(1)}},
		{`{"a":1,"b":null}`, map[string]any{"a": 1.0}, map[string]any{"a": 1.0, "c": 1.0}},
		{`"1970-01-01T01:00:01+01:00"`, time.Unix(1, 0), time.Unix(2, 0)},
		{`5`, json.RawMessage(`5`), json.RawMessage(`"5"`)},
		{`"5"`, json.RawMessage(`"5"`), json.RawMessage(`5`)},
		{`9007199254740993`, json.RawMessage(`9007199254740993`), json.RawMessage(`9007199254740992`)},
		{`[0.33]`, json.RawMessage(`[0.3333]`), json.RawMessage(`[0.34]`)},
		{`{"a":null}`, json.RawMessage(`{"a":null}`), json.RawMessage(`{}`)},
		{`true`, json.RawMessage(`true`), json.RawMessage(`false`)},
	} {
		if want := gjson.Parse(c.want); !equal(want, c.same) || equal(want, c.other) {
			t.Errorf("%s must equal %v, and differ from %v", c.want, c.same, c.other)
		}
	}
}

func FuzzRun(f *testing.F) {
	const send = "{send: transfer, with: {id: t$n, a: x, b: y, cents: 70, at: $now}, repeat: 2, every: 1m, "
	f.Add(send + "expect: {points: 10, matched: [large], features: {payee.seen: 0, share: 0.50}}}")
	f.Add("{list: nets, entries: {10.0.0.0/8: {risk: 1}}}, {block: account, key: x}, " + send + "expect: {refused: x}}")
	f.Add(`{send: fraud_label, with: '{"id": 1}'}, {get: band, key: 1, after: 1d, expect: {features: {risk: [~]}}}`)
	f.Add("{call: gate.wait, key: a$n, with: {seconds: 5}, repeat: 2, expect: {result: late}}, {after: 1m}")
	f.Add("{call: gate.divide, key: a, with: {by: 0}, expect: {failed: x}}, {get: gate, key: a, expect: {state: {n: 1}}}")
	s, _, _ := parse(f, bank+"actors: {gate: {file: gate.star, state: {n: 0, waiting: []}}}\n")
	f.Fuzz(func(t *testing.T, steps string) {
		examples, _ := spec.Examples("tests: {one: ["+steps+"]}", s)
		for _, e := range examples {
			result, err := Run(t.Context(), s, nil, e)
			if err == nil {
				_, err = json.Marshal(result)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}
