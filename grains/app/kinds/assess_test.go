package kinds

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

func (c memoryCluster) modelHistory() *appv1.ModelHistory {
	m := c.saleType().Decider.Models[0]
	return spec.Find(c.State(app.ModelGrain(m.Key)).(*pb.Models).Histories, m.Name)
}

func TestPinWaitsForAnUnavailableApp(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(strings.Replace(decidingShop, "learn: fraud", "learn: fraud, pin: 1", 1))
	for id := range 350 {
		c.decideSale(fmt.Sprint(id))
		c.labelSale(fmt.Sprint(id), id%5 == 0, 1)
	}
	c.SetUnavailable(app.RegistryGrain("shop"))
	c.apply(decidingShop)
	c.Advance(time.Minute)
	during := c.modelHistory().Live
	c.SetUnavailable()
	c.Advance(time.Minute)
	if after := c.modelHistory().Live; during != 1 || after == 1 {
		t.Errorf("training %d is live during the outage, and %d after it", during, after)
	}
}

func TestModelIsOffWhileItsLabelsAreRetracted(t *testing.T) {
	c := newMemoryCluster(t)
	c.apply(decidingShop)
	key := c.saleType().Decider.Models[0].Key
	grain := app.LearnerKind + "/" + key
	label := func(from int) { // just enough for a training
		for id := from; id < from+10*eval.Learner.MinPositives; id++ {
			c.decideSale(fmt.Sprint(id))
			c.labelSale(fmt.Sprint(id), id%10 == 0, 1)
		}
	}
	retract := func(count int) {
		for range count {
			e := c.State(grain).(*pb.Trainer).Sample.Frauds[0]
			c.publish(grain, grainstest.Event{Message: &pb.Withdraw{Example: e, LabelOnly: true}})
		}
	}
	want := func(on bool) {
		t.Helper()
		c.Advance(time.Minute)
		c.publish(grain, grainstest.Event{Message: &pb.Assess{}})
		served, h := c.State(app.ModelGrain(key)).(*pb.Models).Models, c.modelHistory()
		if (len(served) > 0) != on || (h.GetHoldReason() == "") != on {
			t.Fatalf("want on = %t, got %d models and %v", on, len(served), h)
		}
	}
	label(0)
	want(true)
	retract(1)
	want(true)
	retract(9)
	if c.modelHistory().Live != 0 {
		t.Error("the retraction has not switched the model off")
	}
	want(false)
	c.publish(grain, grainstest.Event{Message: &pb.Assess{Model: "own", Training: 1}})
	want(true)
	retract(20)
	want(false)
	label(1000)
	want(true)
}

func TestWithdrawnExamplesLeaveTheSamples(t *testing.T) {
	for _, test := range []struct {
		setting   string
		labelOnly bool
		events    int
	}{{"stops: []", false, 0}, {"stops: []", true, 1}, {"", false, 0}} {
		c, sample := newStoppingShop(t, test.setting)
		decision := c.decideSale("1").Judgment.Decision
		c.labelSale("1", false, 1)
		c.labelSale("1", true, 2)
		example := &fraudv1.Example{Id: eval.ExampleID("shop/sale/1", 0), AtMicros: sample().Frauds[0].AtMicros,
			Stopped: decision.Stopped}
		e := &pb.Withdraw{Example: example, LabelOnly: test.labelOnly}
		for range 2 {
			c.publish(app.LearnerKind+"/"+c.saleType().Decider.Models[0].Key, grainstest.Event{Message: e})
		}
		s := sample()
		if len(s.Frauds) > 0 || len(s.Charges) != test.events || !s.Scheduled ||
			test.events > 0 && s.Charges[0].Label != fraudv1.Label_LABEL_UNSPECIFIED {
			t.Errorf("after %v, the trainer has %v", e, s)
		}
	}
}
