package eval

import (
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Learner has the settings of every app's trainers. It must not be modified.
var Learner = learn.Learner{
	MaxExamples: 8000, MaxPositives: 3000, MinPositives: 30, MinNegatives: 200, AwaitPause: true,
	Trees: boost.Params{Trees: 70, Depth: 4, LearningRate: 0.15, L2: 1, MinGain: 1.5, MinRows: 15, InputShare: 0.35},
}

// Evidence is a decided event as a trainer learns from it.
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

// EvidenceOf returns the evidence of a case's event, or of one of its items.
func EvidenceOf(caseKey string, item uint64, e *pb.Open) Evidence {
	return Evidence{Key: exampleKey(caseKey, item), Time: e.Time, Decision: e.Judgment.GetDecision(),
		Values: e.Judgment.GetValues()}
}

func exampleKey(caseKey string, item uint64) string {
	if item == 0 {
		return caseKey
	}
	return caseKey + "/" + strconv.FormatUint(item, 16)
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
		return Learner.Preselect(sampler, ExampleID(e.Key, 0), e.Time, importance)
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

// unlabelled returns the offer of a preselected event.
func (e Evidence) unlabelled(probability, weight float32) *pb.Offer {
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

// reports returns whether the trainer needs a value of a label that was not true before.
func (e Evidence) reports(label *pb.Label, preselected bool) bool {
	return label.Value || preselected || e.Decision.GetStopped()
}

// labelled returns the offer that reports a label. A false one adds an example only for a stopped event: the others
// were sampled before their labels were known.
func (e Evidence) labelled(label *pb.Label) *pb.Offer {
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

// void returns the offer that takes an unlabelled event out of a trainer's samples.
func (e Evidence) void() *pb.Offer { return &pb.Offer{Example: e.example(), Time: e.Time, Void: true} }

// retracted returns the message that takes the event out of a trainer's samples.
func (e Evidence) retracted() *pb.Withdraw { return &pb.Withdraw{Example: e.example()} }

// labelRetracted returns the message that makes the event unlabelled again. A stopped event is then no example.
func (e Evidence) labelRetracted() *pb.Withdraw {
	return &pb.Withdraw{Example: e.example(), LabelOnly: !e.Decision.GetStopped()}
}
