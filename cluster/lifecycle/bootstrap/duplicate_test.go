package bootstrap

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/persistence"
)

func TestForeignLinkDoesNotStopANodeThatAwaitsItsTable(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1,
		StoreID: strings.Repeat("a", 32), CacheBytes: 1 << 20, GatherBytes: 1 << 20})
	must(err)
	t.Cleanup(func() { must(store.Close()) })
	must(store.Join(7, "test", 1, 1))
	gossip := membership.Options{Cluster: "test", Insecure: true, Bind: "127.0.0.1:0", PeerAddress: "127.0.0.1:1",
		Store: store.Identity().StoreID, Epoch: 1, Logger: slog.New(slog.DiscardHandler)}
	e := &engine.Engine{}
	e.Store, e.Directory = store, directory.New(func() int64 { return 1 })
	network, err := peer.New(peer.Config{Gossip: gossip}, e)
	must(err)
	network.Members, err = membership.Start(gossip)
	must(err)
	t.Cleanup(func() { must(network.Members.Kill()) })

	b := New(Config{}, store, e.Directory, network) // its redialWindow has passed
	network.ForeignLink.Store(true)
	if b.Duplicated(false) {
		t.Error("a node that has not applied its log counts as a duplicate")
	}
	if !b.Duplicated(true) {
		t.Error("a leader without a table does not count as a duplicate")
	}
}
