package kinds

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/grainstest"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// newStoppingShop has a model that stops every sale.
func newStoppingShop(t *testing.T, setting string) (_ memoryCluster, sample func() *fraudv1.Trainer) {
	c := newMemoryCluster(t)
	c.apply(strings.Replace(decidingShop, "till.n == 0, then: review", "own > 0.5, then: decline", 1) + "    " + setting)
	key := c.saleType().Decider.Models[0].Key
	model := &pb.Model{Name: "own", Trees: &treesv1.Ensemble{Bias: 0.9}}
	c.publish(app.ModelGrain(key), grainstest.Event{Message: &pb.SetModels{Models: []*pb.Model{model}}})
	return c, func() *fraudv1.Trainer { return c.State(app.LearnerKind + "/" + key).(*pb.Trainer).Sample }
}

func TestStoppedEventTrainsOnlyWithALabel(t *testing.T) {
	for _, test := range []struct {
		labels               []bool
		positives, negatives int
	}{
		{nil, 0, 0}, {[]bool{true}, 1, 0}, {[]bool{false}, 0, 1}, {[]bool{true, false}, 0, 1}, {[]bool{false, true}, 1, 0},
		{[]bool{false, true, false}, 0, 1},
	} {
		c, sample := newStoppingShop(t, "")
		for _, id := range []string{"first of the day", "later"} {
			c.decideSale(id)
			for i, value := range test.labels {
				c.labelSale(id, value, 1+i)
			}
		}
		s, negatives := sample(), 0
		for _, e := range s.Charges {
			if e.Label != fraudv1.Label_LABEL_FRAUD {
				negatives++
			}
		}
		if len(s.Frauds) != 2*test.positives || negatives != 2*test.negatives || s.StoppedAtMicros == 0 {
			t.Errorf("after the labels %v, the trainer has %v", test.labels, s)
		}
	}
}

func TestHeldOutEventStandsForTheStoppedOnes(t *testing.T) {
	c, sample := newStoppingShop(t, "holdout: 0.1")
	passed := 0
	for i := range 200 {
		if !c.decideSale(fmt.Sprint(i)).Judgment.Decision.Stopped {
			passed++
			c.labelSale(fmt.Sprint(i), true, 1)
		}
	}
	s := sample()
	if passed == 0 || len(s.Charges) != passed || len(s.Frauds) != passed {
		t.Fatalf("%d events passed, but the samples have %d and %d", passed, len(s.Charges), len(s.Frauds))
	}
	if s.Charges[0].Weight != 10 || s.Frauds[0].Weight != 10 {
		t.Errorf("got the weights %v and %v, want 10", s.Charges[0].Weight, s.Frauds[0].Weight)
	}
}

func TestTrainerGetsTheInputsOfStopsOnceItAsks(t *testing.T) {
	c, sample := newStoppingShop(t, "")
	for i := range 3 {
		c.decideSale(fmt.Sprint(i))
		c.Advance(2 * time.Hour)
	}
	s := &pb.Trainer{Sample: sample()}
	outdated := trainerkind.OutdatedExamples(s, &pb.OutdatedRequest{InputsVersion: 2})
	if len(s.Sample.Stops) != 2 || len(outdated) != 2 {
		t.Errorf("%d stops are kept, and %d get the inputs of an edit; want 2", len(s.Sample.Stops), len(outdated))
	}
}
