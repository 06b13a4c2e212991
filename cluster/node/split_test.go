package node

import (
	"strings"
	"testing"

	"github.com/granary-dev/granary/grains/catalog"
)

// TestSplitFolderJoinsNoCluster: a folder with a shard that was split off is refused by a cluster, which would serve none of its
// grains, and nothing in it is changed by that.
func TestSplitFolderJoinsNoCluster(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir(), Catalog: catalog.Builtin(), Shards: 2, gatherBytes: 4 << 20}
	alone := func(shards int) *Node {
		t.Helper()
		n, err := Start(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}
		if got := n.Table().Len(); got != shards {
			t.Fatalf("%d shards, want %d", got, shards)
		}
		return n
	}
	n := alone(2)
	if shard, err := n.Split(t.Context(), 1); err != nil || shard != 3 {
		t.Fatal(shard, err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	several := o
	several.Cluster = &ClusterOptions{Name: "test", NodeName: "n1", ListenPeer: "127.0.0.1:0", ListenGossip: "127.0.0.1:0", Insecure: true}
	if n, err := Start(t.Context(), several); err == nil ||
		!strings.Contains(err.Error(), "shards that were split in standalone mode") {
		if err == nil {
			_ = n.Close()
		}
		t.Fatalf("a cluster takes it: %v", err)
	}
	if err := alone(3).Close(); err != nil {
		t.Fatal(err)
	}
}
