package remote

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
)

// world is a few nodes, each with a Router, on virtual time and one goroutine. Shards are models: who leads one takes
// batches, and commits them a little later, or loses them with its leadership; either way everybody sees the same. What a
// shard took is counted, and held against what the publishers were told.
type world struct {
	t      testing.TB
	rng    *rand.Rand
	now    time.Duration
	seq    int
	events []event
	nodes  []*node
	shards []*shard // by id - 1
	links  map[[2]uint64]*wireLink
	faults faults

	effects  map[string]int           // by event: how often its shard has committed it
	applied  map[string][]uint64      // by publisher and shard: its committed events
	unsure   map[string]bool          // events whose publisher was told that nothing is known
	verdicts map[actors.Outcome]int   // of batches
	reads    map[actors.Outcome]int   // of reads
	trace    func(string, ...any)     // may be nil
	waits    map[*actors.Batch]string // those that are not done
}

// faults are what goes wrong, as probabilities per step of the world.
type faults struct {
	elect, cut, overload, stop float64
	hide                       float64 // that a node does not know who leads
}

type event struct {
	at  time.Duration
	seq int
	do  func()
}

type wireLink struct {
	up    bool
	last  time.Duration // when the last frame arrives
	epoch int
}

type node struct {
	w      *world
	id     uint64
	router *Router
	local  *localRouter
	stops  bool
	table  map[uint64][2]uint64 // what it heard of leaders
	lasts  map[uint64]time.Duration
}

// shard is the model of a shard.
type shard struct {
	id        uint64
	leader    uint64
	term      uint64
	committed int
	producers map[string]*modelProducer
	queue     []*actors.Batch // at the leader, not committed
	tails     []*actors.Read  // that wait
	asks      []*actors.Batch // that wait for a reply
	full      bool            // takes nothing at the moment
	gaveUp    map[*actors.Batch]bool
}

type modelProducer struct{ epoch, link, watermark, committed uint64 }

var seedFlag = flag.Uint64("remote.seed", 0, "the only seed of TestRandom")

func newWorld(t testing.TB, seed uint64, nodes, shards int, f faults) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 7)), links: map[[2]uint64]*wireLink{}, faults: f, effects: map[string]int{}, applied: map[string][]uint64{},
		unsure: map[string]bool{}, verdicts: map[actors.Outcome]int{}, reads: map[actors.Outcome]int{}, waits: map[*actors.Batch]string{}}
	for i := range shards {
		w.shards = append(w.shards, &shard{id: uint64(i) + 1, producers: map[string]*modelProducer{}, gaveUp: map[*actors.Batch]bool{}})
	}
	for i := range nodes {
		n := &node{w: w, id: uint64(i) + 1, table: map[uint64][2]uint64{}, lasts: map[uint64]time.Duration{}}
		n.local = &localRouter{n}
		n.router = New(Options{Self: n.id, Boot: 1, Catalog: kinds, Local: n.local, Link: n, Leader: n.leader, Now: func() time.Duration { return w.now },
			Go: func(f func()) bool { w.after(w.some(3), f); return true }})
		w.nodes = append(w.nodes, n)
		var tick func()
		tick = func() { n.router.Tick(); w.after(10*time.Millisecond, tick) }
		w.after(w.some(10), tick)
	}
	for a := range nodes {
		for b := range nodes {
			w.links[[2]uint64{uint64(a) + 1, uint64(b) + 1}] = &wireLink{up: true}
		}
	}
	for _, s := range w.shards {
		w.elect(s, w.nodes[w.rng.IntN(nodes)].id)
	}
	return w
}

// some is a random time up to so many milliseconds.
func (w *world) some(ms int) time.Duration {
	return time.Duration(w.rng.Int64N(int64(ms)*1000)+1) * time.Microsecond
}

func (w *world) chance(p float64) bool { return w.rng.Float64() < p }

func (w *world) after(d time.Duration, do func()) {
	w.seq++
	e := event{w.now + d, w.seq, do}
	at, _ := slices.BinarySearchFunc(w.events, e, func(a, b event) int { return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.seq, b.seq)) })
	w.events = slices.Insert(w.events, at, e)
}

