package persistence

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

// applied is the value of the applied key.
type applied struct {
	index, term, floor, lineage, lastData uint64
	lastTime                              int64
	digest                                uint64
	conf                                  *raftpb.ConfState
}

func (s *Store) loadApplied(shard uint64) (applied, error) {
	a := applied{lineage: shard}
	v, err := s.get(key(shard, keyApplied))
	if err != nil || v == nil {
		return a, err
	}
	if a, err = decodeApplied(v); err != nil {
		return a, fmt.Errorf("shard %d: applied state: %w", shard, err)
	}
	return a, nil
}

// Index is what is derived from the committed entries of one shard. Each family of keys is a field with its own state
// and reads. Index keeps the applied position, passes each record to the families that it concerns, and commits their
// changes together.
//
// The owner calls [Index.Apply] for each committed entry in order, and [Index.Checkpoint] when [Index.Pending] has
// grown enough. Between calls, every family reads as of the applied index: changes since the last checkpoint come
// from memory, the rest from the store.
//
// An Index belongs to the goroutine of the shard. Neither it nor a family may be copied.
type Index struct {
	core

	Entries     Entries
	Heads       Heads
	Snapshots   Snapshots
	IDs         IDs
	Replies     Replies
	Producers   Producers
	Inbox       Inbox
	Outbox      Outbox
	Timers      Timers
	DeadLetters DeadLetters
	Logic       LogicVersions
	Splits      Splits

	// The families of format 3, which let a shard truncate its log.
	Pins     Pins
	Receipts Receipts
	Erasures Erasures
	Archive  Archive
	Local    Local
	upgraded bool // the shard has applied a storage record, and has their keys

	// Buckets below these are deleted; each further range deletion would slow reads.
	oldestBucket int64
	oldestLong   uint64

	logRevision uint64 // 0 until a reader asks for it

	// The current entry, and what is left to do at its end.
	reader          entry.Reader
	record          entry.Record
	deleted         map[string]bool // grains to drop
	dirty, needSync bool
}

// newIndex connects the families, which are still empty.
func newIndex(s *Store, shard uint64, at applied) *Index {
	x := &Index{core: core{store: s, shard: shard, at: at}, deleted: map[string]bool{}}
	c, splits, entries, heads := &x.core, &x.Splits, &x.Entries, &x.Heads
	x.Entries = Entries{core: c, splits: splits, erasures: &x.Erasures,
		opened: opened{shard: shard, room: s.opened}}
	x.Heads = Heads{core: c, splits: splits, changed: map[string]*headSlot{}, listed: map[string]*changedNames{}}
	x.Snapshots = Snapshots{core: c, heads: heads, added: map[string][]SnapshotPointer{}, spilled: map[string][]Pair{}}
	x.IDs = IDs{core: c, added: map[uint64]Known{}, forgotten: map[uint64]bool{}, filters: map[uint64]*filter{}}
	x.Replies = Replies{core: c, added: map[string]replyAt{}}
	x.Producers = Producers{core: c, changed: map[string]*Producer{}}
	x.Inbox = Inbox{core: c, marks: map[uint64]Mark{}, changed: map[uint64]bool{}}
	x.Outbox = Outbox{core: c}
	x.Timers = Timers{core: c, splits: splits, entries: entries, changed: map[string]*timerSlot{}}
	x.DeadLetters = DeadLetters{core: c, splits: splits, entries: entries, changed: map[string]deadLetter{}}
	x.Logic = LogicVersions{core: c, entries: entries, kinds: map[string]*logic{}}
	x.Splits = Splits{core: c}
	x.Pins = Pins{core: c, splits: splits, entries: entries, heads: heads, snapshots: &x.Snapshots}
	x.Receipts = Receipts{core: c}
	x.Erasures = Erasures{core: c, added: map[string]Erasure{}, redacted: map[string]Erasure{}}
	x.Archive = Archive{core: c, erasures: &x.Erasures, local: &x.Local}
	x.Local = Local{core: c, splits: splits}
	x.oldestLong = x.oldestLongBucket()
	return x
}

// OpenIndex opens the derived state of a shard at its last checkpoint. The entries behind it must be applied next. A shard
// that is not there begins with voter as its only voter. On a node that did not form the cluster voter is 0: the shard waits
// for an image, in which the configuration stands.
func (s *Store) OpenIndex(shard, voter uint64) (*Index, error) {
	a, err := s.loadApplied(shard)
	if err != nil {
		return nil, err
	}
	if a.conf == nil {
		a.conf = firstConf(voter)
	}
	x := newIndex(s, shard, a)
	s.opened.begin(shard, s.shards)
	if x.Splits.descent, err = s.loadDescent(shard); err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, err)
	}
	if err := x.Inbox.open(); err != nil {
		return nil, fmt.Errorf("shard %d: inbox: %w", shard, err)
	}
	if err := errors.Join(x.openLifecycle(), x.IDs.open()); err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, err)
	}
	if err := x.Logic.open(); err != nil {
		return nil, fmt.Errorf("shard %d: kind versions: %w", shard, err)
	}
	if err := x.DeadLetters.open(); err != nil {
		return nil, fmt.Errorf("shard %d: dead letter index: %w", shard, err)
	}
	if err := x.Outbox.open(); err != nil {
		return nil, fmt.Errorf("shard %d: outbox: %w", shard, err)
	}
	return x, nil
}

