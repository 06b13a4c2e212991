package grain

import (
	"bytes"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/sharedstate"
	"github.com/granary-dev/granary/internal/entry"
	remotev1 "github.com/granary-dev/granary/proto/granary/remote/v1"
)

// blob has a bytes field, which the fast decoder aliases.
type blob = *remotev1.GetAnswer

var blobs = grains.Kind[blob]{Name: "blob", Version: 1,
	Handlers: grains.Handlers[blob]{grains.On(func(*grains.Turn, blob, blob) error { return nil })}}.MustDefine()

// blobLeader gives every read the same answer.
type blobLeader struct {
	routing.Router
	old      bool // it ignores Get.Known, as released nodes do
	revision actors.Revision
	content  []byte
	more     []byte // encoded fields after the content
	failed   actors.Outcome
	known    int // reads that named the current revision
}

func (l *blobLeader) Table() routing.Table { return routing.NewTable(1) }

func (l *blobLeader) Read(_ uint64, r *actors.Read) (err error) {
	g := r.Get
	g.Seq, g.Position, g.Time = l.revision.Seq, entry.Position{Index: l.revision.Index}, l.revision.Time
	if r.Failed = l.failed; g.Unchanged() {
		l.known++
	}
	if l.old || !g.Unchanged() {
		g.State, err = proto.Marshal(&remotev1.GetAnswer{State: l.content})
		g.State = append(g.State, l.more...)
	}
	r.Done(r)
	return err
}

func readBlob(t *testing.T, g *Queries, get actors.Get, shared bool) blob {
	t.Helper()
	get.Kind = blobs
	r := &stateRead{Get: get, shared: shared}
	if r.start(g, false); r.pending.Wait(t.Context()) != nil {
		return nil
	}
	state, size, err := r.state()
	if err != nil || size != proto.Size(state) {
		t.Fatalf("size %d: %v", size, err)
	}
	return state.(blob)
}

func TestStateCacheFollowsTheLeader(t *testing.T) {
	for _, old := range []bool{false, true} {
		l := &blobLeader{old: old}
		g := &Queries{Shards: shardcall.Caller{Router: l}, states: newStateCache()}
		for _, c := range []struct {
			name     string
			revision actors.Revision
			content  string
			get      actors.Get
			failed   actors.Outcome
			cached   bool
		}{
			{name: "first", revision: actors.Revision{Seq: 1, Index: 1, Time: 1}, content: "a", cached: true},
			{name: "same entry", revision: actors.Revision{Seq: 2, Index: 1, Time: 1}, content: "b", cached: true},
			{name: "created again", revision: actors.Revision{Seq: 2, Index: 5, Time: 1}, content: "c", cached: true},
			{name: "no leader", revision: actors.Revision{Seq: 2, Index: 5, Time: 1}, failed: actors.Unavailable},
			{name: "uncommitted", revision: actors.Revision{Seq: 2, Index: 5, Time: 2}, failed: actors.Unavailable},
			{name: "past seq", revision: actors.Revision{Seq: 1, Index: 4}, content: "d", get: actors.Get{AtSeq: 1}},
			{name: "past time", revision: actors.Revision{Seq: 1, Index: 4}, content: "e", get: actors.Get{AtTime: 1}},
			{name: "other timeline", revision: actors.Revision{Seq: 2, Index: 5, Time: 2}, content: "f", cached: true},
			{name: "deleted"},
			{name: "too large", revision: actors.Revision{Seq: 1, Index: 9}, content: string(make([]byte, maxCachedState))},
		} {
			l.revision, l.content, l.failed, l.known = c.revision, []byte(c.content), c.failed, 0
			var shared []blob
			for _, readOnly := range []bool{false, false, true, false, true} {
				state := readBlob(t, g, c.get, readOnly)
				if (state == nil) != (c.failed != actors.Folded) || string(state.GetState()) != c.content {
					t.Fatalf("%s, old leader %v, read-only %v: got %.20q", c.name, old, readOnly, state.GetState())
				}
				if readOnly {
					shared = append(shared, state)
				} else {
					clear(state.GetState()) // a query may modify its copy
				}
			}
			if c.failed == actors.Folded && ((shared[0] == shared[1]) != c.cached || (l.known == 3) != c.cached) {
				t.Errorf("%s, old leader %v: %d reads knew the state", c.name, old, l.known)
			}
		}
	}
}

func TestAppendingToBytesChangesNoState(t *testing.T) {
	l := &blobLeader{revision: actors.Revision{Seq: 1}, content: []byte("a")}
	l.more, _ = proto.Marshal(&remotev1.GetAnswer{Seq: 7})
	g := &Queries{Shards: shardcall.Caller{Router: l}, states: newStateCache()}
	for _, shared := range []bool{false, false, true, true} {
		state := readBlob(t, g, actors.Get{}, shared)
		if room := state.GetState()[1:cap(state.GetState())]; bytes.HasPrefix(room, l.more) {
			t.Errorf("shared %v: an append would overwrite the next field", shared)
		}
	}
}

func TestUnusedStatesExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &blobLeader{revision: actors.Revision{Seq: 1}}
		g := &Queries{Shards: shardcall.Caller{Router: l}, states: newStateCache()}
		for round := range 2 { // the second starts with a cache that has emptied
			l.known = 0
			for range 5 {
				readBlob(t, g, actors.Get{}, true)
				time.Sleep(sharedstate.CacheIdle - time.Second)
			}
			time.Sleep(sharedstate.CacheIdle + 2*time.Second)
			if l.known != 4 || g.states.Get(stateKey{grains.Ref{Kind: "blob"}, true}) != nil {
				t.Errorf("round %d: %d of 4 reads hit the cache, or the unused state remains", round, l.known)
			}
		}
	})
}

func TestStateCacheIsBounded(t *testing.T) {
	l := &blobLeader{revision: actors.Revision{Seq: 1}, content: make([]byte, maxCachedState/2)}
	g := &Queries{Shards: shardcall.Caller{Router: l}, states: newStateCache()}
	const fit = stateCacheBytes / (maxCachedState / 2)
	for i := range fit + 2 {
		readBlob(t, g, actors.Get{Key: strconv.Itoa(i % (fit + 1))}, false)
	}
	if l.known != 0 {
		t.Errorf("the cache holds more than %d bytes", stateCacheBytes)
	}
}
