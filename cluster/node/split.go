package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/entry"
)

// A split goes so: beside the shard, a copy of it is made and fed with what is committed ([Node.prepare]); when that has caught up, the
// shard's goroutine proposes the split (part); when the entry is applied, and before anything else is, the copy takes the rest on and
// becomes a shard (divide), with a group of its own (begun). What clients ask it waits until it leads, which is a sync later.
//
// In a cluster the meta group says that a shard is to be split. Every node that has a replica of it makes its copy, and tells the shard's
// leader; that one proposes the split, and tells the meta group when it is done ([steward.split]). A node that is late makes its copy when
// it comes to the entry.

const (
	// nearlyAll is how many entries a copy may lack when the split is proposed: the shard stands still while they are taken on.
	nearlyAll = 64
	// bornPatience is how long a split may take from when it is proposed.
	bornPatience = 10 * time.Second
	// readyAge is how long it counts that a node has its copy: it says so again all the time.
	readyAge = 2 * time.Second
	// copyRest is how many times as long as it worked a copy rests: nobody is in a hurry for it, and it takes the processor from those who
	// wait for an answer.
	copyRest = 3
)

// parting is a split that is prepared. The copy is fed by one goroutine, until the shard's takes it.
type parting struct {
	entry.Division
	wanted atomic.Bool // the shard has come to the split, and stands still until the copy is there

	mu    sync.Mutex
	clone *persistence.Clone
	taken bool
}

// take ends the feeding, and returns the copy if there is one. Whoever takes it first has it.
func (p *parting) take() *persistence.Clone {
	p.wanted.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken {
		return nil
	}
	p.taken = true
	return p.clone
}

// past tells whether the copy has gone by the split while the shard's goroutine did not: an image of what came behind it was installed.
func (p *parting) past() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.taken && p.clone != nil && p.clone.Born()
}

// propose asks a shard that leads to write its split into its journal.
type propose struct{ entry.Division }

// begun hands a shard that was split off what it begins with.
type begun struct {
	index   *persistence.Index
	log     *persistence.Log
	replica uint64
	// stands tells that this node is to lead it: it leads the other one.
	stands bool
}

// opened is the group of a shard that was split off.
type opened struct {
	replica, applied uint64
	log              *persistence.Log
	stands           bool
}

// openTable finds out which shards there are.
func (n *Node) openTable() error {
	table := routing.NewTable(n.store.Identity().Shards)
	off, err := n.store.SplitsOff()
	if err != nil {
		return err
	}
	n.first, n.unordered = table.Len(), routing.Splits{}
	for _, s := range off {
		table, _ = n.unordered.Take(table, s.From, routing.Half{Shard: s.Shard, Middle: s.First, Index: s.Index})
		n.first = int(s.Shard) //nolint:gosec // some shards
	}
	if n.cluster == nil && table.Len() < n.first {
		return fmt.Errorf("shard %d was created by a split, but shard %d is missing: %w", n.first, table.Len()+1,
			entry.ErrCorrupt)
	}
	n.table.Store(&table)
	return nil
}

// whole refuses a store of no cluster with shards that were split off: one that it formed would know nothing of them, and nobody would
// serve their grains.
func whole(store *persistence.Store, dir string) error {
	off, err := store.SplitsOff()
	if err != nil || len(off) == 0 || store.Identity().ClusterID != 0 {
		return err
	}
	return fmt.Errorf("data directory %s has shards that were split in standalone mode and cannot bootstrap a "+
		"cluster: start it standalone, without gossip_key_file, insecure and join", dir)
}

// grow sees to it that there is a runner for each shard up to an id.
func (n *Node) grow(upto uint64) {
	n.routes.Lock()
	defer n.routes.Unlock()
	runners := n.runners()
	before := len(runners)
	for id := uint64(before) + 1; id <= upto; id++ {
		r := newRunner(n, id)
		r.settled.Do(func() {}) // the node does not wait for it to start
		r.life.newborn = n.cluster == nil
		runners = append(slices.Clip(runners), r)
	}
	if len(runners) == before {
		return
	}
	n.shards.Store(&runners)
	if n.running {
		for _, r := range runners[before:] {
			n.begin(r.life)
		}
	}
}

