package ingest

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// labelledMethod sets only Applied, if one of the cases has passed on a true label, or may do so after a fetch.
var labelledMethod = shardcall.NewPeek("granary.entity.v1/Labelled",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.Verdict, error) {
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.CaseKind, key)
			if err != nil {
				return nil, err
			}
			if c := state.(*pb.Case); c.FetchReminder != 0 || slices.ContainsFunc(c.Verdicts, (*pb.Verdict).GetApplied) {
				return &pb.Verdict{Applied: new(true)}, nil
			}
		}
		return &pb.Verdict{}, nil
	})

// anyLabelled reports whether one of some cases has sent a mark to its owner.
func (s *Service) anyLabelled(ctx context.Context, cases []string) (bool, error) {
	responses, err := peekCases(ctx, s, labelledMethod, cases)
	return slices.ContainsFunc(responses, (*pb.Verdict).GetApplied), err
}

// peekCases is [peekCasesOnce] after a commit, when an unavailable shard is worth waiting for.
func peekCases[Res any](ctx context.Context, s *Service, m shardcall.Method[pb.InspectRequest, Res], cases []string,
) (responses []*Res, _ error) {
	err := s.Barrier.Poll(ctx, func() (_ bool, err error) {
		responses, err = peekCasesOnce(ctx, s, m, cases)
		return true, err
	})
	return responses, err
}

// peekCasesOnce runs a method on all the shards of some cases at once.
func peekCasesOnce[Res any](ctx context.Context, s *Service, m shardcall.Method[pb.InspectRequest, Res], cases []string,
) (responses []*Res, failed error) {
	var waits []func(context.Context) (*Res, error)
	for _, g := range s.Grains.GroupByShard(app.CaseKind, cases) {
		for keys := range slices.Chunk(g.Keys, shardcall.PeekKeys) {
			waits = append(waits, m.Start(s.Grains.Caller, g.Shard, &pb.InspectRequest{Keys: keys}))
		}
	}
	for _, wait := range waits {
		res, err := wait(ctx)
		responses, failed = append(responses, res), cmp.Or(failed, err)
	}
	return responses, failed
}

// ownersMethod returns the keys of the owners to which some cases may have sent marks.
var ownersMethod = shardcall.NewPeek("granary.entity.v1/Owners",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.InspectRequest, error) {
		owners := &pb.InspectRequest{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.CaseKind, key)
			if err != nil {
				return nil, err
			}
			if c := state.(*pb.Case); c.Opened != nil {
				owners.Keys = append(owners.Keys, c.Opened.Owner)
			}
		}
		return owners, nil
	})

// ownersOf returns the owners of the events of some cases, in order.
func (s *Service) ownersOf(ctx context.Context, cases []string) (owners []string, _ error) {
	responses, err := peekCases(ctx, s, ownersMethod, cases)
	for _, res := range responses {
		owners = append(owners, res.GetKeys()...)
	}
	slices.Sort(owners)
	return slices.Compact(owners), err
}

// firstTrainingMethod sets only an empty Fitting, if a trainer is in its first training or has one to assess.
var firstTrainingMethod = shardcall.NewPeek("granary.entity.v1/FirstTraining",
	func(p actors.Peeker, req *pb.ModelsRequest) (*pb.Trainer, error) {
		state, _, _, err := p.State(app.LearnerKind, req.Key)
		s, _ := state.(*pb.Trainer)
		if s.GetFitting() != nil && s.Sample.ModelVersion == 1 || len(s.GetRollout().GetCandidates()) > 0 {
			return &pb.Trainer{Fitting: &pb.Fitting{}}, err
		}
		return &pb.Trainer{}, err
	})

// awaitFirstModels keeps an import of history from ending while the training of its first models has turns left.
func (s *Service) awaitFirstModels(ctx context.Context, name string) error {
	a, err := s.Apps.Load(ctx, name)
	for i := 0; err == nil && i < len(a.Active.Labels); i++ {
		trainer := grains.Ref{Kind: app.LearnerKind, Key: plan.LabelKey(name, a.Active.Labels[i].Id)}
		err = s.Barrier.Poll(ctx, func() (bool, error) {
			res, err := firstTrainingMethod.OnGrain(ctx, s.Grains.Caller, trainer, &pb.ModelsRequest{Key: trainer.Key})
			return res.GetFitting() == nil, err
		})
		if err == nil {
			err = s.Barrier.AwaitGrains(ctx, trainer.Kind, []string{trainer.Key}, nil)
		}
	}
	return err
}
