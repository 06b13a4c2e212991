package remote

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// desk is a Router whose link is a list: the test answers.
type desk struct {
	*Router
	leads   uint64 // by this node
	term    uint64
	now     time.Duration
	sent    []frame
	answers []frame
	err     error  // of the link
	down    uint64 // node that has none
	local   *deskLocal
}

type frame struct {
	node, id uint64
	data     []byte
}

func (d *desk) Request(node, id uint64, data []byte) error {
	if d.err != nil {
		return d.err
	}
	if node == d.down {
		return errDown
	}
	d.sent = append(d.sent, frame{node, id, data})
	return nil
}

func (d *desk) Answer(node, id uint64, data []byte) error {
	if len(data) > MaxRequest {
		return routing.ErrOverloaded
	}
	d.answers = append(d.answers, frame{node, id, data})
	return nil
}

// deskLocal is the shards of this process.
type deskLocal struct {
	batches []*actors.Batch
	reads   []*actors.Read
	err     error
}

func (l *deskLocal) Table() routing.Table { return routing.NewTable(4) }
func (l *deskLocal) Publish(_ context.Context, _ uint64, b *actors.Batch, _ bool) error {
	if l.err == nil {
		l.batches = append(l.batches, b)
	}
	return l.err
}
func (l *deskLocal) GiveUp(uint64, *actors.Batch) {}
func (l *deskLocal) Read(_ uint64, r *actors.Read) error {
	if l.err == nil {
		l.reads = append(l.reads, r)
	}
	return l.err
}
func (l *deskLocal) GiveUpRead(uint64, *actors.Read) {}
func (l *deskLocal) Settle(uint64, *actors.Settle) error {
	return l.err
}
func (l *deskLocal) Entries(_ context.Context, _ uint64, after routing.Place, _ uint64, _ int) ([]*entry.Reader, routing.Place, error) {
	return nil, after, l.err
}

func newDesk() *desk {
	d := &desk{leads: 2, local: &deskLocal{}}
	d.Router = New(Options{Self: 1, Boot: 9, Catalog: kinds, Local: d.local, Link: d, Leader: func(uint64) (uint64, uint64) { return d.leads, d.term },
		Now: func() time.Duration { return d.now }, Go: func(f func()) bool { f(); return true }})
	return d
}

// publish hands a batch in; the result is nil until it is done.
func (d *desk) publish(t *testing.T, n int, wait bool) **actors.Batch {
	t.Helper()
	var done *actors.Batch
	b := batchOf(n)
	b.Done = func(b *actors.Batch) {
		if done != nil {
			t.Fatal("done twice")
		}
		done = b
	}
	if err := d.Publish(t.Context(), 3, b, wait); err != nil {
		t.Fatal(err)
	}
	return &done
}

// take is what was sent since the last time.
func (d *desk) take(t *testing.T, want int) []frame {
	t.Helper()
	sent := d.sent
	if d.sent = nil; len(sent) != want {
		t.Fatalf("%d requests were sent, want %d", len(sent), want)
	}
	return sent
}

func (f frame) order(t *testing.T) uint64 {
	t.Helper()
	r, err := decodeRequest(kinds, f.data)
	if err != nil {
		t.Fatal(err)
	}
	return r.order
}

func taken(n int) []byte {
	b := batchOf(n)
	b.Results = make([]actors.Result, n)
	return appendPublished(nil, b)
}

func (d *desk) pass(by time.Duration) {
	for end := d.now + by; d.now < end; d.Tick() {
		d.now += 10 * time.Millisecond
	}
}

