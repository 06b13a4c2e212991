package transport

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/granary-dev/granary/cluster/network/transport/frame"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// TestRefusals: what does not belong together does not link, and both sides log the same line, once.
func TestRefusals(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name   string
		change func(h *Hello)
		server func(o *Options)
		want   string
	}{
		{"other name", func(h *Hello) { h.ClusterName = "prod" }, nil,
			`node 2 belongs to cluster "prod", but node 1 belongs to cluster "test"`},
		{"other id", func(h *Hello) { h.ClusterID = 0xbad }, nil,
			`node 2 belongs to cluster 0000000000000bad, but node 1 belongs to cluster 0000000000c0ffee; ` +
				`both are named "test"`},
		{"other processor", func(h *Hello) { h.GOARCH = "arm64" }, nil,
			`node 2 runs on arm64, but node 1 runs on amd64: all nodes need the same GOARCH; ` +
				`run the same build on each`},
		{"version", func(h *Hello) { h.Version = "v0.5.0" }, nil,
			`node 2 runs Granary v0.5.0, but node 1 runs v0.3.1: ` + upgradeSteps},
		{"major version", func(h *Hello) { h.Version = "v1.3.1" }, nil,
			`node 2 runs Granary v1.3.1, but node 1 runs v0.3.1: ` + upgradeSteps},
		{"no cluster", nil, func(o *Options) { o.Self.ClusterID, o.Self.Node = 0, 0 },
			`a node without an id has not joined a cluster yet, so node 2 cannot connect to it`},
		{"not a member", nil, func(o *Options) {
			o.Check = func(h Hello) error { return fmt.Errorf("%v was removed from the cluster", h) }
		}, `node 2 was removed from the cluster`},
		{"its own id", func(h *Hello) { h.Node, h.Epoch = 1, 4 }, nil,
			`another process claims to be this node, node 1: one is running on a copy of the other's data directory`},
		{"itself", func(h *Hello) { *h = hello(1, 1) }, nil,
			`node 1 connected to itself: its own address was given as another node's`},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t)
			h := hello(2, 1)
			if test.change != nil {
				test.change(&h)
			}
			var none []func(*Options)
			if test.server != nil {
				none = append(none, test.server)
			}
			a := w.start(hello(1, 1), append(none, func(o *Options) { o.Resolve = func(uint64) (string, bool) { return "", false } })...)
			addr := a.o.Listener.Addr().String()
			b := w.start(h, func(o *Options) { o.Resolve = func(uint64) (string, bool) { return addr, true } })
			to := uint64(1)
			if h.Node == 1 {
				to = 7
			}
			b.Connect(to)
			b.rec.wait("refusal", func() bool { return strings.Contains(b.rec.log(), "cannot connect to peer: ") })
			a.rec.wait("refusal", func() bool { return strings.Contains(a.rec.log(), "rejected peer connection: ") })
			time.Sleep(300 * time.Millisecond) // it tries again, and says no more
			if got, want := b.rec.log(), "cannot connect to peer: "+test.want; got != want {
				t.Errorf("the caller logs\n%s\nwant\n%s", got, want)
			}
			if got, want := a.rec.log(), "rejected peer connection: "+test.want; got != want {
				t.Errorf("the node that was called logs\n%s\nwant\n%s", got, want)
			}
			b.Transport.Raft(to, []RaftMessage{beat(1, 1)})
			if err := b.Input(to, 1, 1, nil); !errors.Is(err, ErrUnlinked) {
				t.Errorf("an input is taken: %v", err)
			}
			if len(a.rec.raftGot) > 0 {
				t.Error("a refused node is heard")
			}
		})
	}
}

