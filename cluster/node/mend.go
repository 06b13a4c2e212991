package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/entry"
)

// mendEvery is the pause between two looks at what is being mended.
const mendEvery = 500 * time.Millisecond

// company tells whether there are other members, who may hold what this node does.
func (c *cluster) company() bool {
	t := c.table.Load()
	if t == nil {
		return false
	}
	n := 0
	for range t.Members() {
		n++
	}
	return n > 1
}

// othersWell tells whether a shard does without this node's replica, as far as is known: all its other voters answer, and
// there are enough of them.
func (c *cluster) othersWell(shard uint64) bool {
	for _, l := range c.groups.Load().led {
		if l.shard != shard {
			continue
		}
		for _, id := range l.group.Conf.GetVoters() {
			if id != l.group.Self && !l.group.Progress[id].Active {
				return false
			}
		}
		return len(l.group.Conf.GetVoters()) > 2
	}
	r, ok := c.reports.of(shard, c.node.now())
	if !ok {
		return false
	}
	others := 0
	own := ownReplica(r.Conf, c.node.id)
	for _, id := range r.Conf.GetVoters() {
		if id == own {
			continue
		}
		if id != r.Leader && !r.Progress[id].Active {
			return false
		}
		others++
	}
	return others > len(r.Conf.GetVoters())/2
}

// mend finds out which replicas of this node cannot be read any more because of damage that its store met, lets one after the
// other be rebuilt from the others, and lets the store go on. An error says that the damage is where no peer can help.
func (n *Node) mend(ctx context.Context, met error) error {
	if err := n.store.Check(ctx, persistence.MetaShard); errors.Is(err, entry.ErrCorrupt) {
		return n.beyond(err)
	}
	mended := 0
	for _, r := range n.runners() {
		old, failed := r.holds()
		if old == 0 {
			continue
		}
		if !failed {
			err := n.store.Check(ctx, r.id)
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if !errors.Is(err, entry.ErrCorrupt) {
				continue
			}
			for !n.cluster.othersWell(r.id) && ctx.Err() == nil {
				pause(ctx, mendEvery)
			}
			r.post(err)
		}
		for !r.renewed(old) && ctx.Err() == nil {
			pause(ctx, mendEvery)
		}
		mended++
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if mended == 0 {
		return n.beyond(met)
	}
	n.store.Mended()
	n.opts.Logger.Warn("rebuilt corrupt replicas", "replicas", mended)
	return nil
}

// renewed tells whether another replica has come in the place of one, with all it needs.
func (r *runner) renewed(old uint64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.replica != 0 && r.replica != old && r.err == nil && r.standing.applied > 0
}

// beyond is the line that a node ends with whose store cannot be mended.
func (n *Node) beyond(err error) error {
	return fmt.Errorf("data directory %s: a corrupt table holds data that other nodes cannot restore: %w; "+
		"start with an empty directory and the same node.name", n.opts.DataDir, err)
}
