package replica

import (
	"context"
	"encoding/binary"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/replication/split"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
)

// Split describes a shard that a replica has created.
type Split struct {
	entry.Division
	// Leader is set if this replica proposed the split, at time Since.
	Leader bool
	Since  int64
}

// startChild starts a replica from a completed copy.
type startChild struct {
	id       uint64
	campaign bool
}

func (r *Replica) beginCopy(now int64, child uint64) *split.Copy {
	if !r.step(now, actors.Checkpoint{}) { // the copy starts from a checkpoint
		return nil
	}
	c := split.NewCopy(r.cfg.Store, r.Shard, child)
	r.pendingCopy.Store(c)
	return c
}

// BeginCopy is [PrepareSplit] for a standalone node, where the caller advances the copy. It returns nil on failure.
func (r *Replica) BeginCopy(ctx context.Context, child uint64) *split.Copy {
	var c *split.Copy
	if !r.call(ctx, func(now int64) bool { c = r.beginCopy(now, child); return true }) {
		return nil
	}
	return c
}

// AdvanceCopy updates a copy and reports it to the leader, or discards it if this replica will never apply the split.
// A background task repeats it until the copy is closed.
func (r *Replica) AdvanceCopy(c *split.Copy, proceed func() bool) (split.State, error) {
	_, half, known := r.set.Table().Parent(c.Child)
	if st := r.Status(); st.Applied == 0 || st.Err != nil || known && st.Applied >= half.Index {
		return split.Closed, c.Discard()
	}
	state, err := c.Advance(func() uint64 { return r.Status().Applied }, proceed)
	if leader, ok := r.set.Leader(r.Shard); ok && state == split.Ready {
		r.send(leader, kindCopied, binary.BigEndian.AppendUint64(nil, c.Child))
	}
	return state, err
}

// applySplit is called by the state machine at a split entry, before it applies the next one.
func (r *Replica) applySplit(d entry.Division, index uint64) error {
	r.set.grow(d.Shard)
	child, half := r.set.Get(d.Shard), routing.Half{Shard: d.Shard, Middle: d.Middle, Index: index}
	c := r.pendingCopy.Load()
	prepared := c != nil && c.Child == d.Shard
	id := multiraft.ReplicaOn(r.index.Conf(), r.cfg.Node)
	// The entry may be a replay, in which case the child exists or was deleted.
	if st := child.Status(); id == 0 || st.ID != 0 || st.Err != nil || r.cfg.Store.Usable(d.Shard, id) != nil {
		r.set.route(r.Shard, half)
		if prepared {
			return c.Discard()
		}
		return nil
	}
	if !prepared {
		c = split.NewCopy(r.cfg.Store, r.Shard, d.Shard)
	}
	if err := c.Complete(index, r.cfg.running); err != nil {
		return err
	}
	child.update(func(s *Status) { s.ID = id })
	child.Post(startChild{id, r.machine.Leading()}) // before any request is routed to it
	r.set.route(r.Shard, half)
	r.fx.Split = &Split{d, r.machine.Leading(), r.splitSince}
	return nil
}

// awaitsSplit reports whether a local split may still create a shard's replica. An empty one must not take its place.
func (s *Set) awaitsSplit(shard uint64) bool {
	routes := s.Table()
	if shard <= uint64(routes.Beginning()) {
		return false
	}
	from, half, known := routes.Parent(shard)
	if !known || s.cfg.Directory.Desired(shard) == nil {
		return true
	}
	parent := s.Get(from)
	if c := parent.pendingCopy.Load(); c.Active() && c.Child == shard {
		return true
	}
	st := parent.Status()
	if st.Err != nil { // perhaps the disk was full at the split, which a restart retries
		return st.ID != 0 && !st.Permanent
	}
	return st.ID != 0 && st.Applied < half.Index
}

// releaseSends lets a new shard send once its parent's earlier sends are acknowledged, which preserves their order.
func (r *Replica) releaseSends(now int64) {
	if parent, index, waiting := r.machine.Waits(); waiting {
		report, _ := r.cfg.Directory.ShardReport(parent)
		if max(r.set.Get(parent).Status().TakenIn, report.Raw.GetTakenIn()) >= index {
			r.step(now, actors.Deliver{})
		}
	}
}
