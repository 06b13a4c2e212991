package archiver

import (
	"context"
	"io"
	"time"

	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/segment"
)

const (
	// pressureSpeedup divides the periods of retention and collection while a disk is full.
	pressureSpeedup = 60
	// pressureSealShare divides [Policy.SealBytes] while a disk is full. Retention frees only what is sealed.
	pressureSealShare = 64
)

// UnderPressure reports whether any node's disk is full. That node has transferred its leaderships, so it depends on
// the others to free its space.
func (a *Archiver) UnderPressure() bool { return a.cfg.Store.Full() || a.cfg.Directory.AnyDiskFull() }

// due is like elapsed, but holds much sooner under pressure.
func (a *Archiver) due(since int64, period time.Duration) bool {
	return a.elapsed(since, period) || a.elapsed(since, period/pressureSpeedup) && a.UnderPressure()
}

// sealsEarly reports whether pressure makes the log worth a small segment.
func (l *leader) sealsEarly() bool {
	return l.UnsealedBytes >= uint64(l.cfg.SealBytes/pressureSealShare) &&
		l.elapsed(l.sealedAt, l.cfg.RewriteInterval/pressureSpeedup) && l.UnderPressure()
}

// stoppedAppending reports whether a follower refuses entries for lack of room. Keeping the log for it would fill this
// disk too, and only a Raft snapshot brings it the deletions that free its space.
func (a *Archiver) stoppedAppending(h replica.History, node uint64) bool {
	low, _ := a.cfg.Directory.DiskLow(node)
	return low && a.cfg.Directory.CommitsWithout(h.Shard, h.Conf, node)
}

// roomForCopy keeps the copies that no quorum needs out of the room for Raft snapshots.
func (a *Archiver) roomForCopy(info segment.Info) error {
	name, _ := layout.Parse(info.Name)
	var h replica.History
	if r := a.cfg.Replicas.Get(name.Shard); r != nil {
		if r.NeededWhileFull() {
			return nil
		}
		h, _ = r.History()
	}
	offered := info.Last == 0 // an offer has no indexes; it is about to replace log or another segment
	// Each Raft snapshot brings a low follower more log. Keeping that as segments would use up its reserve.
	if !a.cfg.Store.Low() && (offered || info.Last > h.Truncated) {
		return nil // it frees more than it takes
	}
	return a.cfg.Store.FitsOptionalCopy(info.Size)
}

// store writes a segment. A local one may use part of the reserve, because it replaces log or a larger segment.
func (a *Archiver) store(ctx context.Context, info segment.Info, data io.Reader) error {
	if layout.IsLocal(info.Name) {
		release, err := a.cfg.Store.Borrow(info.Size)
		if err != nil {
			return err
		}
		defer release()
	}
	return a.tiers.Put(ctx, info.Name, data, info.Size)
}
