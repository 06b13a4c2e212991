package faultcount

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const source = `
app: pay
edition: 2
events: {payment: {fields: {card: {type: string, required: true}, cents: {type: int, required: false}}}}
entities: {card: {key: card, features: {n: {count: payment}}}}
labels: {fraud: {of: payment}}
models: {own: {learn: fraud}}
decide:
  payment:
    rules:
      - {name: model, when: own > 0.8 && cents > 0, then: decline}
      - {name: starter, when: "!has(own) && cents > 9", then: review}
      - {name: burst, when: card.n > 9, then: review}`

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func counterOf(a *App, source string) *Event {
	payment := must(plan.Draft(must(spec.Parse(source)))).Active.Event("payment")
	return a.Event(payment, payment.Decider)
}

func replyOf(version uint32, score *float64, failed ...string) []byte {
	d := &appv1.Decision{Id: "p", Version: version, Failed: failed, Scores: []*appv1.Score{{Model: "own", Value: score}}}
	return must(proto.Marshal(must(anypb.New(&pb.Stored{Judgment: &pb.Judgment{Decision: d}}))))
}

func take(a *App) string {
	var parts []string
	for _, report := range a.Take() {
		for _, c := range report.Counts {
			parts = append(parts, fmt.Sprintf("%s %d/%d", c.Name, c.Count, c.Total))
		}
	}
	return strings.Join(parts, ", ")
}

func TestClearedFieldsAreNotMissing(t *testing.T) {
	a := &App{}
	e := counterOf(a, strings.NewReplacer("{fields:", "{replaces: true, fields:", "count: payment", "last: payment.cents").
		Replace(source))
	e.Checked(e.declared.Check(`{"card":"a"}`, time.Now()))
	if got := take(a); !strings.HasPrefix(got, " 0/1, card 0/1, model") {
		t.Error(got)
	}
}

func TestCounts(t *testing.T) {
	a := &App{}
	e := counterOf(a, source)
	for _, json := range []string{`{"card":"a","cents":1}`, `{"card":"a"}`, `{"cents":1}`, `{"cents":2}`, `[]`} {
		e.Checked(e.declared.Check(json, time.Now()))
	}
	counterOf(a, source) // another copy of the same version
	e.Decided(replyOf(1, nil, "model"), 1)
	e.Decided(replyOf(1, nil, "model", "starter"), 1)
	e.Decided(replyOf(1, new(0.0), "model", "burst"), 1)
	e.Decided(replyOf(2, nil, "burst"), 1)
	e.Decided(nil, 1)
	got := take(a)
	if got != "card 3/5, card 0/2, cents 1/2, model 1/1, starter 1/3, burst 1/3" {
		t.Errorf("got %s", got)
	}
	got = take(a)
	if got != "" {
		t.Errorf("got %s again", got)
	}

	counterOf(a, strings.Replace(source, "false}", "false}, ip: string", 1)).Checked(plan.Row{"a", 1, nil}, nil)
	e.Checked(plan.Row{"a", nil}, nil)
	got = take(a)
	if !strings.Contains(got, "cents 0/1, ip 1/1") {
		t.Errorf("got %s after a new version", got)
	}
}

func TestCountingAllocatesNothing(t *testing.T) {
	a := &App{}
	e := counterOf(a, source)
	row, reply := plan.Row{"a", nil}, replyOf(1, new(0.5), "model", "starter")
	allocations := testing.AllocsPerRun(10, func() {
		a.Event(e.declared, e.decider).Checked(row, nil)
		e.Decided(reply, 1)
	})
	if allocations > 0 {
		t.Errorf("got %v allocations", allocations)
	}
}

func FuzzReply(f *testing.F) {
	f.Add(replyOf(1, new(0.5), "model", "burst"))
	f.Add([]byte("\x92\x00\x01\xff"))
	e := counterOf(&App{}, source)
	f.Fuzz(func(t *testing.T, reply []byte) {
		e.Decided(reply, 1)
		for _, c := range e.report().Counts {
			if c.Count > c.Total {
				t.Errorf("got %v", c)
			}
		}
	})
}
