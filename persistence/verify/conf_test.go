package verify

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/persistence"
)

// TestConfigurations: what this package makes of changes of a configuration is what Raft makes of them.
func TestConfigurations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		raft := &raftpb.ConfState{Voters: []uint64{1}}
		mine := conf{voters: []uint64{1}}
		for range rapid.IntRange(1, 12).Draw(t, "changes") {
			cc := &raftpb.ConfChangeV2{Transition: raftpb.ConfChangeTransition(rapid.IntRange(0, 2).Draw(t, "transition")).Enum()}
			for range rapid.IntRange(0, 3).Draw(t, "singles") {
				cc.Changes = append(cc.Changes, &raftpb.ConfChangeSingle{
					Type: raftpb.ConfChangeType(rapid.IntRange(0, 3).Draw(t, "type")).Enum(), NodeId: proto.Uint64(rapid.Uint64Range(0, 5).Draw(t, "node"))})
			}
			data, err := proto.Marshal(cc)
			if err != nil {
				t.Fatal(err)
			}
			next, err := persistence.NextConf(raft, raftpb.EntryConfChangeV2, data)
			before := mine
			before.voters = append([]uint64(nil), mine.voters...)
			before.learners = append([]uint64(nil), mine.learners...)
			before.next = append([]uint64(nil), mine.next...)
			if wrong := mine.change(byte(raftpb.EntryConfChangeV2), data); wrong != nil && err == nil {
				t.Fatalf("%v on %v: %v, and Raft allows it", cc, raft, wrong)
			}
			if err != nil {
				mine = before
				continue
			}
			raft = next
			if !mine.is(raft) {
				t.Fatalf("%v: %v, Raft has %v", cc, &mine, raft)
			}
		}
	})
}

// TestStoredConfiguration: a log with changes of the configuration is read, and the configuration stored beside it must be that
// of the applied index.
func TestStoredConfiguration(t *testing.T) {
	for _, test := range []struct {
		stored *raftpb.ConfState
		spoil  string // what a change is made of
		says   string
	}{
		{stored: nil},
		{stored: &raftpb.ConfState{Voters: []uint64{1}},
			says: "shard 1, applied: configuration is voters [1], learners [], outgoing [], next [], " +
				"but the log up to index 3 implies voters [1], learners [100000002]"},
		{stored: &raftpb.ConfState{Voters: []uint64{1}, Learners: []uint64{2}}, says: "configuration is voters [1], learners [2]"},
		{spoil: "\xff", says: "shard 1, index 2: cannot decode the configuration change"},
	} {
		fs := vfs.NewMem()
		store, err := persistence.Open(persistence.Options{Dir: "data", FS: fs, Shards: 1, CacheBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		log, err := store.OpenLog(1, 1)
		if err != nil {
			t.Fatal(err)
		}
		index, err := store.OpenIndex(1, 1)
		if err != nil {
			t.Fatal(err)
		}
		change, err := proto.Marshal(&raftpb.ConfChangeV2{Changes: []*raftpb.ConfChangeSingle{{Type: raftpb.ConfChangeAddLearnerNode.Enum(), NodeId: proto.Uint64(2 | 1<<32)}}})
		if err != nil {
			t.Fatal(err)
		}
		var entries []*raftpb.Entry
		for i := uint64(1); i <= 3; i++ {
			e := &raftpb.Entry{Index: proto.Uint64(i), Term: proto.Uint64(1), Type: raftpb.EntryNormal.Enum()}
			if i == 2 {
				e.Type, e.Data = raftpb.EntryConfChangeV2.Enum(), change
			}
			if err := index.Apply(e, nil); err != nil {
				t.Fatal(err)
			}
			if i == 2 && test.spoil != "" {
				e.Data = []byte(test.spoil)
			}
			entries = append(entries, e)
		}
		b := store.NewBatch()
		if err := log.Append(b, entries); err != nil {
			t.Fatal(err)
		}
		if err := log.SetHard(b, 1, 1, 3); err != nil {
			t.Fatal(err)
		}
		if err := b.Commit(pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if err := index.Checkpoint(0, 0); err != nil {
			t.Fatal(err)
		}
		if test.stored != nil {
			conf, err := proto.Marshal(test.stored)
			if err != nil {
				t.Fatal(err)
			}
			b := store.NewBatch()
			if err := b.Set([]byte(bkey(1, 3)), append(uvs(nil, 3, 1, 0, 1, 0, 0), append(make([]byte, 8), conf...)...), nil); err != nil {
				t.Fatal(err)
			}
			if err := b.Commit(pebble.Sync); err != nil {
				t.Fatal(err)
			}
		}
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
		r, err := Run(context.Background(), Options{Dir: "data", FS: fs, Catalog: testCatalog(t)})
		if err != nil {
			t.Fatal(err)
		}
		if r.Changes != 1 || (r.Total == 0) != (test.says == "") || r.Total > 0 && !strings.Contains(fmt.Sprint(r.Findings), test.says) {
			t.Errorf("%v: %d changes, findings %v; want %q", test.stored, r.Changes, r.Findings, test.says)
		}
	}
}
