package persistence

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"

	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Log is the Raft log of one shard: it implements [raft.Storage] over the log, hard and applied keys. It belongs to the
// goroutine that runs the shard's Raft group; only [Log.Read] may be called from anywhere.
//
// Entries that are appended but not yet handed to the shard are kept in memory as well, so that applying them reads
// nothing from disk. Behind that nothing is kept for anybody: what a follower lacks that lags is read from disk.
//
// To Raft the log begins behind a floor in memory, however far back it goes on disk. A replica that lacks more than is
// above the floor is given an image of the shard. Once anything is applied the floor is 1 or more, because the entries
// alone do not tell the first configuration: so a new replica always begins with an image.
type Log struct {
	store *Store
	shard uint64
	start *logStart

	hard    *raftpb.HardState
	conf    *raftpb.ConfState
	history uint64 // up to here entries may be gone from disk
	floor   uint64 // Raft sends nothing up to here; from history to applied
	applied uint64
	last    uint64 // index of the last entry

	recent      []*raftpb.Entry // consecutive, up to last
	recentBytes int
	historyTerm uint64
	tail        tail
	reads       *ReadAhead
	starved     bool // a follower was refused entries for want of allowance
	read        struct{ index, term uint64 }
	keyBuf      []byte
	// large has the terms of entries above maxRecent, by index. Raft asks for a term with every heartbeat.
	large     map[uint64]uint64
	lastLarge uint64 // index of the large entry that was last read from disk
}

// Limits of a log.
const (
	// maxRecent bytes of entries are kept in memory.
	maxRecent = 8 << 20
	// tailMarks is how finely the floor follows: it rises by this part of the tail, or by markEntries if those are fewer bytes.
	tailMarks   = 64
	markEntries = 16 << 10
	// openedEntry is what an entry takes that was there before the log was opened, as a guess.
	openedEntry = 4 << 10
)

// tail says how much of a log may be sent to followers: the floor rises from mark to mark.
type tail struct {
	marks          []uint64 // rising
	entries, bytes int      // since the last mark
}

// ReadAhead is what logs that share it may read from disk for followers that lag, in bytes, until somebody fills it up
// again. A log that has none left sends nothing; Raft asks again with the follower's next answer.
type ReadAhead struct {
	Bytes int
	// Debt grows when a log reads the same large entry again, which it does only while Debt is 0. The owner reduces it
	// over time, so that a follower that cannot receive the entry does not keep the commit loop busy.
	Debt int
}

// Share bounds what the log reads from disk for followers. Without it there is no bound.
func (l *Log) Share(r *ReadAhead) { l.reads = r }

// OpenLog opens the log of a shard. A shard that is not there begins with voter as its only voter; with voter 0 it waits
// for an image, see [Store.OpenIndex]. It reads and checks the entries behind the applied index.
func (s *Store) OpenLog(shard, voter uint64) (*Log, error) {
	l := &Log{store: s, shard: shard, hard: &raftpb.HardState{}, large: map[uint64]uint64{}}
	a, err := s.loadApplied(shard)
	if err != nil {
		return nil, err
	}
	l.conf, l.history, l.last, l.applied = a.conf, a.floor, a.index, a.index
	if l.conf == nil {
		l.conf = firstConf(voter)
	}
	if err := l.openStart(); err != nil {
		return nil, err
	}
	l.floor = l.history
	if a.index > 0 {
		l.floor = max(l.floor, a.index-min(a.index-1, uint64(s.tail/openedEntry)))
	}
	if v, err := s.get(key(shard, keyHard)); err != nil {
		return nil, fmt.Errorf("shard %d: hard state: %w", shard, err)
	} else if v != nil {
		f := values{buf: v}
		term, vote, commit := f.uv(), f.uv(), f.uv()
		if f.bad {
			return nil, fmt.Errorf("shard %d: hard state: %w", shard, entry.ErrCorrupt)
		}
		l.hard = &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}
	}
	// applying never waits for the commit index to be stored, so it may be ahead of it
	if l.hard.GetCommit() < a.index {
		l.hard.Commit = proto.Uint64(a.index)
	}
	if l.hard.GetTerm() < a.term {
		return nil, fmt.Errorf("shard %d: %w: term %d was applied, but the hard state has %d", shard, entry.ErrCorrupt, a.term, l.hard.GetTerm())
	}
	if err := l.load(a); err != nil {
		return nil, err
	}
	if l.hard.GetCommit() > l.last {
		return nil, fmt.Errorf("shard %d: %w: the log ends at %d, but %d entries are committed", shard, entry.ErrCorrupt, l.last, l.hard.GetCommit())
	}
	if e := l.cached(l.last); e != nil && e.GetTerm() > l.hard.GetTerm() {
		return nil, fmt.Errorf("shard %d: %w: the log has term %d, but the hard state has %d", shard, entry.ErrCorrupt, e.GetTerm(), l.hard.GetTerm())
	}
	return l, nil
}

