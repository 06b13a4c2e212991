package remote

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/retry"
)

// Limits of what is under way. They are bounds of memory and of waiting, not tuning knobs.
const (
	// maxUnder bytes of requests may be under way to one node.
	maxUnder = 16 << 20
	// maxHeld bytes may be held up in all, and maxHeldLane in one lane, because no leader is known or the shard has no room.
	maxHeld     = 16 << 20
	maxHeldLane = 1 << 20
	// maxLoose calls without a lane may be held up, and maxFlying calls be under way before more of those are taken.
	maxLoose  = 16 << 10
	maxFlying = 64 << 10
	// maxTries is how often one request is sent at most.
	maxTries = 64
	// hold is how long a request waits for its shard to have a leader again.
	hold = 3 * time.Second
	// long is how long a request is under way that comes back and was well until then.
	long = time.Second
	// patience is how long an answer may take before the request counts as lost. Where a link is, that is found out sooner.
	patience = 15 * time.Second
	// quickBounces are how often in a row a lane follows a hint at once; behind that it pauses first.
	quickBounces = 2
	// pauseLeast and pauseMost are how long a lane pauses before it tries again.
	pauseLeast = 10 * time.Millisecond
	pauseMost  = 200 * time.Millisecond
	// patienceLong is the same for those that may take long: replies that come later, and what is committed next.
	patienceLong = 10 * time.Minute
	// sweepEvery is how often requests without an answer are looked through.
	sweepEvery = 250 * time.Millisecond
)

// Call is a request to a shard, from when it is handed in until it is answered.
type Call struct {
	shard uint64
	// ordered calls go by the lane of their shard. repeatable ones change nothing. One that waits is held up while the shard
	// has no room. One of unknown length may take as long as it likes to be answered.
	ordered, repeatable, wait, unknownLength bool
	// ctx ends the wait of a call that is not under way.
	ctx context.Context
	// request is what is asked; data is its encoded form.
	request request
	data    []byte
	// local is set when the shard in this process has answered: then the request itself holds the outcome. restore gives the
	// request back its own Done.
	local   bool
	restore func()
	// entries takes the answer to a request for entries.
	entries chan entriesResult
	copied  bool // data was handed out before

	seq      uint64        // in which calls were handed in
	id, node uint64        // under way as this, to this node; node 0: held up
	sent     time.Duration // when it was sent
	since    time.Duration // since when it is held up for want of a leader
	retry    time.Duration // not before; of calls without a lane
	tries    int
	gaveUp   bool
	finished bool
	refusal  error // why it last came back

	// reply is the answer of the shard, if failure is Folded. Else failure says what became of the call, and why in words.
	reply   reply
	failure actors.Outcome
	why     string
}

func (c *Call) size() int { return len(c.data) + 256 }

// lane is the ordered calls to one shard.
type lane struct {
	order  uint64  // under which is sent
	node   uint64  // where those under way are
	flying int     // their number
	held   []*Call // by seq
	bytes  int     // of held
	// stopped: one came back, so that nothing is sent until no other is under way.
	stopped  bool
	full     bool // because the shard had no room
	progress bool // one was taken since
	retry    time.Duration
	pause    time.Duration
	bounces  int
}

// route is what was heard of the leader of a shard from those who were asked.
type route struct {
	hint, term uint64
	table      uint64 // what the table said then; when that changes, it knows better
}

// Send is a request to hand to a node, or to the shard itself where the node is this one; or the news that an earlier one
// is given up.
type Send struct {
	Call   *Call
	Node   uint64
	ID     uint64
	Order  uint64
	GiveUp bool
}

// Moves are what the tracker wants done, in order.
type Moves struct {
	// Sends to make.
	Sends []Send
	// Done calls to tell their owners of.
	Done []*Call
	// Room tells that bytes were given back.
	Room bool
}

// Reset empties the moves and keeps their memory.
func (m *Moves) Reset() {
	clear(m.Sends)
	clear(m.Done)
	*m = Moves{Sends: m.Sends[:0], Done: m.Done[:0]}
}

