package persistence

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Sizes of an image's parts.
const (
	// imageFormat is the version of the chunks. An image of another one is refused.
	imageFormat = 2
	// imageTable is the size from which on a table of an image is closed and the next one begun.
	imageTable = 31 << 20
	// imageRead is how long an image is read through one iterator. That keeps what was in memory when it was made, and Pebble would take and
	// clear other memory for what comes next while all commits wait (docs/adr/0010).
	imageRead = time.Second
	// MaxImageTable is more than a table of an image takes: [imageTable], one more entry, and the table's index and filter.
	// Only a table that holds a large grain snapshot exceeds it.
	MaxImageTable = 128 << 20
	// maxIncomingTable bounds a received table, with room for the largest entry that a link carries.
	maxIncomingTable = MaxImageTable + 1<<30
	// MaxImageChunk is the size of the largest chunk of an image.
	MaxImageChunk = 256<<10 + 64
	imageChunk    = 256 << 10
)

// Kinds of chunks: the first byte.
const (
	chunkBegin = 1
	chunkData  = 2
	chunkTable = 3
	chunkEnd   = 4
)

// ImageMeta is what an image says of itself.
type ImageMeta struct {
	// Shard it is of.
	Shard uint64
	// Index and Term of the last entry that it holds, and that is applied in it.
	Index, Term uint64
	// Lineage of the shard, LastData the index of its last data entry, LastTime its last journal time in Unix microseconds,
	// Digest what the entries are chained to, or of the meta group the digest of its state.
	Lineage, LastData uint64
	LastTime          int64
	Digest            uint64
	// Truncated is the index after which its log starts.
	Truncated uint64
	// Conf is the configuration of the group at Index.
	Conf *raftpb.ConfState
	// Bytes it will take on disk: an estimate, without what is still in memory only.
	Bytes uint64
}

func imageMeta(shard uint64, a applied, bytes uint64) ImageMeta {
	return ImageMeta{Shard: shard, Index: a.index, Term: a.term, Lineage: a.lineage, LastData: a.lastData, LastTime: a.lastTime, Digest: a.digest,
		Conf: a.conf, Bytes: bytes, Truncated: a.floor}
}

// Image is a shard as of its last checkpoint, for a replica that has nothing, or less than it could be sent from the log.
//
// It holds a snapshot of the store, which does not keep the store from rewriting its tables, but does keep those on disk
// that were there when the image was taken: held for long, it costs the space of all that the node rewrites meanwhile. Its
// owner closes it when it was written, when the receiver is gone, and before the store is closed.
type Image struct {
	store   *Store
	shard   uint64
	to      uint64 // the shard that it is written for: the same, or one that is made of it
	applied []byte // the value of the key
	at      applied
	meta    ImageMeta
	snap    pebbledb.Snapshot
	written atomic.Uint64
	stop    chan struct{}

	mu     sync.Mutex
	closed bool
	begun  bool
	busy   sync.WaitGroup
}

// ErrNoImage is the error of a shard that has nothing applied yet, and so nothing to make an image of.
var ErrNoImage = errors.New("cannot create a Raft snapshot: no entry has been applied yet")

// ErrImageClosed is the error of an image that was closed while it was written.
var ErrImageClosed = errors.New("the Raft snapshot was closed")

// span is all keys of a shard.
func span(shard uint64) (lower, upper []byte) {
	return key(shard, 0)[:8], successor(key(shard, 0)[:8])
}

// holds tells whether there can be a shard of that id in the store.
func (s *Store) holds(shard uint64) error {
	if shard != MetaShard && (shard < 1 || shard > s.last.Load()) {
		return fmt.Errorf("shard %d: the store has shards 1 to %d", shard, s.last.Load())
	}
	return nil
}

// Image returns an image of a shard as of its last checkpoint. It may be called at any time from any goroutine: a
// checkpoint is one write, so what is there is always that of one. Who wants the image to be fresh calls it right behind a
// checkpoint.
//
// An entry is applied only when it is durable in this store, and so the log has all entries up to the applied index. Those
// behind it, and the hard state, are not part of an image.
func (s *Store) Image(shard uint64) (*Image, error) {
	if err := s.holds(shard); err != nil {
		return nil, err
	}
	lower, upper := span(shard)
	m := &Image{store: s, shard: shard, to: shard, stop: make(chan struct{}),
		snap: s.db.NewEventuallyFileOnlySnapshot([]pebble.KeyRange{{Start: lower, End: upper}})}
	fail := func(err error) (*Image, error) { return nil, errors.Join(err, m.snap.Close()) }
	v, closer, err := m.snap.Get(key(shard, keyApplied))
	if errors.Is(err, pebble.ErrNotFound) {
		return fail(fmt.Errorf("shard %d: %w", shard, ErrNoImage))
	}
	if err != nil {
		return fail(fmt.Errorf("shard %d: applied state: %w", shard, damage(err)))
	}
	m.applied = append([]byte(nil), v...)
	if err := closer.Close(); err != nil {
		return fail(err)
	}
	if m.at, err = decodeApplied(m.applied); err != nil {
		return fail(fmt.Errorf("shard %d: applied state: %w", shard, err))
	}
	if m.at.index == 0 {
		return fail(fmt.Errorf("shard %d: %w", shard, ErrNoImage))
	}
	// The truncated log stays on disk until a compaction. Counting it would make a full follower refuse what fits.
	size, err := pebbledb.Unwrap(s.db).EstimateDiskUsage(logKey(nil, shard, m.at.floor+1), upper)
	if err != nil {
		return fail(fmt.Errorf("shard %d: cannot estimate its size: %w", shard, damage(err)))
	}
	m.meta = imageMeta(shard, m.at, size)
	return m, nil
}

