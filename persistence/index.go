package persistence

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

// Mark is the place of one send: the effect of a record. It orders what a target took in from a source.
type Mark struct {
	Index           uint64
	Ordinal, Effect uint32
}

// Less orders the sends of one source.
func (m Mark) Less(o Mark) bool {
	if m.Index != o.Index {
		return m.Index < o.Index
	}
	if m.Ordinal != o.Ordinal {
		return m.Ordinal < o.Ordinal
	}
	return m.Effect < o.Effect
}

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

// Index is what is derived from the committed entries of one shard: where grains, snapshots and ids are, and how far
// producers and sending shards have come. What changed since the last checkpoint is in memory, the rest on disk. It
// belongs to the goroutine of the shard.
type Index struct {
	store   *Store
	shard   uint64
	at      applied
	descent descent
	lifecycle

	heads     map[string]*headSlot
	snapshots map[string][]SnapshotPointer
	spilled   map[string][]Pair // pins of snapshots that have left their heads
	ids       map[uint64]Known
	forgotten map[uint64]bool    // ids whose keys the next checkpoint deletes
	longKept  uint64             // long buckets below this one are deleted
	replies   map[string]replyAt // by the end of their keys
	filters   map[uint64]*filter // by bucket; a bucket without one is empty
	learn     uint64             // the bucket whose ids are to be learned next
	dropped   int64              // buckets below this one are deleted; each further range deletion would slow reads
	inbox     map[uint64]Mark
	inboxNew  map[uint64]bool
	producers map[string]*producerSlot
	outbox    uint64
	timers    timers
	logic     map[string]*logic     // by kind
	newest    *logic                // of the last record
	dead      map[string]deadLetter // by grain and seq, as in keys
	deadOpen  int                   // dead letters that are open
	records   int                   // applied since the last checkpoint
	bytes     int
	recent    []recentEntry // the entries behind the last checkpoint, consecutive
	opened    opened        // some of those before it

	headFilter       headFilter
	hasHeadSnapshots bool // the store's format is known to allow them

	reader   entry.Reader
	record   entry.Record
	keyBuf   []byte
	valueBuf []byte
	order    []string      // grains whose heads a checkpoint writes
	states   *pebble.Batch // states and other writes for the next checkpoint
	stated   int           // bytes of them at the last checkpoint; there will be about as many for the next
}

// recentEntry is an entry whose bytes were checked when it was applied.
type recentEntry struct {
	term      uint64
	typ       raftpb.EntryType
	data      []byte
	directory *entry.Directory // once it was asked for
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
	x := &Index{store: s, shard: shard, at: a, heads: map[string]*headSlot{}, snapshots: map[string][]SnapshotPointer{},
		ids: map[uint64]Known{}, replies: map[string]replyAt{}, filters: map[uint64]*filter{}, inbox: map[uint64]Mark{}, inboxNew: map[uint64]bool{}, producers: map[string]*producerSlot{},
		timers: timers{changed: map[string]*timerSlot{}}, opened: opened{shard: shard, room: s.opened}}
	x.spilled, x.forgotten = map[string][]Pair{}, map[uint64]bool{}
	x.longKept = x.oldestLongBucket()
	s.opened.begin(shard, s.shards)
	if x.descent, err = s.loadDescent(shard); err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, err)
	}
	if err := x.scan(key(shard, keyInbox), func(rest, v []byte) error {
		f := values{buf: v}
		m := Mark{f.uv(), uint32(f.uv()), uint32(f.uv())}
		if f.bad || len(rest) != 8 {
			return entry.ErrCorrupt
		}
		x.inbox[binary.BigEndian.Uint64(rest)] = m
		return nil
	}); err != nil {
		return nil, fmt.Errorf("shard %d: inbox: %w", shard, err)
	}
	if err := errors.Join(x.openLifecycle(), x.openFilters()); err != nil {
		return nil, fmt.Errorf("shard %d: %w", shard, err)
	}
	if err := x.openLogic(); err != nil {
		return nil, fmt.Errorf("shard %d: kind versions: %w", shard, err)
	}
	if err := x.openDead(); err != nil {
		return nil, fmt.Errorf("shard %d: dead letter index: %w", shard, err)
	}
	v, err := s.get(key(shard, keyOutbox))
	if err != nil {
		return nil, fmt.Errorf("shard %d: outbox: %w", shard, err)
	}
	if v != nil {
		f := values{buf: v}
		x.outbox = f.uv()
	}
	return x, nil
}

// scan calls fn for each key that begins with prefix, with what follows the prefix. Both slices are valid in fn only.
func (x *Index) scan(prefix []byte, fn func(rest, value []byte) error) error {
	return scan(x.store.db, prefix, fn)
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
		x.local.noteReplicas(conf)
	}
	x.recent = append(x.recent, recentEntry{term: e.GetTerm(), typ: e.GetType(), data: data})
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
	x.local.unsealed += uint64(len(data))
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