// CallStats are counters since the start.
type CallStats struct {
	// Forwarded requests and their bytes, those that were sent again, and answers that nobody waited for.
	Forwarded, Bytes, Resent, Stray uint64
	// Failed calls by what became of them; see [actors.Outcome].
	Failed [actors.Outcomes]uint64
	// UnderWay are the calls that are sent and not answered, HeldUp those that are not sent.
	UnderWay, HeldUp int
}

// Calls tracks the requests of one node under way to others. It is a pure machine: calls, answers and the time go in,
// what is to be sent and who is to be told come out. Time is a duration since any moment.
type Calls struct {
	self   uint64
	leader func(shard uint64) (node, term uint64)

	seq, id, order uint64
	lanes          map[uint64]*lane
	routes         map[uint64]*route
	flying         map[uint64]*Call
	loose          []*Call // held up, without a lane
	under          map[uint64]int
	held           int
	heldLanes      map[uint64]bool
	swept          time.Duration
	stats          CallStats
}

// NewCalls returns a tracker. leader is the table of who leads, see [Options]; boot a number that this node never had before,
// so that no answer to an earlier run of it is taken for one to this.
func NewCalls(self, boot uint64, leader func(shard uint64) (node, term uint64)) *Calls {
	return &Calls{self: self, leader: leader, id: boot << 32, order: boot << 32, lanes: map[uint64]*lane{}, routes: map[uint64]*route{},
		flying: map[uint64]*Call{}, under: map[uint64]int{}, heldLanes: map[uint64]bool{}}
}

// Stats are the counters.
func (c *Calls) Stats() CallStats {
	s := c.stats
	s.UnderWay, s.HeldUp = len(c.flying), len(c.loose)
	for shard := range c.heldLanes {
		s.HeldUp += len(c.lanes[shard].held)
	}
	return s
}

// target is the node to ask for a shard; 0 if none is known.
func (c *Calls) target(shard uint64) uint64 {
	node, term := c.leader(shard)
	if r := c.routes[shard]; r != nil {
		switch {
		case r.hint == c.self && term <= r.term && node != c.self:
			return 0 // the table here says so itself when the shard takes events; it takes none yet, or is handed over
		case r.hint != c.self && (term < r.term || term == r.term && node == r.table):
			return r.hint
		}
		delete(c.routes, shard)
	}
	return node
}

// learn notes what a node that does not lead said of who does.
func (c *Calls) learn(shard, from, leader, term uint64) {
	r := c.routes[shard]
	switch {
	case leader != 0 && leader != from:
		if r != nil && term < r.term && r.hint != from {
			return // an older story
		}
		table, _ := c.leader(shard)
		c.routes[shard] = &route{hint: leader, term: term, table: table}
	case r != nil && r.hint == from:
		delete(c.routes, shard)
	}
}

// forget drops what was heard of shards that a node leads: it cannot be reached, and the table may know better by now.
func (c *Calls) forget(node uint64) {
	for shard, r := range c.routes {
		if r.hint == node {
			delete(c.routes, shard)
		}
	}
}

func (c *Calls) lane(shard uint64) *lane {
	l := c.lanes[shard]
	if l == nil {
		c.order++
		l = &lane{order: c.order}
		c.lanes[shard] = l
	}
	return l
}

// Direct tells whether a batch may be handed to the shard in this process without a call: the shard is led here, and no
// batch that came before is still on its way.
func (c *Calls) Direct(shard uint64) bool {
	if c.target(shard) != c.self {
		return false
	}
	l := c.lanes[shard]
	return l == nil || l.flying == 0 && len(l.held) == 0
}

// Room tells whether another ordered call of a size may be handed in.
func (c *Calls) Room(shard uint64, size int) bool {
	l := c.lanes[shard]
	node := c.target(shard)
	if node == 0 || l != nil && (len(l.held) > 0 || l.stopped || l.flying > 0 && l.node != node) {
		return l == nil || l.bytes == 0 || l.bytes+size <= maxHeldLane && c.held+size <= maxHeld
	}
	return c.under[node] == 0 || c.under[node]+size <= maxUnder
}