// run begins the life of all shards.
func (n *Node) run() {
	n.routes.Lock()
	defer n.routes.Unlock()
	n.running = true
	for _, r := range n.runners() {
		n.begin(r.life)
	}
}

// route takes in that a shard was split: the grains of the half are looked for at the new one from now on.
func (n *Node) route(from uint64, half routing.Half) {
	n.grow(half.Shard)
	n.routes.Lock()
	defer n.routes.Unlock()
	table, taken := n.unordered.Take(n.Table(), from, half)
	if len(taken) == 0 {
		return
	}
	n.table.Store(&table)
	for _, o := range taken {
		for _, r := range n.runners() {
			r.post(rerouted(table, o.From, o.Half.Shard))
		}
	}
}

// Split implements [gateway.Cluster]: it gives the upper half of a shard's hashes to a new shard, and returns that.
func (v *clusterView) Split(ctx context.Context, shard uint64) (uint64, error) {
	return v.node.Split(ctx, shard)
}

// Split gives the upper half of a shard's hashes to a new shard, while clients go on, and returns when that leads.
func (n *Node) Split(ctx context.Context, shard uint64) (uint64, error) {
	refuse := func(code codes.Code, reason, format string, args ...any) (uint64, error) {
		return 0, &answer.Refusal{Code: code, Reason: reason, Message: fmt.Sprintf(format, args...)}
	}
	if shard < 1 || shard > uint64(n.Table().Len()) {
		return refuse(codes.NotFound, answer.UnknownShard, "shard %d does not exist: valid shards are 1 to %d", shard,
			n.Table().Len())
	}
	if n.cluster != nil {
		return n.cluster.split(ctx, shard)
	}
	if !n.splits.TryLock() {
		return refuse(codes.Aborted, answer.CannotSplit, "another shard is being split: wait for that split to finish")
	}
	defer n.splits.Unlock()
	n.reading.RLock() // the store stays open meanwhile
	defer n.reading.RUnlock()
	if n.stopped() {
		return 0, answer.Stopping()
	}
	if err := routing.Takes(n.store); err != nil {
		return 0, answer.Routing(err)
	}
	if n.splitPending(ctx) {
		return refuse(codes.Aborted, answer.CannotSplit, "the split of shard %d has not finished yet", n.lastSplit.from)
	}
	table := n.Table()
	first, last := table.Range(shard)
	d := entry.Division{Shard: uint64(table.Len()) + 1, First: first, Middle: first + (last-first)/2 + 1, Last: last}
	r := n.runner(shard)
	if s, why := r.stands(); !s.leading || first == last {
		return refuse(codes.FailedPrecondition, answer.CannotSplit, "shard %d cannot be split now: %s", shard, cannot(why, first == last))
	}
	start, err := time.Now(), error(nil)
	p := &parting{Division: d}
	for lacks := uint64(math.MaxUint64); lacks > nearlyAll; {
		if lacks, err = n.copyShard(ctx, r, p); err != nil {
			if n.stopped() {
				return 0, answer.Stopping()
			}
			n.giveUp(r, p)
			return 0, err
		}
	}
	n.opts.Logger.Info("copied shard for a pending split", "shard", shard, "new", d.Shard, "took", time.Since(start))
	n.lastSplit.from, n.lastSplit.to = shard, d.Shard
	r.post(&propose{d})
	if err := n.awaitShard(ctx, d.Shard); err != nil {
		return 0, err
	}
	return d.Shard, nil
}

// splitPending reports whether the last proposed split may still take the next shard id. Its caller may have given
// up, and a second split with that id would overwrite the new shard.
func (n *Node) splitPending(ctx context.Context) bool {
	if n.lastSplit.to <= uint64(n.Table().Len()) {
		return false
	}
	over := false
	return !n.runner(n.lastSplit.from).aside(ctx, func(s *actors.Shard) { over = s.Leading() && !s.Giving() }) || !over
}

