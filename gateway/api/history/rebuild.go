package history

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/messaging/broker"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/rebuild"
)

const (
	// maxRebuilds run on a node at once. Each may hold 256 MiB of states.
	maxRebuilds           = 2
	rebuildReportInterval = 250 * time.Millisecond
)

// Rebuilds serves RepairService.RebuildKind.
type Rebuilds struct {
	Catalog *grains.Catalog
	Intake  *intake.Intake
	Scanner *scan.Cluster
	Broker  *broker.Broker
	Life    *api.Lifecycle
	// TurnLimit is how long a handler may run. Zero means the default.
	TurnLimit time.Duration

	running atomic.Int32
}

// Methods implements [api.Service].
func (s *Rebuilds) Methods() []api.Method {
	return []api.Method{
		api.ServerStream(v1.RepairService_RebuildKind_FullMethodName, "RebuildKind", s.rebuildKind).Needs(api.AdminKind),
	}
}

// rebuildKind is RepairService.RebuildKind.
func (s *Rebuilds) rebuildKind(req *v1.RebuildKindRequest, srv grpc.ServerStream) error {
	ctx, cancel := context.WithCancel(srv.Context())
	defer cancel()
	kind, err := s.rebuildable(ctx, req.GetKind())
	if err != nil {
		return err
	}
	if s.running.Add(1) > maxRebuilds {
		s.running.Add(-1)
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.GatewayOverloaded, RetryAfter: time.Second,
			Message: "this node is running too many rebuilds; one whose handler hangs counts until the node restarts"}
	}
	var progress atomic.Pointer[v1.RebuildKindResponse]
	rebuild := &rebuild.Rebuild{Cluster: s.Scanner, Kind: kind,
		Report: func(p *v1.RebuildKindResponse) { progress.Store(proto.CloneOf(p)) }}
	done := make(chan error, 1)
	go func() { // a handler that hangs must not keep the node from stopping
		defer s.running.Add(-1)
		done <- rebuild.Run(ctx, req.GetResumeToken())
	}()
	for ended := false; !ended; {
		select {
		case err = <-done:
			ended = true
		case <-s.Life.Stopping:
			ended, err = true, answer.Stopping()
		case <-ctx.Done():
			return answer.Routing(ctx.Err())
		case <-time.After(rebuildReportInterval):
			hang := rebuild.Watch.Check(rebuildReportInterval, cmp.Or(s.TurnLimit, rerun.DefaultTurnLimit))
			if hang != nil {
				ended, err = true, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotRunnable,
					Message: answer.Text(hang.Error(), 1024) + "; fix it in a new version, or raise turn_limit"}
			}
		}
		if p := progress.Swap(nil); p != nil {
			if err := srv.SendMsg(p); err != nil {
				return err
			}
		}
	}
	return err
}

// rebuildable returns the active version of a kind.
func (s *Rebuilds) rebuildable(ctx context.Context, name string) (*grains.Definition, error) {
	newest, refusal := s.Intake.Kind("kind", name)
	if refusal != nil {
		return nil, refusal
	}
	refuse := func(reason, format string, args ...any) (*grains.Definition, error) {
		return nil, answer.InvalidCode(codes.FailedPrecondition, reason, "kind", format, args...)
	}
	switch active, _ := s.Catalog.Active(newest); {
	case name == app.ActorKind:
		return refuse(answer.ReservedKind, "scripted actors cannot be rebuilt: their history has the outcomes of calls, "+
			"and no script runs again; change their states with a method")
	case newest.Reserved():
		return refuse(answer.ReservedKind, "%s cannot be rebuilt: Granary manages this kind itself", name)
	case newest.Stateless():
		return refuse(answer.NotRunnable, "%s is stateless, so there is nothing to rebuild", name)
	case active != newest:
		return refuse(answer.UpgradePending, "version %d of %s is not active yet; upgrade every node first",
			newest.Version, name)
	}
	limits, err := s.Broker.Limits(ctx)
	if err != nil {
		return nil, err
	}
	for _, p := range limits.Policies {
		if p.GetKind() == name && p.GetLatestPerKey() {
			return nil, rebuild.Expired(name, "its retention policy keeps only the latest records")
		}
		if p.GetApp() != "" && name == app.EntityKind {
			return nil, rebuild.Expired(name, "an app has a retention policy")
		}
	}
	return newest, nil
}
