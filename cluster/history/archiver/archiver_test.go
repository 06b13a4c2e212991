package archiver

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/retention"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// object was made by shard 1 for manifest version 4.
var object = layout.Name{Namespace: layout.Local, Shard: 1, Version: 5}.String()

type replicas = []*peerv1.ReplicaInventory

func report(shard, version, child uint64, listed ...string) *peerv1.ReplicaInventory {
	return &peerv1.ReplicaInventory{Storage: &granaryv1.ShardStorage{Shard: shard, AppliedIndex: 10 * version},
		Version: version, Child: child, Listed: listed, Voters: []uint64{1, 2, 3}}
}

func TestOrphans(t *testing.T) {
	for name, tc := range map[string]struct {
		reports replicas
		want    bool
	}{
		"listed":                      {replicas{report(1, 5, 0, object)}, false},
		"upload in flight":            {replicas{report(1, 4, 0)}, false},
		"another leader's change won": {replicas{report(1, 5, 0)}, true},
		"follower before the commit":  {replicas{report(1, 5, 0, object), report(1, 4, 0)}, false},
		"follower before the rewrite": {replicas{report(1, 5, 0, object), report(1, 6, 0)}, true},
		"shard unreachable":           {nil, false},
		"other half lists it":         {replicas{report(1, 6, 2), report(2, 5, 0, object)}, false},
		"other half not yet known":    {replicas{report(1, 6, 2)}, false},
		"other half was split again":  {replicas{report(1, 6, 2), report(2, 6, 3)}, false},
		"both halves rewrote it":      {replicas{report(1, 6, 2), report(2, 6, 0)}, true},
	} {
		c := newCensus(1, []*peerv1.Inventory{{Replicas: tc.reports}})
		if got := c.orphaned(object); got != tc.want || c.orphaned("local/1/notes.txt") {
			t.Errorf("%s: orphaned = %t", name, got)
		}
	}
}

func TestFormerReplicaKeepsItsCopy(t *testing.T) {
	nodes := []*peerv1.Inventory{{Replicas: replicas{report(1, 5, 0, object)}}}
	for holders := uint64(1); holders <= 3; holders++ {
		nodes = append(nodes, &peerv1.Inventory{Storage: &granaryv1.NodeStorage{Node: holders}, Held: []string{object}})
		c := newCensus(1, nodes)
		leaves, deletes := c.heldElsewhere(object, 4, quorum), c.heldElsewhere(object, 4, every)
		if leaves != (holders >= 2) || deletes != (holders == 3) || c.heldElsewhere(object, 1, every) {
			t.Errorf("%d of 3 voters hold it: may leave %t, may delete %t", holders, leaves, deletes)
		}
	}
}

func TestMergeable(t *testing.T) {
	p := Policy{SealBytes: 800, MergeSpan: 10 * time.Microsecond}
	s := func(index uint64, size, at int64) entry.Segment {
		return entry.Segment{First: index, Last: index, Size: size, MaxTime: at}
	}
	all := []entry.Segment{s(1, 1, 9), s(2, 100, 10), s(3, 1, 11), s(5, 1, 12), s(6, 1, 13), s(7, 1, 20)}
	if got := mergeable(all, 90, p); !slices.Equal(got, all[3:5]) {
		t.Errorf("merged across a span, the size limit or a gap: %v", got)
	}
	if got := mergeable(all, 89, p); got != nil {
		t.Errorf("merged recent segments: %v", got)
	}
}

func TestErasuresCompleteInBatches(t *testing.T) {
	due := make([]retention.Erasure, erasureBatch+10)
	for i := range due {
		due[i].At = uint64(i + 1)
	}
	first := nextErased(due, 0)
	if second := nextErased(due, first); first != erasureBatch || second != erasureBatch+10 {
		t.Errorf("batches end at %d and %d", first, second)
	}
}