// TestSkew: one minor version is fine, and so is a development build.
func TestSkew(t *testing.T) {
	for _, test := range []struct {
		a, b string
		want bool
	}{
		{"v0.3.1", "v0.4.9", true}, {"v0.4.0", "v0.3.1", true}, {"v0.3.1", "v0.5.0", false}, {"v1.0.0", "v2.0.0", false},
		{"v0.9.0-dev", "v0.10.0-dev", true}, {"v0.8.0-dev", "v0.10.0-dev", false}, {"v0.1.0", "v0.10.0", false},
		{"v1.1.0", "v2.1.0", false}, {"(devel)", "v3.4.0", true}, {"v0.3.0-rc.1", "v0.4.0", true}, {"v0.3.0-rc.1", "v0.5.0-rc.1", false},
		{"v0.0.0-20260101000000-abcdef012345", "v0.1.0", true}, {"", "v1.0.0", true}, {"v1.0", "v1.1", true}, {"v1.18446744073709551615.0", "v1.0.0", true},
	} {
		if got := goTogether(test.a, test.b); got != test.want || goTogether(test.b, test.a) != test.want {
			t.Errorf("%s and %s: %v", test.a, test.b, got)
		}
	}
}

// TestAnotherNodeAnswers: an address where another node stands now is no link to the one that stood there.
func TestAnotherNodeAnswers(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1), func(o *Options) {
		o.Resolve = func(node uint64) (string, bool) {
			if node == 2 {
				node = 3
			}
			return w.resolve(node)
		}
	})
	w.start(hello(3, 1))
	a.Connect(2)
	want := func() string {
		addr, _ := w.resolve(3)
		return "cannot connect to peer: expected node 2 at " + addr + ", but found node 3"
	}()
	a.rec.wait(want, func() bool { return strings.Contains(a.rec.log(), want) })
	if err := a.Request(2, 1, nil); !errors.Is(err, ErrUnlinked) {
		t.Errorf("a request for node 2 is taken: %v", err)
	}
}

// TestNewestStartWins: a process that was thought dead when its node started again loses its links, and gets none.
func TestNewestStartWins(t *testing.T) {
	w := newWorld(t)
	a, old := w.start(hello(1, 1)), w.start(hello(2, 4))
	linkUp(a, old)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.4") == 1 })
	young := w.start(hello(2, 5)) // the old one lives on
	linkUp(young, a)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.5") == 1 })
	line := "cannot connect to peer: node 2 previously connected with boot epoch 5 but now reports 4: " +
		"it is running on an older copy of its data directory"
	old.rec.wait(line, func() bool { return strings.Contains(old.rec.log(), line) })
	if err := old.Request(1, 1, nil); !errors.Is(err, ErrUnlinked) {
		t.Errorf("the older start may still send: %v", err)
	}
	if err := a.Request(2, 77, nil); err != nil {
		t.Error(err)
	}
	young.rec.wait("request", func() bool { young.rec.mu.Lock(); defer young.rec.mu.Unlock(); return len(young.rec.requests) == 1 })
	if len(old.rec.requests) > 0 {
		t.Error("the older start got a request")
	}
	// A copy of the folder counts its starts to the same epoch, sooner or later.
	clone := hello(2, 5)
	clone.Nonce++
	copied := w.start(clone)
	copied.Connect(1)
	line = "cannot connect to peer: two processes claim to be node 2 with boot epoch 5: " +
		"one is running on a copy of the other's data directory"
	copied.rec.wait(line, func() bool { return strings.Contains(copied.rec.log(), line) })
	if err := young.Request(1, 1, nil); err != nil {
		t.Errorf("the clone broke the link of the node: %v", err)
	}
}