// RoomLoose is [Calls.Room] for a call without a lane.
func (c *Calls) RoomLoose(shard uint64, size int) bool {
	node := c.target(shard)
	if node == 0 {
		return len(c.loose) < maxLoose
	}
	return c.under[node] == 0 || c.under[node]+size <= maxUnder && len(c.flying) < maxFlying
}

// Submit hands a call in.
func (c *Calls) Submit(now time.Duration, call *Call, m *Moves) {
	c.seq++
	call.seq, call.since = c.seq, now
	if !call.ordered {
		c.loose = append(c.loose, call)
		c.trySend(now, call, m)
		c.tidy()
		return
	}
	l := c.lane(call.shard)
	c.keep(l, call)
	c.pump(now, call.shard, l, m)
}

// keep puts a call among those of its lane that are held up, in its place.
func (c *Calls) keep(l *lane, call *Call) {
	at, _ := slices.BinarySearchFunc(l.held, call, func(a, b *Call) int { return cmp.Compare(a.seq, b.seq) })
	l.held = slices.Insert(l.held, at, call)
	l.bytes += call.size()
	c.held += call.size()
	c.heldLanes[call.shard] = true
}

// unkeep takes the calls out that are finished or sent.
func (c *Calls) unkeep(shard uint64, l *lane) {
	l.held = slices.DeleteFunc(l.held, func(call *Call) bool {
		out := call.finished || call.node != 0
		if out {
			l.bytes -= call.size()
			c.held -= call.size()
		}
		return out
	})
	if len(l.held) == 0 {
		delete(c.heldLanes, shard)
	}
}

// Any tells whether there are calls, held up or under way.
func (c *Calls) Any() bool { return len(c.flying)+len(c.heldLanes)+len(c.loose) > 0 }

// tidy takes the calls without a lane out that are finished or sent.
func (c *Calls) tidy() {
	c.loose = slices.DeleteFunc(c.loose, func(call *Call) bool { return call.finished || call.node != 0 })
}

// pump sends what a lane holds, if it may.
func (c *Calls) pump(now time.Duration, shard uint64, l *lane, m *Moves) {
	if l.stopped {
		if l.flying > 0 {
			return
		}
		if l.progress {
			l.retry, l.progress = now, false
		}
		if now < l.retry {
			return
		}
		c.order++
		l.order, l.stopped, l.full = c.order, false, false
	}
	if len(l.held) == 0 {
		return
	}
	m.Room = true
	node := c.target(shard)
	if node == 0 || l.flying > 0 && l.node != node {
		return // nobody to ask, or the last ones are not answered where they are
	}
	l.node = node
	for _, call := range l.held {
		if call.ctx != nil && call.ctx.Err() != nil {
			c.fail(call, actors.Unavailable, "the caller canceled before the events were sent to their shard", m)
			continue
		}
		l.flying++
		c.send(now, call, node, l.order, m)
	}
	c.unkeep(shard, l)
}

// trySend sends a call without a lane, if it may.
func (c *Calls) trySend(now time.Duration, call *Call, m *Moves) {
	if call.finished || now < call.retry {
		return
	}
	if node := c.target(call.shard); node != 0 {
		c.send(now, call, node, 0, m)
	}
}

func (c *Calls) send(now time.Duration, call *Call, node, order uint64, m *Moves) {
	c.id++
	call.id, call.node, call.sent = c.id, node, now
	if call.tries++; call.tries > 1 {
		c.stats.Resent++
	}
	c.flying[call.id] = call
	c.under[node] += call.size()
	if node != c.self {
		c.stats.Forwarded++
		c.stats.Bytes += uint64(len(call.data))
	}
	m.Sends = append(m.Sends, Send{Call: call, Node: node, ID: call.id, Order: order})
}

// land takes a call out of those under way; nil if there is none.
func (c *Calls) land(from, id uint64, m *Moves) (*Call, *lane) {
	call := c.flying[id]
	if call == nil || call.node != from {
		c.stats.Stray++
		return nil, nil
	}
	delete(c.flying, id)
	c.under[from] -= call.size()
	call.node = 0
	m.Room = true
	if !call.ordered {
		return call, nil
	}
	l := c.lanes[call.shard]
	l.flying--
	return call, l
}