func cannot(why string, one bool) string {
	switch {
	case one:
		return "its range is a single hash"
	case why == "":
		return "this node does not lead it"
	}
	return why
}

// copyPace returns what a copy calls between two parts. In a cluster it rests as long as nobody waits for it; whoever asks a node on its own for
// a split does.
func (n *Node) copyPace(p *parting) (goOn func() bool) {
	begun := time.Now()
	return func() bool {
		if n.cluster != nil && !p.wanted.Load() {
			pause(n.context(), copyRest*time.Since(begun))
		}
		begun = time.Now()
		return !n.stopped()
	}
}

// copyShard begins to make the copy of a shard that is to be split, or feeds it with what was committed since, and tells how many entries
// it lacks then.
func (n *Node) copyShard(ctx context.Context, r *runner, p *parting) (lacks uint64, err error) {
	p.mu.Lock()
	begins := p.clone == nil && !p.taken
	p.mu.Unlock()
	if begins {
		r.post(actors.Checkpoint{}) // for a shard that has never written one
		r.post(p)
		if !r.round(ctx) {
			return 0, answer.Stopping()
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken {
		return 0, nil
	}
	if begins { // the shard's goroutine knows of it, and waits if the split comes now
		if err = errors.Join(n.store.SplitOff(p.Shard), n.store.Unmake(p.Shard)); err == nil {
			p.clone, err = n.store.Clone(r.id, p.Shard, n.copyPace(p))
		}
		if err != nil {
			p.clone = nil
			return 0, err
		}
	}
	s, _ := r.stands()
	if err := p.clone.Follow(s.applied); err != nil {
		p.clone = nil // it begins anew
		return 0, err
	}
	s, _ = r.stands()
	return s.applied - min(p.clone.Applied(), s.applied), ctx.Err()
}

// round waits until the shard's goroutine has taken what was posted before.
func (r *runner) round(ctx context.Context) bool {
	r.quiet(ctx)
	return ctx.Err() == nil && !r.node.stopped()
}

// awaitShard waits until a shard is there and leads.
func (n *Node) awaitShard(ctx context.Context, shard uint64) error {
	ctx, cancel := context.WithTimeout(ctx, bornPatience)
	defer cancel()
	t := time.NewTicker(time.Millisecond)
	defer t.Stop()
	for {
		if shard <= uint64(n.Table().Len()) {
			if s, _ := n.runner(shard).stands(); s.leading {
				return nil
			}
		}
		select {
		case <-t.C:
		case <-n.stop:
			return answer.Stopping()
		case <-ctx.Done():
			return &answer.Refusal{Code: codes.DeadlineExceeded, Reason: answer.CannotSplit,
				Message: fmt.Sprintf("timed out waiting for the split into shard %d, which may still complete: "+
					"check granary shard ls", shard)}
		}
	}
}

// part proposes a split that is prepared.
func (r *runner) part(now int64, p *propose, fx *actors.Effects) {
	if r.shard == nil || r.failure() != nil {
		return
	}
	before := r.shard.Giving()
	if err := r.shard.Step(now, actors.Split(p.Division), fx); err != nil {
		r.shard.Abandon(fx)
		r.quarantine(err)
		return
	}
	if !before && r.shard.Giving() { // it is proposed again and again
		r.giving = time.Now()
	}
}

// makes is the replica of a new shard that this one is to make, by the split that it has just applied; 0: none. It was there before the
// node started, or it was here and is gone, or this replica itself is no member any more.
func (r *runner) makes(shard uint64) uint64 {
	replica := ownReplica(r.derived.Conf(), r.node.id)
	if held, failed := r.node.runner(shard).holds(); held != 0 || failed || replica == 0 || r.node.store.Usable(shard, replica) != nil {
		return 0
	}
	return replica
}

// divide is called by the shard when it has applied a split.
func (r *runner) divide(d entry.Division, index uint64) error {
	n, half := r.node, routing.Half{Shard: d.Shard, Middle: d.Middle, Index: index}
	n.grow(d.Shard)
	var clone *persistence.Clone
	if r.parting != nil && r.parting.Shard == d.Shard {
		clone = r.parting.take()
	}
	r.parting = nil
	replica := r.makes(d.Shard)
	if replica == 0 {
		n.route(r.id, half)
		if clone != nil {
			return n.store.Unmake(d.Shard)
		}
		return nil
	}
	if clone == nil { // the node ended between the two, or is late
		err := n.store.SplitOff(d.Shard)
		if err == nil {
			clone, err = n.store.Clone(r.id, d.Shard, func() bool { return !n.stopped() })
		}
		if err != nil {
			return err
		}
	}
	if err := clone.Follow(index); err != nil {
		return err
	}
	if !clone.Born() {
		return fmt.Errorf("shard %d does not exist after index %d", d.Shard, index)
	}
	in := &begun{replica: replica, stands: r.shard.Leading()}
	var err error
	if in.index, err = n.store.OpenIndex(d.Shard, 0); err == nil {
		in.log, err = n.store.OpenLog(d.Shard, 0)
	}
	if err != nil {
		return err
	}
	made := n.runner(d.Shard)
	made.hold(replica)
	made.post(in) // before anybody asks it anything
	n.route(r.id, half)
	if n.cluster != nil {
		n.cluster.poke()
	}
	if in.stands {
		since := r.giving
		n.spawn(func() { n.awaitHalf(r.id, d, since) })
	}
	return nil
}

// awaitHalf logs for how long nobody led the grains that a shard gave away.
func (n *Node) awaitHalf(shard uint64, d entry.Division, since time.Time) {
	for begun := time.Now(); time.Since(begun) < bornPatience && !n.stopped(); pause(n.context(), time.Millisecond) {
		if s, _ := n.runner(d.Shard).stands(); s.leading || n.follows(d.Shard) != 0 {
			n.opts.Logger.Info("new shard has a leader after split", "shard", shard, "new", d.Shard, "first_hash",
				fmt.Sprintf("%016x", d.Middle), "took", time.Since(since))
			return
		}
	}
}

// arise makes the machine of a shard that was split off, and opens its group.
func (r *runner) arise(in *begun) {
	r.shard = r.node.machine(r, in.index)
	applied, _ := in.index.Applied()
	r.node.commit.post(work{shard: r.id, opened: &opened{replica: in.replica, applied: applied, log: in.log, stands: in.stands}})
}

func rerouted(table routing.Table, from, to uint64) actors.Reroute {
	return actors.Reroute{Route: func(kind string, key []byte) uint64 { return table.ShardOf("", kind, key) }, From: from, To: to}
}

// reroute tells a machine that does not lead yet whose grains are whose.
func (l *life) reroute(table routing.Table, from, to uint64) {
	l.step(l.node.now(), rerouted(table, from, to), &l.fx)
}

// opened adds the group of a shard that was split off.
func (c *committer) opened(shard uint64, o *opened) error {
	if err := c.host.Add(shard, o.replica, o.log, o.applied); err != nil {
		c.node.toGroup(shard, err)
		return nil
	}
	if o.stands {
		return c.host.Stand(shard)
	}
	return nil
}

// release lets a shard that was split off send, when all that was sent before the split has been taken in.
func (r *runner) release(now int64, fx *actors.Effects) {
	if r.shard == nil || r.failure() != nil {
		return
	}
	if from, upto, waits := r.shard.Waits(); waits {
		if s, _ := r.node.runner(from).stands(); s.takenIn >= upto || r.node.cluster != nil && r.node.cluster.reports.takenIn(from) >= upto {
			if err := r.shard.Step(now, actors.Deliver{}, fx); err != nil {
				r.shard.Abandon(fx)
				r.quarantine(err)
			}
		}
	}
}
