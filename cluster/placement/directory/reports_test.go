package directory

import (
	"testing"

	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

func TestReportsKeepTheirAge(t *testing.T) {
	const second, skew = int64(1e6), int64(5000e6)
	now := 100 * second
	leader, other := New(func() int64 { return now }), New(func() int64 { return now + skew })
	leader.Collect(7, &peerv1.ReportRequest{Shards: []*peerv1.ShardReport{{Shard: 1, Leader: 7, Term: 5}}})
	for ; now <= 110*second; now += second {
		other.Merge(leader.Collect(2, nil))
		if r, fresh := other.ShardReport(1); !fresh || r.At != 100*second+skew {
			t.Fatalf("at %d the report is from %d; fresh: %t", now, r.At, fresh)
		}
	}
	if _, fresh := other.ShardReport(1); fresh || len(leader.Collect(2, nil).Shards) != 0 {
		t.Error("the report did not expire")
	}
}
