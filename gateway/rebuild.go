package gateway

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/rerun"
	"github.com/granary-dev/granary/internal/query/rebuild"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// maxRebuilds run on a node at once. Each may hold 256 MiB of states.
	maxRebuilds           = 2
	rebuildReportInterval = 250 * time.Millisecond
)

// rebuildKind is RepairService.RebuildKind.
func (g *Gateway) rebuildKind(req *v1.RebuildKindRequest, s grpc.ServerStream) (err error) {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()
	endpoint := g.endpoints[v1.RepairService_RebuildKind_FullMethodName]
	defer func() { endpoint.audit(ctx, &request[v1.RebuildKindRequest]{msg: req}, nil, err) }()
	kind, err := g.rebuildable(ctx, req.GetKind())
	if err != nil {
		return err
	}
	if !g.rebuilds.TryAcquire(1) {
		return &answer.Refusal{Code: codes.ResourceExhausted, Reason: answer.GatewayOverloaded, RetryAfter: time.Second,
			Message: "this node is running too many rebuilds; one whose handler hangs counts until the node restarts"}
	}
	var progress atomic.Pointer[v1.RebuildKindResponse]
	rebuild := &rebuild.Rebuild{Cluster: g.scanner, Kind: kind,
		Report: func(p *v1.RebuildKindResponse) { progress.Store(proto.CloneOf(p)) }}
	done := make(chan error, 1)
	go func() { // a handler that hangs must not keep the node from stopping
		defer g.rebuilds.Release(1)
		done <- rebuild.Run(ctx, req.GetResumeToken())
	}()
	for ended := false; !ended; {
		select {
		case err = <-done:
			ended = true
		case <-g.stopping:
			ended, err = true, answer.Stopping()
		case <-ctx.Done():
			return answer.Routing(ctx.Err())
		case <-time.After(rebuildReportInterval):
			hang := rebuild.Watch.Check(rebuildReportInterval, cmp.Or(g.opts.TurnLimit, rerun.DefaultTurnLimit))
			if hang != nil {
				ended, err = true, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotRunnable,
					Message: answer.Text(hang.Error(), 1024) + "; fix it in a new version, or raise turn_limit"}
			}
		}
		if p := progress.Swap(nil); p != nil {
			if err := s.SendMsg(p); err != nil {
				return err
			}
		}
	}
	return err
}

// rebuildable returns the active version of a kind.
func (g *Gateway) rebuildable(ctx context.Context, name string) (*grains.Definition, error) {
	newest, refusal := g.intake.Kind("kind", name)
	if refusal != nil {
		return nil, refusal
	}
	refuse := func(reason, format string, args ...any) (*grains.Definition, error) {
		return nil, answer.InvalidCode(codes.FailedPrecondition, reason, "kind", format, args...)
	}
	switch active, _ := g.opts.Catalog.Active(newest); {
	case newest.Reserved():
		return refuse(answer.ReservedKind, "%s cannot be rebuilt: Granary manages this kind itself", name)
	case newest.Stateless():
		return refuse(answer.NotRunnable, "%s is stateless, so there is nothing to rebuild", name)
	case active != newest:
		return refuse(answer.UpgradePending, "version %d of %s is not active yet; upgrade every node first",
			newest.Version, name)
	}
	policies, err := g.listPolicies(ctx, &v1.ListPoliciesRequest{})
	for _, p := range policies.GetPolicies() {
		if p.GetKind() == name && p.GetLatestPerKey() {
			return nil, rebuild.Expired(name, "its retention policy keeps only the latest records")
		}
	}
	return newest, err
}
