package node

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/persistence"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// handOverSettles is how long a shard that is to be handed over may take until nothing is under way, and handOverTakes
	// how long another replica may take to lead it.
	handOverSettles = time.Second
	handOverTakes   = 1500 * time.Millisecond
	// handOverTry is the pause between two tries, where the other one was not heard of for a moment.
	handOverTry = 50 * time.Millisecond
	// handOverAll is how long a node that stops tries.
	handOverAll = 15 * time.Second
	// gettingReady is how many replicas of other nodes get ready to lead at a time. readyPatience is how long each may take,
	// stopPatience when this node stops, and all together.
	gettingReady  = 4
	readyPatience = 5 * time.Second
	stopPatience  = 10 * time.Second
)

// handOver lets another replica lead a shard that this node leads, without failing anybody: first the shard takes nothing
// more, so that requests wait in the router; when nothing is under way, leadership goes; and what waits follows it. It tells
// whether another one leads.
func (n *Node) handOver(ctx context.Context, shard, to uint64) (done bool) {
	begun, settled := time.Now(), time.Duration(0)
	n.cluster.counts.handOvers.Add(1)
	defer func() {
		n.opts.Logger.Debug("leadership transfer finished", "shard", shardName(shard), "to", placement.NodeOf(to),
			"done", done, "settled", settled, "took", time.Since(begun))
	}()
	if shard != persistence.MetaShard {
		r := n.runner(shard)
		if !r.handing.CompareAndSwap(false, true) {
			return false // it is under way
		}
		defer r.handed()
		r.takes.Store(false)
		settles, cancel := context.WithTimeout(ctx, handOverSettles)
		defer cancel()
		for !r.settles(settles) && settles.Err() == nil {
			pause(settles, time.Millisecond)
		}
		settled = time.Since(begun)
	}
	takes, cancel := context.WithTimeout(ctx, handOverTakes)
	defer cancel()
	for takes.Err() == nil {
		err := n.transfer(takes, shard, to)
		until := time.Now().Add(handOverTry)
		for takes.Err() == nil && (err == nil || time.Now().Before(until)) {
			if leader, ok := n.cluster.leader(shard); ok && leader != n.id {
				return true
			}
			pause(takes, 5*time.Millisecond)
		}
	}
	return false
}

// takeSends queues what other shards sent. While another node is about to lead the shard it waits, and follows the leadership: if
// it were lost, its source would notice that after seconds only. Nodes without a replica of the shard hear of a new leader with the next
// reports; until then this node passes on what they send, to whom its own replica follows. It goes round in no circle, as who led in a term
// follows in later ones only.
func (r *runner) takeSends(in *actors.Inbound) {
	r.mu.Lock()
	wait := r.handing.Load()
	if wait {
		r.follows = append(r.follows, in)
	}
	r.mu.Unlock()
	if wait {
		return
	}
	leader := r.node.follows(r.id)
	switch {
	case leader != 0 && r.node.cluster.links.Input(leader, r.id, inputSends, remote.EncodeInbound(in)) == nil:
	case r.fleeing.Load(): // nobody knows for how long: it is sent again, to whoever leads then
		r.node.ack(&actors.Ack{From: r.id, To: in.From, Lineage: in.Lineage, Refused: true})
	default:
		r.post(in)
	}
}

// handed ends a hand-over, whatever came of it.
func (r *runner) handed() {
	r.mu.Lock()
	r.handing.Store(false)
	follows := r.follows
	r.follows = nil
	r.mu.Unlock()
	for _, in := range follows {
		r.node.send(in)
	}
	r.post(actors.Tick{}) // for a shard that is still led here to take events again
}

