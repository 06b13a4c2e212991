package trainerkind

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/rollout"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func withdraw(t *grains.Turn, s *pb.Trainer, e *pb.Withdraw) error {
	rollout.Start(s)
	l := Learner(t.Key(), s)
	r, positives, fresh := s.Rollout, len(s.Sample.Frauds), s.Sample.Fresh
	sampler := l.Withdraw(t, s.Sample, e.Example, e.LabelOnly)
	if sampler != nil {
		t.Send(app.ModelGrain(t.Key()), sampler)
	}
	remaining := len(s.Sample.Frauds)
	r.Withdrawn += uint32(positives - remaining)
	if s.Sample.Fresh == fresh || int(r.Withdrawn) < max(rollout.FewLabels, remaining/3) {
		return nil
	}
	_, rows := l.Rows(s.Sample)
	if rows == nil { // no training will replace those that learnt from the labels
		r.Withdrawn, r.Unfounded = 0, true
		requestAssessment(t, t.Key())
	}
	return nil
}