// TestSlowReader: what waits for a node that does not read is bounded. Raft is dropped and told, the rest refused, and the
// link stands: the node is busy, not dead.
func TestSlowReader(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	limits := Limits{MaxMessage: 1 << 20, MaxRaft: 1 << 20, RaftQueue: 2 << 20, InputQueue: 2 << 20, RequestQueue: 2 << 20, AnswerQueue: 2 << 20,
		Window: 64 << 10, PingEvery: 200 * time.Millisecond}
	a, b := w.start(hello(1, 1), func(o *Options) { o.Limits = limits }), w.start(hello(2, 1), func(o *Options) { o.Limits = limits })
	stuck := make(chan struct{})
	release := sync.OnceFunc(func() { close(stuck) })
	t.Cleanup(release)
	b.rec.onInput = func() { <-stuck }
	linkUp(a, b)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 1 })
	if err := a.Input(2, 1, 1, nil); err != nil {
		t.Fatal(err)
	}
	var taken [3]int
	for i := range 100 {
		a.Transport.Raft(2, []RaftMessage{appends(1, uint64(i), 100<<10)})
		for class, send := range []func() error{
			func() error { return a.Input(2, 1, 1, make([]byte, 100<<10)) },
			func() error { return a.Request(2, 1, make([]byte, 100<<10)) },
		} {
			if err := send(); err == nil {
				taken[class]++
			} else if !errors.Is(err, ErrOverloaded) {
				t.Fatal(err)
			}
		}
	}
	for class, n := range taken {
		if n > 28 && class < 2 { // 2 MiB, and what is under way
			t.Errorf("class %d: %d messages of 100 KiB were taken", class, n)
		}
	}
	a.rec.wait("unreachable", func() bool { return a.rec.count("unreachable 2") > 0 })
	p := a.peer(2)
	p.mu.Lock()
	for _, class := range frame.Classes {
		if got := p.queue.Bytes(class); got > 2<<20 {
			t.Errorf("%d bytes of %v wait", got, class)
		}
	}
	p.mu.Unlock()
	time.Sleep(2 * time.Second) // longer than the pings have
	if a.rec.count("down 2") > 0 {
		t.Error("the link was cut although the node answers")
	}
	release()
	b.rec.wait("the rest", func() bool {
		b.rec.mu.Lock()
		defer b.rec.mu.Unlock()
		return len(b.rec.inputs) == 1+taken[0] && len(b.rec.requests) == taken[1]
	})
	if err := a.Request(2, 1, make([]byte, 1<<20+1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("a request beyond the limit: %v", err)
	}
}

// TestBlackhole: a node that vanishes without a word is noticed by both sides in about two seconds, whichever way the
// network is cut, and linked to again when it is back.
func TestBlackhole(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var pairs [3][2]*node
	for i := range pairs {
		id := uint64(2*i + 1)
		a, b := w.start(hello(id, 1)), w.start(hello(id+1, 1))
		linkUp(a, b)
		a.rec.wait("up", func() bool { return a.rec.count(fmt.Sprintf("up %d.1", b.id)) == 1 })
		b.rec.wait("up", func() bool { return b.rec.count(fmt.Sprintf("up %d.1", a.id)) == 1 })
		pairs[i] = [2]*node{a, b}
	}
	begin := time.Now()
	w.blackhole(1, 2)
	w.blackhole(2, 1)
	w.blackhole(3, 4)
	w.blackhole(6, 5)
	for _, pair := range pairs {
		a, b := pair[0], pair[1]
		a.rec.wait("down", func() bool { return a.rec.count(fmt.Sprint("down ", b.id)) == 1 })
		b.rec.wait("down", func() bool { return b.rec.count(fmt.Sprint("down ", a.id)) == 1 })
		a.rec.wait("unreachable", func() bool { return a.rec.count(fmt.Sprint("unreachable ", b.id)) > 0 })
		// No half of a link is left that one side takes for whole.
		a.rec.wait("no links", func() bool { return !a.Peers()[0].Out && !a.Peers()[0].In })
		b.rec.wait("no links", func() bool { return !b.Peers()[0].Out && !b.Peers()[0].In })
	}
	if took := time.Since(begin); took > 20*time.Second {
		t.Errorf("it took %v", took)
	} else {
		t.Logf("it took %v", took)
	}
	w.heal()
	for _, pair := range pairs {
		linkUp(pair[0], pair[1])
		pair[0].rec.wait("up", func() bool { return pair[0].rec.count(fmt.Sprintf("up %d.1", pair[1].id)) == 2 })
	}
}