func (w *world) run(until time.Duration) {
	for len(w.events) > 0 && w.events[0].at <= until {
		e := w.events[0]
		w.events = w.events[1:]
		w.now = e.at
		e.do()
	}
	w.now = until
}

func (w *world) logf(format string, args ...any) {
	if w.trace != nil {
		w.trace("%v "+format, append([]any{w.now}, args...)...)
	}
}

// elect makes a node the leader of a shard, or none if it is 0. What the last one had not committed is committed all the
// same, or lost; nobody is told which.
func (w *world) elect(s *shard, node uint64) {
	w.logf("shard %d: leader %d, was %d", s.id, node, s.leader)
	queue, kept := s.queue, 0
	if len(queue) > 0 {
		kept = w.rng.IntN(len(queue) + 1)
	}
	s.queue = nil
	for i, b := range queue {
		if i < kept {
			w.commit(s, b)
		}
	}
	for _, p := range s.producers { // what the speculation knew is forgotten
		p.watermark, p.link = p.committed, p.committed
	}
	s.leader = 0
	for _, b := range append(queue, s.asks...) {
		b.Refused, b.Why, b.Results = actors.Unavailable, "the shard lost its leader", nil
		b.Done(b)
	}
	for _, r := range s.tails {
		r.Failed, r.Why = actors.Unavailable, "the shard lost its leader"
		r.Done(r)
	}
	s.asks, s.tails = nil, nil
	s.term++
	s.leader = node
	for _, n := range w.nodes {
		late := w.some(300)
		if w.chance(w.faults.hide) {
			late = w.some(5000)
		}
		term := s.term
		w.after(late, func() {
			if n.table[s.id][1] < term {
				n.table[s.id] = [2]uint64{node, term}
				n.router.Tick()
			}
		})
	}
}

// leader is what a node knows: of itself all, of others late.
func (n *node) leader(id uint64) (uint64, uint64) {
	s := n.w.shards[id-1]
	if s.leader == n.id {
		return n.id, s.term
	}
	t := n.table[id]
	if t[0] == n.id {
		return 0, 0
	}
	return t[0], t[1]
}

// commit lets the events of a batch have their effect.
func (w *world) commit(s *shard, b *actors.Batch) {
	for i := range b.Events {
		e := &b.Events[i]
		if b.Link != nil {
			p := s.producers[b.Link.Producer]
			if e.Sequence <= p.committed {
				continue // a duplicate
			}
			p.committed = e.Sequence
		}
		s.committed++
		w.effects[e.ID]++
		if w.effects[e.ID] > 1 {
			w.t.Fatalf("event %s has its effect %d times", e.ID, w.effects[e.ID])
		}
		w.applied[e.Source] = append(w.applied[e.Source], uint64(e.Time))
	}
}

// localRouter is the shards as the process of a node sees them.
type localRouter struct{ *node }

func (n *localRouter) Table() routing.Table { return routing.NewTable(4) }

func (n *localRouter) Publish(_ context.Context, id uint64, b *actors.Batch, wait bool) error {
	s := n.w.shards[id-1]
	switch {
	case n.stops:
		return routing.ErrStopping
	case !wait && s.leader == n.id && (s.full || len(s.queue) > 6 || n.w.chance(n.w.faults.overload)):
		return routing.ErrOverloaded
	}
	at := max(n.lasts[id], n.w.now+n.w.some(2)) // a queue
	n.lasts[id] = at
	n.w.after(at-n.w.now, func() { n.take(s, b) })
	return nil
}

