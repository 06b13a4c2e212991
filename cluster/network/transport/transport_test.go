package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/test/testkit"
)

func TestMain(m *testing.M) {
	testkit.DefaultFlags(map[string]string{"test.parallel": "8"}) // the parallel tests mostly wait
	goleak.VerifyTestMain(m)
}

// world is the nodes of a test and the network between them.
type world struct {
	t     *testing.T
	mu    sync.Mutex
	addrs map[uint64]string
	conns map[*wire]bool
	dark  map[[2]uint64]bool
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, addrs: map[uint64]string{}, conns: map[*wire]bool{}, dark: map[[2]uint64]bool{}}
	t.Cleanup(func() {
		for c := range w.conns {
			_ = c.Conn.Close()
		}
	})
	return w
}

// wire is a connection between nodes, seen from the one that dialed. It can be made to lose what is sent either way, as a
// network without a route does: nobody is told, not even of its end.
type wire struct {
	net.Conn
	from, to   uint64
	mu         sync.Mutex
	lost, deaf bool
	closed     chan struct{}
	rate       int // bytes a second from the one that dialed; 0 is no limit
}

func (c *wire) Write(b []byte) (int, error) {
	c.mu.Lock()
	lost, rate := c.lost, c.rate
	c.mu.Unlock()
	if lost {
		return len(b), nil
	}
	if rate > 0 {
		time.Sleep(time.Duration(len(b)) * time.Second / time.Duration(rate))
	}
	return c.Conn.Write(b)
}

func (c *wire) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		c.mu.Lock()
		deaf := c.deaf
		c.mu.Unlock()
		if !deaf {
			return n, err
		}
		if err != nil { // nor is the other's end heard of
			<-c.closed
			return 0, err
		}
	}
}

func (c *wire) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case <-c.closed:
	default:
		close(c.closed)
	}
	if c.lost {
		return c.SetReadDeadline(time.Unix(1, 0))
	}
	return c.Conn.Close()
}

// blackhole lets nothing pass any more from one node to another, on old connections and new ones.
func (w *world) blackhole(from, to uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.dark[[2]uint64{from, to}] = true
	for c := range w.conns {
		c.mu.Lock()
		c.lost = c.lost || c.from == from && c.to == to
		c.deaf = c.deaf || c.from == to && c.to == from
		c.mu.Unlock()
	}
}

// heal lets new connections pass.
func (w *world) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	clear(w.dark)
}

// each does something to all connections that one node made to another.
func (w *world) each(from, to uint64, f func(*wire)) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for c := range w.conns {
		if c.from == from && c.to == to {
			c.mu.Lock()
			f(c)
			c.mu.Unlock()
		}
	}
}

type node struct {
	*Transport
	rec *recorder
	id  uint64
	w   *world
}

func hello(id, epoch uint64) Hello {
	return Hello{ClusterID: 0xc0ffee, ClusterName: "test", Node: id, Epoch: epoch, Nonce: 1000*id + epoch, GOARCH: "amd64", Version: "v0.3.1"}
}

// start a node; it is found by its id from then on.
func (w *world) start(self Hello, change ...func(*Options)) *node {
	w.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		w.t.Fatal(err)
	}
	rec := &recorder{notify: make(chan struct{}, 1), w: w}
	o := Options{Self: self, Listener: l, Resolve: w.resolve, Receiver: rec, Logger: slog.New(rec),
		Dial: func(ctx context.Context, addr string) (net.Conn, error) { return w.dial(ctx, self.Node, addr) }}
	for _, f := range change {
		f(&o)
	}
	tr, err := New(o)
	if err != nil {
		w.t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- tr.Serve() }()
	w.t.Cleanup(func() {
		if err := tr.Close(); err != nil {
			w.t.Error(err)
		}
		if err := <-served; err != nil {
			w.t.Error(err)
		}
	})
	w.mu.Lock()
	w.addrs[self.Node] = l.Addr().String()
	w.mu.Unlock()
	return &node{Transport: tr, rec: rec, id: self.Node, w: w}
}

func (w *world) resolve(node uint64) (string, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	addr, ok := w.addrs[node]
	return addr, ok
}

