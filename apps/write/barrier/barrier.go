// Package barrier waits until the sends that stored events have caused reach their targets.
package barrier

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxFetchAttempts take about 6 s. A backfill does not wait for more, because a lost segment may never return. The
// case keeps trying, and its labels then count in the new features like any later label.
const maxFetchAttempts = 5

var sentMethod = shardcall.NewRead("granary.entity.v1/Sent", shardcall.Bare,
	func(s *actors.Shard, req *pb.SentRequest) (*pb.SentResponse, error) {
		s.Hurry()
		applied, delivered := s.DeliveredExcept(req.Ignored)
		return &pb.SentResponse{Applied: applied, Delivered: delivered}, nil
	})

// Waiter waits for the sends between the grains of apps.
type Waiter struct {
	Grains *shardcall.Grains
	Apps   *registry.Registry
}

// Poll is [shardcall.Caller.Poll] for a caller whose events are stored.
func (w *Waiter) Poll(ctx context.Context, done func() (bool, error)) error {
	err := w.Grains.Poll(ctx, done)
	if errors.Is(err, shardcall.ErrPollTimeout) {
		return answer.Outcome(actors.Unavailable,
			"the events are stored, but a shard of their entities is unavailable; they count once it returns")
	}
	return err
}

// Sent returns how far a shard has applied its journal, and how far its sends have arrived.
func (w *Waiter) Sent(ctx context.Context, shard uint64) (*pb.SentResponse, error) {
	return sentMethod.OnShard(ctx, w.Grains.Caller, shard, &pb.SentRequest{})
}

// Probe returns once every shard has answered. Unlike [Waiter.AwaitAll], it does not wait for their sends.
func (w *Waiter) Probe(ctx context.Context) error {
	return w.Poll(ctx, func() (bool, error) {
		_, err := w.checkDelivery(ctx, barrierOf(w.Grains.AllShards()), nil)
		return err == nil, err
	})
}

// Barrier has, for some shards, the index of an entry. The index 0 stands for all that the shard has committed.
type Barrier map[uint64]uint64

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
func (w *Waiter) AwaitDelivery(ctx context.Context, b Barrier) error {
	return w.Poll(ctx, func() (bool, error) { return w.checkDelivery(ctx, b, nil) })
}

// AwaitShards returns once the targets have committed all that some shards have sent so far.
func (w *Waiter) AwaitShards(ctx context.Context, shards ...uint64) error {
	return w.AwaitDelivery(ctx, barrierOf(shards))
}

func barrierOf(shards []uint64) Barrier {
	b := Barrier{}
	for _, shard := range shards {
		b[shard] = 0
	}
	return b
}

// AwaitAll is [Waiter.AwaitShards] for all shards.
func (w *Waiter) AwaitAll(ctx context.Context) error {
	return w.AwaitShards(ctx, w.Grains.AllShards()...)
}