// TestNoIdlePings: who answers heartbeats is not asked whether it is there, but for its clock now and then; who only sends them is.
func TestNoIdlePings(t *testing.T) {
	t.Parallel()
	for _, answers := range []bool{true, false} {
		t.Run(fmt.Sprint("answers: ", answers), func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
			b.rec.onRaft = func(uint64, []RaftMessage) {
				back := beat(1, 1)
				if answers {
					back.M.Type = raftpb.MsgHeartbeatResp.Enum()
				}
				b.Transport.Raft(1, []RaftMessage{back})
			}
			linkUp(a, b)
			rtt := func() time.Duration { return a.Peers()[0].RTT }
			every := a.limits.PingEvery
			beats := func(span time.Duration, enough func() bool) {
				for end := time.Now().Add(span); time.Now().Before(end) && !enough(); time.Sleep(every / 10) {
					a.Transport.Raft(2, []RaftMessage{beat(1, 1)})
				}
			}
			beats(10*time.Second, func() bool { return rtt() != 0 })
			first := rtt() // to the nanosecond: another ping gives another one
			beats(4*every, func() bool { return false })
			if pinged := rtt() != first; pinged == answers || first == 0 {
				t.Errorf("pinged: %v, first round trip %v", pinged, first)
			}
		})
	}
}

// TestMoved: a node that is found at another address is linked to there at once, however long the pause would be.
func TestMoved(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1), func(o *Options) {
		o.Limits = Limits{BackoffMin: time.Hour, BackoffMax: time.Hour, BackoffRefused: time.Hour}
	})
	w.mu.Lock()
	w.addrs[2] = "127.0.0.1:1"
	w.mu.Unlock()
	a.Connect(2)
	a.rec.wait("failure", func() bool { return strings.Contains(a.rec.log(), "cannot reach peer") })
	b := w.start(hello(2, 1))
	linkUp(a, b)
}

// TestHeartbeatsPassBigAnswers: over a slow line a heartbeat does not wait for the megabytes in front of it.
func TestHeartbeatsPassBigAnswers(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	begun := make(chan time.Time, 1000)
	var worst atomic.Int64
	b.rec.onRaft = func(_ uint64, beats []RaftMessage) {
		for range beats {
			if took := int64(time.Since(<-begun)); took > worst.Load() {
				worst.Store(took)
			}
		}
	}
	linkUp(a, b)
	w.each(1, 2, func(c *wire) { c.rate = 8 << 20 })
	for i := range uint64(2) {
		if err := a.Answer(2, i, make([]byte, 7<<20)); err != nil {
			t.Fatal(err)
		}
	}
	beats, begin := 0, time.Now()
	for done := false; !done; beats++ {
		begun <- time.Now()
		a.Transport.Raft(2, []RaftMessage{beat(1, 1)})
		time.Sleep(20 * time.Millisecond)
		b.rec.mu.Lock()
		done = len(b.rec.answers) == 2
		b.rec.mu.Unlock()
	}
	b.rec.wait("beats", func() bool { return len(begun) == 0 })
	if beats < 20 {
		t.Errorf("the answers took only %d heartbeats: the test shows nothing", beats)
	}
	all := time.Since(begin) // 2 s, or more on a busy machine
	if took := time.Duration(worst.Load()); took > all/6 {
		t.Errorf("a heartbeat took %v, the answers %v", took, all)
	} else {
		t.Logf("the slowest of %d heartbeats took %v", beats, took)
	}
}

