package app

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/learn"
	"github.com/granary-dev/granary/internal/kinds/learn/boost"
	"github.com/granary-dev/granary/internal/kinds/learn/trees"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// A label has one sample for all its models, so a model that is added later trains at once.
var trainer = grains.Kind[*pb.Trainer]{
	Name: LearnerKind, Version: 1, Doc: "Trains the models of an app's label.", SnapshotEvery: 1024,
	Handlers: grains.Handlers[*pb.Trainer]{
		grains.On(func(t *grains.Turn, s *pb.Trainer, e *pb.Training) error {
			Configure(t, t.Key(), s, e)
			return nil
		}),
		grains.On(func(t *grains.Turn, s *pb.Trainer, e *pb.Offer) error {
			Offer(t, t.Key(), s, e)
			return nil
		}),
		grains.On(func(t *grains.Turn, s *pb.Trainer, e *fraudv1.Train) error {
			return Learner(t.Key(), s).TrainDue(t, s.Sample, e)
		}),
		grains.On(fitDue), grains.OnRead(noLookups, fitNext, addFitted),
	},
}

// models keeps what decisions read apart from the trainer's large state.
var models = grains.Kind[*pb.Models]{
	Name: ModelKind, Version: 1, Doc: "An app's imported model, or the models of one label.",
	Handlers: grains.Handlers[*pb.Models]{
		grains.On(func(_ *grains.Turn, s *pb.Models, e *pb.SetModels) error {
			s.Models = e.Models
			return nil
		}),
		grains.On(func(_ *grains.Turn, s *pb.Models, e *fraudv1.Sampler) error {
			s.Sampler = e
			return nil
		}),
	},
}

// ModelGrain returns the grain with a key from [plan.LabelKey] or [plan.ModelKey].
func ModelGrain(key string) string { return ModelKind + "/" + key }

var learner = learn.Learner{
	MaxExamples: 8000, MaxPositives: 3000, MinPositives: 30, MinNegatives: 200, AwaitPause: true,
	Trees: boost.Params{Trees: 70, Depth: 4, LearningRate: 0.15, L2: 1, MinGain: 1.5, MinRows: 15, InputShare: 0.35},
}

// Learner returns the logic of the trainer with a key. It sends each training to the trainer's [ModelGrain].
func Learner(key string, s *pb.Trainer) *learn.Learner {
	s.Sample = cmp.Or(s.Sample, &fraudv1.Trainer{})
	l := learner
	l.Inputs = func(_ *fraudv1.Trainer, features []byte) []float32 { return plan.ExampleReader(s.Columns)(features) }
	if s.Fitting != nil {
		l.Postpone = func() { s.Fitting.Again = true }
	}
	l.Train = func(t learn.Turn, _ *fraudv1.Trainer, fit learn.Fit) {
		if !s.Offline && !fitsTurn(s) {
			startFitting(t, s)
			return
		}
		trained := &pb.SetModels{}
		for _, m := range s.Training.GetModels() {
			addTrained(trained, s, m.Name, m.Columns, fit(plan.ExampleReader(m.Columns)))
		}
		if trained.Models != nil {
			t.Send(ModelGrain(key), trained)
		}
	}
	return &l
}

// addTrained adds a model to the result of a training. The trainer keeps the first live one, to tell which examples
// resemble the stopped events.
func addTrained(trained *pb.SetModels, s *pb.Trainer, name string, columns []uint32, fitted *fraudv1.Model) {
	isLive := func(m *pb.Model) bool { return slices.Contains(s.LiveModels, m.Name) }
	m := &pb.Model{Name: name, Columns: columns, Training: s.Sample.ModelVersion,
		Trees: trees.FromBoost(fitted, len(columns))}
	if isLive(m) && !slices.ContainsFunc(trained.Models, isLive) {
		s.Sample.Model, s.Columns = fitted, columns
	}
	trained.Models = append(trained.Models, m)
}

// configureTrainers configures the labels of the pending version only where the active one lacks them.
func configureTrainers(t *grains.Turn, s *pb.App) {
	configured := map[uint32]bool{}
	for _, v := range []*pb.Version{s.Active, s.Pending} {
		for i, l := range v.GetLabels() {
			if !configured[l.Id] {
				configured[l.Id] = true
				t.Send(LearnerKind+"/"+plan.LabelKey(t.Key(), l.Id), plan.Training(v.Spec, v.Spec.Labels[i]))
			}
		}
	}
}

// Configure is a trainer's turn for a configuration. A backtest also runs it.
func Configure(t learn.Turn, key string, s *pb.Trainer, e *pb.Training) {
	if proto.Equal(s.Training, e) {
		return
	}
	l := Learner(key, s)
	s.Training, s.Sample.MaturityMicros, s.Sample.MaturityDays = e, e.After, nil
	if !e.OtherwiseFalse {
		s.Sample.MaturityDays = new(uint32)
	}
	l.Retrain(t, s.Sample)
}

// turnAt is a turn with another event time.
type turnAt struct {
	learn.Turn
	at int64
}

func (t turnAt) EventTime() time.Time { return time.UnixMicro(t.at) }

// Offer is a trainer's turn for an example. A backtest also runs it.
func Offer(t learn.Turn, key string, s *pb.Trainer, e *pb.Offer) {
	l := Learner(key, s)
	// A backfill offers an event again if its case has expired and its label was removed and added.
	same := func(other *fraudv1.Example) bool {
		return other.Id == e.Example.Id && other.AtMicros == e.Example.AtMicros
	}
	if e.Example.Label == fraudv1.Label_LABEL_UNSPECIFIED && slices.ContainsFunc(s.Sample.Charges, same) {
		return
	}
	if len(e.LiveModels) > 0 {
		s.LiveModels = e.LiveModels
	}
	if sampler := l.Offer(turnAt{t, e.Time}, s.Sample, e.Example); sampler != nil {
		t.Send(ModelGrain(key), sampler)
	}
}
