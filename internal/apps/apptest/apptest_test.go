package apptest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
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

func draft(t testing.TB, source string, files spec.Files) (*appv1.Spec, *plan.App) {
	s, err := spec.ParseWith(source, files)
	if err != nil {
		t.Fatal(err)
	}
	p, err := plan.Draft(s)
	if err != nil {
		t.Fatal(err)
	}
	return s, p
}

func TestDecisionsEqualThoseOfTheKinds(t *testing.T) {
	s, p := draft(t, bank, nil)
	cluster := grainstest.NewCluster(t, app.Kinds()...)
	publish := func(grain string, message proto.Message) proto.Message {
		reply, err := cluster.Publish(grain, grainstest.Event{Message: message})
		if err != nil {
			t.Fatal(err)
		}
		return reply
	}
	publish(app.RegistryGrain("bank"), &pb.Apply{Source: bank, Spec: s, Bounds: []uint64{0, 9}})
	m := newMemory(p, nil)
	send := func(event *plan.Event, text string) (response, proto.Message) {
		cluster.Advance(time.Minute)
		m.Now = cluster.Now().UnixMicro()
		owner := app.EntityGrain(event.OwnerKey(event.Read(text), 0))
		return m.send(event, text, nil), publish(owner, &pb.Event{Type: event.Name, Json: text})
	}
	pick, transfer := rand.New(rand.NewPCG(1, 2)).IntN, p.Event("transfer")
	for i := range 300 {
		// Labels come before and after their events, and change. Events are late, and some go to their sender.
		send(p.Event("fraud_label"), fmt.Sprintf(`{"id":%d,"value":%d}`, i+3-pick(10), pick(2)))
		got, reply := send(transfer, fmt.Sprintf(`{"id":%d,"at":%d,"a":%d,"b":%d,"cents":%d}`,
			i, cluster.Now().Unix()-int64(pick(900)), pick(5), pick(5), pick(100)))
		live := reply.(*pb.Routing).Judgment
		row := make(plan.Row, len(got.row))
		copy(row, got.row[:len(transfer.Fields)])
		transfer.SetJournaled(row, make([]aggregate.Precision, len(row)), live.Values)
		live.Decision.Version = 0
		if !proto.Equal(got.decision, live.Decision) || !reflect.DeepEqual(got.row, row) {
			t.Fatalf("event %d:\ngot  %v %v\nlive %v %v", i, got.decision, got.row, live.Decision, row)
		}
	}
}

func TestImportedModelRunsUnlessItsScoreIsGiven(t *testing.T) {
	model := &treesv1.Ensemble{Bias: 0.25, Inputs: []*treesv1.Input{{Name: "cents"}}}
	files := func(_, _ string) (string, []*treesv1.Input, error) { return "digest", model.Inputs, nil }
	_, p := draft(t, bank+"models: {theirs: {file: m.json}}", files)
	m := newMemory(p, map[string]*treesv1.Ensemble{"digest": model})
	for want, scores := range map[float64]map[string]float64{0.25: nil, 0.9: {"theirs": 0.9}} {
		got := m.send(p.Event("transfer"), `{"cents":1}`, scores).decision.Scores[0].GetValue()
		if got != want {
			t.Errorf("got the score %v, want %v", got, want)
		}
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
	s, p := draft(f, bank, nil)
	f.Fuzz(func(t *testing.T, steps string) {
		examples, _ := spec.Examples("tests: {one: ["+steps+"]}", s)
		for _, e := range examples {
			result, err := Run(t.Context(), p, nil, e)
			if err == nil {
				_, err = json.Marshal(result)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}