// take is what a shard does with a batch, when it comes to it.
func (n *localRouter) take(s *shard, b *actors.Batch) {
	w := n.w
	b.Refused, b.Untaken, b.Results = actors.Folded, false, nil
	if s.leader != n.id {
		b.Refused, b.Untaken, b.Why = actors.Unavailable, true, "this node does not lead the shard"
		b.Done(b)
		return
	}
	if l := b.Link; l != nil {
		p := s.producers[l.Producer]
		if p == nil {
			p = &modelProducer{}
			s.producers[l.Producer] = p
		}
		b.Watermark, b.Epoch = p.watermark, p.epoch
		switch {
		case l.Epoch < p.epoch:
			b.Refused = actors.Fenced
		case l.Epoch == p.epoch && (l.Previous == 0 || l.Previous != p.link), l.Epoch > p.epoch && l.Previous != 0:
			b.Refused = actors.Gap
		}
		if b.Refused != actors.Folded {
			w.logf("shard %d at node %d: %v of %+v, has %+v", s.id, n.id, b.Refused, *l, *p)
			b.Done(b)
			return
		}
		p.epoch, p.link = l.Epoch, b.Events[len(b.Events)-1].Sequence
		p.watermark = max(p.watermark, p.link)
	}
	s.accept(w, b)
}

// accept takes a batch, and commits it soon.
func (s *shard) accept(w *world, b *actors.Batch) {
	term := s.term
	s.queue = append(s.queue, b)
	w.after(w.some(8), func() {
		if s.term != term {
			return // it was told of
		}
		for i, q := range s.queue {
			if q == b {
				for _, q := range s.queue[:i+1] { // all before it too
					s.land(w, q)
				}
				s.queue = s.queue[i+1:]
				return
			}
		}
	})
}

func (s *shard) land(w *world, b *actors.Batch) {
	w.commit(s, b)
	b.Results = make([]actors.Result, len(b.Events))
	for i := range b.Results {
		b.Results[i] = actors.Result{Seq: uint64(i) + 1, Position: entry.Position{Lineage: s.id, Index: uint64(s.committed)}}
	}
	for _, r := range s.tails {
		if r.Tail.Place.Index = uint64(s.committed); true {
			r.Done(r)
		}
	}
	s.tails = nil
	if b.Ask && !s.gaveUp[b] && w.chance(0.5) {
		s.asks = append(s.asks, b)
		term := s.term
		w.after(w.some(200), func() {
			if i := slices.Index(s.asks, b); i >= 0 && s.term == term {
				s.asks = slices.Delete(s.asks, i, i+1)
				b.Results[0].Reply = []byte("reply")
				b.Done(b)
			}
		})
		return
	}
	b.Done(b)
}

func (n *localRouter) GiveUp(id uint64, b *actors.Batch) {
	s := n.w.shards[id-1]
	n.w.after(n.w.some(2), func() {
		if i := slices.Index(s.asks, b); i >= 0 {
			s.asks = slices.Delete(s.asks, i, i+1)
			b.Done(b)
		}
		s.gaveUp[b] = true
	})
}

func (n *localRouter) Read(id uint64, r *actors.Read) error {
	s := n.w.shards[id-1]
	n.w.after(n.w.some(4), func() {
		switch {
		case s.leader != n.id:
			r.Failed, r.Why = actors.Unavailable, "no leader here"
		case r.Tail != nil && r.Tail.After >= uint64(s.committed):
			s.tails = append(s.tails, r)
			return
		case r.Tail != nil:
			r.Failed, r.Tail.Place.Index = actors.Folded, uint64(s.committed)
		default:
			r.Failed, r.Get.Seq = actors.Folded, uint64(s.committed)
		}
		r.Done(r)
	})
	return nil
}

func (n *localRouter) GiveUpRead(id uint64, r *actors.Read) {
	s := n.w.shards[id-1]
	n.w.after(n.w.some(2), func() {
		if i := slices.Index(s.tails, r); i >= 0 {
			s.tails = slices.Delete(s.tails, i, i+1)
			r.Failed, r.Why = actors.Unavailable, "the request was canceled"
			r.Done(r)
		}
	})
}

func (n *localRouter) Entries(context.Context, uint64, routing.Place, uint64, int) ([]*entry.Reader, routing.Place, error) {
	return nil, routing.Place{}, nil
}

