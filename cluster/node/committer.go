package node

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/persistence"
)

// committer is the one commit loop of a node: all shards' entries go into one batch with one sync.
type committer struct {
	node *Node
	host *replication.Host

	mu       sync.Mutex
	queue    []work
	sleeping bool
	wake     chan struct{}
	from     map[uint64]backlog // by node

	pace pace
	late atomic.Int32 // ticks since the loop took one

	// of the goroutine, from here on
	out      map[uint64][]transport.RaftMessage // for each node
	ticks    int
	leaving  map[uint64]int  // ticks until the group of a shard ends here
	dropping map[uint64]bool // shards whose data is being deleted
	settling map[uint64]bool // shards whose image is being installed
	looked   time.Time       // for leaders
}

// work is what one shard asks of its group, or a tick of the clock for all (shard 0).
type work struct {
	shard     uint64
	proposals []actors.Proposal
	confirm   uint64
	restart   bool          // the shard has a new machine
	room      bool          // the shard may have room for entries again
	reached   chan struct{} // closed when the loop comes to this
	looks     bool          // before that the rest of the node is told how the groups are now

	raft        []transport.RaftMessage
	unreachable uint64     // a node
	transfer    uint64     // replica to hand the leadership to
	transferred chan error // of capacity 1: whether that is tried
	imageSent   *imageSent
	arrival     *arrival
	installed   *installed
	opened      *opened
	takeOut     *takeOut
	drop        *drop
	dropped     *drop
}

// imageSent tells whether a replica has got the image it was sent.
type imageSent struct {
	replica uint64
	ok      bool
}

func newCommitter(n *Node, h *replication.Host) *committer {
	h.Logger = n.opts.Logger
	return &committer{node: n, host: h, wake: make(chan struct{}, 1), out: map[uint64][]transport.RaftMessage{},
		leaving: map[uint64]int{}, dropping: map[uint64]bool{}, settling: map[uint64]bool{}, from: map[uint64]backlog{}, pace: pace{held: map[uint64]bool{}}}
}

func (c *committer) post(w work) {
	c.mu.Lock()
	c.queue = append(c.queue, w)
	wake := c.sleeping
	c.sleeping = false
	c.mu.Unlock()
	if wake {
		c.wake <- struct{}{}
	}
}

func (c *committer) propose(shard uint64, proposals []actors.Proposal, confirm uint64) {
	c.post(work{shard: shard, proposals: append([]actors.Proposal(nil), proposals...), confirm: confirm})
}

// reaches waits until the loop comes to what is asked of it now, and tells whether it did. With looks the rest of the node knows by then how
// the groups are.
func (c *committer) reaches(ctx context.Context, looks bool) bool {
	reached := make(chan struct{})
	c.post(work{reached: reached, looks: looks})
	select {
	case <-reached:
		return true
	case <-ctx.Done():
		return false
	case <-c.node.stop: // the loop may have ended
		return false
	}
}

// restart tells the group of a shard that its machine is a new one; replication.Restarted is the answer.
func (c *committer) restart(shard uint64) { c.post(work{shard: shard, restart: true}) }

// tick moves the clocks of all groups on. While the loop is held up, by a disk or for want of a processor, few ticks wait for it: it would
// run through all of them at once, and take leaders and followers for dead of which it has only not read yet.
func (c *committer) tick() {
	late := int(c.late.Add(1))
	if late <= fewTicks {
		c.post(work{})
	}
	if late%fewTicks == 0 && late <= heldTicks && c.node.cluster != nil {
		c.vouch()
	}
}

const (
	// fewTicks is how many may wait for the loop. It is the time between two heartbeats of Raft.
	fewTicks = 3
	// heldTicks is for how long a node whose loop is held up keeps what it leads. Another leader would come up cold, on nodes that may
	// have as much to do; but a disk that is silent for five seconds may stay so.
	heldTicks = 50
)