// Stale tells, just before a send is made, that it must not be made any more: a batch before it came back meanwhile, or
// the call has an answer.
func (c *Calls) Stale(s *Send) bool {
	if s.GiveUp {
		return false
	}
	if c.flying[s.ID] != s.Call {
		return true
	}
	return s.Call.ordered && c.lanes[s.Call.shard].stopped
}

// Unsent tells that a send was not made, and certainly nothing of it left: err is [routing.ErrOverloaded] where a queue is
// full; nil for one that was stale.
func (c *Calls) Unsent(now time.Duration, s *Send, err error, m *Moves) {
	call, l := c.land(s.Node, s.ID, m)
	if call == nil {
		return
	}
	if call.tries--; s.Node != c.self {
		c.stats.Forwarded--
		c.stats.Bytes -= uint64(len(call.data))
	}
	switch {
	case err == nil:
		c.back(now, call, l, nil, m)
	case errors.Is(err, routing.ErrOverloaded):
		c.noRoom(now, call, l, m)
	default:
		call.tries++ // or a node without a link would be tried for ever
		c.forget(s.Node)
		c.away(now, call, l, fmt.Errorf("node %d is not connected: %w", s.Node, err), false, m)
	}
	c.settle(now, call, l, m)
}

// settle is behind everything that lands a call.
func (c *Calls) settle(now time.Duration, call *Call, l *lane, m *Moves) {
	if l != nil {
		c.pump(now, call.shard, l, m)
		return
	}
	if call.node == 0 && !call.finished {
		c.loose = append(c.loose, call)
		c.trySend(now, call, m)
		c.tidy()
	}
}

// Answered takes the answer of a node to a request.
func (c *Calls) Answered(now time.Duration, from, id uint64, r reply, m *Moves) {
	call, l := c.land(from, id, m)
	if call == nil {
		return
	}
	switch r.verdict {
	case final:
		if l != nil {
			l.progress, l.pause, l.bounces = true, 0, 0
		}
		call.reply = r
		c.finish(call, m)
	case skewed:
		call.reply = r
		c.fail(call, actors.LogicMissing,
			fmt.Sprintf("the shard leader, node %d, runs a different binary: %s", from, r.skew.Why), m)
	case notLeader:
		c.learn(call.shard, from, r.leader, r.term)
		err := fmt.Errorf("node %d does not lead the shard", from)
		if r.leader != 0 && r.leader != from {
			err = &hinted{from, r.leader}
		}
		c.away(now, call, l, err, r.leader != 0 && r.leader != from, m)
	case behind:
		c.order = max(c.order, r.order)
		call.tries--
		c.back(now, call, l, call.refusal, m)
	case refused:
		if l != nil {
			c.stop(l)
		}
		switch {
		case errors.Is(r.refusal, routing.ErrOverloaded):
			c.noRoom(now, call, l, m)
		case errors.Is(r.refusal, routing.ErrDiskFull):
			c.fail(call, actors.DiskFull, fmt.Sprintf("node %d: %v", from, r.refusal), m)
		case errors.Is(r.refusal, routing.ErrDamaged):
			c.fail(call, actors.Damaged, fmt.Sprintf("node %d: %v", from, r.refusal), m)
		default:
			c.away(now, call, l, fmt.Errorf("node %d: %w", from, r.refusal), false, m)
		}
	}
	c.settle(now, call, l, m)
}

// hinted is why a call came back that goes to another node.
type hinted struct{ from, leader uint64 }

func (h *hinted) Error() string {
	return fmt.Sprintf("node %d does not lead the shard and redirects to node %d", h.from, h.leader)
}

// stop lets nothing more of a lane be sent until all that is under way is answered.
func (c *Calls) stop(l *lane) {
	if !l.stopped {
		l.stopped, l.progress, l.retry = true, false, 0
	}
}