// TestNoSilentLoss: whatever happens to the connections, a request that was taken is answered, or Down of its node is
// heard after it was taken; and nothing comes twice or out of order.
func TestNoSilentLoss(t *testing.T) {
	t.Parallel()
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 1))
	var answering sync.WaitGroup
	t.Cleanup(answering.Wait) // after the nodes have closed, because requests arrive until then
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	var unanswered atomic.Int64
	b.rec.onRequest = func(from, id uint64, data []byte) {
		answering.Go(func() { // late, so that links fall in between
			time.Sleep(time.Duration(id%5) * time.Millisecond)
			if b.Answer(from, id, data) != nil {
				unanswered.Add(1)
			}
		})
	}
	linkUp(a, b)
	type request struct{ downs int }
	taken := map[uint64]request{}
	cuts := 0
	end := time.Now().Add(3 * time.Second)
	for id := uint64(1); time.Now().Before(end); id++ {
		downs := a.rec.count("down 2")
		if err := a.Request(2, id, make([]byte, rng.IntN(1<<uint(rng.IntN(18))))); err == nil {
			taken[id] = request{downs}
		} else {
			time.Sleep(time.Millisecond)
		}
		_ = a.Input(2, id, 1, nil)
		if rng.IntN(400) == 0 {
			cuts++
			from, to := uint64(1), uint64(2)
			if rng.IntN(2) == 0 {
				from, to = to, from
			}
			w.each(from, to, func(c *wire) { _ = c.Conn.Close() })
		}
		if rng.IntN(20) == 0 {
			time.Sleep(time.Millisecond)
		}
	}
	missing := func() (lost []uint64) {
		a.rec.mu.Lock()
		got := map[uint64]bool{}
		for _, id := range a.rec.answers {
			got[id] = true
		}
		a.rec.mu.Unlock()
		downs := a.rec.count("down 2")
		for id, r := range taken {
			if !got[id] && downs == r.downs {
				lost = append(lost, id)
			}
		}
		return lost
	}
	a.rec.wait("an answer or Down for each request", func() bool { return len(missing()) == 0 })
	a.rec.mu.Lock()
	answered := len(a.rec.answers)
	a.rec.mu.Unlock()
	t.Logf("%d requests taken, %d answered, %d cuts, %d answers had no link", len(taken), answered, cuts, unanswered.Load())
	if cuts == 0 || answered < 100 {
		t.Errorf("%d cuts and %d answers show nothing", cuts, answered)
	}
	b.rec.mu.Lock()
	defer b.rec.mu.Unlock()
	if !slices.IsSorted(b.rec.requests) || len(slices.Compact(slices.Clone(b.rec.requests))) != len(b.rec.requests) {
		t.Error("requests came twice or out of order")
	}
	var last uint64
	for _, in := range b.rec.inputs {
		var shard uint64
		if _, err := fmt.Sscanf(in, "1/%d/", &shard); err != nil {
			t.Fatal(err)
		}
		if shard <= last {
			t.Fatalf("input %d came behind %d", shard, last)
		}
		last = shard
	}
	a.rec.mu.Lock()
	defer a.rec.mu.Unlock()
	before := ""
	for _, e := range a.rec.events {
		if e == before && e == "up 2.1" {
			t.Error("Up came twice without a Down")
		}
		if !strings.HasPrefix(e, "un") {
			before = e
		}
	}
}

// TestNoGapAtTheBeginning: as soon as a node is told as up, it can answer; there is no moment in which an answer has no link
// and the one who asked does not hear of it.
func TestNoGapAtTheBeginning(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1))
	b := w.start(hello(2, 1), func(o *Options) {
		o.Now = func() time.Time {
			if bytes.Contains(debug.Stack(), []byte("(*peer).link(")) {
				time.Sleep(200 * time.Millisecond) // its link takes long from its hello to its standing
			}
			return time.Now()
		}
	})
	b.rec.onRequest = func(from, id uint64, data []byte) {
		if err := b.Answer(from, id, data); err != nil {
			t.Errorf("a request that came has no way back: %v", err)
		}
	}
	a.Connect(2)
	testkit.SucceedsSoon(t, func() error { return a.Request(2, 1, nil) })
	a.rec.wait("the answer", func() bool { a.rec.mu.Lock(); defer a.rec.mu.Unlock(); return len(a.rec.answers) == 1 })
}

