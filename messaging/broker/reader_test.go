package broker

import (
	"context"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// staleManifest is a shard whose segment is missing until a linearizable read has reached its leader, or for good.
type staleManifest struct {
	routing.Router
	read            actors.Outcome
	lost, confirmed bool
}

func (s *staleManifest) Read(_ uint64, r *actors.Read) error {
	r.Failed, s.confirmed = s.read, !r.Stale
	r.Done(r)
	return nil
}

func (s *staleManifest) Entries(
	_ context.Context, shard uint64, after routing.Place, upto uint64, _ int,
) ([]*entry.Reader, routing.Place, error) {
	if s.lost || !s.confirmed {
		return nil, after, &routing.EntryError{Shard: shard, Index: after.Index + 1, Err: routing.ErrSegmentMissing}
	}
	return nil, routing.Place{Index: upto}, nil
}

func TestOnlyAConfirmedLeaderReportsAMissingSegment(t *testing.T) {
	for want, shard := range map[string]*staleManifest{
		"": {}, answer.NoLeader: {read: actors.NoLeader}, answer.JournalCorrupt: {lost: true},
	} {
		_, err := New(nil, shard, shardcall.SystemClock{}).page(t.Context(), 1, &brokerv1.Point{}, 5)
		if (err == nil) != (want == "") || err != nil && answer.Of(err).Reason != want {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
