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
	// maxFetchAttempts take about 6 s. A backfill does not wait for more, because a lost segment may never return. The
	// case keeps trying, and its labels then count in the new features like any later label.
	maxFetchAttempts = 5
)

var sentMethod = shardcall.NewRead("granary.entity.v1/Sent", shardcall.Bare,
	func(s *actors.Shard, req *pb.SentRequest) (*pb.SentResponse, error) {
		s.Hurry()
		applied, delivered := s.DeliveredExcept(req.Ignored)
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
	return s.poll(ctx, func() (bool, error) { return s.checkDelivery(ctx, b, nil) })
}

// checkDelivery removes the shards from a barrier whose sends have arrived, except for those to the ignored shards.
func (s *Service) checkDelivery(ctx context.Context, b Barrier, ignored []uint64) (empty bool, failed error) {
	shards := slices.Sorted(maps.Keys(b))
	waits := make([]func(context.Context) (*pb.SentResponse, error), len(shards))
	for i, shard := range shards {
		waits[i] = sentMethod.Start(s.Grains.Caller, shard, &pb.SentRequest{Ignored: ignored})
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
}

// awaitPairs returns once the items have all pairs that visitors have sent.
func (s *Service) awaitPairs(ctx context.Context, a *App) error {
	if !a.Pairs("") {
		return nil
	}
	return s.AwaitDelivery(ctx, everything(s.allShards()...))
}

// awaitLabels returns once the entities have the marks of the labels that have been stored so far.
func (s *Service) awaitLabels(ctx context.Context, name string) error {
	const hops = 3 // from an owner to the case, to the labelled event's owner, and to the entities
	for range hops {
		err := s.awaitProvisional(ctx, name, s.allShards(), func(string, *pb.Event) bool { return true })
		if err == nil {
			err = s.awaitFetches(ctx, name, s.allShards(), nil)
		}
		if err == nil {
			err = s.AwaitDelivery(ctx, everything(s.allShards()...))
		}
		if err != nil {
			return err
		}
	}
	return s.FlushCombiners(ctx, name)
}

// awaitRechecks returns once some owners have no provisional event.
func (s *Service) awaitRechecks(ctx context.Context, keys []string) error {
	owners := map[string]*pb.Entity{}
	for _, key := range keys {
		owners[key] = nil
	}
	return s.poll(ctx, func() (bool, error) {
		if err := s.inspect(ctx, owners); err != nil {
			return false, err
		}
		maps.DeleteFunc(owners, func(_ string, e *pb.Entity) bool { return e.Rechecks == 0 })
		return len(owners) == 0, nil
	})
}

// awaitProvisional returns once some of an app's provisional events have had their rechecks.
func (s *Service) awaitProvisional(ctx context.Context, name string, shards []uint64,
	selects func(owner string, e *pb.Event) bool,
) error {
	pending, err := s.reminders(ctx, app.EntityKind, name, shards)
	if err != nil {
		return err
	}
	var owners []string
	for _, reminder := range pending {
		due := &pb.RecheckDue{}
		if err := due.UnmarshalVTUnsafe(reminder.Payload); err != nil {
			return err
		} else if selects(reminder.Key, due.Recheck.GetEvent()) {
			owners = append(owners, reminder.Key)
		}
	}
	return s.awaitRechecks(ctx, owners)
}

// awaitFetches returns once some cases are no longer fetching their events. nil stands for all that are doing so now,
// each for up to maxFetchAttempts.
func (s *Service) awaitFetches(ctx context.Context, name string, shards []uint64, waiting map[string]bool) error {
	bounded := waiting == nil
	return s.poll(ctx, func() (bool, error) {
		pending, err := s.reminders(ctx, app.CaseKind, name, shards)
		if err != nil {
			return false, err
		}
		still := map[string]bool{}
		for _, reminder := range pending {
			due := &pb.FetchDue{}
			if err := due.UnmarshalVT(reminder.Payload); err != nil {
				return false, err
			}
			if bounded && due.Attempts > maxFetchAttempts {
				continue
			}
			if waiting == nil || waiting[reminder.Key] {
				still[reminder.Key] = true
			}
		}
		waiting = still
		return len(waiting) == 0, nil
	})
}

// reminders lists those of an app's grains of one kind.
func (s *Service) reminders(ctx context.Context, kind, name string, shards []uint64,
) (all []actors.PendingReminder, _ error) {
	for _, shard := range shards {
		for after, more := (actors.PendingReminder{}), true; more; {
			page := &actors.Reminders{Kind: kind, Prefix: name + "/", AfterKey: after.Key, AfterID: after.ID,
				Limit: 1000, Bytes: 1 << 20}
			if err := s.Grains.Fetch(ctx, shard, &actors.Read{Reminders: page}); err != nil {
				return nil, err
			}
			all = append(all, page.Pending...)
			more = page.More
			if more {
				after = all[len(all)-1]
			}
		}
	}
	return all, nil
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
	return s.commitAll(ctx, events)
}

// commitAll fails unless every event takes effect.
func (s *Service) commitAll(ctx context.Context, events []actors.Event) ([]actors.Result, error) {
	results, err := s.Grains.StartCommit(ctx, events, shardcall.CommitOptions{Started: true}).Wait(ctx)
	for _, r := range results {
		if refusal := answer.Outcome(r.Outcome, r.Reason); refusal != nil {
			return nil, refusal
		}
	}
	return results, err
}