// load reads the entries behind the applied index into memory, and the applied one, whose term Raft asks for.
func (l *Log) load(a applied) error {
	from := max(a.index, l.history+1)
	it, err := l.store.db.NewIter(&pebble.IterOptions{
		LowerBound: logKey(nil, l.shard, from), UpperBound: key(l.shard, keyLog+1),
	})
	if err != nil {
		return err
	}
	defer it.Close()
	next := from
	for it.First(); it.Valid(); it.Next() {
		index := binary.BigEndian.Uint64(it.Key()[9:])
		if index != next {
			return fmt.Errorf("shard %d: %w: index %d is missing from the log", l.shard, entry.ErrCorrupt, next)
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return fmt.Errorf("shard %d index %d: %w", l.shard, index, damage(err))
		}
		e, err := l.decode(index, append([]byte(nil), v...))
		if err != nil {
			return err
		}
		l.recent = append(l.recent, e)
		l.recentBytes += sizeOf(e)
		l.last = index
		next++
	}
	if err := damage(it.Error()); err != nil {
		return fmt.Errorf("shard %d index %d: %w", l.shard, next, err)
	}
	if l.last < a.index || a.index > l.history && len(l.recent) == 0 {
		return fmt.Errorf("shard %d: %w: index %d was applied, but the log ends before it", l.shard, entry.ErrCorrupt, a.index)
	}
	return nil
}

func (l *Log) decode(index uint64, value []byte) (*raftpb.Entry, error) {
	return decodeEntry(l.shard, index, value)
}

// decodeEntry reads what is stored under the log key of an index.
func decodeEntry(shard, index uint64, value []byte) (*raftpb.Entry, error) {
	term, typ, data, err := entry.Frame(shard, index, value)
	if err != nil {
		return nil, err
	}
	t := raftpb.EntryType(typ)
	return &raftpb.Entry{Index: &index, Term: &term, Type: &t, Data: data}, nil
}

// InitialState implements [raft.Storage].
func (l *Log) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	return l.hard, l.conf, nil
}

// FirstIndex implements [raft.Storage].
func (l *Log) FirstIndex() (uint64, error) {
	l.refresh()
	return l.floor + 1, nil
}

// LastIndex implements [raft.Storage].
func (l *Log) LastIndex() (uint64, error) { return l.last, nil }

// Snapshot implements [raft.Storage]. It holds no data: it tells that a replica needs an image, and from which index on it
// would be good enough.
func (l *Log) Snapshot() (*raftpb.Snapshot, error) {
	if l.starved || l.applied == 0 {
		l.starved = false // it needs no image, only patience
		return nil, raft.ErrSnapshotTemporarilyUnavailable
	}
	index := l.applied
	term, err := l.Term(index)
	if err != nil {
		return nil, err
	}
	return &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: &index, Term: &term, ConfState: l.conf}}, nil
}

// Term implements [raft.Storage].
func (l *Log) Term(i uint64) (uint64, error) {
	l.refresh()
	switch {
	case i < l.floor:
		return 0, raft.ErrCompacted
	case i == l.history:
		return l.historyTerm, nil
	case i > l.last:
		return 0, raft.ErrUnavailable
	case i == l.read.index:
		return l.read.term, nil
	}
	if e := l.cached(i); e != nil {
		return e.GetTerm(), nil
	}
	if term, ok := l.large[i]; ok {
		return term, nil
	}
	e, err := l.Read(i)
	if err != nil && l.refresh() {
		return l.Term(i)
	}
	if err != nil {
		return 0, err
	}
	l.noteLarge(e)
	return e.GetTerm(), nil
}

// noteLarge reports whether an entry is large, and if so remembers its term.
func (l *Log) noteLarge(e *raftpb.Entry) bool {
	if sizeOf(e) <= maxRecent {
		return false
	}
	maps.DeleteFunc(l.large, func(index, _ uint64) bool { return index < l.floor })
	l.large[e.GetIndex()] = e.GetTerm()
	return true
}

// Has tells whether the log has an entry with this index and term above its floor.
func (l *Log) Has(index, term uint64) bool {
	t, err := l.Term(index)
	return err == nil && t == term
}