// vouch sends the followers of this node's groups the heartbeats that the loop cannot send while it is held up, so that a node that is
// slow for a moment does not lose all that it leads. What they say held when the loop looked last, and comes as late as any message may;
// what is committed is not told.
func (c *committer) vouch() {
	out := map[uint64][]transport.RaftMessage{}
	for _, l := range c.node.cluster.groups.Load().led {
		for id := range l.group.Progress {
			if id == l.group.Self {
				continue
			}
			to := replication.NodeOf(id)
			out[to] = append(out[to], transport.RaftMessage{Shard: l.shard, M: &raftpb.Message{
				Type: raftpb.MsgHeartbeat.Enum(), From: proto.Uint64(l.group.Self), To: proto.Uint64(id), Term: proto.Uint64(l.term), Commit: proto.Uint64(0)}})
		}
	}
	for to, list := range out {
		c.node.cluster.links.Raft(to, list)
	}
}

// answerHeartbeats is the follower's counterpart of vouch. All followers write a large entry at the same time,
// and their leader would step down if none answered meanwhile. The answers carry no context, so they confirm no read.
func (c *committer) answerHeartbeats(from uint64, messages []transport.RaftMessage) {
	if late := c.late.Load(); late < fewTicks || late > heldTicks {
		return
	}
	leaders := c.node.cluster.groups.Load().leaders
	var out []transport.RaftMessage
	for _, m := range messages {
		if m.M.GetType() == raftpb.MsgHeartbeat && leaders[m.Shard] == (leading{m.M.GetFrom(), m.M.GetTerm()}) {
			out = append(out, transport.RaftMessage{Shard: m.Shard, M: &raftpb.Message{
				Type: raftpb.MsgHeartbeatResp.Enum(), From: m.M.To, To: m.M.From, Term: m.M.Term}})
		}
	}
	c.node.cluster.links.Raft(from, out)
}

func (c *committer) wakeUp() {
	c.mu.Lock()
	wake := c.sleeping
	c.sleeping = false
	c.mu.Unlock()
	if wake {
		c.wake <- struct{}{}
	}
}

// run is the loop: take what the shards and the other nodes ask for, write it, sync, tell.
func (c *committer) run() {
	loop := replication.NewLoop(c.host, c.node.store)
	defer func() { _ = loop.Close() }()
	var spare []work
	var taken time.Time // when the queue was taken last
	company := false
	var scarce scarcity
	for {
		// the groups have something to do from the start: their elections
		for c.host.Busy() {
			if err := loop.Round(c.deliver, c.send); err != nil {
				c.node.opts.Logger.Error("commit loop failed; stopping the node", "error", err)
				c.node.fail(err)
				return
			}
		}
		c.mu.Lock()
		for len(c.queue) == 0 {
			select {
			case <-c.node.stop:
				c.mu.Unlock()
				return
			default:
			}
			c.sleeping = true
			c.mu.Unlock()
			<-c.wake
			c.mu.Lock()
		}
		if early := scarce.gather() - time.Since(taken); company && early > 0 {
			c.mu.Unlock()
			if early > gatherLeast {
				time.Sleep(early - looksLate)
				early = looksLate
			}
			scarce.note(c.node.opts.nap(early))
			c.mu.Lock()
		}
		taken, company = time.Now(), len(c.queue) > 1
		if !company {
			scarce.note(0) // no thread sleeps now: without this, who is alone behind a load would pass for busy for good
		}
		c.node.scarce.Store(scarce.much())
		if c.node.cluster != nil {
			c.node.cluster.links.Patience(scarce.patience(company))
		}
		todo := c.queue
		c.queue = spare[:0]
		clear(c.from)
		c.mu.Unlock()
		for i := range todo {
			if err := c.do(loop, &todo[i]); err != nil {
				c.node.opts.Logger.Error("commit loop failed; stopping the node", "error", err)
				c.node.fail(err)
				return
			}
		}
		clear(todo)
		spare = todo
		loop.Tell(c.deliver)
		if c.node.cluster != nil && time.Since(c.looked) >= lookEvery {
			c.lookForLeaders()
		}
	}
}

