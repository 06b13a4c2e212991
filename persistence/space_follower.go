package persistence

// AppendNeed says how much a shard depends on a follower's append, and so how much of the reserve it may use.
type AppendNeed int

const (
	// AppendOptional is for a shard that commits without this node. It leaves half of the reserve, in which the replica
	// can still install the Raft snapshots that bring it deletions.
	AppendOptional AppendNeed = iota
	// AppendAfterSnapshot is for the first entries after such a snapshot, which complete an erasure or a compaction.
	AppendAfterSnapshot
	// AppendCatchUp is for committed entries of a shard whose quorum needs this node.
	AppendCatchUp
	// AppendUncommitted is for the entries in flight of such a shard. They are few, because the leader is refusing
	// writes, and reads wait for them.
	AppendUncommitted
)

// leftByOptionalCopies is in eighths of the reserve. It is above what optional appends leave, so that copies of
// segments never stop those.
const leftByOptionalCopies = 5

// appendCopies is how often an entry is written: to the WAL and to a table.
const appendCopies = 2

// Low reports whether the disk is down to half of its reserve, so that optional appends are refused.
func (s *Store) Low() bool { return s.Full() && Low(s.free.Load(), s.reserve) }

// Low is [Store.Low] for the disk of any node.
func Low(free, reserve uint64) bool { return free < reserve/2 }

func (s *Store) leftBy(need AppendNeed) uint64 {
	switch need {
	case AppendOptional:
		return s.reserve / 2
	case AppendAfterSnapshot:
		return s.eighths(leftByFiles) // as for the snapshot, whose log only these entries can truncate
	case AppendCatchUp:
		return s.eighths(leftByCompaction)
	default:
		return s.reserve / 64
	}
}

// ClaimAppend reports whether a follower has room for log entries. It counts them until the next [Store.CheckSpace],
// because a second of writes can exceed the reserve.
func (s *Store) ClaimAppend(bytes int, need AppendNeed) bool {
	if s.total.Load() == 0 {
		return true // the free space is unknown
	}
	free, claimed, size := s.free.Load(), s.claimed.Load(), appendCopies*uint64(bytes)
	// The last append may cross the limit. Otherwise a node could refuse appends without ever reporting [Store.Low].
	if free < claimed+max(s.leftBy(need), size) {
		return false
	}
	s.claimed.Add(size)
	return true
}

// FitsOptionalCopy returns an [ErrNoRoom] unless there is room for a file that frees nothing and that no quorum needs.
func (s *Store) FitsOptionalCopy(bytes int64) error {
	return fits(s.fs, s.dir, uint64(bytes), s.eighths(leftByOptionalCopies))
}