// Entries implements [raft.Storage].
func (l *Log) Entries(lo, hi, maxSize uint64) (out []*raftpb.Entry, err error) {
	if l.refresh(); lo <= l.floor {
		return nil, raft.ErrCompacted
	}
	if hi > l.last+1 {
		return nil, raft.ErrUnavailable
	}
	var size uint64
	if kept := l.last + 1 - uint64(len(l.recent)); lo < kept {
		if lo <= l.applied && l.reads != nil && (l.reads.Bytes <= 0 || lo == l.lastLarge && l.reads.Debt > 0) {
			// only a follower needs what is applied. For an error that Raft knows it asks for a snapshot, and gets none
			l.starved = true
			return nil, raft.ErrCompacted
		}
		out, size, err = l.fromDisk(lo, min(hi, kept), maxSize)
		if err != nil && l.refresh() {
			return l.Entries(lo, hi, maxSize)
		}
		if err != nil || lo+uint64(len(out)) < min(hi, kept) {
			return out, err
		}
		lo = kept
	}
	for i := lo; i < hi; i++ {
		e := l.cached(i)
		if size += uint64(sizeOf(e)); len(out) > 0 && size > maxSize {
			break
		}
		out = append(out, e)
	}
	return out, nil
}

// fromDisk reads entries that are not kept in memory: one at least, and no more than fit.
func (l *Log) fromDisk(lo, hi, maxSize uint64) (out []*raftpb.Entry, size uint64, err error) {
	it, err := l.store.db.NewIter(&pebble.IterOptions{LowerBound: logKey(nil, l.shard, lo), UpperBound: logKey(nil, l.shard, hi)})
	if err != nil {
		return nil, 0, damage(err)
	}
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		index := binary.BigEndian.Uint64(it.Key()[9:])
		if index != lo+uint64(len(out)) {
			break
		}
		v, err := it.ValueAndErr()
		if err != nil {
			return nil, 0, fmt.Errorf("shard %d index %d: %w", l.shard, index, damage(err))
		}
		if size += uint64(len(v)); len(out) > 0 && size > maxSize {
			break
		}
		e, err := l.decode(index, append([]byte(nil), v...))
		if err != nil {
			return nil, 0, err
		}
		if out = append(out, e); size >= maxSize || size+maxRecent > maxSize && l.large[index+1] != 0 {
			break // advancing the iterator would load an entry that does not fit
		}
	}
	if err := it.Error(); err != nil {
		return nil, 0, fmt.Errorf("shard %d index %d: %w", l.shard, lo+uint64(len(out)), damage(err))
	}
	if len(out) == 0 {
		return nil, 0, fmt.Errorf("shard %d index %d: %w: not in the log", l.shard, lo, entry.ErrCorrupt)
	}
	if end := out[len(out)-1]; lo <= l.applied {
		if l.reads != nil {
			l.reads.Bytes -= int(size)
			if l.noteLarge(out[0]) {
				if lo == l.lastLarge {
					l.reads.Debt += sizeOf(out[0])
				}
				l.lastLarge = lo
			}
		}
		if end.GetIndex() <= l.applied { // it changes no more
			l.read.index, l.read.term = end.GetIndex(), end.GetTerm()
		}
	}
	return out, size, nil
}

// sizeOf is what an entry takes of a message, about.
func sizeOf(e *raftpb.Entry) int { return len(e.GetData()) + 24 }

func (l *Log) cached(i uint64) *raftpb.Entry {
	if first := l.last + 1 - uint64(len(l.recent)); i >= first && i <= l.last {
		return l.recent[i-first]
	}
	return nil
}