// TestHint: a batch that came to the wrong node goes to the one that is named, with what was sent behind it, in order and
// under a new order; and so does what follows, until the table knows better.
func TestHint(t *testing.T) {
	d := newDesk()
	first, second := d.publish(t, 1, true), d.publish(t, 2, true)
	sent := d.take(t, 2)
	d.Answered(2, sent[0].id, notLeaderAnswer(3, 5))
	third := d.publish(t, 3, true)
	d.take(t, 0) // nothing overtakes the second, which may be taken yet
	d.Answered(2, sent[1].id, behindAnswer(sent[0].order(t)))
	again := d.take(t, 3)
	for i, f := range again {
		r, err := decodeRequest(kinds, f.data)
		if err != nil || f.node != 3 || len(r.batch.Events) != i+1 || r.order <= sent[0].order(t) {
			t.Errorf("number %d to node %d: %d events under order %d, %v", i, f.node, len(r.batch.Events), r.order, err)
		}
		d.Answered(3, f.id, taken(i+1))
	}
	for i, b := range []**actors.Batch{first, second, third} {
		if *b == nil || (*b).Refused != actors.Folded || len((*b).Results) != i+1 {
			t.Errorf("batch %d: %+v", i, *b)
		}
	}
	d.publish(t, 1, true)
	if f := d.take(t, 1)[0]; f.node != 3 {
		t.Errorf("the hint is forgotten: sent to node %d", f.node)
	} else {
		d.Answered(3, f.id, taken(1))
	}
	d.leads, d.term = 4, 6
	last := d.publish(t, 1, true)
	f := d.take(t, 1)[0]
	if f.node != 4 {
		t.Errorf("the table is not believed: sent to node %d", f.node)
	}
	d.Answered(2, sent[0].id, taken(1)) // too late, and for nobody
	d.Answered(3, f.id, taken(1))       // by one who was not asked
	if n := d.Stats().Stray; n != 2 || *last != nil {
		t.Errorf("%d stray answers, %+v", n, *last)
	}
}

// TestNamedItself: a node may hear from another one that it leads a shard itself, late, when it does. It believes only its own table in that: when
// the shard takes nothing more, because another node is to lead it, what comes waits for that one.
func TestNamedItself(t *testing.T) {
	d := newDesk()
	d.publish(t, 1, true)
	late := d.take(t, 1)[0]
	d.leads, d.term = 1, 7
	d.Answered(2, late.id, notLeaderAnswer(1, 7))
	if len(d.local.batches) != 1 {
		t.Fatalf("%d batches came to the shard here, want 1", len(d.local.batches))
	}
	d.local.batches[0].Done(d.local.batches[0])
	d.leads, d.term = 0, 0
	d.publish(t, 2, true)
	d.pass(100 * time.Millisecond)
	if len(d.local.batches) != 1 {
		t.Error("a shard that is handed over is given events")
	}
	d.leads, d.term = 3, 8
	d.pass(100 * time.Millisecond)
	if f := d.take(t, 1)[0]; f.node != 3 {
		t.Errorf("sent to node %d", f.node)
	}

	d = newDesk() // and when it is told early, it waits until it leads
	d.publish(t, 1, true)
	d.Answered(2, d.take(t, 1)[0].id, notLeaderAnswer(1, 7))
	d.pass(100 * time.Millisecond)
	if d.take(t, 0); len(d.local.batches) != 0 {
		t.Error("a shard that is not led here yet is given events")
	}
	d.leads, d.term = 1, 7
	d.pass(100 * time.Millisecond)
	if len(d.local.batches) != 1 {
		t.Errorf("%d batches came to the shard here, want 1", len(d.local.batches))
	}
}

// TestDeadHint: a leader that was named and cannot be reached, or whose link is lost, is forgotten. The table may be of an older
// term than what was heard, and yet right again: else a node that died would be asked until the call is given up, and by every
// call that follows.
func TestDeadHint(t *testing.T) {
	for _, lost := range []bool{false, true} {
		d := newDesk()
		d.term = 5
		done := d.publish(t, 1, true)
		if !lost {
			d.down = 3
		}
		d.Answered(2, d.take(t, 1)[0].id, notLeaderAnswer(3, 6))
		if lost {
			f := d.take(t, 1)[0]
			if f.node != 3 {
				t.Fatalf("the hint is not followed: sent to node %d", f.node)
			}
			d.Answered(3, f.id, taken(1))
			d.Lost(3)
			done = d.publish(t, 1, true)
		}
		d.pass(200 * time.Millisecond) // of the three seconds that a call waits for a leader
		f := d.take(t, 1)[0]
		if f.node != 2 {
			t.Fatalf("lost %t: sent to node %d, and only node 2 can be reached", lost, f.node)
		}
		d.Answered(2, f.id, taken(1))
		if b := *done; b == nil || b.Refused != actors.Folded {
			t.Errorf("lost %t: %+v", lost, b)
		}
		d.publish(t, 1, true)
		if f := d.take(t, 1)[0]; f.node != 2 {
			t.Errorf("lost %t: what follows is sent to node %d", lost, f.node)
		}
	}
}

