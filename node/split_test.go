package node

import (
	"testing"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

func TestSplitDirectoryFormsACluster(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		o := Options{DataDir: t.TempDir(), Catalog: catalog.Builtin(), Shards: 2, gatherBytes: 4 << 20}
		start := func(shards int) *Node {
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
		n := start(2)
		if shard, err := n.Split(t.Context(), 1); err != nil || shard != 3 {
			t.Fatal(shard, err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		free := simtime.Host(t) + ":0"
		o.Cluster = &ClusterOptions{Name: "test", ListenPeer: free, ListenGossip: free, Insecure: true}
		n = start(3)
		defer n.Close()
		first, _ := n.Table().Range(3)
		if s := n.dir.Placement().Shard(3); s == nil || s.Parent != 1 || s.FirstHash != first {
			t.Fatalf("shard 3 in the placement table: %+v", s)
		}
	})
}