// lookEvery is how soon the rest of the node hears that a group has another leader.
const lookEvery = 5 * time.Millisecond

// do takes one piece of work.
func (c *committer) do(loop *replication.Loop, w *work) error {
	if w.reached != nil {
		if w.looks {
			c.look(true)
		}
		close(w.reached)
		return nil
	}
	if w.shard == 0 && w.raft == nil && w.unreachable == 0 {
		c.late.Store(0)
		if err := c.host.Tick(); err != nil {
			return err
		}
		if err := c.leave(loop); err != nil {
			return err
		}
		c.ticks++
		c.look(c.ticks%3 == 0)
		return c.goOn()
	}
	if w.room {
		return c.goOnOne(w.shard)
	}
	for _, p := range w.proposals {
		if err := c.host.Propose(w.shard, p); err != nil {
			return err
		}
	}
	if w.confirm != 0 {
		c.host.Confirm(w.shard, w.confirm)
	}
	if w.restart {
		if err := c.host.Restart(w.shard); err != nil {
			return err
		}
	}
	if w.opened != nil {
		return c.opened(w.shard, w.opened)
	}
	if c.node.cluster == nil {
		return nil
	}
	for _, m := range w.raft {
		if c.host.Replica(m.Shard) != m.M.GetTo() {
			if err := c.welcome(loop, m.Shard, m.M.GetTo()); err != nil {
				return err
			}
		}
		if err := c.host.Step(m.Shard, m.M); err != nil {
			return err
		}
	}
	if w.unreachable != 0 {
		c.host.NodeUnreachable(w.unreachable)
	}
	if w.transfer != 0 {
		if err := c.host.Transfer(w.shard, w.transfer); err != nil {
			w.transferred <- err
		} else {
			w.transferred <- nil
		}
	}
	if w.imageSent != nil {
		c.host.ImageSent(w.shard, w.imageSent.replica, w.imageSent.ok)
	}
	if w.arrival != nil {
		return c.arrived(loop, w.shard, w.arrival)
	}
	if w.takeOut != nil {
		return c.takeOut(loop, w.shard, w.takeOut)
	}
	if w.drop != nil {
		return c.drop(loop, w.shard, w.drop)
	}
	if w.dropped != nil {
		return c.dropped(loop, w.shard, w.dropped)
	}
	if w.installed != nil {
		return c.installed(w.shard, w.installed)
	}
	return nil
}

// deliver hands a shard what happened.
func (c *committer) deliver(e replication.Event) {
	switch in := e.Input.(type) {
	case replication.ImageWanted:
		c.node.toGroup(e.Shard, &imageWanted{in.Replica})
	case replication.Failed:
		c.node.toGroup(e.Shard, in.Err)
	case *actors.Committed:
		if c.node.cluster != nil {
			c.node.cluster.counts.confChanges.Add(uint64(len(in.Confs)))
		}
		c.give(e.Shard, in)
	default:
		c.node.toGroup(e.Shard, e.Input)
	}
}

// send hands messages to the links, those for one node together.
func (c *committer) send(messages []replication.Message) {
	for _, m := range messages {
		c.out[m.To] = append(c.out[m.To], transport.RaftMessage{Shard: m.Shard, M: m.M})
	}
	for to, list := range c.out {
		if len(list) > 0 {
			c.node.cluster.links.Raft(to, list)
			c.out[to] = nil // the links keep it
		}
	}
}