// checkDelivery removes the shards from a barrier whose sends have arrived, except for those to the ignored shards.
func (w *Waiter) checkDelivery(ctx context.Context, b Barrier, ignored []uint64) (empty bool, failed error) {
	shards := slices.Sorted(maps.Keys(b))
	waits := make([]func(context.Context) (*pb.SentResponse, error), len(shards))
	for i, shard := range shards {
		waits[i] = sentMethod.Start(w.Grains.Caller, shard, &pb.SentRequest{Ignored: ignored})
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

// AwaitPairs returns once the items have all pairs that visitors have sent.
func (w *Waiter) AwaitPairs(ctx context.Context, a *registry.App) error {
	if !a.Pairs("") {
		return nil
	}
	return w.AwaitAll(ctx)
}

// AliasHops returns the number of sends that aliases may add to the way of an app's labels.
func (w *Waiter) AliasHops(ctx context.Context, name string) int {
	a, err := w.Apps.Load(ctx, name)
	if err != nil || a.State.HasAliases {
		return 1
	}
	return 0
}

// AwaitLabels returns once the entities have the marks of the labels that have been stored so far.
func (w *Waiter) AwaitLabels(ctx context.Context, name string) error {
	const hops = 3 // from an owner to the case, to the labelled event's owner, and to the entities
	for range hops + w.AliasHops(ctx, name) {
		err := w.AwaitProvisional(ctx, name, w.Grains.AllShards(), func(string, *pb.Event) bool { return true })
		if err == nil {
			err = w.AwaitFetches(ctx, name, w.Grains.AllShards(), nil)
		}
		if err == nil {
			err = w.AwaitAll(ctx)
		}
		if err != nil {
			return err
		}
	}
	return w.FlushCombiners(ctx, name)
}

// awaitRechecks returns once some owners have no provisional event.
func (w *Waiter) awaitRechecks(ctx context.Context, keys []string) error {
	owners := map[string]*pb.Entity{}
	for _, key := range keys {
		owners[key] = nil
	}
	return w.Poll(ctx, func() (bool, error) {
		if err := entities.Inspect(ctx, w.Grains, owners); err != nil {
			return false, err
		}
		maps.DeleteFunc(owners, func(_ string, e *pb.Entity) bool { return e.Rechecks == 0 })
		return len(owners) == 0, nil
	})
}

// AwaitProvisional returns once some of an app's provisional events have had their rechecks.
func (w *Waiter) AwaitProvisional(ctx context.Context, name string, shards []uint64,
	selects func(owner string, e *pb.Event) bool,
) error {
	pending, err := w.Reminders(ctx, app.EntityKind, name+"/", shards)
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
	return w.awaitRechecks(ctx, owners)
}

// AwaitFetches returns once some cases are no longer fetching their events. nil stands for all that are doing so now,
// each for up to maxFetchAttempts.
func (w *Waiter) AwaitFetches(ctx context.Context, name string, shards []uint64, waiting map[string]bool) error {
	bounded := waiting == nil
	return w.Poll(ctx, func() (bool, error) {
		pending, err := w.Reminders(ctx, app.CaseKind, cmp.Or(sharedPrefix(waiting), name+"/"), shards)
		if err != nil {
			return false, err
		}
		still := map[string]bool{}
		for _, reminder := range pending {
			due := &pb.FetchDue{}
			if reminder.Event != string(proto.MessageName(due)) {
				continue
			}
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

// sharedPrefix keeps a call with one label from listing the reminders of all remnants.
func sharedPrefix(keys map[string]bool) (prefix string) {
	for key := range keys {
		prefix = cmp.Or(prefix, key)
		for !strings.HasPrefix(key, prefix) {
			_, size := utf8.DecodeLastRuneInString(prefix)
			prefix = prefix[:len(prefix)-size]
		}
	}
	return prefix
}

// Reminders lists those of the grains with a kind and a key prefix.
func (w *Waiter) Reminders(ctx context.Context, kind, prefix string, shards []uint64,
) (all []actors.PendingReminder, _ error) {
	for _, shard := range shards {
		for after, more := (actors.PendingReminder{}), true; more; {
			page := &actors.Reminders{Kind: kind, Prefix: prefix, AfterKey: after.Key, AfterID: after.ID,
				Limit: 1000, Bytes: 1 << 20}
			if err := w.Grains.Fetch(ctx, shard, &actors.Read{Reminders: page}); err != nil {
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
func (w *Waiter) FlushCombiners(ctx context.Context, name string) error {
	a, err := w.Apps.Read(ctx, name)
	if err != nil || !registrykind.MayCombine(a.State, w.Apps.Now()) {
		return err
	}
	combiners := make([]string, app.Combiners)
	for i := range combiners {
		combiners[i] = app.CombinerGrain(name, i)
	}
	results, err := w.Grains.CommitToAll(ctx, &pb.Flush{}, combiners...)
	if err != nil {
		return err
	}
	return w.AwaitDelivery(ctx, Barrier{}.Add(results...))
}