func (w *world) dial(ctx context.Context, from uint64, addr string) (net.Conn, error) {
	wired := &wire{from: from, closed: make(chan struct{})}
	w.mu.Lock()
	for id, a := range w.addrs {
		if a == addr {
			wired.to = id
		}
	}
	dark := w.dark[[2]uint64{from, wired.to}] || w.dark[[2]uint64{wired.to, from}]
	w.mu.Unlock()
	if dark {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	wired.Conn = c
	w.mu.Lock()
	w.conns[wired] = true
	w.mu.Unlock()
	return wired, nil
}

// recorder is the owner of a node: it keeps what it is told.
type recorder struct {
	w           *world
	mu          sync.Mutex
	notify      chan struct{}
	events      []string // up, down, unreachable
	raftGot     []RaftMessage
	inputs      []string
	requests    []uint64
	answers     []uint64
	answerBytes int
	lines       []string
	onRaft      func(from uint64, m []RaftMessage)
	onInput     func()
	onDropped   func()
	onRequest   func(from, id uint64, data []byte)
	onImage     func(ctx context.Context, from Hello, h ImageHeader, next func() ([]byte, error)) error
}

func (r *recorder) note(f func()) {
	r.mu.Lock()
	f()
	r.mu.Unlock()
	select {
	case r.notify <- struct{}{}:
	default:
	}
}

func (r *recorder) Raft(from uint64, m []RaftMessage) {
	if r.onRaft != nil {
		r.onRaft(from, m)
	}
	r.note(func() { r.raftGot = append(r.raftGot, m...) })
}

func (r *recorder) Input(from, shard uint64, kind uint32, data []byte) {
	if r.onInput != nil {
		r.onInput()
	}
	r.note(func() { r.inputs = append(r.inputs, fmt.Sprintf("%d/%d/%d/%s", from, shard, kind, data)) })
}

func (r *recorder) Request(from, id uint64, data []byte) {
	if r.onRequest != nil {
		r.onRequest(from, id, data)
	}
	r.note(func() { r.requests = append(r.requests, id) })
}

func (r *recorder) Answer(_, id uint64, data []byte) {
	r.note(func() { r.answers = append(r.answers, id); r.answerBytes += len(data) })
}

func (r *recorder) Up(peer Hello) {
	r.note(func() { r.events = append(r.events, fmt.Sprintf("up %d.%d", peer.Node, peer.Epoch)) })
}
func (r *recorder) Down(node uint64) {
	r.note(func() { r.events = append(r.events, fmt.Sprintf("down %d", node)) })
}
func (r *recorder) Unreachable(node uint64) {
	if r.onDropped != nil {
		r.onDropped()
	}
	r.note(func() { r.events = append(r.events, fmt.Sprintf("unreachable %d", node)) })
}

func (r *recorder) Image(ctx context.Context, from Hello, h ImageHeader, next func() ([]byte, error)) error {
	if r.onImage == nil {
		return errors.New("no images here")
	}
	return r.onImage(ctx, from, h, next)
}

// The log is kept as lines of message and error.
func (r *recorder) Enabled(context.Context, slog.Level) bool { return true }
func (r *recorder) WithAttrs([]slog.Attr) slog.Handler       { return r }
func (r *recorder) WithGroup(string) slog.Handler            { return r }
func (r *recorder) Handle(_ context.Context, record slog.Record) error {
	line := record.Message
	record.Attrs(func(a slog.Attr) bool {
		if a.Key == "err" {
			line += ": " + a.Value.String()
		}
		return true
	})
	r.note(func() { r.lines = append(r.lines, line) })
	return nil
}

func (r *recorder) count(event string) (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.events {
		if e == event {
			n++
		}
	}
	return n
}

func (r *recorder) log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.lines, "\n")
}

// wait until something holds; it fails after a minute, for a busy machine may stand still for long.
func (r *recorder) wait(what string, f func() bool) {
	r.w.t.Helper()
	deadline := time.After(time.Minute)
	for !f() {
		select {
		case <-r.notify:
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			r.w.t.Fatalf("waited in vain: %s\n%d of Raft, %d inputs, %d requests, %d answers, events %v\n%s", what, len(r.raftGot), len(r.inputs), len(r.requests), len(r.answers), r.events, r.log())
		}
	}
}

// linkUp links two nodes in both directions.
func linkUp(a, b *node) {
	a.w.t.Helper()
	a.Connect(b.id)
	up := func(n *node, other uint64) func() bool {
		return func() bool {
			for _, s := range n.Peers() {
				if s.Node == other {
					return s.Out && s.In
				}
			}
			return false
		}
	}
	a.rec.wait("up", up(a, b.id))
	b.rec.wait("up", up(b, a.id))
}

func beat(shard, commit uint64) RaftMessage {
	return RaftMessage{Shard: shard, M: &raftpb.Message{Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(1), To: proto.Uint64(2), Term: proto.Uint64(7), Commit: proto.Uint64(commit)}}
}

