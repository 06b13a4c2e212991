// Package trainerkind has the kinds that train the models of a label, and that hold the models which decisions read.
package trainerkind

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/rollout"
	"github.com/granary-dev/granary/grains/compute/learn"
	"github.com/granary-dev/granary/grains/compute/learn/trees"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

// Kind is the trainer of one label. A label has one sample for all its models, so a model that is added later trains at
// once.
var Kind = grains.Kind[*pb.Trainer]{
	Name: app.LearnerKind, Version: 5, Doc: "Trains the models of an app's label.", SnapshotEvery: 1024,
	ExpectedStateBytes: app.BoundedStateBytes,
	Handlers:           trainingHandlers(weighLate),
	Earlier: []grains.Logic[*pb.Trainer]{
		{Version: 1, Handlers: trainingHandlers(func(*pb.Trainer) {})},
		{Version: 2, Handlers: trainingHandlers(rollout.Start)},
		{Version: 3, Handlers: trainingHandlers(weighYoung)},
		{Version: 4, Handlers: trainingHandlers(allowForStops)},
	},
}

func weighYoung(s *pb.Trainer) {
	rollout.Start(s)
	s.WeighsYoung = true
}

// allowForStops keeps an obeyed model from fading, and samples the stopped events.
func allowForStops(s *pb.Trainer) {
	weighYoung(s)
	s.AllowsForStops = true
}

// weighLate keeps the frauds that are reported after the default maturity from counting as genuine until then.
func weighLate(s *pb.Trainer) {
	allowForStops(s)
	s.WeighsLate = true
}

// trainingHandlers call prepare before each turn that may train. Without a rollout, every training goes live.
func trainingHandlers(prepare func(*pb.Trainer)) grains.Handlers[*pb.Trainer] {
	return grains.Handlers[*pb.Trainer]{
		grains.On(func(t *grains.Turn, s *pb.Trainer, e *pb.Training) error {
			prepare(s)
			Configure(t, t.Key(), s, e)
			if s.Rollout != nil && s.Sample.GetModelVersion() > 0 { // the app's pins or rules may have changed
				requestAssessment(t, t.Key())
			}
			return nil
		}),
		grains.On(func(t *grains.Turn, s *pb.Trainer, e *pb.Offer) error {
			prepare(s)
			Offer(t, t.Key(), s, e)
			return nil
		}),
		grains.On(func(t *grains.Turn, s *pb.Trainer, e *fraudv1.Train) error {
			prepare(s)
			return Learner(t.Key(), s).TrainDue(t, s.Sample, e)
		}),
		grains.OnRead(assessLookups, readAssessment, assess), grains.On(assessDue),
		grains.On(withdraw), grains.On(supply), grains.On(fitDue),
		grains.OnRead(noLookups, fitNext, func(t *grains.Turn, s *pb.Trainer, e *pb.Fit, next *pb.Fitted) error {
			prepare(s)
			return addFitted(t, s, e, next)
		}),
	}
}

// Models keeps what decisions read apart from the trainer's large state.
var Models = grains.Kind[*pb.Models]{
	Name: app.ModelKind, Version: 1, Doc: "An app's imported model, or the models of one label.",
	ExpectedStateBytes: app.BoundedStateBytes,
	Handlers: grains.Handlers[*pb.Models]{
		grains.On(func(_ *grains.Turn, s *pb.Models, e *pb.SetModels) error {
			s.Models, s.Histories = e.Models, e.Histories
			return nil
		}),
		grains.On(func(_ *grains.Turn, s *pb.Models, e *fraudv1.Sampler) error {
			s.Sampler = e
			return nil
		}),
	},
}

// Selector returns the part of a trainer's logic that chooses and weighs its examples. It does not modify the state.
func Selector(s *pb.Trainer) *learn.Learner {
	l := eval.Learner
	l.WeighYoung, l.WeighLate = s.WeighsYoung, s.WeighsLate
	l.DeferDrifting, l.KeepStops = s.AllowsForStops, s.AllowsForStops
	if s.InputsVersion != 0 {
		l.Usable = func(e *fraudv1.Example) bool { return hasInputs(s, e) }
	}
	return &l
}