func (x *Index) noteSnapshot(r *entry.Record, index uint64) {
	grain := x.grain(r)
	p := SnapshotPointer{Seq: r.Seq, Index: index, Ordinal: r.Ordinal, Time: r.Time}
	x.snapshots[string(grain)] = append(x.snapshots[string(grain)], p)
}

func (x *Index) apply(h *entry.Header, r *entry.Record) error {
	x.records++
	switch r.Type {
	case entry.Manifest, entry.Floor, entry.Prune:
		return x.applyMaintenance(r)
	case entry.CompactionMark:
	default:
		x.local.lastEvent = h.Index
	}
	x.at.lastTime = max(x.at.lastTime, r.Time)
	switch r.Type {
	case entry.Input, entry.Void, entry.DeadLetter, entry.Timer, entry.Replacement:
		if r.Has(entry.ExtensionSpill) {
			if err := x.spill(x.grain(r)); err != nil {
				return err
			}
		}
		if r.SeekPoint() {
			x.noteSnapshot(r, h.Index)
		}
	case entry.Snapshot:
		if extension, ok := r.Extension(entry.ExtensionHead); ok {
			return x.applyHeadSnapshot(h.Index, r, extension)
		}
		if r.Snapshot.Chunk == 1 {
			x.noteSnapshot(r, h.Index)
		}
		return nil
	case entry.Tombstone:
		x.noteErasure(r, h.Index, h.Index)
	case entry.Erase:
		if !x.Owns(x.grain(r)) { // the owner has the tombstone, and may have a new grain of that name
			x.noteErasure(r, r.Seq, h.Index)
		}
		return nil
	case entry.CompactionMark:
		return nil
	case entry.Session:
		p, err := x.producer(r.Producer)
		if err != nil {
			return err
		}
		p.Epoch, p.Time = max(p.Epoch, r.Epoch), r.Time
		return nil
	case entry.Expiry:
		x.producers[r.Producer] = &producerSlot{changed: true}
		return x.removePrefix(producerReceipts(nil, x.shard, r.Producer), nil)
	case entry.LogicChange:
		return x.raised(r, h.Index)
	case entry.Answer:
		x.takenIn(r)
		x.noteReply(r, h.Index)
		return nil
	case entry.Settlement:
		return x.settled(r)
	case entry.Split:
		return x.divide(h.Index, r)
	default:
		return fmt.Errorf("%v: %w", r.Type, entry.ErrTooNew)
	}
	grain := x.grain(r)
	// a head is written without being read: for a grain that is seldom touched the read would cost more than all the rest
	if head, ok := x.heads[string(grain)]; !ok {
		x.newSlot(grain).Head = Head{r.Seq, h.Index, r.Time}
	} else if r.Seq != head.Seq+1 {
		return fmt.Errorf("%w: seq %d of %s/%s follows %d", entry.ErrCorrupt, r.Seq, r.Kind, r.Key, head.Seq)
	} else {
		*head = headSlot{Head: Head{r.Seq, h.Index, r.Time}} // a state that was to go with the head is one of the past now
	}
	if r.Logic != 0 {
		x.ran(r.Kind, r.Logic, h.Index)
	}
	if r.Type == entry.DeadLetter {
		x.died(h.Index, r)
	}
	if r.Timer != 0 || len(r.Effects) > 0 {
		if err := x.noteTimers(h, r, grain); err != nil {
			return err
		}
	}
	x.forgetIDs(r)
	switch {
	case r.Sequence != 0:
		p, err := x.producer(r.Producer)
		if err != nil {
			return err
		}
		p.Note(r.Epoch, r.Sequence, h.Index, r.Time)
	case r.Sender.Kind != "" && !r.Cause.IsZero(): // without a cause, it was taken in before and is run again
		x.takenIn(r)
	case len(r.ID) > 0:
		k := KnownOf(r)
		k.Index, k.Ordinal = h.Index, r.Ordinal
		x.noteID(IDHash(grain, r.Source, r.ID), k)
	}
	return nil
}

// takenIn moves the inbox on to what another grain sent.
func (x *Index) takenIn(r *entry.Record) {
	x.inbox[r.Cause.Lineage] = Mark{r.Cause.Index, r.Cause.Ordinal, r.Sender.Effect}
	x.inboxNew[r.Cause.Lineage] = true
}

func (x *Index) grain(r *entry.Record) []byte {
	x.keyBuf = AppendGrain(x.keyBuf[:0], r.Tenant, r.Kind, r.Key)
	return x.keyBuf
}

// Inbox returns how far the sends of a source shard were taken in.
func (x *Index) Inbox(lineage uint64) Mark { return x.inbox[lineage] }

// Outbox returns the index up to which all sends were taken in by their targets, at least.
func (x *Index) Outbox() uint64 { return x.outbox }

// RaiseOutbox tells of an index up to which all sends were taken in by their targets. It is stored with the next checkpoint.
func (x *Index) RaiseOutbox(index uint64) {
	applied, _ := x.Applied()
	x.outbox = max(x.outbox, min(index, applied))
}

