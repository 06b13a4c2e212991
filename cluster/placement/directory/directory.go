// Package directory holds what one node knows about the cluster: the desired placement, its own Raft groups, and the
// reports that the meta leader collects and passes on. All of it may be stale.
package directory

import (
	"sync"
	"sync/atomic"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// Directory is safe for concurrent use.
type Directory struct {
	// Now returns the time in Unix microseconds.
	Now func() int64

	table    atomic.Pointer[placement.Table]
	groups   atomic.Pointer[multiraft.View]
	linkLost atomic.Int64 // when last

	mu     sync.Mutex
	shards map[uint64]Report
	nodes  map[uint64]nodeReport
	load   placement.Warmth
}

// New returns an empty directory.
func New(now func() int64) *Directory {
	d := &Directory{Now: now, shards: map[uint64]Report{}, nodes: map[uint64]nodeReport{}}
	d.groups.Store(&multiraft.View{})
	return d
}

// Placement returns the meta group's table, or nil before the first one arrives.
func (d *Directory) Placement() *placement.Table { return d.table.Load() }

// SetPlacement publishes a newer table.
func (d *Directory) SetPlacement(t *placement.Table) { d.table.Store(t) }

// Desired returns the desired placement of a shard, or nil.
func (d *Directory) Desired(shard uint64) *placement.Shard {
	if t := d.Placement(); t != nil {
		return t.Shard(shard)
	}
	return nil
}

// LeaderRank returns the operator's preference for a node as a leader.
func (d *Directory) LeaderRank(node uint64) placement.LeaderRank {
	if t := d.Placement(); t != nil {
		return t.LeaderRank(node)
	}
	return placement.RankPreferred
}

// Size returns the number of members.
func (d *Directory) Size() (n int) {
	if t := d.Placement(); t != nil {
		for range t.Members() {
			n++
		}
	}
	return n
}

// Groups returns the state of this node's Raft groups.
func (d *Directory) Groups() *multiraft.View { return d.groups.Load() }

// SetGroups publishes a newer view.
func (d *Directory) SetGroups(v *multiraft.View) { d.groups.Store(v) }

// Leader returns the node that leads a shard.
func (d *Directory) Leader(shard uint64) (node uint64, ok bool) {
	node, _, ok = d.LeaderTerm(shard)
	return node, ok
}

// LeaderTerm also returns the term. A report of a later term overrides the local follower, which may have been
// removed from its group without learning of it.
func (d *Directory) LeaderTerm(shard uint64) (node, term uint64, ok bool) {
	groups := d.Groups()
	local, known := groups.Leaders[shard]
	if !known || placement.NodeOf(local.Replica) != groups.Node {
		if r, ok := d.ShardReport(shard); ok && (!known || r.Term > local.Term) {
			return placement.NodeOf(r.Leader), r.Term, true
		}
	}
	return placement.NodeOf(local.Replica), local.Term, known
}

// Following returns the other node that the local replica of a shard follows, or 0.
func (d *Directory) Following(shard uint64) uint64 {
	groups := d.Groups()
	if node := placement.NodeOf(groups.Leaders[shard].Replica); node != groups.Node {
		return node
	}
	return 0
}

// group returns the leader's view of a group, and whether it is fresh.
func (d *Directory) group(shard uint64) (placement.Report, bool) {
	if g := d.Groups().Group(shard); g != nil {
		return placement.Report{Leader: g.Self, Conf: g.Conf, Progress: g.Progress}, true
	}
	r, ok := d.ShardReport(shard)
	return r.Report, ok
}

// Redundant reports whether a shard's voters on other nodes all respond and form a quorum.
func (d *Directory) Redundant(shard uint64) bool {
	r, ok := d.group(shard)
	others := 0
	for _, id := range r.Conf.GetVoters() {
		if placement.NodeOf(id) != d.Groups().Node {
			others++
			ok = ok && r.Progress[id].Active
		}
	}
	return ok && others > len(r.Conf.GetVoters())/2
}

// CompleteWithout reports whether a shard has as many responsive voters as desired, not counting one replica.
func (d *Directory) CompleteWithout(shard, replica uint64) bool {
	r, ok := d.group(shard)
	desired, active := d.Desired(shard), 0
	for _, id := range r.Conf.GetVoters() {
		if id != replica && r.Progress[id].Active {
			active++
		}
	}
	return ok && desired != nil && active >= desired.Voters()
}