// arrived begins the installation of an image; see arrival.
func (c *committer) arrived(loop *replication.Loop, shard uint64, a *arrival) error {
	if c.host.Replica(shard) != a.replica {
		if err := c.welcome(loop, shard, a.replica); err != nil {
			return err
		}
	}
	if c.host.Replica(shard) != a.replica {
		a.done <- errors.Join(fmt.Errorf("replica %s of shard %s is not open on this node", replicaName(a.replica),
			shardName(shard)), a.incoming.Abort())
		return nil
	}
	if c.settling[shard] { // its sender may have lost sight of us and tried again
		a.done <- errors.Join(fmt.Errorf("a Raft snapshot of shard %s is already being installed", shardName(shard)),
			a.incoming.Abort())
		return nil
	}
	if !c.host.MayInstall(shard, a.index, a.term) {
		a.done <- a.incoming.Abort() // what is here is as good
		return nil
	}
	if err := loop.Pause(shard); err != nil {
		return err
	}
	c.settling[shard] = true
	term, vote := c.host.Vote(shard)
	c.node.toGroup(shard, &replace{arrival: a, hardTerm: term, hardVote: vote})
	return nil
}

// installed lets a group go on with what was installed.
func (c *committer) installed(shard uint64, in *installed) error {
	delete(c.settling, shard)
	if c.dropping[shard] { // what was installed is deleted next, for another replica to take its place
		in.done <- errors.New("the replica is being replaced")
		return nil
	}
	if in.err == nil { // it may have gone out of service meanwhile
		in.err = c.node.store.Usable(shard, in.replica)
	}
	if in.err == nil {
		in.err = c.host.Reopen(shard, in.replica, in.log, in.applied)
	}
	if in.err != nil {
		c.node.opts.Logger.Error("cannot install Raft snapshot; the replica is out of service until the node restarts",
			"shard", shardName(shard), "error", in.err)
		c.host.Remove(shard)
	} else {
		c.node.opts.Logger.Debug("installed Raft snapshot", "shard", shardName(shard), "index", in.index)
	}
	in.done <- in.err
	return nil
}

// lookForLeaders tells the rest of the node at once when a group has another leader.
func (c *committer) lookForLeaders() {
	c.looked = time.Now()
	known := c.node.cluster.groups.Load().leaders
	for shard := uint64(1); shard <= uint64(c.node.Table().Len()); shard++ {
		if leader, term := c.host.Leader(shard); known[shard] != (leading{leader, term}) && (leader != 0 || known[shard].replica != 0) {
			c.look(false)
			c.node.cluster.router.Tick()
			return
		}
	}
}

// look tells the rest of the node how the groups are.
func (c *committer) look(detail bool) {
	n := c.node
	if n.cluster == nil {
		return
	}
	old := n.cluster.groups.Load()
	g := &groups{leaders: make(map[uint64]leading, len(old.leaders)), led: old.led}
	if detail {
		g.led = nil
	}
	each := func(shard uint64) {
		leader, term := c.host.Leader(shard)
		if leader == 0 {
			return
		}
		g.leaders[shard] = leading{leader, term}
		if !detail || replication.NodeOf(leader) != n.id {
			return
		}
		s, ok := c.host.Status(shard)
		if !ok || !s.Leading {
			return
		}
		l := led{shard: shard, term: s.Term, applied: s.Applied, group: placement.Group{Self: s.Replica, Conf: proto.CloneOf(s.Conf), Last: s.Last, Pending: s.Transferring != 0,
			Progress: make(map[uint64]placement.Progress, len(s.Progress))}}
		for id, p := range s.Progress {
			l.group.Progress[id] = placement.Progress{Match: p.Match, Active: p.Heard() || id == s.Replica}
		}
		g.led = append(g.led, l)
	}
	for shard := uint64(1); shard <= uint64(n.Table().Len()); shard++ {
		each(shard)
	}
	each(persistence.MetaShard)
	n.cluster.counts.changes(old.leaders, g.leaders)
	for shard, l := range g.leaders {
		if old.leaders[shard].replica != l.replica && replication.NodeOf(l.replica) == n.id {
			n.opts.Logger.Debug("became leader", "shard", shardName(shard), "term", l.term)
		}
	}
	n.cluster.groups.Store(g)
}
