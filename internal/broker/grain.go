package broker

import (
	"bytes"
	"context"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/intake"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

func (b *Broker) kind(name string) (*grains.Definition, error) {
	kind, ok := b.catalog.Kind(name)
	switch {
	case !ok:
		return nil, answer.Outcome(actors.LogicMissing, "this binary lacks the kind "+name+"; build it with granary.Main")
	case b.catalog.ActiveVersion(kind) == 0:
		return nil, errUpgradePending()
	}
	return kind, nil
}

// needVersion returns an error unless a kind's active version is at least version.
func (b *Broker) needVersion(name string, version uint32) error {
	kind, err := b.kind(name)
	if err == nil && b.catalog.ActiveVersion(kind) < version {
		return errUpgradePending()
	}
	return err
}

func errUpgradePending() error {
	return &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.UpgradePending,
		Message: "this feature becomes available when every node supports it; finish the upgrade first"}
}

// Available reports whether every node has the kinds that messaging needs.
func (b *Broker) Available() bool {
	_, err := b.kind(queue.RegistryKind)
	return err == nil
}

// startGet returns a function that waits for a grain's state.
func (b *Broker) startGet(ctx context.Context, grain string) func() (*actors.Get, error) {
	name, key, _ := strings.Cut(grain, "/")
	kind, err := b.kind(name)
	if err != nil {
		return func() (*actors.Get, error) { return nil, err }
	}
	get := &actors.Get{Kind: kind, Key: key}
	read := b.router.Start(b.router.Table().Shard("", name, key), &actors.Read{Get: get})
	return func() (*actors.Get, error) { return get, read.Wait(ctx) }
}

// event takes ownership of msg.
func (b *Broker) event(grain string, msg proto.Message) (actors.Event, error) {
	name, key, _ := strings.Cut(grain, "/")
	kind, err := b.kind(name)
	if err != nil {
		return actors.Event{}, err
	}
	active, _ := b.catalog.Active(kind)
	typ, _ := active.Event(string(proto.MessageName(msg)))
	payload, err := typ.Append(nil, msg)
	if err != nil {
		return actors.Event{}, answer.Invalid(answer.MalformedRequest, "request", "%v", err)
	}
	return actors.Event{Kind: kind, Key: key, Type: typ, Message: msg, Payload: payload}, nil
}

// commit journals events, in order per grain, and returns their results. With ask there must be one event.
func (b *Broker) commit(ctx context.Context, events []actors.Event, ask bool) ([]actors.Result, error) {
	results := make([]actors.Result, 0, len(events))
	for chunk := range slices.Chunk(events, intake.MaxEvents) {
		table := b.router.Table()
		batches, of := make([]*actors.Batch, table.Len()+1), make([]*actors.Batch, len(chunk))
		for i, e := range chunk {
			shard := table.Shard("", e.Kind.Name, e.Key)
			if batches[shard] == nil {
				batches[shard] = &actors.Batch{Ask: ask}
			}
			of[i], batches[shard].Events = batches[shard], append(batches[shard].Events, e)
		}
		if err := b.submit(ctx, batches, len(results) > 0); err != nil {
			return nil, err
		}
		started := len(results) > 0 || slices.ContainsFunc(of, mayBeApplied)
		taken := map[*actors.Batch]int{}
		for _, batch := range of {
			if refusal := answer.Batch(batch); refusal != nil {
				return nil, uncertainIf(started, refusal)
			}
			result := batch.Results[taken[batch]]
			if refusal := answer.Outcome(result.Outcome, result.Reason); refusal != nil {
				return nil, refusal
			}
			results = append(results, result)
			taken[batch]++
		}
	}
	return results, nil
}

func mayBeApplied(b *actors.Batch) bool {
	return b != nil && (b.Refused == actors.Folded || b.Refused == actors.Unavailable)
}

// uncertainIf replaces a refusal that promises no effect, if a part of the request has started.
func uncertainIf(started bool, err error) error {
	if started && err != nil && answer.Of(err).Code == codes.ResourceExhausted {
		return answer.Outcome(actors.Unavailable, answer.Of(err).Message+"; the request may have taken effect")
	}
	return err
}