// Meta says what the image is of.
func (m *Image) Meta() ImageMeta { return m.meta }

// Written is how many bytes [Image.Write] has handed on so far; [ImageMeta.Bytes] is what to expect. It may be called
// from any goroutine.
func (m *Image) Written() uint64 { return m.written.Load() }

// Close gives up the snapshot. A Write that is under way ends with [ErrImageClosed], and Close waits for it: it must not be
// called from within. A second Close does nothing.
func (m *Image) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	m.closed = true
	close(m.stop)
	m.busy.Wait()
	return m.snap.Close()
}

// begin takes the right to write, once.
func (m *Image) begin() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.closed:
		return fmt.Errorf("shard %d: %w", m.shard, ErrImageClosed)
	case m.begun:
		return fmt.Errorf("shard %d: the Raft snapshot was already written", m.shard)
	}
	m.begun = true
	m.busy.Add(1)
	return nil
}

// Write hands the image to next chunk by chunk, in the order in which [Incoming.Write] must get them. A chunk is not larger
// than [MaxImageChunk] and valid during the call. Calls come one at a time, but not all on the caller's goroutine; one that
// waits holds the rest up, and one that fails ends Write with its error. An image is written once.
//
// It is an error if the log has not every entry up to the image's index, or if one cannot be read.
func (m *Image) Write(next func(chunk []byte) error) error {
	if err := m.begin(); err != nil {
		return err
	}
	defer m.busy.Done()
	w := &imageWriter{image: m, next: next}
	err := w.write()
	if w.table != nil {
		w.out.gone.Store(true)
		_ = w.table.Close() // ends its goroutine; what it still writes goes nowhere
	}
	if w.out.err != nil {
		err = w.out.err
	}
	if err != nil {
		return fmt.Errorf("shard %d: Raft snapshot at index %d: %w", m.shard, m.at.index, err)
	}
	return nil
}

// imageWriter is one run of [Image.Write].
type imageWriter struct {
	image *Image
	next  func([]byte) error

	table  *sstable.Writer // the open one
	out    *chunker        // of the open table
	tables uint64
	bytes  uint64
	keys   uint64
}

func (w *imageWriter) write() error {
	m := w.image
	w.out = &chunker{image: m, next: w.next}
	start, err := loadTruncated(m.snap, m.shard)
	if err != nil {
		return err
	}
	begin := start.append(appendUvs([]byte{chunkBegin}, imageFormat, m.to, m.meta.Bytes))
	if err := w.out.send(append(begin, m.applied...)); err != nil {
		return err
	}
	index := m.at.floor
	err = w.scan(key(m.shard, keyDescent), logKey(nil, m.shard, m.at.index+1), func(k []byte) error {
		if k[8] != keyLog {
			return nil
		}
		index++
		if got := binary.BigEndian.Uint64(k[9:]); got != index {
			return fmt.Errorf("%w: index %d is missing from the log", entry.ErrCorrupt, index)
		}
		return nil
	})
	if err == nil && index != m.at.index {
		err = fmt.Errorf("%w: index %d was applied, but the log ends at %d", entry.ErrCorrupt, m.at.index, index)
	}
	if err != nil {
		return err
	}
	// the hard state lies between the log and the rest
	if err := w.scan(key(m.shard, keyHard+1), successor(key(m.shard, 0)[:8]), nil); err != nil {
		return err
	}
	return w.out.send(appendUvs([]byte{chunkEnd}, w.tables, w.bytes, w.keys))
}

// scan puts a range of keys into tables of their own.
func (w *imageWriter) scan(lower, upper []byte, check func(k []byte) error) error {
	for lower != nil {
		var err error
		if lower, err = w.some(lower, upper, check); err != nil {
			return err
		}
	}
	return w.endTable()
}

