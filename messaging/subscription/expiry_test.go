package subscription_test

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/subscription"
)

func TestExpiryNamesTheOldestPosition(t *testing.T) {
	// start returns a subscription, its first position, and the index after which it reads each shard.
	start := func(from string, expired ...uint64) (s *subscription.Subscription, position string, after [3]uint64) {
		s, refusal := subscription.New(subscription.Config{Shards: 3, Stream: strings.Repeat("s", 200),
			Beginning: from == "", Position: from})
		if refusal != nil {
			t.Fatal(refusal)
		}
		for i, shard := range s.Asks() {
			s.Expired(shard, expired[i])
			s.Committed(shard, routing.Place{Lineage: shard, Index: 100, Data: 100})
		}
		action := s.Next()
		for ; action.Read != 0; action = s.Next() { // the entries that would confirm the timeline have expired
			s.Took(action.Read, nil, routing.Place{}, &answer.Refusal{Code: codes.OutOfRange})
		}
		position = action.Response.GetPosition()
		for i := range after {
			after[i] = s.Next().After.Index
		}
		return s, position, after
	}
	_, position, after := start("", 0, 10, 50)
	if after != [3]uint64{0, 10, 50} {
		t.Fatalf("from the beginning, reads start after %v", after)
	}
	s, _, after := start(position, 20, 30, 40)
	if after != [3]uint64{0, 10, 50} {
		t.Fatalf("a position silently moved to %v", after)
	}
	refusal := s.Unreadable(&routing.EntryError{Shard: 1, Err: &routing.ExpiredError{Through: 25}})
	refusal = answer.FromStatus(refusal.GRPCStatus().Err()) // must not shorten a long position
	_, _, after = start(refusal.Metadata[slices.Index(refusal.Metadata, "oldest_position")+1], 0, 0, 0)
	if refusal.Code != codes.OutOfRange || after != [3]uint64{25, 30, 50} {
		t.Fatalf("%v leads to %v", refusal, after)
	}
}
