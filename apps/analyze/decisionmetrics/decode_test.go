package decisionmetrics

import (
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func published(stream string, m proto.Message) entry.Effect {
	payload, _ := proto.Marshal(m)
	return entry.Effect{Type: entry.Publish, Stream: stream, Event: string(proto.MessageName(m)), Payload: payload}
}

func degradedRecord() *entry.Record {
	return &entry.Record{Kind: app.EntityKind, Effects: []entry.Effect{
		published(app.DecisionStream, &appv1.Decided{App: "a", Event: "e",
			Decision: &appv1.Decision{Outcome: "approve", Version: 1, Unavailable: []string{"lists"}}}),
		published(app.DecisionStream, &appv1.Decided{App: "a", Event: "e", Decision: &appv1.Decision{Outcome: "approve"}}),
		published("fraud.decisions", &accountv1.Decided{Decision: &accountv1.Decision{Degraded: true}}),
		published("fraud.decisions", &accountv1.Decided{Decision: &accountv1.Decision{Approved: true}}),
	}}
}

func TestDegradedDecisionsAreCountedWithoutAllocating(t *testing.T) {
	c, r := &Counter{}, degradedRecord()
	allocations := testing.AllocsPerRun(9, func() { c.Observe(r) }) // it runs once more, to warm up
	ofApp := c.scopes["a"].series[series{appDegraded, "e", ""}]
	ofFraud := c.scopes[""].series[series{metric: fraudDegraded}]
	if ofApp.n != 10 || ofFraud.n != 10 || allocations > 0 {
		t.Errorf("counted %d and %d with %v allocations", ofApp.n, ofFraud.n, allocations)
	}
}

// A kind of the user's can publish anything to the fraud stream.
func FuzzFraudDecision(f *testing.F) {
	f.Add(degradedRecord().Effects[2].Payload)
	f.Add([]byte("\x3a\x03\x52\x01\xff"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		c, e := &Counter{}, published("fraud.decisions", &accountv1.Decided{})
		e.Payload = payload
		if c.Observe(&entry.Record{Effects: []entry.Effect{e}}); len(c.metrics()) == 0 {
			t.Error("the decision has no outcome")
		}
	})
}