// TestMoves: what is sent while the last ones are not answered by an earlier leader waits for that.
func TestMoves(t *testing.T) {
	d := newDesk()
	d.publish(t, 1, true)
	old := d.take(t, 1)[0]
	d.leads, d.term = 3, 7
	done := d.publish(t, 2, true)
	d.pass(time.Second)
	d.take(t, 0)
	d.Answered(2, old.id, taken(1))
	if f := d.take(t, 1)[0]; f.node != 3 {
		t.Errorf("sent to node %d", f.node)
	}
	if *done != nil {
		t.Error("done too early")
	}
}

// TestLost: what is under way when a link is lost may have been taken. It is told, and not sent again; a read is.
func TestLost(t *testing.T) {
	d := newDesk()
	done := d.publish(t, 1, true)
	var read *actors.Read
	if err := d.Read(3, &actors.Read{Get: &actors.Get{Kind: batchOf(1).Events[0].Kind, Key: "k"}, Done: func(r *actors.Read) { read = r }}); err != nil {
		t.Fatal(err)
	}
	d.take(t, 2)
	d.leads = 3
	d.Lost(2)
	if b := *done; b == nil || b.Refused != actors.Unavailable ||
		b.Why != "the connection to node 2 was lost; the request may or may not have been applied" {
		t.Fatalf("%+v", b)
	}
	d.pass(100 * time.Millisecond)
	f := d.take(t, 1)[0]
	if f.node != 3 {
		t.Errorf("the read is sent to node %d", f.node)
	}
	d.Answered(3, f.id, appendReadAnswer(nil, &actors.Read{Get: &actors.Get{Seq: 8}}))
	if read == nil || read.Failed != actors.Folded || read.Get.Seq != 8 {
		t.Errorf("%+v", read)
	}
	if s := d.Stats(); s.Failed[actors.Unavailable] != 1 || s.UnderWay != 0 || s.Forwarded != 3 || s.Resent != 1 || s.Bytes == 0 {
		t.Errorf("%+v", s)
	}
}

// TestNobodyLeads: a request waits for a leader, but not for ever, and then says that nothing of it was taken.
func TestNobodyLeads(t *testing.T) {
	d := newDesk()
	d.leads = 0
	early := d.publish(t, 1, true)
	d.pass(2 * time.Second)
	late := d.publish(t, 1, false)
	if *early != nil {
		t.Fatal("it did not wait")
	}
	d.pass(1100 * time.Millisecond)
	if b := *early; b == nil || b.Refused != actors.NoLeader ||
		!strings.Contains(b.Why, "cannot reach a leader of shard 3") || b.Results != nil {
		t.Fatalf("%+v", b)
	}
	d.leads = 2
	d.Tick()
	d.Answered(2, d.take(t, 1)[0].id, taken(1))
	if b := *late; b == nil || b.Refused != actors.Folded {
		t.Errorf("%+v", b)
	}
	// A table that names a node without a link is no better.
	d.err = errDown
	down := d.publish(t, 1, true)
	d.pass(4 * time.Second)
	if b := *down; b == nil || b.Refused != actors.NoLeader || !strings.Contains(b.Why, "node 2 is not connected") {
		t.Errorf("%+v", b)
	}
	d.err = nil
	// Nor are two that name each other.
	round := d.publish(t, 1, true)
	for i := 0; *round == nil; i++ {
		if i > 1000 {
			t.Fatal("it goes round for ever")
		}
		for _, f := range d.sent {
			d.sent = nil
			d.Answered(f.node, f.id, notLeaderAnswer(5-f.node, 0))
		}
		d.pass(10 * time.Millisecond)
	}
	if b := *round; b.Refused != actors.NotLeader || !strings.Contains(b.Why, "redirects to node") {
		t.Errorf("%+v", b)
	}
	// A node that stops has not taken anything.
	d.leads = 2
	stops := d.publish(t, 1, true)
	for *stops == nil {
		for _, f := range d.sent {
			d.sent = nil
			d.Answered(f.node, f.id, refusedAnswer(routing.ErrStopping))
		}
		d.pass(10 * time.Millisecond)
	}
	if b := *stops; b.Refused != actors.Stopping {
		t.Errorf("%+v", b)
	}
}