// Pending is how much was applied since the last checkpoint; the bytes are those of entries and states.
func (x *Index) Pending() (records, bytes int) { return x.records, x.bytes }

// Changed calls fn for each grain (in the form of [AppendGrain]) that got records since the last checkpoint.
func (x *Index) Changed(fn func(grain string, seq uint64)) {
	for g, h := range x.heads {
		fn(g, h.Seq)
	}
}

// Checkpoint writes all that changed since the last one, without a sync, and forgets it from memory. outbox is the new
// value of the outbox cursor. Ids and replies in buckets that end before idsBefore (journal time) are dropped.
func (x *Index) Checkpoint(outbox uint64, idsBefore int64) error {
	x.checkpointLifecycle(idsBefore)
	x.checkpointIDs()
	x.store.spans.note(x.shard, x.local.unsealed)
	b := x.states
	x.states, x.stated = nil, 0
	if b != nil {
		x.stated = b.Len()
	} else {
		b = x.store.NewBatch()
	}
	defer b.Close()
	var k, v []byte
	put := func(err error) {
		if err != nil {
			panic(err) // a batch in memory cannot fail
		}
	}
	x.order = x.order[:0]
	for grain, h := range x.heads {
		if !h.inline {
			x.order = append(x.order, grain)
		}
	}
	slices.Sort(x.order) // neighbours are cheaper to put into the table in memory
	for _, grain := range x.order {
		k = append(appendPrefix(k[:0], x.shard, keyHead), grain...)
		slot := x.heads[grain]
		v = slot.snapshot.append(slot.append(v[:0]))
		put(b.Set(k, v, nil)) // behind one with a state of the past, if that is in the batch
	}
	clear(x.order)
	for grain, ps := range x.snapshots {
		for _, p := range ps {
			v = appendUvs(v[:0], p.Index, uint64(p.Ordinal), uint64(p.Time))
			put(b.Set(snapKey(x.shard, []byte(grain), p.Seq), v, nil))
		}
	}
	for _, pins := range x.spilled {
		for _, pin := range pins {
			put(b.Set(pin.Key, pin.Value, nil))
		}
	}
	for lineage := range x.inboxNew {
		m := x.inbox[lineage]
		k = binary.BigEndian.AppendUint64(appendPrefix(k[:0], x.shard, keyInbox), lineage)
		put(b.Set(k, appendUvs(v[:0], m.Index, uint64(m.Ordinal), uint64(m.Effect)), nil))
	}
	for id, p := range x.producers {
		k = append(appendPrefix(k[:0], x.shard, keyProducer), id...)
		switch {
		case !p.changed:
		case p.Producer == nil:
			put(b.Delete(k, nil))
		default:
			v = appendUvs(v[:0], p.Epoch, p.Watermark, uint64(p.Time), uint64(len(p.Recent)))
			for _, r := range p.Recent {
				v = appendUvs(v, r.Last, r.Index)
			}
			put(b.Set(k, v, nil))
		}
	}
	for rest, at := range x.replies {
		put(b.Set(append(replyKey(k[:0], x.shard, uint64(at.time/bucketMicros)), rest...), appendUvs(v[:0], at.index, uint64(at.ordinal)), nil))
	}
	put(x.checkpointTimers(b))
	for kind, l := range x.logic {
		k = append(appendPrefix(k[:0], x.shard, keyLogic), kind...)
		v = l.append(v[:0])
		put(b.Set(k, v, nil))
	}
	x.writeDead(b)
	if x.descent.divided {
		put(b.Set(key(x.shard, keyDescent), x.descent.append(v[:0]), nil))
	}
	if oldest := idsBefore / bucketMicros; oldest > x.dropped {
		x.dropped = oldest
		put(b.DeleteRange(idKey(nil, x.shard, 0, 0), idKey(nil, x.shard, uint64(oldest), 0), nil))
		put(b.DeleteRange(replyKey(nil, x.shard, 0), replyKey(nil, x.shard, uint64(oldest)), nil))
		maps.DeleteFunc(x.filters, func(bucket uint64, _ *filter) bool { return bucket < uint64(oldest) })
	}
	x.outbox = max(outbox, x.floor.Index) // the floor passes only delivered sends
	put(b.Set(key(x.shard, keyOutbox), appendUvs(v[:0], x.outbox), nil))
	v, err := x.at.append(v[:0])
	if err != nil {
		return err
	}
	put(b.Set(key(x.shard, keyApplied), v, nil))
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("shard %d: checkpoint: %w", x.shard, err)
	}
	x.releaseSlots()
	clear(x.snapshots)
	clear(x.spilled)
	clear(x.ids)
	clear(x.forgotten)
	clear(x.replies)
	clear(x.inboxNew)
	clear(x.producers)
	clear(x.dead)
	clear(x.timers.changed)
	x.records, x.bytes = 0, 0
	clear(x.recent)
	x.recent = x.recent[:0]
	x.opened.rest()
	return nil
}
