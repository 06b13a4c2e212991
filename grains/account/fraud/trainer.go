package fraud

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/boost"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	monitorv1 "github.com/granary-dev/granary/proto/granary/monitor/v1"
)

// learner has samples that keep the trainer's state below 1 MiB.
var learner = &learn.Learner{
	MaxExamples: 8000, MaxPositives: 3000, MinPositives: 30, MinNegatives: 200, AwaitPause: true,
	WeighYoung: true, DeferDrifting: true,
	Trees:  boost.Params{Trees: 70, Depth: 4, LearningRate: 0.15, L2: 1, MinGain: 1.5, MinRows: 15, InputShare: 0.35},
	Inputs: func(s *fraudv1.Trainer, features []byte) []float32 { return unpack(features)[firstInput(s.Model):] },
	Train: func(t learn.Turn, s *fraudv1.Trainer, fit learn.Fit) {
		model := fit(func(features []byte) []float32 { return unpack(features)[:] })
		model.FeatureVersion, s.Model = feature.Version, model
		t.Send(ScorerGrain, model)
	},
}

var trainer = grains.Kind[*fraudv1.Trainer]{
	Name:               trainerKind,
	Version:            3,
	ExpectedStateBytes: 16 << 20, // the sample is bounded
	Doc:                "helper: trains the fraud model on a sample of recent charges and labels",
	SnapshotEvery:      1024,
	Handlers: grains.Handlers[*fraudv1.Trainer]{
		OnSent(offerExample), OnSent(learner.SetMaturity), grains.On(learner.TrainDue), grains.Query(learner.Status),
	},
	Earlier: earlierTrainers,
}

func offerExample(t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.Example) error {
	// Only the label of an attempt comes from an account. Unlabelled attempts are not sampled, as if they were stopped.
	if sender, _ := t.Sender(); sender.Kind == "account" {
		e = proto.CloneOf(e)
		e.Stopped = true
	}
	offerTo(learner, t, s, e)
	return nil
}

func offerTo(l *learn.Learner, t *grains.Turn, s *fraudv1.Trainer, e *fraudv1.Example) {
	if e.Label == fraudv1.Label_LABEL_FRAUD && e.Importance > 0 && s.Model != nil && !e.History {
		t.Send(MonitorGrain, &monitorv1.Observed{Value: 1 - predict(s.Model, unpack(e.Features))})
	}
	sampler := l.Offer(t, s, e)
	if sampler != nil {
		t.Send(ScorerGrain, sampler)
	}
}

func unpack(example []byte) *feature.Vector {
	var v feature.Vector
	v.Unpack(example, feature.Example)
	return &v
}

// Label returns the example that reports a label to the trainer. With inputs, it may also join a sample.
func Label(id uint64, at int64, label fraudv1.Label, inputs []byte, probability float64) *fraudv1.Example {
	e := &fraudv1.Example{Id: id, AtMicros: at, Label: label, Features: inputs}
	switch {
	case inputs == nil:
	case label == fraudv1.Label_LABEL_FRAUD:
		e.Importance = 1
	default:
		e.Importance = float32(learn.Importance(probability))
	}
	return e
}
