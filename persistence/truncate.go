package persistence

import (
	"fmt"
	"slices"
	"sync/atomic"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Local is the local key: where this replica's log starts, and how much of it waits to be sealed. Replicas may differ
// in it, so nothing that they must agree on may depend on it.
type Local struct {
	*core
	splits *Splits

	state localState
	steps []Boundary // earlier floors above the start of the log
}

// LastEvent is at least the index of the last entry with more than a manifest, floor or prune record.
func (x *Local) LastEvent() uint64 { return x.state.lastEvent }

// UnsealedBytes estimates the size of the log after the manifest's end.
func (x *Local) UnsealedBytes() uint64 { return x.state.unsealed }

// noteSealed reduces the unsealed bytes in proportion when the end of the manifest moves from one index to another.
func (x *Local) noteSealed(from, to uint64) {
	x.state.unsealed = x.state.unsealed / (x.at.index - from) * (x.at.index - to)
}

// logSamples is the number of entries from which the size of a log is estimated.
const logSamples = 16

// estimateLogBytes extrapolates from evenly spaced entries of an untruncated log. It can be rough, because it only
// times the first seals. Pebble's own estimate would vary with the timing of flushes and compactions.
func (x *Local) estimateLogBytes() uint64 {
	samples, sum := min(logSamples, x.at.index), uint64(0)
	for i := range samples {
		index := 1 + (2*i+1)*x.at.index/(2*samples)
		value, err := x.store.get(logKey(nil, x.shard, index))
		if err != nil {
			break // readers of the entry report corruption
		}
		sum += uint64(len(value))
	}
	return sum * x.at.index / samples
}

// localState is the value of the local key, in which replicas may differ.
type localState struct {
	truncated           Boundary
	lastEvent, unsealed uint64
	// replicas has the newest replica id of each node that was a member, for [Store.LastReplica].
	replicas []uint64
}

func (l *localState) append(v []byte) []byte {
	return appendUvs(appendUvs(l.truncated.append(v), l.lastEvent, l.unsealed), l.replicas...)
}

func decodeLocal(v []byte) (localState, error) {
	f := values{buf: v}
	l := localState{truncated: f.boundary(), lastEvent: f.uv(), unsealed: f.uv()}
	for len(f.buf) > 0 {
		l.replicas = append(l.replicas, f.uv())
	}
	if f.bad {
		return localState{}, fmt.Errorf("start of the log: %w", entry.ErrCorrupt)
	}
	return l, nil
}

func loadLocal(r pebbledb.Reader, shard uint64) (localState, error) {
	v, err := read(r, key(shard, keyLocal))
	if err != nil || v == nil {
		return localState{}, err
	}
	return decodeLocal(v)
}

func loadTruncated(r pebbledb.Reader, shard uint64) (Boundary, error) {
	l, err := loadLocal(r, shard)
	return l.truncated, err
}

func (l *localState) noteReplicas(c *raftpb.ConfState) {
	for _, id := range slices.Concat(c.GetVotersOutgoing(), c.GetVoters(), c.GetLearners()) {
		sameNode := func(other uint64) bool { return other&MaxNodeID == id&MaxNodeID }
		l.replicas = append(slices.DeleteFunc(l.replicas, sameNode), id)
	}
}

// logStart connects a shard's [Index], which truncates, with its [Log] on Raft's goroutine.
type logStart struct {
	applied   atomic.Uint64 // Raft may still need the entries after this one
	truncated atomic.Pointer[Boundary]
}

// openStart registers a log that was just opened.
func (l *Log) openStart() error {
	at, err := loadTruncated(l.store.db, l.shard)
	if err == nil && at.Index != l.history {
		err = fmt.Errorf("%w: the log starts after index %d, expected %d", entry.ErrCorrupt, l.history, at.Index)
	}
	if err != nil {
		return fmt.Errorf("shard %d: %w", l.shard, err)
	}
	shared, _ := l.store.logs.LoadOrStore(l.shard, &logStart{})
	l.start, l.historyTerm = shared.(*logStart), at.Term
	l.start.applied.Store(l.applied)
	l.start.truncated.Store(&at)
	return nil
}

// refresh reports whether the log was truncated since the last call. That can happen during any read.
func (l *Log) refresh() bool {
	at := l.start.truncated.Load()
	if at.Index <= l.history {
		return false
	}
	l.history, l.historyTerm, l.floor = at.Index, at.Term, max(l.floor, at.Index)
	return true
}

// Truncated returns the boundary after which a shard's local log starts. It is safe for concurrent use.
func (s *Store) Truncated(shard uint64) (Boundary, error) { return loadTruncated(s.db, shard) }

// Truncated returns the index up to which the local log is deleted.
func (x *Index) Truncated() uint64 { return x.at.floor }

// Truncate deletes the log up to an index, but not beyond the floor or what the shard's [Log] knows to be applied.
// The caller must know that those entries are safe in the archive. An index below the floor may take several calls.
func (x *Index) Truncate(upto uint64) (err error) {
	start := &logStart{}
	if shared, open := x.store.logs.Load(x.shard); open {
		start = shared.(*logStart)
		upto = min(upto, start.applied.Load())
	}
	end := x.floor.Boundary
	if min(upto, end.Index) <= x.at.floor {
		return nil
	}
	if upto < end.Index {
		if end, err = x.Local.boundaryToward(upto); err != nil {
			return err
		}
	}
	start.truncated.Store(&end) // first, so that Raft never takes a deleted entry for a lost one
	x.removeRange(logKey(nil, x.shard, x.at.floor+1), logKey(nil, x.shard, end.Index+1))
	x.at.floor, x.Local.state.truncated = end.Index, end
	x.Local.steps = slices.DeleteFunc(x.Local.steps, func(b Boundary) bool { return b.Index <= end.Index })
	return x.writeThrough()
}

// truncateScanBytes bounds what one truncation reads to find its boundary.
const truncateScanBytes = 8 << 20

// boundaryToward returns the boundary after an index below the floor, or an earlier one if that is too far to read.
func (x *Local) boundaryToward(index uint64) (Boundary, error) {
	from, budget := x.state.truncated, truncateScanBytes
	for _, b := range x.steps {
		if b.Index > from.Index && b.Index <= index {
			from = b
		}
	}
	return x.splits.logScan().advance(from, index, func(r *entry.Reader) error {
		if budget -= r.Size(); budget <= 0 {
			return errStop
		}
		return nil
	})
}
