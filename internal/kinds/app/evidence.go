package app

import (
	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/learn"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Evidence is a decided event as a trainer learns from it. Cases and backtests make their offers from it.
//
// A stopped event is no example until it gets a label. A held-out one stands for the stopped ones too.
type Evidence struct {
	// Key is that of its case, and Time its event time.
	Key  string
	Time int64
	// Decision is the one that was obeyed. It may be nil.
	Decision *appv1.Decision
	// Values are the journaled values. Preselect does not need them.
	Values []byte
}

// ExampleID returns the id by which a trainer knows the event of a case, or one of its items.
func ExampleID(caseKey string, item uint64) uint64 {
	return xxhash.Sum64String(exampleKey(caseKey, item))
}

func (e Evidence) holdout() float32 { return float32(e.Decision.GetHoldout().GetWeight()) }

func (e Evidence) importance(probability float32) float64 {
	if e.holdout() > 0 {
		return learn.MaxImportance
	}
	return learn.Importance(float64(probability))
}

// A stopped event stands for no others. Its journaled weight instead says what the trainer has asked for.
const stopWithoutInputs, stopWithInputs = 1, 2

// Preselect returns how many events this one stands for, or 0 if it is not offered to the trainer.
func (e Evidence) Preselect(sampler *fraudv1.Sampler, probability float32) float32 {
	switch {
	case !e.Decision.GetStopped():
		importance := float64(e.importance(probability) * float64(max(1, e.holdout())))
		return learner.Preselect(sampler, ExampleID(e.Key, 0), e.Time, importance)
	case !learn.ReportsStop(sampler, e.Time):
		return 0
	case sampler.GetKeepsStops():
		return stopWithInputs
	}
	return stopWithoutInputs
}

func (e Evidence) example() *fraudv1.Example {
	return &fraudv1.Example{Id: ExampleID(e.Key, 0), AtMicros: e.Time, Stopped: e.Decision.GetStopped(),
		Holdout: e.holdout()}
}

// Unlabelled returns the offer of a preselected event.
func (e Evidence) Unlabelled(probability, weight float32) *pb.Offer {
	x := e.example()
	offer := &pb.Offer{Example: x, Time: e.Time}
	if !x.Stopped {
		x.Features, x.Weight, x.Importance = plan.Example(e.Values), weight, float32(e.importance(probability))
		return offer
	}
	if weight == stopWithInputs {
		x.Features = plan.Example(e.Values)
	}
	for _, score := range e.Decision.Scores {
		if !score.Shadow {
			offer.LiveModels = append(offer.LiveModels, score.Model)
		}
	}
	return offer
}

// Reports returns whether the trainer needs a new value of a label. It takes whether the event was preselected, and
// whether the previous value was true.
func (e Evidence) Reports(label *pb.Label, preselected, was bool) bool {
	return label.Value || was || preselected || e.Decision.GetStopped()
}

// Labelled returns the offer that reports a label. A false one adds an example only for a stopped event: the others
// were sampled before their labels were known.
func (e Evidence) Labelled(label *pb.Label) *pb.Offer {
	x := e.example()
	x.Label = fraudv1.Label_LABEL_GENUINE
	switch {
	case label.Value:
		x.Label, x.Features, x.Importance = fraudv1.Label_LABEL_FRAUD, plan.Example(e.Values), 1
	case x.Stopped:
		x.Features, x.Importance = plan.Example(e.Values), learn.MaxImportance
	}
	return &pb.Offer{Example: x, Time: label.Time}
}