// TestDownIsNotMissed: a link that falls and stands again while the owner is busy is told as down and up, for what was on
// its way is lost.
func TestDownIsNotMissed(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	linkUp(a, b)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 1 })
	busy, begun := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(busy) })
	t.Cleanup(release)
	begin := sync.OnceFunc(func() { close(begun) })
	a.rec.onDropped = func() { begin(); <-busy }
	a.Transport.Raft(9, []RaftMessage{beat(1, 1)})
	<-begun
	since := a.Peers()[0].Since
	w.each(1, 2, func(c *wire) { _ = c.Conn.Close() })
	a.rec.wait("another link", func() bool { s := a.Peers()[0]; return s.Out && s.In && s.Since.After(since) })
	release()
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 2 })
	if a.rec.count("down 2") != 1 {
		t.Error("Up came twice without a Down")
	}
}

// TestNothingOfAnOlderLink: what waited when a link fell is not sent by the next one: its sender has been told that it may be
// lost, and half of a message would be taken for a whole one.
func TestNothingOfAnOlderLink(t *testing.T) {
	w := newWorld(t)
	window := func(o *Options) { o.Limits.Window = 64 << 10 }
	a, b := w.start(hello(1, 1), window), w.start(hello(2, 1), window)
	stuck := make(chan struct{})
	release := sync.OnceFunc(func() { close(stuck) })
	t.Cleanup(release)
	const long, n = 200_000, 40
	b.rec.onRequest = func(_, id uint64, data []byte) {
		<-stuck
		if id <= n && len(data) != long || id > n && len(data) != 1 {
			t.Errorf("request %d came with %d bytes", id, len(data))
		}
	}
	linkUp(a, b)
	testkit.SucceedsSoon(t, func() error { return a.Request(2, 0, make([]byte, long)) })
	for id := range uint64(n) {
		if err := a.Request(2, 1+id, make([]byte, long)); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(50 * time.Millisecond) // as much as can be is on its way
	w.each(1, 2, func(c *wire) { _ = c.Conn.Close() })
	a.rec.wait("down", func() bool { return a.rec.count("down 2") == 1 })
	release()
	testkit.SucceedsSoon(t, func() error { return a.Request(2, n+1, []byte{1}) })
	b.rec.wait("the last request", func() bool { b.rec.mu.Lock(); defer b.rec.mu.Unlock(); return slices.Contains(b.rec.requests, n+1) })
	b.rec.mu.Lock()
	defer b.rec.mu.Unlock()
	if got := len(b.rec.requests); got > n/2 || !slices.IsSorted(b.rec.requests) {
		t.Errorf("requests came as %v", b.rec.requests)
	}
}

// TestForget: a node that was removed is dialed no more, and may not link.
func TestForget(t *testing.T) {
	w := newWorld(t)
	var removed atomic.Bool
	a, b := w.start(hello(1, 1), func(o *Options) {
		o.Check = func(h Hello) error {
			if removed.Load() {
				return errors.New("node 2 was removed")
			}
			return nil
		}
	}), w.start(hello(2, 1))
	linkUp(a, b)
	removed.Store(true)
	a.Forget(2)
	b.rec.wait("refusal",
		func() bool { return strings.Contains(b.rec.log(), "cannot connect to peer: node 2 was removed") })
	if peers := a.Peers(); len(peers) != 0 {
		t.Errorf("a forgotten node is still a peer: %v", peers)
	}
}

// TestUnreachableUnlinked: Raft hears that a node is not there also if it never was.
func TestUnreachableUnlinked(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1))
	begin := time.Now()
	for range 10 {
		a.Transport.Raft(9, []RaftMessage{beat(1, 1)})
		time.Sleep(10 * time.Millisecond)
	}
	a.rec.wait("unreachable", func() bool { return a.rec.count("unreachable 9") > 0 })
	if n, took := a.rec.count("unreachable 9"), time.Since(begin); n > 1+int(took/unreachableEvery) {
		t.Errorf("told %d times in %v", n, took)
	}
}

