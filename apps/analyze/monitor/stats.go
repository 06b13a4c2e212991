package monitor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/analyze/stats"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/tally"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The reads of the statistics share half of the caller's time, or else statsTimeout. After that, each gets lateRead to
// take a response that has arrived.
const statsTimeout, lateRead = 3 * time.Second, 20 * time.Millisecond

var sampleMethod = shardcall.NewPeek("granary.entity.v1/Sample",
	func(p actors.Peeker, req *pb.SampleRequest) (*pb.SampleResponse, error) {
		state, _, _, err := p.State(app.LearnerKind, req.Key)
		if err != nil {
			return nil, err
		}
		return stats.Sample(state.(*pb.Trainer), req)
	})

// Stats is AppService.GetAppStats. It reports what it can read, and names the rest.
func (s *Service) Stats(ctx context.Context, req *appv1.GetAppStatsRequest) (*appv1.GetAppStatsResponse, error) {
	if req.By != "" && !slices.Contains(stats.Lengths, req.By) {
		return nil, answer.Invalid(answer.MalformedRequest, "by", "%s", spelling.Unknown("period", req.By, stats.Lengths))
	}
	a, err := s.Apps.Load(ctx, req.App)
	if err != nil {
		return nil, err
	}
	kind, err := s.Grains.Kind(app.TallyKind)
	if err != nil {
		return nil, err
	}
	merged, models := &pb.Tally{}, stats.Models(a.Active)
	faults := &pb.Faults{}
	reads := []statsRead{{"the recent faults", s.startFaults(req.App, faults)}}
	for n := range app.Tallies {
		reads = append(reads, s.startTally(kind, app.TallyKey(req.App, n), merged))
	}
	for _, m := range models {
		reads = append(reads, s.startModel(req.App, m)...)
	}
	var timers *appv1.TimerStatus
	reads = append(reads, statsRead{"the timers", func(ctx context.Context) (err error) {
		timers, err = s.Timers.Status(ctx, req.App, a)
		return err
	}})
	unavailable := s.awaitStats(ctx, reads)
	if ctx.Err() != nil {
		return nil, answer.Routing(context.Cause(ctx))
	}
	res := stats.Decisions(a.Active, merged, s.Apps.Now())
	res.Unavailable = unavailable
	res.Timers = timers
	res.Days = stats.Days(a.Active, merged, req.Days, s.Apps.Now())
	res.Faults = stats.Faults(a.App, faults, s.Apps.Now())
	res.Dropped = stats.Dropped(a.App, faults, s.Apps.Dropped(req.App), s.Apps.Now())
	for _, m := range models {
		res.Models = append(res.Models, m.Report(merged, req.By, s.Apps.Now()))
	}
	return res, nil
}

// Experiments returns the experiments of [Service.Stats], but fails if a part of their counts is unavailable.
func (s *Service) Experiments(ctx context.Context, active *plan.Version) ([]*appv1.Experiment, error) {
	kind, err := s.Grains.Kind(app.TallyKind)
	if err != nil {
		return nil, err
	}
	merged := &pb.Tally{}
	var reads []statsRead
	for n := range app.Tallies {
		reads = append(reads, s.startTally(kind, app.TallyKey(active.Spec.App, n), merged))
	}
	for _, r := range reads {
		err = r.wait(ctx)
		if err != nil {
			return nil, err
		}
	}
	return stats.Experiments(active, merged), nil
}

// statsRead is a read that has started. Its subject is empty for a tally.
type statsRead struct {
	subject string
	wait    func(context.Context) error
}

func (s *Service) startTally(kind *grains.Definition, key string, merged *pb.Tally) statsRead {
	get := &actors.Get{Kind: kind, Key: key}
	pending := s.Grains.Start(s.Grains.Table().Shard("", kind.Name, key), &actors.Read{Get: get})
	return statsRead{wait: func(ctx context.Context) error {
		part := &pb.Tally{}
		if err := pending.Wait(ctx); err != nil {
			return err
		} else if err := part.UnmarshalVT(get.State); err != nil {
			return err
		}
		tally.Merge(merged, part)
		return nil
	}}
}

func (s *Service) startModel(name string, m *stats.Model) []statsRead {
	table := s.Grains.Table()
	held := modelsMethod.Start(s.Grains.Caller, table.Shard("", app.ModelKind, m.Key), &pb.ModelsRequest{Key: m.Key})
	reads := []statsRead{{"the model " + m.Name, func(ctx context.Context) (err error) {
		m.Held, err = held(ctx)
		return err
	}}}
	if m.Against == nil {
		return reads
	}
	req := &pb.SampleRequest{Key: plan.LabelKey(name, m.Against.Id), Columns: m.Columns()}
	sample := sampleMethod.Start(s.Grains.Caller, table.Shard("", app.LearnerKind, req.Key), req)
	return append(reads, statsRead{"the trainer of " + m.Against.Name, func(ctx context.Context) (err error) {
		m.Sample, err = sample(ctx)
		return err
	}})
}

func (s *Service) awaitStats(ctx context.Context, reads []statsRead) (unavailable []string) {
	now, tallies := s.Grains.Clock.Now(), 0
	deadline := now.Add(statsTimeout)
	if end, ok := ctx.Deadline(); ok {
		deadline = now.Add(end.Sub(now) / 2)
	}
	for _, r := range reads {
		bounded, cancel := context.WithTimeout(ctx, max(lateRead, deadline.Sub(s.Grains.Clock.Now())))
		if err := r.wait(bounded); err != nil && r.subject == "" {
			tallies++
		} else if err != nil && !slices.Contains(unavailable, r.subject) {
			unavailable = append(unavailable, r.subject)
		}
		cancel()
	}
	if tallies > 0 {
		unavailable = append(unavailable, fmt.Sprintf("%d of the %d parts of the counts", tallies, app.Tallies))
	}
	return unavailable
}
