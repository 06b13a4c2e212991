package review_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/review/v1"
)

func (d desk) markDecision(id string, state pb.State, note string) error {
	_, err := d.MarkCase(d.T.Context(),
		&pb.MarkCaseRequest{Decision: &appv1.ExplainDecisionRequest{App: "pay", Id: id}, State: state, Note: note})
	return err
}

func (d desk) getDecision(id string) *pb.GetCaseResponse {
	d.T.Helper()
	res, err := d.GetCase(d.T.Context(), &pb.GetCaseRequest{Decision: &appv1.ExplainDecisionRequest{App: "pay", Id: id}})
	d.must(res, err)
	return res
}

func TestMarkAnyDecision(t *testing.T) {
	d := start(t)
	d.Apply(labelled)
	d.Send("payment", payment("approved", 1, "a/b", "x", 5), payment("held", 2, "bob", "", 100))
	held := d.await("held:open")[0]
	res := d.getDecision("approved")
	if c := res.Case; c.Name != "" || c.State != 0 || c.Source != "app/pay" || c.GetAmount() != 5 ||
		len(c.Entities) != 2 || res.Label != "fraud" || len(res.Keys) != 2 || res.Keys[0].Key != "a/b" {
		t.Errorf("the approved decision is %v", res)
	}
	if res := d.getDecision("held"); res.Case.Name != held.Name || len(res.Keys) != 1 {
		t.Errorf("the held decision is %v", res)
	}

	d.Send("fraud_label", fmt.Sprintf(`{"id":"approved","at":%d}`, time.Now().Add(time.Minute).Unix()))
	d.awaitLabels("approved", "fraud=true")
	for _, state := range []pb.State{genuine, fraudulent} { // each overrides a label that is ahead of the clock
		d.must(nil, d.markDecision("approved", state, ""))
		if c := d.getDecision("approved").Case; c.State != state {
			t.Errorf("after %v, the decision is %v", state, c)
		}
	}
	d.must(nil, d.markDecision("held", genuine, "known"))
	d.await("held:genuine:anonymous")
	d.awaitLabels("held", "fraud=false")
}

func TestDecisionsThatCannotBeMarked(t *testing.T) {
	d := start(t)
	refused := func(id, note, want string) {
		t.Helper()
		if err := d.markDecision(id, fraudulent, note); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	d.Apply(unlabelled)
	d.Send("payment", payment("a", 1, "ada", "x", 5))
	refused("a", "", "has no label to send")
	d.Apply(labelled)
	d.AwaitBackfill()
	refused("absent", "", "it was not sent")
	refused("a", "a note", "cannot be stored")
	d.retract("a")
	refused("a", "", "was retracted")
	d.awaitLabels("a", "")
}
