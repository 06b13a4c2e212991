package replica

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/persistence"
)

// A deleted replica has forgotten its votes, so a late message must not reopen it.
func TestDeletedReplicaNeverReturns(t *testing.T) {
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1,
		CacheBytes: 1 << 20, GatherBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	set, err := Open(Config{Node: 2, Store: store, Logger: slog.New(slog.DiscardHandler),
		Directory: directory.New(func() int64 { return 0 }), Attach: func(*Replica) func() { return func() {} }}, nil)
	if err != nil {
		t.Fatal(err)
	}
	r, first, second := set.Get(1), replication.ReplicaID(2, 1), replication.ReplicaID(2, 2)
	for i, step := range []struct {
		input any
		id    uint64
		raft  string
	}{
		{multiraft.Addressed{Replica: first}, first, "multiraft.Open"},
		{multiraft.Addressed{Replica: second}, first, "multiraft.Close"}, // the data stays until the last write
		{multiraft.Install{}, first, "multiraft.Installed"},              // refused, so the group stays closed
		{multiraft.Closed{}, second, "multiraft.Open"},
		{Remove{ID: first}, second, ""},
		{Remove{ID: second}, second, "multiraft.Close"},
		{multiraft.Closed{}, 0, ""},
		{multiraft.Addressed{Replica: first}, 0, ""},
		{multiraft.Addressed{Replica: second}, 0, ""},
	} {
		r.Post(step.input)
		fx, raft := r.Run(0), ""
		for _, in := range fx.Raft {
			raft += fmt.Sprintf("%T", in)
		}
		if id := r.Status().ID; id != step.id || raft != step.raft || fx.Fatal != nil || len(fx.Errors) > 0 {
			t.Fatalf("step %d: replica %s, effects %q, errors %v %v", i, multiraft.ReplicaName(id), raft, fx.Fatal, fx.Errors)
		}
		r.Reply()
	}
}