// TestAnswersNotTaken: a node that leaves its answers unread hears that they are lost. Short ones have room when long ones
// have none, so that it can be told; when not even they do, its link is cut.
func TestAnswersNotTaken(t *testing.T) {
	w := newWorld(t)
	small := func(o *Options) {
		o.Limits = Limits{MaxMessage: 1 << 20, AnswerQueue: 2 << 20, Window: 64 << 10}
	}
	a, b := w.start(hello(1, 1), small), w.start(hello(2, 1), small)
	stuck := make(chan struct{})
	defer close(stuck)
	b.rec.onInput = func() { <-stuck }
	linkUp(a, b)
	b.rec.wait("up", func() bool { return b.rec.count("up 1.1") == 1 })
	if err := a.Input(2, 1, 1, nil); err != nil {
		t.Fatal(err)
	}
	long, short := 0, 0
	for ; a.Answer(2, 1, make([]byte, 100<<10)) == nil; long++ {
		time.Sleep(5 * time.Millisecond) // for what goes on its way
	}
	for ; short < 10_000 && a.Answer(2, 1, make([]byte, frame.ShortAnswer)) == nil; short++ { //nolint:revive // until it fails
	}
	if long < 15 || short < 400 || short == 10_000 {
		t.Errorf("%d long and %d short answers had room", long, short)
	}
	b.rec.wait("down", func() bool { return b.rec.count("down 1") == 1 })
}

// TestSilentCaller: a stream on which nothing comes is not kept.
func TestSilentCaller(t *testing.T) {
	w := newWorld(t)
	a := w.start(hello(1, 1), func(o *Options) { o.Limits.DialTimeout = 100 * time.Millisecond })
	conn, err := grpc.NewClient("passthrough:///"+a.o.Listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	link, err := peerv1.NewPeerServiceClient(conn).Link(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	image, err := peerv1.NewPeerServiceClient(conn).Image(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, first := link.Recv()
	for _, err := range []error{first, image.RecvMsg(&peerv1.ImageResponse{})} {
		var r *Refusal
		if !errors.As(refusalOf(t.Context(), err), &r) || r.Reason != Stalled ||
			r.Message != "nothing received within 100ms" {
			t.Error(err)
		}
	}
}

// TestOrderAcrossLinks: what came by a link is handed over before anything that comes by the next one.
func TestOrderAcrossLinks(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	stuck := make(chan struct{})
	var first atomic.Bool
	b.rec.onInput = func() {
		if !first.Swap(true) {
			<-stuck
		}
	}
	linkUp(a, b)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 1 })
	if err := a.Input(2, 1, 1, nil); err != nil {
		t.Fatal(err)
	}
	b.rec.wait("the first input", first.Load)
	w.each(1, 2, func(c *wire) { _ = c.Conn.Close() })
	a.rec.wait("down", func() bool { return a.rec.count("down 2") == 1 })
	time.Sleep(300 * time.Millisecond) // long enough for another link
	_ = a.Input(2, 2, 1, nil)
	time.Sleep(50 * time.Millisecond)
	close(stuck)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 2 })
	if err := a.Input(2, 3, 1, nil); err != nil {
		t.Fatal(err)
	}
	b.rec.wait("the last input", func() bool { b.rec.mu.Lock(); defer b.rec.mu.Unlock(); return slices.Contains(b.rec.inputs, "1/3/1/") })
	b.rec.mu.Lock()
	defer b.rec.mu.Unlock()
	if b.rec.inputs[0] != "1/1/1/" || !slices.IsSorted(b.rec.inputs) {
		t.Errorf("inputs came as %v", b.rec.inputs)
	}
}

// TestInTime: a timer that has run out and has not ended its context yet counts, with the reason that it is about to give. Before,
// there was an error that was nil, and the node ended.
func TestInTime(t *testing.T) {
	late := errors.New("late")
	ctx, cut := context.WithCancelCause(t.Context())
	defer cut(nil)
	running := make(chan struct{})
	timer := time.AfterFunc(0, func() {
		close(running)
		time.Sleep(10 * time.Millisecond)
		cut(late)
	})
	<-running
	if err := inTime(ctx, timer); !errors.Is(err, late) {
		t.Errorf("got %v", err)
	}
	if err := inTime(t.Context(), time.AfterFunc(time.Hour, func() {})); err != nil {
		t.Errorf("stopped in time: %v", err)
	}
}
