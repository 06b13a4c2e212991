// Package retrain keeps the examples of learnt models as the training set has them. It computes the inputs that an edit
// adds, and those of history that was loaded out of order.
//
// Invariant: a version becomes active only if it has all inputs of the trainings that will serve it.
package retrain

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/lists"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/rollout"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	trainingPoll = 50 * time.Millisecond
	// restFactor times the duration of a computation passes before the next, because each reads the history.
	restFactor = 9
)

// Service is safe for concurrent use.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter
	Lists   *lists.Service
	Locate  *locate.Service

	learning registry.Selection
}

var outdatedMethod = shardcall.NewPeek("granary.entity.v1/Outdated",
	func(p actors.Peeker, req *pb.OutdatedRequest) (*pb.OutdatedResponse, error) {
		state, _, _, err := p.State(app.LearnerKind, req.Key)
		if err != nil {
			return nil, err
		}
		s := state.(*pb.Trainer)
		res := &pb.OutdatedResponse{InputsVersion: s.InputsVersion, Training: s.Training,
			Busy: s.Fitting != nil || len(s.Rollout.GetCandidates()) > 0}
		if req.Order != nil {
			res.Examples = trainerkind.OutdatedExamples(s, req)
		}
		for _, h := range s.Rollout.GetHistories() {
			res.Histories = append(res.Histories, summarize(s, h))
			if m := rollout.Model(s.Rollout.Kept, h.Name, h.Live); m != nil {
				res.Live = append(res.Live, &pb.KeptModel{Name: m.Name, Training: m.Training, Columns: m.Columns})
			}
		}
		return res, nil
	})

// summarize keeps only the newest training, and the reason for its hold only if it has the current inputs.
func summarize(s *pb.Trainer, h *appv1.ModelHistory) *appv1.ModelHistory {
	newest := rollout.Newest(h)
	summary := &appv1.ModelHistory{Name: h.Name, Pin: h.Pin, Trainings: []*appv1.ModelTraining{newest}}
	inputs := spec.Find(s.Training.Models, h.Name).GetColumns()
	if slices.Equal(rollout.Model(s.Rollout.Kept, h.Name, newest.Number).GetColumns(), inputs) {
		summary.HoldReason = h.HoldReason
	}
	return summary
}

func trainerOf(a *registry.App, label *plan.Label) grains.Ref {
	return grains.Ref{Kind: app.LearnerKind, Key: plan.LabelKey(a.Active.Spec.App, label.Id)}
}

// inspect lists the outdated examples only for a request with an order.
func (s *Service) inspect(ctx context.Context, trainer grains.Ref, req *pb.OutdatedRequest,
) (*pb.OutdatedResponse, error) {
	req.Key = trainer.Key
	return outdatedMethod.OnGrain(ctx, s.Grains.Caller, trainer, req)
}

// Needed returns what the trainers must do for an app's pending version, if it has one.
func (s *Service) Needed(a *registry.App) []plan.Retraining {
	if a.App == nil || a.Pending == nil {
		return nil
	}
	return plan.Retrainings(a.Active, a.Pending)
}

// Prepare has the models trained for the pending version. It reports whether every node now has models that can serve
// it. If not, [Service.Status] says why, and another call tries again with the events that have arrived since.
func (s *Service) Prepare(ctx context.Context, a *registry.App) (ready bool, _ error) {
	needed, start := s.Needed(a), s.Grains.Clock.Now()
	if needed == nil {
		return true, nil
	}
	var trainers []string
	for _, r := range needed {
		trainers = append(trainers, trainerOf(a, r.Label).Key)
		err := s.retrain(ctx, a, r)
		if err != nil {
			return false, err
		}
	}
	for {
		status, err := s.Status(ctx, a)
		switch {
		case err != nil:
			return false, err
		case status.Blocked != "" || status.unprepared:
			s.rest(ctx, start)
			return false, nil
		case !status.training:
			err = s.Barrier.AwaitGrains(ctx, app.LearnerKind, trainers, nil)
			s.Grains.Clock.Wait(ctx, nil, app.MaxAge)
			return err == nil, err
		}
		s.Grains.Clock.Wait(ctx, nil, trainingPoll)
		if ctx.Err() != nil {
			return false, answer.Routing(context.Cause(ctx))
		}
	}
}