// Append adds entries to a batch. An entry at an index that is taken replaces it and all behind it.
func (l *Log) Append(b pebbledb.Batch, entries []*raftpb.Entry) error {
	if len(entries) == 0 {
		return nil
	}
	first := entries[0].GetIndex()
	if first > l.last+1 || first <= l.applied {
		return fmt.Errorf("shard %d: entry %d does not follow %d", l.shard, first, l.last)
	}
	if first <= l.last {
		if end := entries[len(entries)-1].GetIndex() + 1; end <= l.last {
			if err := b.DeleteRange(logKey(nil, l.shard, end), logKey(nil, l.shard, l.last+1), nil); err != nil {
				return err
			}
		}
		maps.DeleteFunc(l.large, func(index, _ uint64) bool { return index >= first })
		keep := max(len(l.recent)-int(l.last+1-first), 0)
		for _, e := range l.recent[keep:] {
			l.recentBytes -= sizeOf(e)
		}
		clear(l.recent[keep:])
		l.recent = l.recent[:keep]
	}
	for _, e := range entries {
		l.keyBuf = logKey(l.keyBuf[:0], l.shard, e.GetIndex())
		data := e.GetData()
		op := b.SetDeferred(len(l.keyBuf), entry.FrameSize(e.GetTerm(), len(data)))
		copy(op.Key, l.keyBuf)
		if n := len(entry.AppendFrame(op.Value[:0], l.shard, e.GetIndex(), e.GetTerm(), byte(e.GetType()), data)); n != len(op.Value) {
			return fmt.Errorf("shard %d index %d: frame is %d bytes, expected %d", l.shard, e.GetIndex(), n,
				len(op.Value))
		}
		if err := op.Finish(); err != nil {
			return err
		}
	}
	for _, e := range entries {
		l.recentBytes += sizeOf(e)
	}
	l.recent = append(l.recent, entries...)
	l.last = entries[len(entries)-1].GetIndex()
	if l.recentBytes > maxRecent {
		// Raft asks for an entry here only once it knows it to be durable: until then it keeps it itself
		n, bytes := 0, l.recentBytes
		for ; n < len(l.recent)-1 && bytes > maxRecent/2; n++ {
			bytes -= sizeOf(l.recent[n])
		}
		l.forget(n)
	}
	return nil
}

// forget drops the n oldest entries from memory, and returns their bytes.
func (l *Log) forget(n int) (bytes int) {
	for _, e := range l.recent[:n] {
		bytes += sizeOf(e)
		l.noteLarge(e)
	}
	l.recentBytes -= bytes
	kept := copy(l.recent, l.recent[n:])
	clear(l.recent[kept:])
	l.recent = l.recent[:kept]
	return bytes
}

// SetHard adds a hard state to a batch.
func (l *Log) SetHard(b pebbledb.Batch, term, vote, commit uint64) error {
	l.hard = &raftpb.HardState{Term: &term, Vote: &vote, Commit: &commit}
	return b.Set(key(l.shard, keyHard), appendUvs(nil, term, vote, commit), nil)
}

// Kept is how many bytes of entries are kept in memory.
func (l *Log) Kept() int { return l.recentBytes }

// SetConf tells the configuration behind the entries that are with the shard.
func (l *Log) SetConf(conf *raftpb.ConfState) { l.conf = conf }

// Applied tells that the entries up to index are with the shard and need no longer be kept in memory. The floor follows at
// a distance.
func (l *Log) Applied(index uint64) {
	if index <= l.applied {
		return
	}
	l.tail.entries += int(index - l.applied)
	l.applied = index
	l.start.applied.Store(index)
	if first := l.last + 1 - uint64(len(l.recent)); index > first {
		// the applied entry itself stays: Raft asks for its term
		l.tail.bytes += l.forget(int(min(index-first, uint64(len(l.recent)))))
	}
	if e := l.cached(index); e != nil && l.noteLarge(e) {
		l.tail.bytes += l.forget(1)
	}
	l.floor = max(l.floor, 1)
	if l.tail.bytes < l.store.tail/tailMarks && l.tail.entries < markEntries {
		return
	}
	l.tail.entries, l.tail.bytes = 0, 0
	if l.tail.marks = append(l.tail.marks, index); len(l.tail.marks) > tailMarks {
		l.floor = max(l.floor, l.tail.marks[0])
		l.tail.marks = append(l.tail.marks[:0], l.tail.marks[1:]...)
	}
}

// Read reads one entry from disk.
func (l *Log) Read(index uint64) (*raftpb.Entry, error) {
	v, err := l.store.get(logKey(nil, l.shard, index))
	if err != nil {
		return nil, fmt.Errorf("shard %d index %d: %w", l.shard, index, err)
	}
	if v == nil {
		return nil, fmt.Errorf("shard %d index %d: %w: not in the log", l.shard, index, entry.ErrCorrupt)
	}
	return l.decode(index, v)
}

// get reads a key into memory of its own; nil when it is not there.
func (s *Store) get(k []byte) ([]byte, error) { return s.getFront(k, math.MaxInt) }

// getFront reads the first n bytes of a key, or all if it has fewer.
func (s *Store) getFront(k []byte, n int) ([]byte, error) {
	v, closer, err := s.db.Get(k)
	if errors.Is(err, pebble.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, damage(err)
	}
	defer closer.Close()
	v = v[:min(n, len(v))]
	return append(make([]byte, 0, len(v)), v...), nil
}