func (n *localRouter) Settle(id uint64, in *actors.Settle) error {
	s := n.w.shards[id-1]
	n.w.after(n.w.some(4), func() {
		in.Failed, in.Untaken = actors.Folded, false
		if s.leader != n.id {
			in.Failed, in.Untaken = actors.Unavailable, true
		}
		if in.Failed == actors.Folded {
			n.w.effects["settle "+in.Key]++
			if n.w.effects["settle "+in.Key] > 1 {
				n.w.t.Fatalf("dead letter %s is settled twice", in.Key)
			}
		}
		in.Done(in)
	})
	return nil
}

var errDown = errors.New("no link")

// Request implements Link. A node has a link of its own to each other.
func (n *node) Request(to, id uint64, data []byte) error {
	if n.w.chance(n.w.faults.overload/4) && n.w.links[[2]uint64{n.id, to}].up {
		return routing.ErrOverloaded
	}
	return n.frame(to, func(at *node) { at.router.Serve(n.id, id, data) })
}

func (n *node) Answer(to, id uint64, data []byte) error {
	return n.frame(to, func(at *node) { at.router.Answered(n.id, id, data) })
}

func (n *node) frame(to uint64, deliver func(*node)) error {
	l := n.w.links[[2]uint64{n.id, to}]
	if !l.up {
		return errDown
	}
	at := max(l.last, n.w.now+n.w.some(4))
	l.last = at
	epoch := l.epoch
	n.w.after(at-n.w.now, func() {
		if l.epoch == epoch {
			deliver(n.w.nodes[to-1])
		}
	})
	return nil
}

// cut loses the link from a to b: of what is on its way a part arrives. Both sides hear of it, late.
func (w *world) cut(a, b uint64) {
	l := w.links[[2]uint64{a, b}]
	if !l.up {
		return
	}
	w.logf("link %d to %d is cut", a, b)
	l.up = false
	w.after(w.some(4), func() { l.epoch++ })
	heard := 0
	mend := func() {
		if heard++; heard == 2 {
			w.after(w.some(400), func() {
				l.up, l.last = true, 0
				w.nodes[b-1].router.Lost(a) // what a answered meanwhile is lost
				w.nodes[a-1].router.Tick()
			})
		}
	}
	w.after(w.some(300), func() { w.nodes[a-1].router.Lost(b); mend() })
	w.after(w.some(300), func() { w.nodes[b-1].router.Lost(a); mend() })
}

// torment lets something go wrong now and then, until it ends.
func (w *world) torment(end time.Duration) {
	if w.now > end {
		return
	}
	f := w.faults
	if w.chance(f.elect) {
		s := w.shards[w.rng.IntN(len(w.shards))]
		w.elect(s, 0)
		w.after(w.some(1500), func() {
			if s.leader == 0 {
				w.elect(s, w.nodes[w.rng.IntN(len(w.nodes))].id)
			}
		})
	}
	if w.chance(f.cut) {
		a, b := w.rng.IntN(len(w.nodes)), w.rng.IntN(len(w.nodes))
		if a != b {
			w.cut(uint64(a)+1, uint64(b)+1)
		}
	}
	if w.chance(f.overload) {
		s := w.shards[w.rng.IntN(len(w.shards))]
		s.full = true
		w.after(w.some(200), func() { s.full = false })
	}
	if w.chance(f.stop) {
		n := w.nodes[w.rng.IntN(len(w.nodes))]
		n.stops = true
		w.after(w.some(1000), func() { n.stops = false })
	}
	w.after(w.some(20), func() { w.torment(end) })
}

// publish hands a batch in at a node and sees to it that it is done once.
func (w *world) publish(n *node, shard uint64, name string, b *actors.Batch, wait bool, then func(*actors.Batch)) {
	w.waits[b] = name
	b.Done = func(b *actors.Batch) {
		if w.waits[b] == "" {
			w.t.Fatalf("%s is done twice", name)
		}
		delete(w.waits, b)
		w.judge(name, b)
		then(b)
	}
	if err := n.router.Publish(w.t.Context(), shard, b, wait); err != nil {
		delete(w.waits, b)
		b.Refused, b.Why = actors.Overloaded, err.Error()
		if errors.Is(err, routing.ErrStopping) {
			b.Refused = actors.Stopping
		}
		w.judge(name, b)
		w.after(0, func() { then(b) })
	}
}

