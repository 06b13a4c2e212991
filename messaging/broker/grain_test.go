package broker

import (
	"context"
	"strconv"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// refusingShards are two shards, which refuse as their outcomes say. An overloaded one accepts a caller that waits.
type refusingShards struct {
	routing.Router
	outcomes  [2]actors.Outcome
	forwarded bool
	stored    int
}

func (*refusingShards) Table() routing.Table { return routing.NewTable(2) }

func (*refusingShards) Read(uint64, *actors.Read) error { return routing.ErrOverloaded }

func (r *refusingShards) Publish(_ context.Context, shard uint64, b *actors.Batch, wait bool) error {
	switch o := r.outcomes[shard-1]; {
	case o == actors.Folded, o == actors.Overloaded && wait:
		b.Refused, b.Results = actors.Folded, make([]actors.Result, len(b.Events))
		r.stored += len(b.Events)
	case r.forwarded:
		b.Refused = o
	default:
		return &routing.OutcomeError{Outcome: o}
	}
	b.Done(b)
	return nil
}

func TestRefusedPublishHasNoEffect(t *testing.T) {
	const ok, busy, full, messages = actors.Folded, actors.Overloaded, actors.DiskFull, 40
	catalog, err := grains.NewCatalog(queue.Kinds()...)
	if err != nil {
		t.Fatal(err)
	}
	topic, req := &pb.Topic{Name: "t", Id: 1, Partitions: 16}, &pb.PublishRequest{Topic: "t"}
	for i := range messages {
		req.Messages = append(req.Messages, &pb.TopicMessage{Key: strconv.Itoa(i), Id: "1"})
	}
	for _, c := range []struct {
		outcomes         [2]actors.Outcome
		local, forwarded string // the reason of the error
	}{
		{[2]actors.Outcome{ok, busy}, "", ""},
		{[2]actors.Outcome{busy, ok}, answer.ShardOverloaded, ""},
		{[2]actors.Outcome{ok, full}, answer.ShardUnavailable, answer.ShardUnavailable},
		{[2]actors.Outcome{full, ok}, answer.DiskFull, answer.ShardUnavailable},
		{[2]actors.Outcome{full, full}, answer.DiskFull, answer.DiskFull},
	} {
		for forwarded, want := range map[bool]string{false: c.local, true: c.forwarded} {
			shards, got := &refusingShards{outcomes: c.outcomes, forwarded: forwarded}, ""
			if _, err := New(catalog, shards, shardcall.SystemClock{}).PublishTo(t.Context(), topic, req); err != nil {
				got = answer.Of(err).Reason
			}
			if got != want || got == "" && shards.stored != messages ||
				got != "" && got != answer.ShardUnavailable && shards.stored > 0 {
				t.Errorf("%v, forwarded %t: %q with %d stored, want %q", c.outcomes, forwarded, got, shards.stored, want)
			}
		}
	}
	b := New(catalog, &refusingShards{}, shardcall.SystemClock{})
	b.registry.Store(&cachedRegistry{state: &brokerv1.Registry{Topics: []*pb.Topic{topic}}})
	if _, err := b.Publish(t.Context(), req); err == nil || answer.Of(err).Reason != answer.ShardUnavailable {
		t.Errorf("stored, but the topic could not be confirmed: %v", err)
	}
}