func appends(shard, index uint64, size int) RaftMessage {
	data := make([]byte, size)
	if size >= 8 {
		binary.BigEndian.PutUint64(data, index)
	}
	return RaftMessage{Shard: shard, M: &raftpb.Message{Type: raftpb.MsgApp.Enum(), From: proto.Uint64(1), To: proto.Uint64(2), Term: proto.Uint64(7), Index: proto.Uint64(index),
		Entries: []*raftpb.Entry{{Term: proto.Uint64(7), Index: proto.Uint64(index + 1), Data: data}}}}
}

// TestEverythingArrives: on a healthy link nothing is lost, and each class keeps its order, whatever the sizes.
func TestEverythingArrives(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	b.rec.onRequest = func(from, id uint64, data []byte) {
		if err := b.Answer(from, id, data); err != nil {
			t.Errorf("answer %d: %v", id, err)
		}
	}
	linkUp(a, b)
	const n = 300
	big := make([]byte, 2<<20)
	sent := 0
	for i := range uint64(n) {
		a.Raft(2, []RaftMessage{beat(1, i), appends(2, i, int(i)*300)})
		if err := a.Input(2, i, 3, fmt.Append(nil, i)); err != nil {
			t.Fatal(err)
		}
		data := big[:i]
		if i%50 == 0 {
			data = big
		}
		sent += len(data)
		for {
			err := a.Request(2, i, data)
			if err == nil {
				break
			} else if !errors.Is(err, ErrOverloaded) {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
	}
	b.rec.wait("all of Raft, all inputs", func() bool {
		b.rec.mu.Lock()
		defer b.rec.mu.Unlock()
		return len(b.rec.raftGot) == 2*n && len(b.rec.inputs) == n
	})
	a.rec.wait("all answers", func() bool { a.rec.mu.Lock(); defer a.rec.mu.Unlock(); return len(a.rec.answers) == n })
	b.rec.wait("all requests", func() bool { b.rec.mu.Lock(); defer b.rec.mu.Unlock(); return len(b.rec.requests) == n })
	a.rec.mu.Lock()
	defer a.rec.mu.Unlock()
	b.rec.mu.Lock()
	defer b.rec.mu.Unlock()
	for i := range uint64(n) {
		if m := b.rec.raftGot[2*i]; m.M.GetCommit() != i || m.Shard != 1 || m.M.GetType() != raftpb.MsgHeartbeat {
			t.Fatalf("message %d is %v", i, m)
		}
		if m := b.rec.raftGot[2*i+1]; m.M.GetIndex() != i || len(m.M.GetEntries()[0].GetData()) != int(i)*300 {
			t.Fatalf("append %d is of index %d", i, m.M.GetIndex())
		}
		if want := fmt.Sprintf("1/%d/3/%d", i, i); b.rec.inputs[i] != want {
			t.Fatalf("input %d is %s", i, b.rec.inputs[i])
		}
		if b.rec.requests[i] != i || a.rec.answers[i] != i {
			t.Fatalf("request %d is %d, answer %d", i, b.rec.requests[i], a.rec.answers[i])
		}
	}
	if a.rec.answerBytes != sent {
		t.Errorf("%d bytes of answers, want %d", a.rec.answerBytes, sent)
	}
	for _, e := range append(a.rec.events, b.rec.events...) {
		if !strings.HasPrefix(e, "up") {
			t.Errorf("a healthy link was told as broken: %s", e)
		}
	}
}

// TestRestart: a restarted peer is linked to again, its older links are gone, and its owner hears it in order.
func TestRestart(t *testing.T) {
	w := newWorld(t)
	a, b := w.start(hello(1, 1)), w.start(hello(2, 1))
	linkUp(a, b)
	a.rec.wait("up", func() bool { return a.rec.count("up 2.1") == 1 })
	_ = b.Close()
	a.rec.wait("down", func() bool { return a.rec.count("down 2") == 1 })
	if err := a.Request(2, 1, nil); !errors.Is(err, ErrUnlinked) {
		t.Errorf("a request to a node that is down: %v", err)
	}
	b = w.start(hello(2, 2)) // at another port
	begin := time.Now()
	linkUp(a, b)
	a.rec.wait("up again", func() bool { return a.rec.count("up 2.2") == 1 })
	if took := time.Since(begin); took > 20*time.Second {
		t.Errorf("to link again took %v", took)
	}
	if err := a.Request(2, 1, nil); err != nil {
		t.Error(err)
	}
	b.rec.wait("request", func() bool { b.rec.mu.Lock(); defer b.rec.mu.Unlock(); return len(b.rec.requests) == 1 })
}
