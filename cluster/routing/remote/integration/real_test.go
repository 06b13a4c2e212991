// Package integration tests forwarding against real nodes. Beside the unit tests of package remote, these tests would
// make Go compile the whole node a second time.
package integration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/node"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// wire is a link between two routers in one process: a queue and a goroutine for each direction, which may be lost.
type wire struct {
	self  uint64
	peers map[uint64]*remote.Router
	mu    sync.Mutex
	queue []func()
	wake  chan struct{}
	down  bool
	wg    sync.WaitGroup
}

func newWire(self uint64) *wire {
	return &wire{self: self, peers: map[uint64]*remote.Router{}, wake: make(chan struct{}, 1)}
}

var errDown = errors.New("no link")

func (w *wire) put(do func()) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.down {
		return errDown
	}
	w.queue = append(w.queue, do)
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return nil
}

func (w *wire) Request(to, id uint64, data []byte) error {
	return w.put(func() { w.peers[to].Serve(w.self, id, data) })
}

func (w *wire) Answer(to, id uint64, data []byte) error {
	return w.put(func() { w.peers[to].Answered(w.self, id, data) })
}

func (w *wire) run(stop <-chan struct{}) {
	defer w.wg.Done()
	for {
		select {
		case <-stop:
			return
		case <-w.wake:
		}
		w.mu.Lock()
		queue := w.queue
		w.queue = nil
		w.mu.Unlock()
		for _, do := range queue {
			do()
		}
	}
}

// cut loses what is on its way, tells the other side, and mends the link.
func (w *wire) cut(to uint64, back *remote.Router) {
	w.mu.Lock()
	w.down, w.queue = true, nil
	w.mu.Unlock()
	back.Lost(to)
	w.peers[to].Lost(w.self)
	w.mu.Lock()
	w.down = false
	w.mu.Unlock()
	w.peers[to].Lost(w.self)
}

// pair is a node with real shards, and another one that leads none and hands everything to it.
type pair struct {
	node      *node.Node
	far, near *remote.Router // near: of the node with the shards
	wires     [2]*wire       // of the far one, of the near one
}

// nowhere is the shards of a process that leads none.
type nowhere struct{ routing.Router }

func newPair(t testing.TB) *pair {
	t.Helper()
	n := testnode.Start(t, node.Options{Shards: 4})
	p := &pair{node: n, wires: [2]*wire{newWire(1), newWire(2)}}
	begun := time.Now()
	options := func(self uint64, local routing.Router, link remote.Link) remote.Options {
		return remote.Options{Self: self, Boot: 1, Catalog: catalog.Builtin(), Local: local, Link: link, Leader: func(uint64) (uint64, uint64) { return 2, 1 },
			Now: func() time.Duration { return time.Since(begun) }, Go: func(f func()) bool { go f(); return true }}
	}
	p.far = remote.New(options(1, nowhere{n}, p.wires[0]))
	p.near = remote.New(options(2, n, p.wires[1]))
	p.wires[0].peers[2], p.wires[1].peers[1] = p.near, p.far
	stop := make(chan struct{})
	for _, w := range p.wires {
		w.wg.Add(1)
		go w.run(stop)
	}
	var ticks sync.WaitGroup
	ticks.Go(func() {
		for {
			select {
			case <-stop:
				return
			case <-time.After(10 * time.Millisecond):
				p.far.Tick()
				p.near.Tick()
			}
		}
	})
	t.Cleanup(func() {
		p.far.Stop()
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		close(stop)
		ticks.Wait()
		for _, w := range p.wires {
			w.wg.Wait()
		}
	})
	return p
}

func event(t testing.TB, kindName, key, id string, msg interface{ MarshalVT() ([]byte, error) }, typeName string) actors.Event {
	t.Helper()
	kind, _ := catalog.Builtin().Kind(kindName)
	typ, ok := kind.Event(typeName)
	payload, err := msg.MarshalVT()
	if !ok || err != nil {
		t.Fatal(ok, err)
	}
	m, err := typ.Decode(payload)
	if err != nil {
		t.Fatal(err)
	}
	return actors.Event{Kind: kind, Key: key, Type: typ, Message: m, Payload: payload, ID: id, Source: "test"}
}