// submit publishes batches, which are indexed by shard, and waits for them. Once a part of the request has started,
// the rest waits for room, because a retry would repeat that part.
func (b *Broker) submit(ctx context.Context, batches []*actors.Batch, started bool) error {
	done, wait := make(chan struct{}, len(batches)), started
	for shard, batch := range batches {
		if batch == nil {
			continue
		}
		batch.Done = func(*actors.Batch) { done <- struct{}{} }
		if err := b.router.Publish(ctx, uint64(shard), batch, wait); err != nil {
			return uncertainIf(wait, answer.Routing(err))
		}
		wait = true
	}
	for shard, batch := range batches {
		if batch == nil {
			continue
		}
		if err := b.router.Await(ctx, done); err != nil {
			if batch.Ask {
				b.router.GiveUp(uint64(shard), batch)
			}
			return err
		}
	}
	// A leader on another node refuses the first batch only after the others have left.
	first := slices.IndexFunc(batches, func(b *actors.Batch) bool { return b != nil })
	if !started && batches[first].Refused == actors.Overloaded && slices.ContainsFunc(batches, mayBeApplied) {
		return b.submit(ctx, batches[:first+1], true)
	}
	return nil
}

// call journals an event, which it takes ownership of, and returns the reply. No reply means success.
func (b *Broker) call(ctx context.Context, grain string, event proto.Message) (*brokerv1.Result, error) {
	e, err := b.event(grain, event)
	if err != nil {
		return nil, err
	}
	results, err := b.commit(ctx, []actors.Event{e}, true)
	if err != nil {
		return nil, err
	}
	if results[0].Reply == nil && results[0].Deferred {
		return nil, answer.Outcome(actors.Unavailable, "the request is journaled, but its reply was lost")
	}
	packed, result := &anypb.Any{}, &brokerv1.Result{}
	if err := proto.Unmarshal(results[0].Reply, packed); err != nil {
		return nil, err
	}
	if err := result.UnmarshalVT(packed.Value); err != nil {
		return nil, err
	}
	return result, errorOf(result)
}

type cachedRegistry struct {
	wire  []byte
	state *brokerv1.Registry
}

// Registry returns the current topics and subscriptions. The caller must not change them.
func (b *Broker) Registry(ctx context.Context) (*brokerv1.Registry, error) {
	return b.decodeRegistry(b.startGet(ctx, registryGrain)())
}

func (b *Broker) decodeRegistry(get *actors.Get, err error) (*brokerv1.Registry, error) {
	if err != nil {
		return nil, err
	}
	if last := b.registry.Load(); last != nil && bytes.Equal(last.wire, get.State) {
		return last.state, nil
	}
	state := &brokerv1.Registry{}
	if err := state.UnmarshalVT(get.State); err != nil {
		return nil, err
	}
	b.registry.Store(&cachedRegistry{get.State, state})
	return state, nil
}

func subscriptionGrain(name string) string { return queue.SubscriptionKind + "/" + name }

// snapshot is a copy of a subscription's state, with the cursors of all shards in table.
type snapshot struct {
	*brokerv1.Subscription
	now    int64
	table  routing.Table
	splits []*brokerv1.Split // that the grain does not know yet
}

func (b *Broker) snapshot(ctx context.Context, name string) (*snapshot, error) {
	if err := checkName(answer.InvalidSubscription, "subscription", name); err != nil {
		return nil, err
	}
	get, err := b.startGet(ctx, subscriptionGrain(name))()
	if err != nil {
		return nil, err
	}
	s := &snapshot{
		Subscription: &brokerv1.Subscription{}, now: max(get.Time, b.clock.Now().UnixMicro()), table: b.router.Table(),
	}
	switch err := s.UnmarshalVT(get.State); {
	case err != nil:
		return nil, err
	case s.Config == nil:
		return nil, errorOf(queue.NoSubscription(name))
	case len(s.Cursors) > s.table.Len():
		return nil, errSplit()
	}
	for shard := uint64(len(s.Cursors)) + 1; shard <= uint64(s.table.Len()); shard++ {
		parent, half, _ := s.table.Parent(shard)
		s.splits = append(s.splits, &brokerv1.Split{Parent: parent, Shard: shard, Index: half.Index})
	}
	queue.ApplySplits(s.Subscription, s.splits)
	return s, nil
}

func errSplit() error {
	return answer.Outcome(actors.Moved, "this node has not learned of a recent shard split yet; retry")
}