// TestNoRoom: who waits is held up until the shard has room, in order; who does not is told.
func TestNoRoom(t *testing.T) {
	d := newDesk()
	waits, refused, behind := d.publish(t, 1, true), d.publish(t, 2, false), d.publish(t, 3, true)
	sent := d.take(t, 3)
	d.Answered(2, sent[0].id, refusedAnswer(routing.ErrOverloaded))
	d.Answered(2, sent[1].id, refusedAnswer(routing.ErrOverloaded))
	if b := *refused; b == nil || b.Refused != actors.Overloaded {
		t.Fatalf("%+v", b)
	}
	d.Answered(2, sent[2].id, behindAnswer(sent[0].order(t)))
	d.take(t, 0) // it pauses
	for range 500 {
		d.pass(10 * time.Millisecond)
		for _, f := range d.sent {
			d.sent = nil
			d.Answered(2, f.id, refusedAnswer(routing.ErrOverloaded))
			if r, err := decodeRequest(kinds, f.data); err != nil || len(r.batch.Events) == 2 {
				t.Fatalf("what was told to be refused is sent again, %v", err)
			}
		}
	}
	if *waits != nil || *behind != nil {
		t.Fatal("five seconds without room are no reason to fail")
	}
	d.pass(time.Second)
	again := d.take(t, 2)
	d.Answered(2, again[0].id, taken(1))
	d.Answered(2, again[1].id, taken(3))
	if *waits == nil || *behind == nil || (*waits).Refused != actors.Folded {
		t.Error("not done")
	}
	for err, want := range map[error]actors.Outcome{routing.ErrDiskFull: actors.DiskFull, routing.ErrDamaged: actors.Damaged} {
		b := d.publish(t, 1, true)
		d.Answered(2, d.take(t, 1)[0].id, refusedAnswer(err))
		if *b == nil || (*b).Refused != want || !strings.Contains((*b).Why, "node 2") {
			t.Errorf("%v: %+v", err, *b)
		}
	}
}