func publish(t testing.TB, r routing.Router, b *actors.Batch) *actors.Batch {
	t.Helper()
	done := make(chan struct{})
	b.Done = func(*actors.Batch) { close(done) }
	e := &b.Events[0]
	if err := r.Publish(t.Context(), r.Table().Shard("", e.Kind.Name, e.Key), b, true); err != nil {
		t.Fatal(err)
	}
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("no answer within a minute")
	}
	return b
}

func read(t testing.TB, r routing.Router, shard uint64, in *actors.Read) *actors.Read {
	t.Helper()
	done := make(chan struct{})
	in.Done = func(*actors.Read) { close(done) }
	if err := r.Read(shard, in); err != nil {
		t.Fatal(err)
	}
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Fatal("no answer within a minute")
	}
	in.Done = nil
	return in
}

// exported keeps of a request what its answer is made of.
func exported(v any) string {
	rv := reflect.ValueOf(v).Elem()
	out := ""
	for i := range rv.NumField() {
		if f := rv.Type().Field(i); f.IsExported() && f.Type.Kind() != reflect.Func && f.Type.Kind() != reflect.Pointer {
			out += fmt.Sprintf("%s=%+v ", f.Name, rv.Field(i).Interface())
		}
	}
	return out
}

// TestRealShards: what shards answer to a request of another node is what they answer to one of their own.
func TestRealShards(t *testing.T) {
	p := newPair(t)
	probe := func(key, id string, value uint64) actors.Event {
		return event(t, "probe", key, id, &probev1.Append{Value: value}, "Append")
	}
	b := publish(t, p.far, &actors.Batch{Events: []actors.Event{probe("k", "1", 7), probe("k", "", 8), probe("k", "1", 7), probe("k", "1", 9), probe("k", "2", 0)}})
	if b.Refused != actors.Folded || len(b.Results) != 5 {
		t.Fatalf("%v %s", b.Refused, b.Why)
	}
	if r := b.Results; r[0].Seq != 1 || r[1].Deduplicated || !r[2].Duplicate || r[2].Position != r[0].Position || r[3].Outcome != actors.Conflict || r[4].Outcome != actors.Rejected || r[4].Reason == "" {
		t.Errorf("%+v", b.Results)
	}
	shard := p.far.Table().Shard("", "probe", "k")
	kind := b.Events[0].Kind
	for name, ask := range map[string]func() *actors.Read{
		"get":          func() *actors.Read { return &actors.Read{Get: &actors.Get{Kind: kind, Key: "k"}} },
		"past":         func() *actors.Read { return &actors.Read{Get: &actors.Get{Kind: kind, Key: "k", AtSeq: 1}} },
		"out of range": func() *actors.Read { return &actors.Read{Get: &actors.Get{Kind: kind, Key: "k", AtSeq: 99}} },
		"stale":        func() *actors.Read { return &actors.Read{Stale: true, Get: &actors.Get{Kind: kind, Key: "k"}} },
		"history":      func() *actors.Read { return &actors.Read{History: &actors.History{Kind: kind, Key: "k", Limit: 2}} },
		"list":         func() *actors.Read { return &actors.Read{List: &actors.List{Kind: "probe", Limit: 10}} },
		"tail":         func() *actors.Read { return &actors.Read{Tail: &actors.Tail{}} },
		"no letter": func() *actors.Read {
			return &actors.Read{DeadLetter: &actors.DeadLetter{Kind: "probe", Key: "k", Seq: 1}}
		},
		"letters": func() *actors.Read { return &actors.Read{DeadLetters: &actors.DeadLetters{Limit: 5}} },
		"reminders": func() *actors.Read {
			return &actors.Read{Reminders: &actors.Reminders{Kind: "probe", Limit: 5, Bytes: 1000}}
		},
	} {
		near, far := read(t, p.node, shard, ask()), read(t, p.far, shard, ask())
		if near.Failed != far.Failed || near.Why != far.Why {
			t.Errorf("%s: %v %q, in its own process %v %q", name, far.Failed, far.Why, near.Failed, near.Why)
		}
		for _, pair := range [][2]any{{near.Get, far.Get}, {near.History, far.History}, {near.List, far.List}, {near.Tail, far.Tail}, {near.DeadLetter, far.DeadLetter},
			{near.DeadLetters, far.DeadLetters}, {near.Reminders, far.Reminders}} {
			if !reflect.ValueOf(pair[0]).IsNil() && near.Failed == actors.Folded && exported(pair[0]) != exported(pair[1]) {
				t.Errorf("%s:\n%s\nin its own process\n%s", name, exported(pair[1]), exported(pair[0]))
			}
		}
	}
	known := read(t, p.far, shard, &actors.Read{Get: &actors.Get{Kind: kind, Key: "k"}}).Get.Revision()
	again := read(t, p.far, shard, &actors.Read{Get: &actors.Get{Kind: kind, Key: "k", Known: &known}}).Get
	if !again.Unchanged() || len(again.State) > 0 {
		t.Errorf("the leader sent a state that the caller has: %+v", again)
	}
	tail := read(t, p.far, shard, &actors.Read{Tail: &actors.Tail{}}).Tail.Place
	from := routing.Place{Lineage: tail.Lineage}
	near, nearBehind, err := p.node.Entries(t.Context(), shard, from, tail.Index, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	far, farBehind, err := p.far.Entries(t.Context(), shard, from, tail.Index, 1<<20)
	if err != nil || nearBehind != farBehind || !slices.EqualFunc(near, far, func(a, b *entry.Reader) bool { return string(a.Data()) == string(b.Data()) }) || len(far) == 0 {
		t.Errorf("%d entries up to %+v, %v; in its own process %d up to %+v", len(far), farBehind, err, len(near), nearBehind)
	}
	if _, _, err := p.far.Entries(t.Context(), shard, from, tail.Index+9, 1<<20); !errors.As(err, new(*routing.EntryError)) || !errors.Is(err, entry.ErrCorrupt) {
		t.Errorf("entries that are not there: %v", err)
	}
	settled := make(chan *actors.Settle, 1)
	if err := p.far.Settle(shard, &actors.Settle{Kind: "probe", Key: "k", Seq: 1, Done: func(in *actors.Settle) { settled <- in }}); err != nil {
		t.Fatal(err)
	}
	if in := <-settled; in.Failed != actors.NotFound || in.Why == "" {
		t.Errorf("%+v", in)
	}
	// A tail waits for what is committed next, and may be given up.
	waits := make(chan *actors.Read, 1)
	for _, next := range []func(*actors.Read){
		func(r *actors.Read) { p.far.GiveUpRead(shard, r) },
		func(*actors.Read) { publish(t, p.far, &actors.Batch{Events: []actors.Event{probe("k", "", 10)}}) },
	} {
		r := &actors.Read{Tail: &actors.Tail{After: tail.Index}, Done: func(r *actors.Read) { waits <- r }}
		if err := p.far.Read(shard, r); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
		if len(waits) > 0 {
			t.Error("the tail did not wait")
		}
		next(r)
		select {
		case r := <-waits:
			if (r.Failed != actors.Unavailable || r.Why != "the request was canceled") &&
				(r.Failed != actors.Folded || r.Tail.Place.Index <= tail.Index) {
				t.Errorf("%+v", r)
			}
		case <-time.After(time.Minute):
			t.Fatal("the tail is not answered")
		}
	}
	// An ask has its reply, also one that a later turn gives.
	ask := publish(t, p.far, &actors.Batch{Ask: true, Events: []actors.Event{event(t, "probe", "asker", "ask-1",
		&probev1.Question{Value: 5, To: "replier"}, "Question")}})
	if ask.Refused != actors.Folded || !ask.Results[0].Deferred || len(ask.Results[0].Reply) == 0 {
		t.Errorf("%v %s %+v", ask.Refused, ask.Why, ask.Results)
	}
}

// TestRealSessions: producers at another node under lost links. What is acknowledged is there once, in order, and nothing
// else is. With -race this looks at the locks too.
func TestRealSessions(t *testing.T) {
	p := newPair(t)
	const producers, events = 6, 400
	var cuts atomic.Int64
	stop := make(chan struct{})
	var cutter, wg sync.WaitGroup
	cutter.Go(func() {
		rng := rand.New(rand.NewPCG(1, 2))
		for {
			select {
			case <-stop:
				return
			case <-time.After(time.Duration(rng.IntN(20)) * time.Millisecond):
			}
			if rng.IntN(2) == 0 {
				p.wires[0].cut(2, p.far)
			} else {
				p.wires[1].cut(1, p.near)
			}
			cuts.Add(1)
		}
	})
	for i := range producers {
		wg.Go(func() { session(t, p.far, fmt.Sprintf("producer-%d", i), events) })
	}
	wg.Wait()
	close(stop)
	cutter.Wait()
	if cuts.Load() == 0 {
		t.Error("no link was lost")
	}
	kind, _ := catalog.Builtin().Kind("probe")
	for i := range producers {
		key := fmt.Sprintf("producer-%d", i)
		r := read(t, p.far, p.far.Table().Shard("", "probe", key), &actors.Read{Get: &actors.Get{Kind: kind, Key: key}})
		var state probev1.Probe
		if err := state.UnmarshalVT(r.Get.State); err != nil {
			t.Fatal(err)
		}
		for j, v := range state.Values {
			if v != uint64(j)+1 {
				t.Fatalf("%s: value %d stands at %d", key, v, j)
			}
		}
		if len(state.Values) != events {
			t.Errorf("%s: %d values, want %d", key, len(state.Values), events)
		}
	}
	if s := p.far.Stats(); s.UnderWay != 0 || s.HeldUp != 0 || s.Forwarded == 0 {
		t.Errorf("%+v", s)
	}
	t.Logf("%d links lost, %+v", cuts.Load(), p.far.Stats())
}

// session publishes the numbers 1 to n to one probe, a few batches ahead, and begins anew behind each break.
func session(t *testing.T, r routing.Router, key string, n uint64) {
	shard := r.Table().Shard("", "probe", key)
	acked := uint64(0)
	for epoch := uint64(1); acked < n; epoch++ {
		if epoch > 10_000 {
			t.Errorf("%s does not get on", key)
			return
		}
		var mu sync.Mutex
		var broken atomic.Bool
		var wg sync.WaitGroup
		slots := make(chan struct{}, 4)
		previous := uint64(0)
		for first := acked + 1; first <= n && !broken.Load(); {
			last := min(first+2, n)
			b := &actors.Batch{Link: &actors.Link{Producer: key, Epoch: epoch, Previous: previous}}
			for v := first; v <= last; v++ {
				e := event(t, "probe", key, "", &probev1.Append{Value: v}, "Append")
				e.Sequence = v
				b.Events = append(b.Events, e)
			}
			slots <- struct{}{}
			wg.Add(1)
			b.Done = func(b *actors.Batch) {
				mu.Lock()
				if b.Refused != actors.Folded {
					broken.Store(true)
				} else if !broken.Load() {
					acked = last
				}
				mu.Unlock()
				<-slots
				wg.Done()
			}
			if err := r.Publish(context.Background(), shard, b, true); err != nil {
				t.Error(err)
				return
			}
			previous, first = last, last+1
		}
		wg.Wait()
	}
}