// judge holds what a publisher is told against what the shard took.
func (w *world) judge(name string, b *actors.Batch) {
	w.verdicts[b.Refused]++
	w.logf("%s: %v %s", name, b.Refused, b.Why)
	for i := range b.Events {
		e := &b.Events[i]
		switch got := w.effects[e.ID]; b.Refused {
		case actors.Folded:
			if got != 1 {
				w.t.Fatalf("%s: event %s is acknowledged and has its effect %d times", name, e.ID, got)
			}
		case actors.NotLeader, actors.NoLeader, actors.Overloaded, actors.Stopping, actors.DiskFull, actors.Damaged:
			if got != 0 && b.Link == nil {
				w.t.Fatalf("%s: event %s was told to be %v (%s), and has its effect", name, e.ID, b.Refused, b.Why)
			}
			w.unsure["not "+e.ID] = b.Link == nil
		default:
			w.unsure[e.ID] = true
		}
	}
}

// finish lets everything come to its end, and looks at what is left.
func (w *world) finish() {
	for _, s := range w.shards {
		s.full = false
		if s.leader == 0 {
			w.elect(s, 1)
		}
	}
	for _, n := range w.nodes {
		n.stops = false
	}
	w.faults = faults{}
	w.run(w.now + 20*time.Second) // beyond all patience
	for b, name := range w.waits {
		w.t.Errorf("%s is never done: %+v", name, b.Link)
	}
	for id, never := range w.unsure {
		if name, ok := cutPrefix(id, "not "); ok && never && w.effects[name] != 0 {
			w.t.Errorf("event %s was told not to be taken, and has its effect", name)
		}
	}
	for _, n := range w.nodes {
		c := n.router.calls
		for node, bytes := range c.under {
			if bytes != 0 {
				w.t.Errorf("node %d counts %d bytes under way to node %d", n.id, bytes, node)
			}
		}
		if s := n.router.Stats(); s.UnderWay != 0 || s.HeldUp != 0 || c.held != 0 || len(n.router.waiting) != 0 || len(n.router.server.open) != 0 {
			w.t.Errorf("node %d keeps %d calls under way, %d held up (%d bytes), %d that may be given up and %d of others", n.id, s.UnderWay, s.HeldUp, c.held,
				len(n.router.waiting), len(n.router.server.open))
		}
	}
}

func cutPrefix(s, prefix string) (string, bool) {
	if len(s) > len(prefix) && s[:len(prefix)] == prefix {
		return s[len(prefix):], true
	}
	return s, false
}

// stream is a producer session at one node to one shard.
type stream struct {
	w         *world
	n         *node
	shard     uint64
	name      string
	epoch     uint64
	next      uint64 // sequence of the next new event
	sent      uint64 // last sequence sent in this epoch
	acked     uint64 // everything up to here
	out       int    // batches without an outcome
	broken    bool
	breaks    int
	gaps      int
	surprises int // gaps that nothing before them in the epoch explains
	last      uint64
	stop      time.Duration
}

func (s *stream) event(sequence uint64) actors.Event {
	probe, _ := kinds.Kind("probe")
	typ, _ := probe.Event("Append")
	return actors.Event{Kind: probe, Type: typ, Key: s.name, ID: fmt.Sprintf("%s/%d", s.name, sequence), Source: s.name, Sequence: sequence, Time: int64(sequence), Message: typ.New()}
}