// back holds a call up that came back, or never left.
func (c *Calls) back(now time.Duration, call *Call, l *lane, why error, m *Moves) {
	call.refusal = why
	switch {
	case call.gaveUp:
		c.fail(call, actors.Unavailable, "the request was canceled before it reached its shard", m)
		return
	case call.tries >= maxTries:
		c.failLeaderless(call, m)
		return
	}
	if l != nil {
		c.stop(l)
		c.keep(l, call)
	}
}

// away holds a call up whose shard is not led where it was asked. With a hint, where to ask next is known.
func (c *Calls) away(now time.Duration, call *Call, l *lane, why error, hint bool, m *Moves) {
	if now-call.sent >= long {
		call.since = now // it was well until then
	}
	first := l != nil && !l.stopped
	if l != nil {
		c.stop(l)
	}
	if now-call.since >= hold {
		call.refusal = why
		c.failLeaderless(call, m)
		return
	}
	if l == nil {
		pause := time.Duration(0)
		if !hint || call.tries > quickBounces {
			pause = retry.Nth(call.tries, pauseLeast, pauseMost)
		}
		call.retry = now + pause
	} else if !hint || first && l.bounces >= quickBounces {
		l.rest(now)
	} else if first {
		l.bounces++
	}
	c.back(now, call, l, why, m)
}

// rest lets a lane pause, longer each time.
func (l *lane) rest(now time.Duration) {
	if l.retry > now {
		return // it does
	}
	l.pause = retry.Next(l.pause, pauseLeast, pauseMost)
	l.retry = now + l.pause
}

// noRoom holds a call up whose shard, or the way to it, has no room; or tells it so.
func (c *Calls) noRoom(now time.Duration, call *Call, l *lane, m *Moves) {
	if l != nil {
		c.stop(l)
		l.full = true
	}
	if l == nil || !call.wait {
		c.fail(call, actors.Overloaded, routing.ErrOverloaded.Error(), m)
		return
	}
	l.rest(now)
	call.since = now // the shard has a leader
	call.tries = 0
	c.back(now, call, l, routing.ErrOverloaded, m)
}

// Lost tells that a link to or from a node was lost: nothing that is under way to it will be answered.
func (c *Calls) Lost(now time.Duration, node uint64, m *Moves) {
	c.forget(node)
	var lost []*Call
	for _, call := range c.flying {
		if call.node == node {
			lost = append(lost, call)
		}
	}
	slices.SortFunc(lost, func(a, b *Call) int { return cmp.Compare(a.id, b.id) })
	c.lose(now, lost, fmt.Sprintf("the connection to node %d was lost", node), m)
}

// lose gives up on answers to calls under way: reads are asked again, the rest may have been taken.
func (c *Calls) lose(now time.Duration, lost []*Call, why string, m *Moves) {
	for _, call := range lost {
		if call.node == 0 {
			continue
		}
		_, l := c.land(call.node, call.id, m)
		if call.repeatable {
			c.away(now, call, l, errors.New(why), false, m)
		} else {
			if l != nil {
				c.stop(l)
			}
			c.fail(call, actors.Unavailable, why+"; the request may or may not have been applied", m)
		}
	}
	for _, call := range lost {
		c.settle(now, call, c.laneOf(call), m)
	}
}

func (c *Calls) laneOf(call *Call) *lane {
	if !call.ordered {
		return nil
	}
	return c.lanes[call.shard]
}

// GiveUp tells that nobody waits for the answer to a call any more. It is answered soon, without a reply if need be.
func (c *Calls) GiveUp(call *Call, m *Moves) {
	if call.finished || call.gaveUp {
		return
	}
	call.gaveUp = true
	if call.node != 0 {
		m.Sends = append(m.Sends, Send{Call: call, Node: call.node, ID: call.id, GiveUp: true})
		return
	}
	c.fail(call, actors.Unavailable, "the request was canceled before it reached its shard", m)
	c.tidy()
}