// TestBackpressure: only so many bytes are under way. Who waits goes on when there is room, or when its context ends; then
// nothing has happened.
func TestBackpressure(t *testing.T) {
	d := newDesk()
	large := func() *actors.Batch {
		b := batchOf(1)
		b.Events[0].Payload = make([]byte, 6<<20)
		b.Done = func(*actors.Batch) {}
		return b
	}
	for range 2 {
		if err := d.Publish(t.Context(), 3, large(), true); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Publish(t.Context(), 3, large(), false); !errors.Is(err, routing.ErrOverloaded) {
		t.Fatalf("%v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if err := d.Publish(ctx, 3, large(), true); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%v", err)
	}
	sent := d.take(t, 2)
	waited := make(chan error)
	go func() { waited <- d.Publish(t.Context(), 3, large(), true) }()
	select {
	case err := <-waited:
		t.Fatalf("it did not wait: %v", err)
	case <-time.After(20 * time.Millisecond):
	}
	d.Answered(2, sent[0].id, taken(1))
	if err := <-waited; err != nil {
		t.Fatal(err)
	}
	d.take(t, 1)
	go func() { waited <- d.Publish(t.Context(), 3, large(), true) }()
	time.Sleep(10 * time.Millisecond)
	d.Stop()
	if err := <-waited; !errors.Is(err, routing.ErrStopping) {
		t.Errorf("%v", err)
	}
}

// TestHeldUpBytes: what waits for a leader is bounded too.
func TestHeldUpBytes(t *testing.T) {
	d := newDesk()
	d.leads = 0
	held := 0
	for ; ; held++ {
		b := batchOf(1)
		b.Events[0].Payload = make([]byte, 100<<10)
		b.Done = func(*actors.Batch) {}
		if err := d.Publish(t.Context(), 3, b, false); err != nil {
			if !errors.Is(err, routing.ErrOverloaded) {
				t.Fatal(err)
			}
			break
		}
	}
	if held < 5 || held > 11 {
		t.Errorf("%d batches of 100 KiB are held up", held)
	}
}

// TestContextEnds: a batch that is held up for somebody who went away is not sent any more.
func TestContextEnds(t *testing.T) {
	d := newDesk()
	d.leads = 0
	ctx, cancel := context.WithCancel(t.Context())
	var done *actors.Batch
	b := batchOf(1)
	b.Done = func(b *actors.Batch) { done = b }
	if err := d.Publish(ctx, 3, b, true); err != nil {
		t.Fatal(err)
	}
	cancel()
	d.leads = 2
	d.Tick()
	d.take(t, 0)
	if done == nil || done.Refused != actors.Unavailable || !strings.Contains(done.Why, "caller canceled") {
		t.Errorf("%+v", done)
	}
}

// TestHere: a batch that was on its way elsewhere is handed to the shard of this process when that leads, and elsewhere
// again when it says that it does not.
func TestHere(t *testing.T) {
	d := newDesk()
	done := d.publish(t, 1, true)
	d.leads, d.term = 1, 9
	d.Answered(2, d.take(t, 1)[0].id, notLeaderAnswer(0, 0))
	d.pass(20 * time.Millisecond)
	if len(d.local.batches) != 1 {
		t.Fatalf("%d batches came to this process", len(d.local.batches))
	}
	direct := batchOf(1)
	direct.Done = func(*actors.Batch) {}
	if err := d.Publish(t.Context(), 3, direct, true); err != nil || len(d.local.batches) != 2 || d.local.batches[0].Events[0].Key != direct.Events[0].Key {
		t.Fatalf("%v, %d", err, len(d.local.batches)) // behind the first, by the lane
	}
	for _, b := range d.local.batches {
		b.Refused, b.Untaken = actors.Unavailable, true
		b.Done(b)
	}
	d.leads, d.term = 3, 10
	d.pass(50 * time.Millisecond)
	f := d.take(t, 2)[0]
	d.Answered(3, f.id, taken(1))
	if *done == nil || (*done).Refused != actors.Folded || (*done).Untaken {
		t.Errorf("%+v", *done)
	}
}

// TestSkewIsTold: what the leader's binary lacks is an outcome that says so.
func TestSkewIsTold(t *testing.T) {
	d := newDesk()
	done := d.publish(t, 1, true)
	kind := batchOf(1).Events[0].Kind
	d.Answered(2, d.take(t, 1)[0].id, skewAnswer(&Skew{Why: `unknown kind "probe"`, Kind: "probe"}))
	b := *done
	if b == nil || b.Refused != actors.LogicMissing || b.Lack == nil || *b.Lack != (actors.Lack{Kind: "probe", Version: kind.Version}) ||
		b.Why != `the shard leader, node 2, runs a different binary: unknown kind "probe"` {
		t.Errorf("%+v", b)
	}
}

// TestGarbled: an answer that cannot be read says nothing about what was taken.
func TestGarbled(t *testing.T) {
	d := newDesk()
	for _, data := range [][]byte{nil, {0xff}, taken(7), appendSettled(nil, &actors.Settle{}), {0x0a, 2, 0x3a, 9}} {
		done := d.publish(t, 1, true)
		d.Answered(2, d.take(t, 1)[0].id, data)
		if b := *done; b == nil || b.Refused != actors.Unavailable ||
			!strings.Contains(b.Why, "may or may not have been applied") || b.Results != nil {
			t.Errorf("%x: %+v", data, b)
		}
	}
}

// TestServer: requests that this node cannot take are sent back, and with them those behind, whatever comes to pass until
// they arrive.
func TestServer(t *testing.T) {
	d := newDesk()
	send := func(id, order, shard uint64, n int) reply {
		t.Helper()
		d.answers = nil
		d.Serve(2, id, appendRequest(nil, &request{order: order, shard: shard, batch: batchOf(n)}))
		if len(d.answers) == 0 {
			return reply{verdict: final}
		}
		a := d.answers[0]
		r, err := decodeReply(a.data)
		if err != nil || a.node != 2 || a.id != id {
			t.Fatalf("%+v, %v", a, err)
		}
		return r
	}
	d.leads, d.term = 3, 8
	if r := send(1, 10, 3, 1); r.verdict != notLeader || r.leader != 3 || r.term != 8 {
		t.Errorf("%+v", r)
	}
	d.leads = 1
	if r := send(2, 10, 3, 1); r.verdict != behind || r.order != 10 {
		t.Errorf("what is behind one that was sent back is taken: %+v", r)
	}
	if r := send(3, 10, 4, 1); r.verdict != final || len(d.local.batches) != 1 {
		t.Errorf("another shard is not taken: %+v", r)
	}
	if r := send(4, 11, 3, 1); r.verdict != final || len(d.local.batches) != 2 {
		t.Errorf("a new order is not taken: %+v", r)
	}
	for err, want := range map[error]error{routing.ErrOverloaded: routing.ErrOverloaded, routing.ErrStopping: routing.ErrStopping, routing.ErrDiskFull: routing.ErrDiskFull,
		routing.ErrDamaged: routing.ErrDamaged, context.Canceled: routing.ErrStopping} {
		d.local.err = err
		if r := send(5, 0, 2, 1); r.verdict != refused || !errors.Is(r.refusal, want) {
			t.Errorf("%v: %+v", err, r)
		}
	}
	if r := send(6, 12, 3, 1); r.verdict != refused {
		t.Errorf("%+v", r)
	}
	d.local.err = nil
	if r := send(7, 12, 3, 1); r.verdict != behind {
		t.Errorf("%+v", r)
	}
	// The shard says that it does not lead, whatever the table says.
	if r := send(8, 13, 3, 1); r.verdict != final {
		t.Fatalf("%+v", r)
	}
	d.answers = nil
	b := d.local.batches[len(d.local.batches)-1]
	b.Refused, b.Untaken = actors.Unavailable, true
	b.Done(b)
	if r, err := decodeReply(d.answers[0].data); err != nil || r.verdict != notLeader || r.leader != 0 {
		t.Errorf("%+v, %v", r, err)
	}
	if r := send(9, 13, 3, 1); r.verdict != behind {
		t.Errorf("%+v", r)
	}
	// But a shard that lost what it had taken says so, and nobody sends that again.
	send(10, 14, 3, 1)
	d.answers = nil
	b = d.local.batches[len(d.local.batches)-1]
	b.Refused, b.Why, b.Untaken = actors.Unavailable, "lost", false
	b.Done(b)
	if r, err := decodeReply(d.answers[0].data); err != nil || r.verdict != final {
		t.Errorf("%+v, %v", r, err)
	}
	if r := send(11, 15, 0, 1); r.verdict != skewed {
		t.Errorf("%+v", r)
	}
	if r := send(12, 16, 5, 1); r.verdict != notLeader { // it may have been split off a moment ago
		t.Errorf("%+v", r)
	}
	d.answers = nil
	d.Serve(2, 12, make([]byte, MaxRequest+1))
	if r, err := decodeReply(d.answers[0].data); err != nil || r.verdict != skewed {
		t.Errorf("%+v, %v", r, err)
	}
}

func TestOversizedAnswerFailsTheRead(t *testing.T) {
	d := newDesk()
	d.leads = 1
	asked := &actors.Read{Get: &actors.Get{Kind: kinds.Kinds()[0], Key: "a"}}
	d.Serve(2, 1, appendRequest(nil, &request{shard: 1, read: asked}))
	served := d.local.reads[0]
	served.Get.State = make([]byte, MaxRequest)
	if served.Done(served); len(d.answers) != 1 {
		t.Fatalf("%d answers, want 1", len(d.answers))
	}
	reply, err := decodeReply(d.answers[0].data)
	if err != nil || decodeReadAnswer(asked, reply.body) != nil || asked.Failed != actors.Overloaded {
		t.Errorf("%v, %v", asked.Failed, err)
	}
}

func TestForwardedEventMayUseAnAlias(t *testing.T) {
	b := batchOf(1)
	e := b.Events[0]
	renamed, _ := grains.NewCatalog(grains.Kind[*emptypb.Empty]{Name: e.Kind.Name, Version: 1,
		Aliases: map[string]proto.Message{e.Type.Name: &emptypb.Empty{}},
		Handlers: grains.Handlers[*emptypb.Empty]{
			grains.On(func(_ *grains.Turn, _, _ *emptypb.Empty) error { return nil }),
		}}.MustDefine())
	if _, err := decodeRequest(renamed, appendRequest(nil, &request{shard: 1, batch: b})); err != nil {
		t.Error(err)
	}
}

func TestLeaderLearnsThatABatchIsBulk(t *testing.T) {
	for _, wait := range []bool{true, false} {
		sender, leader := newDesk(), newDesk()
		leader.leads = 1
		sender.publish(t, 1, wait)
		leader.server.serve(2, 1, sender.take(t, 1)[0].data)
		if got := leader.local.batches[0].Bulk; got != wait {
			t.Errorf("wait %t: bulk is %t", wait, got)
		}
	}
}
