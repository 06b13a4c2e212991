package verify

import "slices"

const (
	// statelessExtension is the id of the extension that marks a record of a stateless kind.
	statelessExtension = 6
	// seekEvery divides the seq of those records that have a snap key.
	seekEvery = 256
)

// noteStateless exempts a stateless grain from snapshots between versions, and expects the keys of its seek points.
func (g *grain) noteStateless(s *shard, r *record) {
	marked := slices.Contains(r.extensions, statelessExtension)
	if marked || g.kind != nil && g.kind.Stateless() { // earlier cluster versions do not mark records
		g.ranBy = 0
	}
	if marked && g.kind != nil {
		g.state = g.kind.NewState() // known even if the turn could not be replayed
	}
	if marked && r.seq%seekEvery == 0 {
		g.snapshots = append(g.snapshots, snapshotAt{seq: r.seq, index: s.index, ordinal: r.ordinal, time: r.time})
	}
}