// Applied is the index of the last entry applied, and its term.
func (x *Index) Applied() (index, term uint64) { return x.at.index, x.at.term }

// Place behind the last entry applied.
func (x *Index) Place() Place {
	return Place{Lineage: x.at.lineage, Index: x.at.index, Data: x.at.lastData}
}

// Lineage of the shard.
func (x *Index) Lineage() uint64 { return x.at.lineage }

// LastData is the index of the last data entry applied; 0 where there is none.
func (x *Index) LastData() uint64 { return x.at.lastData }

// Conf is the configuration of the group behind the last entry applied. It must not be changed.
func (x *Index) Conf() *raftpb.ConfState { return x.at.conf }

// LastTime is the journal time of the last record applied, in Unix microseconds.
func (x *Index) LastTime() int64 { return x.at.lastTime }

// Digest is chained over all data entries applied. Replicas at the same index have the same.
func (x *Index) Digest() uint64 { return x.at.digest }

// ErrFenced is the error of an entry whose place in the log is not the one it was made for. It has no effect.
var ErrFenced = errors.New("fenced: the entry was built for a different log position")

// Apply takes the next committed entry in and calls visit for each of its records. Records alias the entry and are
// valid during the call. An entry that is fenced off is applied as a whole without effect, and ErrFenced is returned;
// any other error leaves the index unusable. An entry that changes the group's configuration has no records.
//
// The entry must already be in the store's log, because a storage record causes a checkpoint.
func (x *Index) Apply(e *raftpb.Entry, visit func(*entry.Record)) error {
	if e.GetIndex() != x.at.index+1 {
		return fmt.Errorf("shard %d: entry %d cannot be applied after %d", x.shard, e.GetIndex(), x.at.index)
	}
	data := e.GetData()
	if e.GetType() != raftpb.EntryNormal {
		conf, err := NextConf(x.at.conf, e.GetType(), data)
		if err != nil {
			return fmt.Errorf("shard %d index %d: %w", x.shard, e.GetIndex(), err)
		}
		x.at.conf = conf
		x.Local.state.noteReplicas(conf)
	}
	x.Entries.note(e)
	if e.GetType() != raftpb.EntryNormal {
		x.at.index, x.at.term = e.GetIndex(), e.GetTerm()
		return nil
	}
	if len(data) == 0 {
		x.at.index, x.at.term = e.GetIndex(), e.GetTerm()
		return nil
	}
	if err := x.reader.Reset(data); err != nil {
		return fmt.Errorf("shard %d index %d: %w", x.shard, e.GetIndex(), err)
	}
	h := &x.reader.Header
	if !x.slot(e).Fits(h) {
		x.at.index, x.at.term = e.GetIndex(), e.GetTerm()
		return ErrFenced
	}
	for {
		more, err := x.reader.Next(&x.record)
		if err != nil {
			return fmt.Errorf("shard %d index %d: %w", x.shard, e.GetIndex(), err)
		}
		if !more {
			break
		}
		if err := x.apply(h, &x.record); err != nil {
			return fmt.Errorf("shard %d index %d record %d: %w", x.shard, h.Index, x.record.Ordinal, err)
		}
		if visit != nil {
			visit(&x.record)
		}
	}
	x.at.index, x.at.term, x.at.lastData = h.Index, h.Term, h.Index
	x.at.digest = ChainDigest(x.at.digest, data)
	x.bytes += len(data)
	x.Local.state.unsealed += uint64(len(data))
	return x.finishEntry()
}

// slot returns the slot of the next entry to apply.
func (x *Index) slot(e *raftpb.Entry) journal.Slot {
	return journal.Slot{Lineage: x.at.lineage, Index: e.GetIndex(), Term: e.GetTerm(), Previous: x.at.lastData}
}

// ChainDigest returns the digest behind a data entry, given the digest before it.
func ChainDigest(before uint64, data []byte) uint64 {
	var b [12]byte
	binary.LittleEndian.PutUint64(b[:], before)
	copy(b[8:], data[len(data)-4:])
	return xxhash.Sum64(b[:])
}