func (s *Service) rest(ctx context.Context, start time.Time) {
	s.Grains.Clock.Wait(ctx, nil, min(restFactor*s.Grains.Clock.Now().Sub(start), time.Hour))
}

// retrain gives a trainer the inputs and the models of the pending version.
func (s *Service) retrain(ctx context.Context, a *registry.App, r plan.Retraining) error {
	last := &pb.Supply{Training: r.Training}
	if r.Added != nil {
		last.InputsVersion = a.Pending.Number
	}
	if r.Loses {
		last.Replacements = r.Added
	}
	f := fill{Service: s, app: a, version: a.Pending, label: r.Label}
	res, err := f.find(ctx, last.InputsVersion, 0)
	if err != nil || len(res.Examples) == 0 && follows(res, a, r) {
		return err
	}
	return f.supply(ctx, res.Examples, last)
}

// follows reports whether a trainer trains for the pending version.
func follows(res *pb.OutdatedResponse, a *registry.App, r plan.Retraining) bool {
	return proto.Equal(res.Training, r.Training) && (r.Added == nil || res.InputsVersion >= a.Pending.Number)
}

// Status is how far the models of a pending version are.
type Status struct {
	// Models are those that are trained for it.
	Models []string
	// Blocked, if set, says why Model cannot serve the version yet. Remedy says what to do.
	Model, Blocked, Remedy string

	unprepared, training bool
}

// Status reads the trainers of an app's pending version, if it has one.
func (s *Service) Status(ctx context.Context, a *registry.App) (status Status, _ error) {
	for _, r := range s.Needed(a) {
		res, err := s.inspect(ctx, trainerOf(a, r.Label), &pb.OutdatedRequest{})
		if err != nil {
			return status, err
		}
		prepared := follows(res, a, r)
		status.unprepared, status.training = status.unprepared || !prepared, status.training || res.Busy
		for _, m := range a.Pending.Spec.Models {
			if m.Label != r.Label.Name {
				continue
			}
			status.Models = append(status.Models, m.Name)
			live := spec.Find(res.Live, m.Name)
			if prepared && !res.Busy && m.Pin == 0 && r.Lost(m.Name, live.GetColumns()) != nil {
				status.block(a, r, res, live)
			}
		}
	}
	return status, nil
}

// block explains why a model still needs a training whose inputs the pending version lacks.
func (s *Status) block(a *registry.App, r plan.Retraining, res *pb.OutdatedResponse, live *pb.KeptModel) {
	var removed []string
	lost := r.Lost(live.Name, live.Columns)
	for _, c := range a.Active.Event(r.Event.Name).Columns {
		if slices.Contains(lost, c.ID) {
			removed = append(removed, c.Name)
		}
	}
	s.Model = live.Name
	s.Blocked = fmt.Sprintf("version %d stays pending, because it changes or removes %s of model %s, and ",
		a.Pending.Number, describeInputs(removed), live.Name)
	switch h := spec.Find(res.Histories, live.Name); {
	case h.Pin != 0:
		s.Blocked += "the active version pins that model"
		s.Remedy = "first apply the active file without the pin"
	case h.HoldReason != "":
		s.Blocked += "its successor is held: " + h.HoldReason
		s.Remedy = fmt.Sprintf("apply a file that keeps those inputs, or run granary app accept %s %s %d",
			a.Active.Spec.App, h.Name, rollout.Newest(h).Number)
	default:
		s.Blocked += "the stored history has too few labelled events to train its successor"
		s.Remedy = "wait for more labels, or apply a file that keeps those inputs beside the new ones"
	}
}

func describeInputs(names []string) string {
	switch len(names) {
	case 0:
		return "an input"
	case 1:
		return "the input " + names[0]
	}
	return fmt.Sprintf("%d inputs (%s and others)", len(names), names[0])
}