// some puts keys of a range into tables for [imageRead], and returns where the rest begins; nil if there is none.
func (w *imageWriter) some(lower, upper []byte, check func(k []byte) error) (rest []byte, err error) {
	it, err := w.image.snap.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return nil, damage(err)
	}
	defer it.Close()
	begun := time.Now()
	for it.First(); it.Valid(); it.Next() {
		if err := w.add(it, check); err != nil {
			return nil, err
		}
		if time.Since(begun) > w.image.store.imageRead {
			return append(slices.Clone(it.Key()), 0), nil
		}
	}
	return nil, damage(it.Error())
}

// add puts the key of an iterator into the open table, and ends that when it is full.
func (w *imageWriter) add(it pebbledb.Iterator, check func(k []byte) error) error {
	select {
	case <-w.image.stop:
		return ErrImageClosed
	default:
	}
	k := it.Key()
	if check != nil {
		if err := check(k); err != nil {
			return err
		}
	}
	v, err := it.ValueAndErr()
	if err != nil {
		return damage(err)
	}
	if w.table == nil {
		w.out = &chunker{image: w.image, next: w.next}
		w.out.digest.Reset()
		w.table = sstable.NewWriter(w.out, tableOptions(w.image.store))
	}
	if m := w.image; m.to != m.shard {
		if k, v, err = handOn(m.shard, m.to, k, v); err != nil {
			return err
		}
	}
	if err := w.table.Set(k, v); err != nil {
		return err
	}
	if w.out.gone.Load() { // the table itself tells only at its end
		return errGone
	}
	w.keys++
	if w.table.Raw().EstimatedSize() >= w.image.store.imageTable {
		return w.endTable()
	}
	return nil
}

func (w *imageWriter) endTable() error {
	if w.table == nil {
		return nil
	}
	err := w.table.Close()
	w.table = nil
	if err != nil {
		return err
	}
	w.tables++
	w.bytes += w.out.size
	end := appendUvs([]byte{chunkTable}, w.out.size)
	return w.out.send(binary.LittleEndian.AppendUint64(end, w.out.digest.Sum64()))
}

// chunker is where a table of an image is written to: it cuts its bytes into chunks.
type chunker struct {
	image  *Image
	next   func([]byte) error
	buf    []byte
	size   uint64
	digest xxhash.Digest
	err    error       // of next; it belongs to the table's goroutine until the table is closed
	gone   atomic.Bool // nothing more is to be written
}

// errGone is the error of a table that is given up.
var errGone = errors.New("aborted")

// Write implements objstorage.Writable.
func (c *chunker) Write(p []byte) error {
	if c.gone.Load() {
		return errGone
	}
	c.size += uint64(len(p))
	_, _ = c.digest.Write(p)
	for len(p) > 0 {
		if len(c.buf) == 0 {
			c.buf = append(c.buf, chunkData)
		}
		n := min(len(p), imageChunk-len(c.buf))
		c.buf = append(c.buf, p[:n]...)
		p = p[n:]
		if len(c.buf) == imageChunk {
			if err := c.flush(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *chunker) flush() error {
	if len(c.buf) == 0 {
		return nil
	}
	err := c.send(c.buf)
	c.buf = c.buf[:0]
	return err
}

// send hands one chunk on.
func (c *chunker) send(chunk []byte) error {
	if c.err != nil {
		return c.err
	}
	select {
	case <-c.image.stop:
		c.err = ErrImageClosed
	default:
		c.err = c.next(chunk)
	}
	if c.err != nil {
		c.gone.Store(true)
		return c.err
	}
	c.image.written.Add(uint64(len(chunk)))
	return nil
}

// Finish implements objstorage.Writable.
func (c *chunker) Finish() error {
	if c.gone.Load() {
		return errGone
	}
	return c.flush()
}

// Abort implements objstorage.Writable.
func (c *chunker) Abort() {}

// decodeApplied reads the value of an applied key.
func decodeApplied(v []byte) (a applied, err error) {
	f := values{buf: v}
	a.index, a.term, a.floor, a.lineage, a.lastData = f.uv(), f.uv(), f.uv(), f.uv(), f.uv()
	a.lastTime, a.digest = int64(f.uv()), f.fixed64()
	a.conf = &raftpb.ConfState{}
	if f.bad || proto.Unmarshal(f.buf, a.conf) != nil {
		return a, entry.ErrCorrupt
	}
	return a, nil
}

// append is the reverse of [decodeApplied].
func (a *applied) append(v []byte) ([]byte, error) {
	conf, err := proto.MarshalOptions{Deterministic: true}.Marshal(a.conf)
	if err != nil {
		return nil, err
	}
	v = appendUvs(v, a.index, a.term, a.floor, a.lineage, a.lastData, uint64(a.lastTime))
	return append(binary.LittleEndian.AppendUint64(v, a.digest), conf...), nil
}

// ShardSize is about how many bytes a shard takes on disk.
func (s *Store) ShardSize(shard uint64) (uint64, error) {
	lower, upper := span(shard)
	size, err := pebbledb.Unwrap(s.db).EstimateDiskUsage(lower, upper)
	return size, damage(err)
}
