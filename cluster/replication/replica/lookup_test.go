package replica

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/actorsystem"
	"github.com/granary-dev/granary/persistence"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit/mirror"
)

// leader drives shard 1 and commits what it proposes. Shard 2 never runs, so it answers no read.
type leader struct {
	*Replica
	t       *testing.T
	kind    *grains.Definition
	raftLog *persistence.Log
	last    uint64
	now     time.Duration
	clock   int64            // of the directory, in microseconds
	costs   map[string]int64 // of a turn, by key
	done    []*actors.Batch
	acks    []*actors.Ack
}

func newLeader(t *testing.T) *leader {
	l, kind := &leader{t: t, clock: 1}, mirror.Kind
	kind.Handlers = append(slices.Clone(kind.Handlers), // stands for a turn that the watchdog abandons
		grains.On(func(*grains.Turn, *probev1.Probe, *probev1.Forget) error { runtime.Goexit(); return nil }))
	kind.Handlers = append(kind.Handlers, grains.OnRead(
		func(_ string, e *probev1.Reply) []grains.Lookup {
			return []grains.Lookup{{Grain: grains.Ref{Kind: kind.Name, Key: e.By}, Required: true}}
		},
		func(_ *grains.Reader, _ *probev1.Probe, e *probev1.Reply) (*probev1.Reply, error) { return e, nil },
		func(*grains.Turn, *probev1.Probe, *probev1.Reply, *probev1.Reply) error { return nil }))
	kind.Serve = func(_ *grains.Served, _ *probev1.Probe, request []byte) ([]byte, error) { return request, nil }
	l.kind = kind.MustDefine()
	system := actorsystem.New()
	catalog, err := grains.NewCatalog(l.kind)
	l.must(err)
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 2,
		CacheBytes: 1 << 20, GatherBytes: 1 << 20})
	l.must(err)
	t.Cleanup(func() { system.Shutdown(); l.must(store.Close()) })
	set, err := Open(Config{Node: 1, Standalone: true, Store: store, Logger: slog.New(slog.DiscardHandler),
		Directory: directory.New(func() int64 { return l.clock }),
		Attach:    func(r *Replica) func() { r.Watch = l; return func() {} },
		Machine: func(*persistence.Index, int) actors.Config {
			return actors.Config{Catalog: catalog, System: system, MemoryBudget: 1 << 30}
		},
		Lookups: lookup.Config{Catalog: catalog, Now: func() time.Duration { return l.now },
			After: func(time.Duration, func()) {}}}, nil)
	l.must(err)
	l.Replica = set.Get(1)
	l.raftLog = l.fx.Raft[0].(multiraft.Open).Log
	l.run(actors.Lead{Term: 1, Round: 1}, l.commit(nil))
	return l
}

func (l *leader) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// commit returns an input that applies an entry without the backlog, which only the Raft scheduler fills.
func (l *leader) commit(data []byte) call {
	l.last++
	entries, b := []*raftpb.Entry{{Term: proto.Uint64(1), Index: proto.Uint64(l.last), Data: data}}, l.cfg.Store.NewBatch()
	l.must(l.raftLog.Append(b, entries))
	l.must(b.Commit(pebble.NoSync))
	return call{func(now int64) bool { return l.step(now, &actors.Committed{Entries: entries}) }, make(chan bool, 1)}
}

func (l *leader) run(inputs ...any) {
	for _, in := range inputs {
		l.Post(in)
	}
	for more := true; more; more = len(l.inbox.inputs) > 0 {
		fx := l.Run(1)
		for _, p := range fx.Proposals {
			l.Post(l.commit(p.Data))
		}
		l.acks = append(l.acks, fx.Acks...)
		l.Reply()
	}
}

// key returns the n-th key of a shard.
func (l *leader) key(shard uint64, n int) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint(i); l.set.Table().Shard("", l.kind.Name, key) == shard {
			if n--; n < 0 {
				return key
			}
		}
	}
}

// batch has one event for the n-th grain of the shard.
func (l *leader) batch(n int, msg proto.Message) *actors.Batch {
	typ, _ := l.kind.Event(string(proto.MessageName(msg)))
	payload, err := proto.Marshal(msg)
	l.must(err)
	return &actors.Batch{Done: func(b *actors.Batch) { l.done = append(l.done, b) },
		Events: []actors.Event{{Kind: l.kind, Key: l.key(1, n), Type: typ, Message: msg, Payload: payload}}}
}

// waiting has an event that reads shard 2.
func (l *leader) waiting(n int) *actors.Batch { return l.batch(n, &probev1.Question{To: l.key(2, 0)}) }

func (l *leader) timeOut() {
	l.now += grains.MaxLookupTimeout
	l.run()
}

func (l *leader) wantDone(refused actors.Outcome, want ...*actors.Batch) {
	l.t.Helper()
	wrong := func(b *actors.Batch) bool { return b.Refused != refused }
	if !slices.Equal(l.done, want) || slices.ContainsFunc(want, wrong) {
		l.t.Fatalf("answered %v, want %v with outcome %v", l.done, want, refused)
	}
	l.done = nil
}