// getsReady waits until another node has nearly all of a shard, hands it the states of the busy grains, and tells whether it is ready to lead.
// One that does not answer has more to do than it can, or is gone.
func (n *Node) getsReady(ctx context.Context, shard, replica uint64, patience time.Duration) bool {
	addr, ok := n.cluster.peerAddress(placement.NodeOf(replica))
	if !ok || shard == persistence.MetaShard {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	ask := func(q *peerv1.ReadyRequest) (ready, goesOn bool) {
		a, err := n.cluster.links.Ready(ctx, addr, q)
		if err != nil {
			n.opts.Logger.Debug("cannot query whether a node is ready to lead a shard", "node",
				placement.NodeOf(replica), "shard", shard, "error", err)
			return false, false
		}
		n.cluster.reports.takeAilment(n.now(), placement.NodeOf(replica), a.GetAils())
		return a.GetReady(), a.GetAils() == ""
	}
	for ; ctx.Err() == nil && !n.cluster.goes(placement.NodeOf(replica)); pause(ctx, handOverTry) {
		own, _ := n.runner(shard).stands()
		ready, goesOn := ask(&peerv1.ReadyRequest{Shard: shard, Applied: own.applied})
		switch {
		case !goesOn:
			return false
		case !ready:
			continue
		}
		begun := time.Now()
		states, index := n.share(ctx, shard) // none where this node has too much to do: another one should lead the shard all the sooner
		count := len(states)
		for len(states) > 0 {
			q := &peerv1.ReadyRequest{Shard: shard, Applied: index}
			for size := 0; len(states) > 0 && size < shareMessage; states = states[1:] {
				q.States = append(q.States, &peerv1.GrainState{Grain: states[0].Grain, State: states[0].State})
				size += len(states[0].State)
			}
			if ready, goesOn := ask(q); !ready || !goesOn {
				return false
			}
		}
		n.opts.Logger.Debug("replica is ready to lead", "shard", shard, "node", placement.NodeOf(replica), "states",
			count, "took", time.Since(begun))
		return true
	}
	return false
}

const (
	// shareMessage is how many bytes of states go in one message, or one state that is longer.
	shareMessage = 256 << 10
	// shareRests is the pause between two parts of gathering them, in which events are taken.
	shareRests = 5 * time.Millisecond
	// shareWaits is how long a shard may take until it does a part. One with a turn that hangs, or with more to do than it can, goes without.
	shareWaits = 2 * time.Second
)

// share gathers the states of the busy grains of a shard that this node leads, and the entry up to which a replica needs all to use them.
func (n *Node) share(ctx context.Context, shard uint64) ([]actors.SharedState, uint64) {
	x := &actors.Sharing{}
	for more := true; more; {
		soon, cancel := context.WithTimeout(ctx, shareWaits)
		done := n.runner(shard).aside(soon, func(s *actors.Shard) { more = s.Share(x) })
		cancel()
		if !done {
			return nil, 0
		}
		if more {
			pause(ctx, shareRests)
		}
	}
	return x.States, x.Index
}

// aside is something that a shard's goroutine does with its machine between two steps.
type aside struct {
	do   func(*actors.Shard)
	done chan bool // whether it was done: there may be no machine
}

// aside waits until the shard's goroutine has done something, and tells whether it has.
func (r *runner) aside(ctx context.Context, do func(*actors.Shard)) bool {
	a := &aside{do: do, done: make(chan bool, 1)}
	r.post(a)
	select {
	case done := <-a.done:
		return done
	case <-ctx.Done():
		return false
	case <-r.node.stop:
		return false
	}
}

// Ready implements [transport.Control].
func (c control) Ready(ctx context.Context, _ transport.Hello, q *peerv1.ReadyRequest) (*peerv1.ReadyResponse, error) {
	n := c.node
	a := &peerv1.ReadyResponse{Ails: n.ails.why()}
	if !c.open.Load() || q.GetShard()-1 >= uint64(len(n.runners())) {
		return a, nil
	}
	r := n.runner(q.GetShard())
	if len(q.GetStates()) == 0 { // who asks is to see how far behind this replica is
		r.aside(ctx, func(*actors.Shard) {})
		n.commit.reaches(ctx, false)
	}
	has := func() uint64 {
		s, _ := r.stands()
		return s.applied
	}
	if a.Ready = has()+nearly >= q.GetApplied(); !a.Ready || len(q.GetStates()) == 0 {
		return a, nil
	}
	for has() < q.GetApplied() { // or it could not use the states of the busiest grains
		if pause(ctx, time.Millisecond); ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	states := make([]actors.SharedState, len(q.GetStates()))
	for i, s := range q.GetStates() {
		states[i] = actors.SharedState{Grain: s.GetGrain(), State: s.GetState()}
	}
	a.Ready = r.aside(ctx, func(s *actors.Shard) { s.TakeStates(n.now(), states) })
	return a, nil
}

// catchesUp tells whether a node lacks much of any shard, as leaders reported last. It takes entries by the thousand then, and is slow to
// answer for the shards of which it has everything.
func (r *reports) catchesUp(node uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range r.from {
		for id, p := range s.Progress {
			if placement.NodeOf(id) == node && p.Active && p.Match+nearly < s.Last {
				return true
			}
		}
	}
	return false
}

// transfer asks the group to let a replica lead, and says whether it tries.
func (n *Node) transfer(ctx context.Context, shard, to uint64) error {
	tried := make(chan error, 1)
	n.commit.post(work{shard: shard, transfer: to, transferred: tried})
	select {
	case err := <-tried:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// settles asks a shard whether nothing that it took is under way.
func (r *runner) settles(ctx context.Context) bool {
	q := &quietly{done: make(chan struct{}), commits: true}
	r.post(q)
	select {
	case <-q.done:
		return q.quiet.Load()
	case <-ctx.Done():
		return false
	case <-r.node.stop:
		return true
	}
}

// Leaving tells the others that this node is about to stop, so that they let it lead nothing more.
func (n *Node) Leaving() {
	if n.cluster != nil {
		n.cluster.leaving.Store(true)
		n.cluster.members.SetLeaving()
	}
}

// HandOver hands all that this node leads to others, as far as there are others that have it all, until ctx is done. A node
// on its own has nobody.
func (n *Node) HandOver(ctx context.Context) {
	if n.cluster == nil {
		return
	}
	n.Leaving()
	ctx, cancel := context.WithTimeout(ctx, handOverAll)
	defer cancel()
	for ctx.Err() == nil && n.handOverOnce(ctx) {
		pause(ctx, 2*tickEvery) // one that was on its way to this node may have come meanwhile
	}
}

// handOverOnce hands over what this node leads, and tells whether to look again: there was something to hand over, and somebody to take it.
func (n *Node) handOverOnce(ctx context.Context) (some bool) {
	// what this node was given a moment ago is known to the commit loop alone
	if !n.commit.reaches(ctx, true) {
		return false // without that loop nothing is handed over
	}
	stays := func(id uint64) bool { return !n.cluster.goes(placement.NodeOf(id)) } // where all stop at once, nobody waits for the others
	now := n.now()
	well := func(id uint64) bool { return stays(id) && n.cluster.reports.ailment(now, placement.NodeOf(id)) == "" }
	// the list of what this node leads may be older than a hand-over that has just ended
	ours := slices.DeleteFunc(slices.Clone(n.cluster.groups.Load().led), func(g led) bool {
		leader, ok := n.cluster.leader(g.shard)
		return ok && leader != n.id
	})
	all := heirs(ours, n.leads(), well, stays)
	n.pass(ctx, all, stopPatience, func(p pass, ready bool) bool { return ready || stays(p.to) }) // ready or not: this one stops
	return len(all) > 0
}

// pass is a shard that another replica is to lead.
type pass struct{ shard, to uint64 }

// pass lets others lead shards: first they get ready, a few at a time, each within the given patience, while this node goes on to lead; then
// all shards that will go do so at the same moment. A batch of events waits for the slowest of its shards, so clients wait once
// and not for each shard.
func (n *Node) pass(ctx context.Context, all []pass, patience time.Duration, will func(p pass, ready bool) bool) {
	ready := make([]bool, len(all))
	gather, cancel := context.WithTimeout(ctx, stopPatience)
	defer cancel()
	tokens := make(chan struct{}, gettingReady)
	var wg sync.WaitGroup
	for i, p := range all {
		tokens <- struct{}{}
		wg.Go(func() {
			ready[i] = n.getsReady(gather, p.shard, p.to, patience)
			<-tokens
		})
	}
	wg.Wait()
	var going []pass
	for i, p := range all {
		if will(p, ready[i]) {
			going = append(going, p)
		}
	}
	if len(going) == 0 {
		return
	}
	n.calms(ctx, going)
	for _, p := range going {
		wg.Go(func() { n.handOver(ctx, p.shard, p.to) })
	}
	wg.Wait()
}

const (
	// atOnce is how soon a shard answers while its node keeps up, and calmPatience how long it is waited for that.
	atOnce       = 50 * time.Millisecond
	calmPatience = 3 * time.Second
)

// calms waits until shards answer at once, here and where they are to be led, for calmPatience at most. A node that collects garbage, or has just packed
// or unpacked states, may be behind for a second: a shard on its way would first have to do all that waits for it, and clients wait with it.
func (n *Node) calms(ctx context.Context, going []pass) {
	ctx, cancel := context.WithTimeout(ctx, calmPatience)
	defer cancel()
	for row := 0; row < 2 && ctx.Err() == nil; pause(ctx, atOnce/5) {
		begun := time.Now()
		var wg sync.WaitGroup
		for _, p := range going {
			if addr, ok := n.cluster.peerAddress(placement.NodeOf(p.to)); ok && p.shard != persistence.MetaShard {
				wg.Go(func() { n.runner(p.shard).aside(ctx, func(*actors.Shard) {}) })
				wg.Go(func() { _, _ = n.cluster.links.Ready(ctx, addr, &peerv1.ReadyRequest{Shard: p.shard}) })
			}
		}
		n.commit.reaches(ctx, false)
		wg.Wait()
		row++
		if time.Since(begun) > atOnce {
			row = 0
		}
	}
}

// leads is how many shards each node leads, as far as this one knows.
func (n *Node) leads() map[uint64]int {
	leads := map[uint64]int{}
	for shard := range uint64(n.Table().Len()) {
		if leader, ok := n.cluster.leader(shard + 1); ok {
			leads[leader]++
		}
	}
	return leads
}

// heirs says who is to lead each group that a node led, evenly by leads, which counts on: a replica that is well where there is one, or else one
// that stays.
func heirs(led []led, leads map[uint64]int, well, stays func(replica uint64) bool) (all []pass) {
	for _, g := range led {
		to := successor(&g.group, leads, well)
		if to == 0 {
			to = successor(&g.group, leads, stays)
		}
		if to != 0 {
			all = append(all, pass{g.shard, to})
			leads[placement.NodeOf(to)]++
		}
	}
	return all
}

// successor is the voter that is to lead a group instead of this node, among those that answer and will do; 0 if there is none. Of those that have
// nearly all of the log it is one whose node leads the fewest shards, by leads. Otherwise it is the one that has most.
func successor(g *placement.Group, leads map[uint64]int, will func(replica uint64) bool) (to uint64) {
	lacks := func(replica uint64) uint64 {
		if has := g.Progress[replica].Match; has+nearly < g.Last {
			return g.Last - has
		}
		return 0
	}
	for _, id := range g.Conf.GetVoters() {
		if id == g.Self || !g.Progress[id].Active || !will(id) {
			continue
		}
		if to == 0 || cmp.Or(cmp.Compare(lacks(id), lacks(to)), cmp.Compare(leads[placement.NodeOf(id)], leads[placement.NodeOf(to)]),
			cmp.Compare(g.Progress[to].Match, g.Progress[id].Match)) < 0 {
			to = id
		}
	}
	return to
}
