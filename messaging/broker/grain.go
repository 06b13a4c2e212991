package broker

import (
	"bytes"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// Available reports whether the node has the kinds that messaging needs.
func (b *Broker) Available() bool {
	_, err := b.grains.Kind(queue.RegistryKind)
	return err == nil
}

// commit journals events, in order per grain, and returns their results. With ask there must be one event.
func (b *Broker) commit(ctx context.Context, events []actors.Event, ask bool) ([]actors.Result, error) {
	results := make([]actors.Result, 0, len(events))
	for chunk := range slices.Chunk(events, intake.MaxEvents) {
		options := shardcall.CommitOptions{Ask: ask, Started: len(results) > 0}
		part, err := b.router.StartCommit(ctx, chunk, options).Wait(ctx)
		if err != nil {
			return nil, err
		}
		for _, result := range part {
			if refusal := answer.Outcome(result.Outcome, result.Reason); refusal != nil {
				return nil, refusal
			}
		}
		results = append(results, part...)
	}
	return results, nil
}

// call journals an event, which it takes ownership of, and returns the reply. No reply means success.
func (b *Broker) call(ctx context.Context, grain string, event proto.Message) (*brokerv1.Result, error) {
	result := &brokerv1.Result{}
	if err := b.grains.Ask(ctx, grain, event, result); err != nil {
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
	return b.decodeRegistry(b.grains.StartGet(ctx, registryGrain)())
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
	get, err := b.grains.StartGet(ctx, subscriptionGrain(name))()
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