func TestUnavailableShardDegradesAndKeepsOrder(t *testing.T) {
	l := newLeader(t)
	parked, same, other := l.waiting(0), l.batch(0, &probev1.Measured{}), l.batch(1, &probev1.Measured{})
	parked.Ask = true
	l.run(parked, same, other, actors.GiveUp{Batch: parked})
	l.wantDone(actors.Folded, other)
	if !l.Busy() {
		t.Error("a replica with parked inputs is not busy")
	}
	l.timeOut()
	l.wantDone(actors.Folded, parked, same)
	if reply := parked.Results[0].Reply; !bytes.Contains(reply, []byte(mirror.Degraded)) || same.Results[0].Seq != 2 {
		t.Errorf("reply %q; the later event has seq %d", reply, same.Results[0].Seq)
	}
}

func TestMissingRequiredCopyPostponesCallsAndSends(t *testing.T) {
	l := newLeader(t)
	call := l.batch(0, &probev1.Reply{By: l.key(2, 0)})
	e := call.Events[0]
	l.run(call, &actors.Inbound{From: 2, To: 1, Lineage: 2, Sends: []actors.Sent{{Mark: persistence.Mark{Index: 1},
		Kind: e.Kind.Name, Key: []byte(e.Key), Event: e.Type.Name, Payload: e.Payload}}})
	before := l.last
	l.timeOut()
	l.wantDone(actors.Unavailable, call)
	if l.last != before || l.Busy() || len(l.acks) != 1 || !l.acks[0].Refused {
		t.Errorf("%d new entries; busy: %v; acknowledgements: %v", l.last-before, l.Busy(), l.acks)
	}
}

func TestStandaloneNodeMarksBulkBatches(t *testing.T) {
	l := newLeader(t)
	reused := l.waiting(0)
	for _, streamed := range []bool{true, false} {
		if l.must(l.set.Publish(t.Context(), 1, reused, streamed)); reused.Bulk != streamed {
			t.Errorf("streamed: %v, but Bulk: %v", streamed, reused.Bulk)
		}
	}
}

func TestLostLeadershipRefusesParkedInputsFirst(t *testing.T) {
	l := newLeader(t)
	parked, later := l.waiting(0), l.batch(0, &probev1.Measured{})
	e := l.waiting(1).Events[0]
	l.run(parked, &actors.Inbound{From: 2, To: 1, Lineage: 2, Sends: []actors.Sent{{Mark: persistence.Mark{Index: 1},
		Kind: e.Kind.Name, Key: []byte(e.Key), Event: e.Type.Name, Payload: e.Payload}}})
	l.run(actors.Lost{}, later)
	l.wantDone(actors.Unavailable, parked, later)
	if !parked.Untaken || len(l.acks) != 1 || !l.acks[0].Refused {
		t.Errorf("untaken: %v; acknowledgements: %v", parked.Untaken, l.acks)
	}
}

func TestCallFromAnOlderTermFails(t *testing.T) {
	l := newLeader(t)
	l.cfg.Directory.SetGroups(&multiraft.View{Node: 1, Leaders: map[uint64]multiraft.Leader{2: {Term: 5}}})
	grain := grains.Ref{Kind: l.kind.Name, Key: l.key(1, 0)}
	for term, want := range map[uint64]string{4: "", 5: "echo", 6: "echo"} {
		request := actors.AppendServed(nil, actors.Caller{Shard: 2, Term: term}, grain, []byte("echo"))
		c := &actors.Call{Method: actors.ServeMethod, Request: request}
		l.run(&actors.Read{Stale: true, Call: c, Done: func(*actors.Read) {}})
		if got, _ := actors.ConsumeServed(c.Response); string(got) != want {
			t.Errorf("term %d: got %q, want %q", term, got, want)
		}
	}
}

func TestTransferWaitsForParkedInputs(t *testing.T) {
	l := newLeader(t)
	l.Pause()
	if l.run(l.waiting(0)); l.Status().Drained {
		t.Error("drained with a parked input")
	}
	if l.timeOut(); !l.Status().Drained {
		t.Error("not drained")
	}
}

func TestCloseAnswersParkedInputs(t *testing.T) {
	l := newLeader(t)
	parked := l.waiting(0)
	l.run(parked)
	l.must(l.Close(false))
	l.wantDone(actors.Unavailable, parked)
}

func TestParkedEventsAreBounded(t *testing.T) {
	l := newLeader(t)
	full := l.waiting(0)
	full.Events = slices.Repeat(full.Events, MaxQueued)
	l.run(full)
	if err := l.Publish(t.Context(), l.waiting(1), false); !errors.Is(err, routing.ErrOverloaded) {
		t.Errorf("with a full queue: %v", err)
	}
	l.run(actors.Lost{})
	l.must(l.Publish(t.Context(), l.waiting(1), false))
}

func TestAbandonRequeuesParkedInputs(t *testing.T) {
	for _, resumed := range []bool{false, true} {
		l := newLeader(t)
		hung, parked, later := l.batch(1, &probev1.Forget{}), l.waiting(0), l.batch(0, &probev1.Measured{})
		if resumed { // the turn hangs after its own wait
			hung.Events = append(l.waiting(1).Events, hung.Events...)
			l.run(hung)
		}
		l.run(parked)
		exited := make(chan struct{})
		go func() {
			defer close(exited)
			if resumed {
				l.now += grains.MaxLookupTimeout
				l.run(later)
			} else {
				l.run(hung, later)
			}
		}()
		<-exited
		l.Abandon(time.Second)
		if want := []any{hung, parked, later}; !slices.Equal(l.inbox.inputs, want) || !l.parked.Empty() {
			t.Errorf("resumed %v: requeued %v, want %v", resumed, l.inbox.inputs, want)
		}
	}
}