// apply passes a record to the families that it concerns.
func (x *Index) apply(h *entry.Header, r *entry.Record) error {
	x.records++
	switch r.Type {
	case entry.Manifest, entry.Floor, entry.Prune:
		return x.applyMaintenance(r)
	case entry.CompactionMark:
	default:
		x.Local.state.lastEvent = h.Index
	}
	x.at.lastTime = max(x.at.lastTime, r.Time)
	switch r.Type {
	case entry.Input, entry.Void, entry.DeadLetter, entry.Timer, entry.Replacement:
		if r.Has(entry.ExtensionSpill) {
			if err := x.Snapshots.spill(x.grain(r)); err != nil {
				return err
			}
		}
		if r.SeekPoint() {
			x.Snapshots.note(r, h.Index)
		}
	case entry.Snapshot:
		if extension, ok := r.Extension(entry.ExtensionHead); ok {
			return x.Heads.applySnapshot(h.Index, r, extension)
		}
		if r.Snapshot.Chunk == 1 {
			x.Snapshots.note(r, h.Index)
		}
		return nil
	case entry.Tombstone:
		x.erase(r, h.Index, h.Index)
	case entry.Erase:
		if !x.Splits.Owns(x.grain(r)) { // the owner has the tombstone, and may have a new grain of that name
			x.erase(r, r.Seq, h.Index)
		}
		return nil
	case entry.Redaction:
		x.logRevision = 0
		return x.redact(h.Index, r)
	case entry.CompactionMark:
		return nil
	case entry.Session:
		return x.Producers.applySession(r)
	case entry.Expiry:
		return x.Producers.applyExpiry(r)
	case entry.LogicChange:
		return x.Logic.raised(r, h.Index)
	case entry.Answer:
		x.Inbox.note(r)
		x.Replies.note(r, h.Index)
		return nil
	case entry.Settlement:
		return x.DeadLetters.settle(r)
	case entry.Split:
		return x.split(h.Index, r)
	default:
		return fmt.Errorf("%v: %w", r.Type, entry.ErrTooNew)
	}
	grain := x.grain(r)
	if err := x.Heads.apply(grain, h.Index, r); err != nil {
		return err
	}
	if r.Logic != 0 {
		x.Logic.ran(r.Kind, r.Logic, h.Index)
	}
	if r.Type == entry.DeadLetter {
		x.DeadLetters.note(h.Index, r)
	}
	if r.Timer != 0 || len(r.Effects) > 0 {
		if err := x.Timers.apply(h, r, grain); err != nil {
			return err
		}
	}
	x.IDs.forget(r)
	switch {
	case r.Sequence != 0:
		return x.Producers.applyEvent(h.Index, r)
	case r.Sender.Kind != "" && !r.Cause.IsZero(): // without a cause, it was taken in before and is run again
		x.Inbox.note(r)
	case len(r.ID) > 0:
		k := KnownOf(r)
		k.Index, k.Ordinal = h.Index, r.Ordinal
		x.IDs.note(IDHash(grain, r.Source, r.ID), k)
	}
	return nil
}

// split applies a split record. The sends up to it are for the shard with the lower half to deliver.
func (x *Index) split(index uint64, r *entry.Record) error {
	upper, err := x.Splits.apply(index, r)
	if err != nil {
		return err
	}
	if upper {
		x.Outbox.delivered = index
	}
	return x.DeadLetters.recount()
}

// Pending is how much was applied since the last checkpoint; the bytes are those of entries and states.
func (x *Index) Pending() (records, bytes int) { return x.records, x.bytes }

// Checkpoint writes all that changed since the last one, without a sync, and forgets it from memory. outbox is the new
// value of the outbox cursor. Ids and replies in buckets that end before idsBefore (journal time) are dropped.
func (x *Index) Checkpoint(outbox uint64, idsBefore int64) error {
	oldest := idsBefore / bucketMicros
	if x.upgraded {
		x.set(key(x.shard, keyFloor), x.floor.append(nil))
		x.set(key(x.shard, keyLocal), x.Local.state.append(nil))
		x.Receipts.expire(oldest)
	}
	x.IDs.write()
	if long := x.oldestLongBucket(); long > x.oldestLong {
		x.oldestLong = long
		x.IDs.expireLong(long)
		x.Receipts.expireLong(long)
	}
	x.store.spans.note(x.shard, x.Local.UnsealedBytes())

	b := x.takeBatch()
	defer b.Close()
	x.Heads.write(b)
	x.Snapshots.write(b)
	x.Inbox.write(b)
	x.Producers.write(b)
	x.Replies.write(b)
	mustWrite(x.Timers.write(b))
	x.Logic.write(b)
	x.DeadLetters.write(b)
	x.Splits.write(b)
	if oldest > x.oldestBucket {
		x.oldestBucket = oldest
		x.IDs.expire(b, uint64(oldest))
		x.Replies.expire(b, uint64(oldest))
	}
	x.Outbox.write(b, outbox)
	v, err := x.at.append(x.valueBuf[:0])
	if err != nil {
		return err
	}
	x.valueBuf = v
	mustWrite(b.Set(key(x.shard, keyApplied), v, nil))
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("shard %d: checkpoint: %w", x.shard, err)
	}

	x.Heads.reset()
	x.Snapshots.reset()
	x.IDs.reset()
	x.Replies.reset()
	x.Inbox.reset()
	x.Producers.reset()
	x.DeadLetters.reset()
	x.Timers.reset()
	x.Entries.reset()
	x.records, x.bytes = 0, 0
	return nil
}