// Tick looks for what may be sent by now and for what has waited too long. It is due every 10 ms or so, and at once when a
// shard has another leader.
func (c *Calls) Tick(now time.Duration, m *Moves) {
	shards := make([]uint64, 0, len(c.heldLanes))
	for shard := range c.heldLanes {
		shards = append(shards, shard)
	}
	slices.Sort(shards)
	for _, shard := range shards {
		l := c.lanes[shard]
		for _, call := range l.held {
			switch {
			case call.ctx != nil && call.ctx.Err() != nil:
				c.fail(call, actors.Unavailable, "the caller canceled before the events were sent to their shard", m)
			case l.full:
				call.since = now
			case now-call.since >= hold:
				c.failLeaderless(call, m)
			}
		}
		c.unkeep(shard, l)
		c.pump(now, shard, l, m)
	}
	for _, call := range slices.Clone(c.loose) {
		if now-call.since >= hold {
			c.failLeaderless(call, m)
		}
		c.trySend(now, call, m)
	}
	c.tidy()
	if now-c.swept >= sweepEvery {
		c.swept = now
		c.sweep(now, m)
	}
}

// sweep gives up on what has no answer for too long.
func (c *Calls) sweep(now time.Duration, m *Moves) {
	var lost []*Call
	for _, call := range c.flying {
		limit := patience
		if call.unknownLength && !call.gaveUp {
			limit = patienceLong
		}
		if call.node != c.self && now-call.sent >= limit {
			lost = append(lost, call)
		}
	}
	slices.SortFunc(lost, func(a, b *Call) int { return cmp.Compare(a.id, b.id) })
	for _, call := range lost {
		if call.node != 0 {
			call.repeatable = false // it was tried for long enough
		}
	}
	c.lose(now, lost, "timed out waiting for a response", m)
}

// Garbled tells that the answer to a request cannot be read.
func (c *Calls) Garbled(now time.Duration, from, id uint64, err error, m *Moves) {
	call := c.flying[id]
	if call == nil || call.node != from {
		c.stats.Stray++
		return
	}
	call.repeatable = false
	c.lose(now, []*Call{call}, fmt.Sprintf("cannot decode the response from node %d: %v", from, err), m)
}

// Stop fails everything: the node stops.
func (c *Calls) Stop(m *Moves) {
	var all []*Call
	for _, call := range c.flying {
		if call.node != c.self { // the shard here answers for itself
			all = append(all, call)
		}
	}
	slices.SortFunc(all, func(a, b *Call) int { return cmp.Compare(a.id, b.id) })
	for _, call := range all {
		c.land(call.node, call.id, m)
		c.fail(call, actors.Unavailable, "the node stopped; the request may or may not have been applied", m)
	}
	for shard, l := range c.lanes {
		for _, call := range l.held {
			c.fail(call, actors.Stopping, routing.ErrStopping.Error(), m)
		}
		c.unkeep(shard, l)
	}
	for _, call := range c.loose {
		c.fail(call, actors.Stopping, routing.ErrStopping.Error(), m)
	}
	c.tidy()
	slices.SortFunc(m.Done, func(a, b *Call) int { return cmp.Compare(a.seq, b.seq) })
}

func (c *Calls) finish(call *Call, m *Moves) {
	if call.finished {
		panic("remote: call completed twice")
	}
	call.finished = true
	m.Done = append(m.Done, call)
}

func (c *Calls) fail(call *Call, o actors.Outcome, why string, m *Moves) {
	if call.finished {
		return
	}
	call.failure, call.why = o, why
	if int(o) < len(c.stats.Failed) {
		c.stats.Failed[o]++
	}
	m.Room = true
	c.finish(call, m)
}

// failLeaderless ends a call of which nothing was taken, because no node was found that leads its shard.
func (c *Calls) failLeaderless(call *Call, m *Moves) {
	o := actors.NoLeader
	var h *hinted
	switch {
	case errors.As(call.refusal, &h):
		o = actors.NotLeader
	case errors.Is(call.refusal, routing.ErrStopping):
		o = actors.Stopping
	}
	why := fmt.Sprintf("cannot reach a leader of shard %d", call.shard)
	if call.refusal != nil {
		why += ": " + call.refusal.Error()
	}
	c.fail(call, o, why, m)
}
