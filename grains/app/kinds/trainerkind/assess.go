package trainerkind

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/rollout"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/learn"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const assessRetry = 2 * time.Second

func requestAssessment(t learn.Turn, key string) { t.Send(app.LearnerKind+"/"+key, &pb.Assess{}) }

func assessDue(t *grains.Turn, _ *pb.Trainer, _ *pb.AssessDue) error {
	requestAssessment(t, t.Key())
	return nil
}

// assessLookups accepts no cached copy, which could lack the pin that has caused this turn.
func assessLookups(key string, _ *pb.Assess) []grains.Lookup {
	return []grains.Lookup{{Grain: app.RegistryRef(key)}, {Grain: app.ModelRef(key)}}
}

func readAssessment(r *grains.Reader, s *pb.Trainer, e *pb.Assess) (*pb.Assessment, error) {
	if s.Rollout == nil {
		return nil, grains.Reject("the trainer was deleted")
	}
	if e.Model != "" && rollout.Training(spec.Find(s.Rollout.Histories, e.Model), e.Training) == nil {
		return nil, grains.Reject("the training is no longer kept")
	}
	appCopy := grains.Other[*pb.App](r, app.RegistryRef(r.Key()))
	served := grains.Other[*pb.Models](r, app.ModelRef(r.Key()))
	if appCopy.Degraded || served.Degraded {
		return &pb.Assessment{Postponed: true}, nil
	}
	p, err := plan.Of(appCopy.State)
	if err != nil {
		return nil, err
	}
	a := rollout.Assess(rollout.Input{Trainer: s, Learner: Selector(s), Served: served.State,
		Policies: rollout.Policies(p, r.Key()), Accepted: e, Now: r.Now(), Revised: time.UnixMicro(appCopy.State.Revised)})
	if active := abandoned(p, r.Key(), s); active != nil {
		a.Abandoned = true
		a.Training, err = active.MarshalVT()
	}
	return a, err
}

// abandoned returns the training of the active version if a trainer follows neither that nor the pending one. A Supply
// may arrive after its version was replaced.
func abandoned(p *plan.App, key string, s *pb.Trainer) *pb.Training {
	if p == nil || !s.WeighsYoung {
		return nil
	}
	followed := func(r plan.Retraining) bool { return proto.Equal(r.Training, s.Training) }
	for _, l := range p.Active.Labels {
		if plan.LabelKey(p.Active.Spec.App, l.Id) != key || l.Fact {
			continue
		}
		active := p.Active.TrainingOf(l.Id)
		if !proto.Equal(active, s.Training) && !slices.ContainsFunc(plan.Retrainings(p.Active, p.Newest()), followed) {
			return active
		}
	}
	return nil
}

func assess(t *grains.Turn, s *pb.Trainer, e *pb.Assess, a *pb.Assessment) error {
	if a.Postponed {
		t.After(assessRetry, &pb.AssessDue{})
		return nil
	}
	live := rollout.Apply(s.Rollout, a)
	if s.Fitting == nil { // a running training has its own copy of the withdrawn labels
		s.Rollout.Unfounded = false
	}
	if len(a.Histories) > 0 {
		serveModels(t, t.Key(), s, live)
	}
	if h := spec.Find(a.Histories, e.Model); h != nil {
		t.Reply(h)
	}
	if !a.Abandoned {
		return nil
	}
	active := &pb.Training{}
	err := active.UnmarshalVT(a.Training)
	if err == nil {
		Configure(t, t.Key(), s, active)
	}
	return err
}

// AssessOffline is the turn of an Assess in a backtest. It ignores pins, because a backtest numbers its own trainings.
func AssessOffline(t learn.Turn, p *plan.App, label uint32, s *pb.Trainer, served *pb.Models) {
	key := plan.LabelKey(p.Active.Spec.App, label)
	policies := rollout.Policies(p, key)
	for name, policy := range policies {
		policies[name] = rollout.Policy{Thresholds: policy.Thresholds}
	}
	a := rollout.Assess(rollout.Input{Trainer: s, Served: served, Policies: policies, Now: t.Now()})
	serveModels(t, key, s, rollout.Apply(s.Rollout, a))
}