// Learner returns the logic of the trainer with a key.
func Learner(key string, s *pb.Trainer) *learn.Learner {
	s.Sample = cmp.Or(s.Sample, &fraudv1.Trainer{})
	l := Selector(s)
	l.Inputs = func(_ *fraudv1.Trainer, features []byte) []float32 { return plan.ExampleReader(s.Columns)(features) }
	if s.Fitting != nil {
		l.Postpone = func() { s.Fitting.Again = true }
	}
	l.Train = func(t learn.Turn, _ *fraudv1.Trainer, fit learn.Fit) {
		if s.Rollout != nil {
			s.Rollout.Withdrawn = 0
		}
		if !s.Offline && !fitsTurn(s) {
			startFitting(t, s)
			return
		}
		var trained []*pb.KeptModel
		for _, m := range s.Training.GetModels() {
			trained = append(trained, &pb.KeptModel{Name: m.Name, Training: uint32(s.Sample.ModelVersion),
				Columns: m.Columns, Trees: fit(plan.ExampleReader(m.Columns))})
		}
		if trained != nil {
			finishTraining(t, key, s, trained)
		}
	}
	return l
}

func finishTraining(t learn.Turn, key string, s *pb.Trainer, trained []*pb.KeptModel) {
	if s.Rollout == nil {
		serveModels(t, key, s, trained)
		return
	}
	s.Rollout.Candidates = trained
	requestAssessment(t, key)
}

// serveModels sends the models that score events from now on. The trainer keeps the first one that is no shadow, to
// tell which examples resemble the stopped events.
func serveModels(t learn.Turn, key string, s *pb.Trainer, served []*pb.KeptModel) {
	set := &pb.SetModels{Histories: s.Rollout.GetHistories()}
	for _, m := range slices.Concat(served, rollout.Fallbacks(s.Rollout)) {
		set.Models = append(set.Models, &pb.Model{Name: m.Name, Columns: m.Columns, Training: uint64(m.Training),
			Trees: trees.FromBoost(m.Trees, len(m.Columns))})
	}
	first := slices.IndexFunc(served, func(m *pb.KeptModel) bool { return slices.Contains(s.LiveModels, m.Name) })
	if first >= 0 {
		s.Sample.Model, s.Columns = served[first].Trees, served[first].Columns
	}
	t.Send(app.ModelGrain(key), set)
}

// Configure is a trainer's turn for a configuration. A backtest also runs it.
func Configure(t learn.Turn, key string, s *pb.Trainer, e *pb.Training) {
	if proto.Equal(s.Training, e) {
		return
	}
	l := Learner(key, s)
	setTraining(s, e)
	l.Retrain(t, s.Sample)
}

func setTraining(s *pb.Trainer, e *pb.Training) {
	s.Training, s.Sample.MaturityMicros, s.Sample.MaturityDays = e, e.After, nil
	if !e.OtherwiseFalse {
		s.Sample.MaturityDays = new(uint32)
	}
	inputs := plan.ColumnsOf(e.Models)
	s.Replacements = slices.DeleteFunc(s.Replacements, func(id uint32) bool { return !slices.Contains(inputs, id) })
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
	if e.Void {
		l.Drop(t, s.Sample, e.Example)
		return
	}
	// A backfill offers an event again if its case has expired and its label was removed and added.
	same := func(other *fraudv1.Example) bool {
		return other.Id == e.Example.Id && other.AtMicros == e.Example.AtMicros
	}
	if e.Example.Label == fraudv1.Label_LABEL_UNSPECIFIED && slices.ContainsFunc(s.Sample.Charges, same) {
		return
	}
	if s.Rollout != nil && e.Example.Label != fraudv1.Label_LABEL_UNSPECIFIED {
		rollout.NoteLabel(s.Rollout, t.Now(), e.Imported)
	}
	if len(e.LiveModels) > 0 {
		s.LiveModels = e.LiveModels
	}
	if sampler := l.Offer(turnAt{t, e.Time}, s.Sample, e.Example); sampler != nil {
		t.Send(app.ModelGrain(key), sampler)
	}
}
