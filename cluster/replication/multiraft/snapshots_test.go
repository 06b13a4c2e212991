package multiraft

import (
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

// snapshotLeader is the only voter of four shards. Each has a learner on node 2 that needs a snapshot.
type snapshotLeader struct {
	testCluster
	*Scheduler
}

func newSnapshotLeader(t *testing.T) *snapshotLeader {
	const shards = 4
	l := &snapshotLeader{testCluster: testCluster{T: t}}
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: shards,
		CacheBytes: 1 << 20, GatherBytes: 1 << 20})
	l.must(err)
	t.Cleanup(func() { l.must(store.Close()) })
	open := func(applied uint64, learners ...uint64) {
		l.Scheduler = New(1, replication.NewHost(1), store)
		for shard := uint64(1); shard <= shards; shard++ {
			log, err := store.OpenLog(shard, 1)
			l.must(err)
			log.SetConf(&raftpb.ConfState{Voters: []uint64{1}, Learners: learners})
			l.must(l.Step(Open{Shard: shard, Replica: 1, Log: log, Applied: applied, Campaign: true}))
		}
	}
	open(0)
	for _, e := range l.settle() { // a log that reopens after a checkpoint no longer sends its first entry
		if c, ok := e.Input.(*actors.Committed); ok {
			index, err := store.OpenIndex(e.Shard, 1)
			l.must(err)
			l.must(index.Apply(c.Entries[0], nil))
			l.must(index.Checkpoint(0, 0))
		}
	}
	open(1, 2)
	return l
}

// settle runs the scheduler without a tick. The learners answer heartbeats and reject entries.
func (l *snapshotLeader) settle() (events []replication.Event) {
	for range 20 {
		fx, err := l.Flush()
		l.must(err)
		events = append(events, fx.Events...)
		for _, m := range fx.Messages {
			reply := &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), From: m.M.To, To: m.M.From, Term: m.M.Term}
			if m.M.GetType() == raftpb.MsgApp {
				reply.Type, reply.Index, reply.Reject = raftpb.MsgAppResp.Enum(), m.M.Index, proto.Bool(true)
			}
			l.must(l.Step(Message{m.Shard, reply}))
		}
		if fx.Append != nil {
			l.must(fx.Append.Commit())
			l.must(l.Step(Appended{}))
		}
	}
	return events
}

// expect steps the inputs, and checks which shards are then asked for a snapshot.
func (l *snapshotLeader) expect(want []uint64, inputs ...any) {
	l.Helper()
	for _, in := range inputs {
		l.must(l.Step(in))
	}
	var got []uint64
	for _, e := range l.settle() {
		if _, ok := e.Input.(replication.ImageWanted); ok {
			got = append(got, e.Shard)
		}
	}
	if !slices.Equal(got, want) {
		l.Fatalf("snapshots of shards %v were requested, want %v", got, want)
	}
}

func TestSnapshotsFollowEachOtherWithoutAHeartbeat(t *testing.T) {
	l := newSnapshotLeader(t)
	l.expect([]uint64{1})
	l.expect([]uint64{2}, SnapshotSent{Shard: 1, Replica: 2, OK: true})
	l.expect([]uint64{4}, Close{Shard: 3}, SnapshotSent{Shard: 2, Replica: 2, OK: true})
}

func TestFailedSnapshotDelaysNoOthers(t *testing.T) {
	l := newSnapshotLeader(t)
	l.expect([]uint64{1})
	l.expect([]uint64{2, 3, 4}, SnapshotSent{Shard: 1, Replica: 2})
}

func TestSlowSnapshotDelaysOthersOnlyBriefly(t *testing.T) {
	l := newSnapshotLeader(t)
	pause := slices.Repeat([]any{Tick{}}, snapshotTicks)
	l.expect([]uint64{1})
	l.expect(nil, pause[1:]...)
	l.expect([]uint64{2, 3, 4}, Tick{})
	l.expect(nil, SnapshotSent{Shard: 3, Replica: 2}, SnapshotSent{Shard: 4, Replica: 2})
	l.expect([]uint64{3}, pause...) // a heartbeat makes Raft ask again
}
