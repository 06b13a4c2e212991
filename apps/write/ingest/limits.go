package ingest

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A current feed may share a limit with direct calls. It commits one event at a time on such a key, so that each is
// held. If the key is too busy for that, the feed announces an [entitykind.Bypass].

// maxLimitedEvents of one key commit one at a time within a few seconds. More would keep the feed from catching up.
const maxLimitedEvents = 100

var bypassMethod = shardcall.NewPeek("granary.entity.v1/Bypass",
	func(p actors.Peeker, req *pb.BypassRequest) (*pb.BypassResponse, error) {
		res := &pb.BypassResponse{}
		for _, key := range req.Keys {
			err := p.Serve(app.EntityKind, key, func(c *grains.Served, state proto.Message) {
				holding := entitykind.Bypass(c, state.(*pb.Entity), req.End)
				res.Holding = res.Holding || holding
			})
			if err != nil {
				return nil, err
			}
		}
		return res, nil
	})

// findLimits divides the segment's keys with a limit into limited and bypassed ones.
func (s *schedule) findLimits() {
	counts, shared := map[string]int{}, map[string]bool{}
	for a := range accessesOf(s.segment) {
		shared[a.key] = shared[a.key] || !a.own
		current := a.at == 0 || s.started-a.at <= maxFeedLag.Microseconds()
		if current && a.reads && a.target != nil && a.target.HasLimit() {
			counts[a.key]++
		}
	}
	s.options.limited = map[string]bool{}
	for _, key := range slices.Sorted(maps.Keys(counts)) {
		if counts[key] <= maxLimitedEvents {
			s.options.limited[key] = true
		} else if shared[key] && !slices.Contains(s.bypassed, key) {
			s.bypassed = append(s.bypassed, key)
			s.renewBypass = time.Time{}
		}
	}
}

// keepBypass returns once the bypassed keys have the events of all unmarked calls.
func (s *schedule) keepBypass(ctx context.Context) error {
	clock := s.service.Grains.Clock
	for len(s.bypassed) > 0 && clock.Now().After(s.renewBypass) {
		holding, err := s.sendBypass(ctx, false)
		if err != nil {
			return err
		}
		if holding {
			clock.Wait(ctx, nil, lastPause)
		} else {
			s.renewBypass = clock.Now().Add(entitykind.BypassFor - entitykind.HoldFor)
		}
	}
	return nil
}

// endBypass follows the arrival of all events. If it fails, the bypass expires.
func (s *schedule) endBypass(ctx context.Context) {
	if len(s.bypassed) > 0 {
		_, _ = s.sendBypass(ctx, true)
	}
}

func (s *schedule) sendBypass(ctx context.Context, end bool) (holding bool, _ error) {
	g, requests := s.service.Grains, map[uint64]*pb.BypassRequest{}
	for _, key := range s.bypassed {
		shard := g.Table().Shard("", app.EntityKind, key)
		requests[shard] = &pb.BypassRequest{Keys: append(requests[shard].GetKeys(), key), End: end}
	}
	responses, err := bypassMethod.OnShards(ctx, g.Caller, requests)
	for _, res := range responses {
		holding = holding || res.GetHolding()
	}
	return holding, err
}