// step sends a batch, or begins the next epoch behind a break.
func (s *stream) step() {
	w := s.w
	if w.now > s.stop && s.acked+1 == s.next {
		return
	}
	defer w.after(w.some(6), s.step)
	if s.broken {
		if s.out > 0 {
			return
		}
		s.broken, s.sent = false, 0
		s.epoch++
		w.logf("%s: epoch %d from %d", s.name, s.epoch, s.acked+1)
		s.last = s.acked
	}
	if s.out >= 8 {
		return
	}
	first := s.last + 1
	n := uint64(w.rng.IntN(3)) + 1
	if w.now > s.stop {
		if n = min(n, s.next-min(first, s.next)); n == 0 {
			return
		}
	}
	b := &actors.Batch{Link: &actors.Link{Producer: s.name, Epoch: s.epoch, Previous: s.sent}}
	for i := range n {
		b.Events = append(b.Events, s.event(first+i))
	}
	last := first + n - 1
	s.last, s.sent, s.next = last, last, max(s.next, last+1)
	s.out++
	epoch := s.epoch
	w.publish(s.n, s.shard, fmt.Sprintf("%s epoch %d seq %d-%d", s.name, epoch, first, last), b, true, func(b *actors.Batch) {
		s.out--
		if b.Refused == actors.Gap {
			s.gaps++
			if !s.broken {
				s.surprises++
			}
		}
		if b.Refused != actors.Folded {
			if !s.broken {
				s.breaks++
			}
			s.broken = true
			return
		}
		if !s.broken {
			s.acked = max(s.acked, last)
		}
	})
}

func (w *world) stream(i int, end time.Duration) *stream {
	s := &stream{w: w, n: w.nodes[w.rng.IntN(len(w.nodes))], shard: uint64(w.rng.IntN(len(w.shards))) + 1, name: fmt.Sprintf("stream-%d", i), epoch: 1, next: 1, stop: end}
	w.after(w.some(20), s.step)
	return s
}

// single publishes events without a session, one after the other, and asks and reads and settles.
func (w *world) single(i int, end time.Duration) {
	n, shard, count := w.nodes[w.rng.IntN(len(w.nodes))], uint64(w.rng.IntN(len(w.shards)))+1, 0
	name := fmt.Sprintf("single-%d", i)
	s := &stream{w: w, name: name}
	var step func()
	step = func() {
		if w.now > end {
			return
		}
		w.after(w.some(8), step)
		count++
		what := fmt.Sprintf("%s number %d", name, count)
		switch w.rng.IntN(6) {
		case 0:
			b := &actors.Batch{Ask: true, Events: []actors.Event{s.event(uint64(count))}}
			b.Events[0].Source = "" // no order
			w.publish(n, shard, what, b, false, func(*actors.Batch) {})
			if w.chance(0.5) {
				w.after(w.some(100), func() {
					if w.waits[b] != "" {
						n.router.GiveUp(shard, b)
					}
				})
			}
		case 1:
			w.read(n, shard, &actors.Read{Get: &actors.Get{Kind: s.event(1).Kind, Key: "k"}}, what)
		case 2:
			w.read(n, shard, &actors.Read{Tail: &actors.Tail{After: uint64(w.shards[shard-1].committed)}}, what)
		case 3:
			done := 0
			in := &actors.Settle{Kind: "probe", Key: what, Seq: 1, Done: func(in *actors.Settle) {
				if done++; done > 1 {
					w.t.Fatalf("%s: settled twice", what)
				}
				if got := w.effects["settle "+in.Key]; in.Failed == actors.Folded && got != 1 {
					w.t.Fatalf("%s: told to be settled, and was %d times", what, got)
				}
			}}
			_ = n.router.Settle(shard, in)
		default:
			w.publish(n, shard, what, &actors.Batch{Events: []actors.Event{s.event(uint64(count))}}, w.chance(0.5), func(*actors.Batch) {})
		}
	}
	w.after(w.some(20), step)
}

func (w *world) read(n *node, shard uint64, r *actors.Read, what string) {
	begun := w.shards[shard-1].committed
	waits := true
	r.Done = func(r *actors.Read) {
		if !waits {
			w.t.Fatalf("%s is answered twice", what)
		}
		waits = false
		w.reads[r.Failed]++
		if r.Failed == actors.Folded && r.Get != nil && r.Get.Seq < uint64(begun) {
			w.t.Fatalf("%s: sees %d, committed were %d when it began", what, r.Get.Seq, begun)
		}
	}
	if n.router.Read(shard, r) != nil {
		waits = false
	}
	if r.Tail != nil {
		w.after(w.some(3000), func() {
			if waits {
				n.router.GiveUpRead(shard, r)
			}
			w.after(8*time.Second, func() {
				if waits {
					w.t.Errorf("%s was given up and is never answered", what)
				}
			})
		})
	}
}
