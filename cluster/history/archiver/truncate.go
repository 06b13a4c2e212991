package archiver

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/persistence/archive/layout"
)

// followerGrace is how long sealed entries are kept for a follower, to spare it a Raft snapshot.
const followerGrace = 30 * time.Minute

func (r *repairer) truncate() {
	waiting := map[uint64]int64{}
	for _, h := range r.histories() {
		upto := r.heldThrough(h)
		if needed := r.neededByFollowers(h); needed < upto {
			waiting[h.Shard] = cmp.Or(r.waitingSince[h.Shard], r.now())
			if !r.elapsed(waiting[h.Shard], followerGrace) {
				upto = needed
			}
		}
		if upto > h.Truncated && !h.Copying {
			r.cfg.Post(h.Shard, actors.Truncate{Index: upto})
		}
	}
	r.waitingSince = waiting
}

// heldThrough returns how far the log is redundant on this node. It was of no use for a lost segment. A follower
// that has stopped appending relies on the quorum's copies, as it does after a Raft snapshot.
func (r *repairer) heldThrough(h replica.History) uint64 {
	stopped := r.stoppedAppending(h, r.cfg.Node)
	for _, s := range h.Segments {
		if stopped && layout.IsLocal(s.Name) {
			continue
		}
		if s.Last > h.Truncated && r.copyOf(s.Name) != held {
			if !r.isLost(s) {
				return min(h.Floor, s.First-1)
			}
		}
	}
	return h.Floor
}

func (r *repairer) neededByFollowers(h replica.History) uint64 {
	if r.cfg.Call != nil && r.splitIncomplete(h) {
		return h.Truncated
	}
	index := h.Floor
	if g := r.cfg.Directory.Groups().Group(h.Shard); g != nil {
		for id, p := range g.Progress {
			if p.Active && id != g.Self && !r.stoppedAppending(h, placement.NodeOf(id)) {
				index = min(index, p.Match)
			}
		}
	}
	return index
}

// splitIncomplete reports whether a voter has yet to apply a split that is still in the log. If it skipped the entry
// with a Raft snapshot, the new shard would lose that voter.
func (r *repairer) splitIncomplete(h replica.History) bool {
	routes := r.cfg.Replicas.Table()
	for child := h.Child; child > max(h.Shard, uint64(routes.Beginning())); child-- {
		parent, half, known := routes.Parent(child)
		if known && (parent != h.Shard || half.Index <= h.Truncated) {
			continue
		}
		report, fresh := r.cfg.Directory.ShardReport(child)
		started := func(id uint64) bool { return report.Progress[id].Match > 0 }
		if !fresh || !every(report.Conf.GetVoters(), started) {
			return true
		}
	}
	return false
}
