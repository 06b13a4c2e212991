package apps

import (
	"context"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/base/retry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	minPoll, maxPoll = 200 * time.Microsecond, 20 * time.Millisecond
	// MaxDeliveryWait is how long a call waits for sends to arrive.
	MaxDeliveryWait = 25 * time.Second
)

var sentMethod = shardcall.NewRead("granary.entity.v1/Sent", shardcall.Bare,
	func(s *actors.Shard, _ *pb.SentRequest) (*pb.SentResponse, error) {
		applied, delivered := s.Delivered()
		return &pb.SentResponse{Applied: applied, Delivered: delivered}, nil
	})

// poll calls done until it reports true, and outlasts errors that suggest a retry.
func (s *Service) poll(ctx context.Context, done func() (bool, error)) error {
	clock := s.Grains.Clock
	for pause, start := time.Duration(0), clock.Now(); ; {
		ok, err := done()
		switch {
		case ok && err == nil, err != nil && answer.Of(err).RetryAfter == 0:
			return err
		case ctx.Err() != nil:
			return answer.Routing(context.Cause(ctx))
		case clock.Now().Sub(start) > MaxDeliveryWait:
			return answer.Outcome(actors.Unavailable,
				"the events are stored, but a shard of their entities is unavailable; they count once it returns")
		}
		pause = retry.Next(pause, minPoll, maxPoll)
		clock.Wait(ctx, nil, pause)
	}
}

// Barrier has, for some shards, the index of an entry. The index 0 stands for all that the shard has committed.
type Barrier map[uint64]uint64

// everything returns a barrier for all that the shards have committed.
func everything(shards ...uint64) Barrier {
	b := Barrier{}
	for _, shard := range shards {
		b[shard] = 0
	}
	return b
}

// Add extends the barrier to the records of some results.
func (b Barrier) Add(results ...actors.Result) Barrier {
	for _, r := range results {
		if p := r.Position; p.Index != 0 {
			b[p.Lineage] = max(b[p.Lineage], p.Index)
		}
	}
	return b
}

// AwaitDelivery returns once the targets have committed every send up to a barrier, which it empties.
func (s *Service) AwaitDelivery(ctx context.Context, b Barrier) error {
	return s.poll(ctx, func() (_ bool, failed error) {
		shards := slices.Sorted(maps.Keys(b))
		waits := make([]func(context.Context) (*pb.SentResponse, error), len(shards))
		for i, shard := range shards {
			waits[i] = sentMethod.Start(s.Grains.Caller, shard, &pb.SentRequest{})
		}
		for i, shard := range shards {
			sent, err := waits[i](ctx)
			if err != nil {
				failed = err
				continue
			}
			if b[shard] == 0 {
				b[shard] = sent.Applied
			}
			if sent.Delivered >= b[shard] {
				delete(b, shard)
			}
		}
		return len(b) == 0, failed
	})
}

// awaitEntities follows the events through rechecks, sends and combiners.
func (b *Batch) awaitEntities(ctx context.Context, results []actors.Result) error {
	s, barrier, owners := b.service, Barrier{}.Add(results...), map[string]*pb.Entity{}
	for i, r := range results {
		if r.Reply != nil { // the turn was provisional
			owners[b.events[i].Key] = nil
		}
	}
	keys := slices.Collect(maps.Keys(owners))
	err := s.poll(ctx, func() (bool, error) {
		if err := s.inspect(ctx, owners); err != nil {
			return false, err
		}
		maps.DeleteFunc(owners, func(_ string, e *pb.Entity) bool { return e.Rechecks == 0 })
		return len(owners) == 0, nil
	})
	if err != nil {
		return err
	}
	for _, g := range s.groupByShard(keys) {
		barrier[g.shard] = 0
	}
	if err := s.AwaitDelivery(ctx, barrier); err != nil {
		return err
	}
	return s.FlushCombiners(ctx, b.app)
}

// FlushCombiners returns once the entities have all that an app's combiners had received.
func (s *Service) FlushCombiners(ctx context.Context, name string) error {
	a, err := s.Read(ctx, name)
	if err != nil || !app.MayCombine(a.State, s.Now()) {
		return err
	}
	combiners := make([]string, app.Combiners)
	for i := range combiners {
		combiners[i] = app.CombinerGrain(name, i)
	}
	results, err := s.commitToAll(ctx, &pb.Flush{}, combiners...)
	if err != nil {
		return err
	}
	return s.AwaitDelivery(ctx, Barrier{}.Add(results...))
}

// commitToAll journals an event in each of some grains.
func (s *Service) commitToAll(ctx context.Context, e proto.Message, to ...string) (_ []actors.Result, err error) {
	events := make([]actors.Event, len(to))
	for i, grain := range to {
		if events[i], err = s.Grains.Event(grain, proto.Clone(e)); err != nil {
			return nil, err
		}
	}
	results, err := s.Grains.StartCommit(ctx, events, shardcall.CommitOptions{Started: true}).Wait(ctx)
	for _, r := range results {
		if refusal := answer.Outcome(r.Outcome, r.Reason); refusal != nil {
			return nil, refusal
		}
	}
	return results, err
}
