package monitor

import (
	"context"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// faultTimeout keeps the shard of one app from holding up the reports and checks of the others.
const faultTimeout = time.Second

// ReportFaults adds this node's counts to those of the cluster. A share needs no exact counts, so they are dropped if
// their shard is unavailable.
func (s *Service) ReportFaults(ctx context.Context) {
	var commits []*shardcall.Commit
	for name, reports := range s.Apps.TakeFaults {
		events := s.faultEvents(ctx, name, reports)
		if len(events) > 0 {
			commits = append(commits, s.Grains.StartCommit(ctx, events, shardcall.CommitOptions{}))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, faultTimeout)
	defer cancel()
	for _, commit := range commits {
		_, _ = commit.Wait(ctx)
	}
}

func (s *Service) faultEvents(ctx context.Context, name string, reports []*pb.FaultReport) (events []actors.Event) {
	if len(reports) == 0 {
		return nil
	}
	_, err := s.Apps.Load(ctx, name) // a report would bring back the grain of a deleted app
	if err != nil {
		return nil
	}
	for _, report := range reports {
		event, err := s.Grains.Event(app.FaultsGrain(name), report)
		if err != nil {
			return nil
		}
		events = append(events, event)
	}
	return events
}

// startFaults reads an app's faults into state.
func (s *Service) startFaults(name string, state *pb.Faults) (wait func(context.Context) error) {
	kind, err := s.Grains.Kind(app.FaultsKind)
	if err != nil {
		return func(context.Context) error { return err }
	}
	get := &actors.Get{Kind: kind, Key: name}
	pending := s.Grains.Start(s.Grains.Table().Shard("", kind.Name, name), &actors.Read{Get: get})
	return func(ctx context.Context) error {
		err := pending.Wait(ctx)
		if err != nil {
			return err
		}
		return state.UnmarshalVT(get.State)
	}
}
