package persistence

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/journal"
)

// incomingDir is the folder, in the data folder, of images that are being received.
const incomingDir = "incoming"

// syncEvery is after how many bytes a table that is received is handed to the disk, so that the commits of other shards
// do not wait for all of it at once.
const syncEvery = 1 << 20

// ErrImageNotNeeded is the error of an image whose entries are all in the log of its receiver already.
var ErrImageNotNeeded = errors.New("the Raft snapshot is not needed")

// ErrNoRoom means that a Raft snapshot, a segment or a compaction does not fit on the disk.
var ErrNoRoom = errors.New("not enough disk space")

// Incoming is an image that is being received: tables in a folder of their own, of which the shard sees nothing until
// [Incoming.Install]. It belongs to one goroutine; only [Incoming.Received] may be called from any.
//
// All of it is checked before it can be installed: the tables by their digests, the blocks with keys by their checksums, each log entry by its
// CRC, the entries by their indexes, their terms and the chain of their digests, and every key by its shard and type.
type Incoming struct {
	// Rest is called behind each chunk, and behind each MiB of a table that is looked at. Its error ends the image. By default there is none.
	Rest func() error

	store *Store
	shard uint64
	dir   string
	err   error // the first; nothing goes on behind it
	over  bool  // the folder is gone

	begun, ended bool
	meta         ImageMeta
	check        inspector

	file     vfs.File // of the open table
	buf      []byte
	size     uint64
	digest   xxhash.Digest
	paths    []string
	bytes    uint64
	received atomic.Uint64
}

// restEvery is how many bytes of a table are looked at between two rests: that takes one or two milliseconds.
const restEvery = 1 << 20

// NewIncoming makes room for an image of a shard. The shard may be in use, or not be there. What a crash leaves of an image
// is removed when the store is opened.
func (s *Store) NewIncoming(shard uint64) (*Incoming, error) {
	if err := s.holds(shard); err != nil {
		return nil, err
	}
	in := &Incoming{store: s, shard: shard, Rest: func() error { return nil }}
	in.dir = s.fs.PathJoin(s.dir, incomingDir, fmt.Sprintf("%d-%d", shard, s.incoming.Add(1)))
	if err := s.fs.MkdirAll(in.dir, 0o700); err != nil {
		return nil, fmt.Errorf("shard %d: cannot create a directory for the Raft snapshot: %w", shard, err)
	}
	return in, nil
}

// Meta says what the image is of; false until its first chunk came.
func (in *Incoming) Meta() (ImageMeta, bool) { return in.meta, in.begun }

// Received is how many bytes came so far; [ImageMeta.Bytes] is what to expect.
func (in *Incoming) Received() uint64 { return in.received.Load() }

// Complete tells whether all of the image came and was found whole.
func (in *Incoming) Complete() bool { return in.ended && in.err == nil && !in.over }

// Write takes the next chunk of [Image.Write]. After an error, which says what is wrong with the image or the disk, nothing
// is left of what was received, and every later call fails with the same.
func (in *Incoming) Write(chunk []byte) error {
	if in.err == nil && in.over {
		in.err = fmt.Errorf("shard %d: the Raft snapshot was aborted", in.shard)
	}
	if in.err != nil {
		return in.err
	}
	err := in.write(chunk)
	if err == nil {
		err = in.Rest()
	}
	if err != nil {
		return in.fail(err)
	}
	in.received.Add(uint64(len(chunk)))
	return nil
}

// fail gives the image up.
func (in *Incoming) fail(err error) error {
	in.err = fmt.Errorf("shard %d: Raft snapshot: %w", in.shard, err)
	if err := in.Abort(); err != nil {
		in.err = errors.Join(in.err, err)
	}
	return in.err
}

// Abort gives up what was received. It does nothing after Install and after another Abort.
func (in *Incoming) Abort() error {
	if in.over {
		return nil
	}
	in.over = true
	if in.file != nil {
		_ = in.file.Close()
		in.file = nil
	}
	if err := in.store.fs.RemoveAll(in.dir); err != nil {
		return fmt.Errorf("shard %d: cannot remove a partial Raft snapshot: %w", in.shard, err)
	}
	return nil
}

func (in *Incoming) write(chunk []byte) error {
	if len(chunk) < 2 || len(chunk) > MaxImageChunk {
		return fmt.Errorf("%w: invalid chunk size of %d bytes", entry.ErrCorrupt, len(chunk))
	}
	kind, body := chunk[0], chunk[1:]
	switch {
	case kind == 0 || kind > chunkEnd:
		return fmt.Errorf("chunk type %d: %w", kind, entry.ErrTooNew)
	case in.begun == (kind == chunkBegin) || in.ended:
		return fmt.Errorf("%w: out-of-order chunk of type %d", entry.ErrCorrupt, kind)
	}
	switch kind {
	case chunkBegin:
		return in.begin(body)
	case chunkData:
		return in.data(body)
	case chunkTable:
		return in.endTable(body)
	default:
		return in.end(body)
	}
}

func (in *Incoming) begin(body []byte) error {
	f := values{buf: body}
	format, shard, bytes := f.uv(), f.uv(), f.uv()
	if !f.bad && format > imageFormat {
		return fmt.Errorf("unknown Raft snapshot format %d: %w", format, entry.ErrTooNew)
	}
	start := f.boundary()
	value := append([]byte(nil), f.buf...)
	at, err := decodeApplied(value)
	if f.bad || format != imageFormat || err != nil || at.index == 0 {
		return fmt.Errorf("%w: cannot decode the first chunk", entry.ErrCorrupt)
	}
	if shard != in.shard {
		return fmt.Errorf("it belongs to shard %d", shard)
	}
	if at.floor != start.Index {
		return fmt.Errorf("its log begins after index %d, expected %d: %w", at.floor, start.Index, entry.ErrCorrupt)
	}
	in.begun, in.meta = true, imageMeta(shard, at, bytes)
	in.check = inspector{shard: shard, want: at, applied: value, start: start,
		index: start.Index, term: start.Term, lastData: start.Data, digest: start.Digest}
	return in.room(bytes)
}

// room refuses what does not fit on the disk. Only an existing replica may use the reserve: until it has caught up, it
// cannot apply the deletions that free its space.
func (in *Incoming) room(bytes uint64) error {
	s, keep := in.store, in.store.reserve
	if applied, err := s.get(key(in.shard, keyApplied)); err == nil && applied != nil {
		keep = s.eighths(leftByFiles)
	}
	return fits(s.fs, s.dir, bytes, keep)
}

func (in *Incoming) data(body []byte) error {
	if in.file == nil {
		if err := in.room(min(imageTable, in.meta.Bytes)); err != nil {
			return err
		}
		if err := in.create(fmt.Sprintf("%06d.sst", len(in.paths)+1)); err != nil {
			return err
		}
		in.size = 0
		in.digest.Reset()
	}
	if in.size += uint64(len(body)); in.size > maxIncomingTable {
		return fmt.Errorf("%w: table %d exceeds %d MiB", entry.ErrCorrupt, len(in.paths), uint64(maxIncomingTable)>>20)
	}
	_, _ = in.digest.Write(body)
	in.buf = append(in.buf[:0], body...) // a file may change what it is given
	if _, err := in.file.Write(in.buf); err != nil {
		return fmt.Errorf("cannot write table %d: %w", len(in.paths), err)
	}
	return nil
}

// create makes the file of the next table.
func (in *Incoming) create(name string) error {
	path := in.store.fs.PathJoin(in.dir, name)
	f, err := in.store.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return fmt.Errorf("cannot create table %s: %w", name, err)
	}
	in.file = vfs.NewSyncingFile(f, vfs.SyncingFileOptions{BytesPerSync: syncEvery})
	in.paths = append(in.paths, path)
	return nil
}

func (in *Incoming) endTable(body []byte) error {
	n := len(in.paths)
	f := values{buf: body}
	size, digest := f.uv(), f.fixed64()
	switch {
	case in.file == nil:
		return fmt.Errorf("%w: empty table after table %d", entry.ErrCorrupt, n)
	case f.bad || len(f.buf) != 0:
		return fmt.Errorf("%w: cannot decode the trailer of table %d", entry.ErrCorrupt, n)
	case size != in.size:
		return fmt.Errorf("%w: received %d bytes of table %d, expected %d", entry.ErrCorrupt, in.size, n, size)
	case digest != in.digest.Sum64():
		return fmt.Errorf("%w: the digest of table %d is %016x, expected %016x", entry.ErrCorrupt, n,
			in.digest.Sum64(), digest)
	}
	file := in.file
	in.file = nil
	if err := errors.Join(file.Sync(), file.Close()); err != nil {
		return fmt.Errorf("cannot write table %d: %w", n, err)
	}
	in.bytes += size
	if err := in.inspect(in.paths[n-1]); err != nil {
		return fmt.Errorf("table %d: %w", n, err)
	}
	return nil
}

// inspect reads a table back from the disk.
func (in *Incoming) inspect(path string) (err error) {
	file, err := in.store.fs.Open(path)
	if err != nil {
		return err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return errors.Join(err, file.Close())
	}
	ctx := context.Background()
	r, err := sstable.NewReader(ctx, readable, pebbleOptionsOf(in.store).MakeReaderOptions())
	if err != nil {
		return errors.Join(unreadable(err), readable.Close())
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	props, err := r.ReadPropertiesBlock(ctx, nil)
	if err != nil {
		return unreadable(err)
	}
	if props.NumDeletions != 0 || props.NumRangeDeletions != 0 || props.NumRangeKeys() != 0 {
		return fmt.Errorf("%w: the table contains deletions", entry.ErrCorrupt)
	}
	var blocks sstable.BufferPool // instead of new memory for each block
	blocks.Init(4)
	defer blocks.Release()
	it, err := r.NewCompactionIter(sstable.NoTransforms, sstable.ReadEnv{Block: block.ReadEnv{BufferPool: &blocks}}, sstable.MakeTrivialReaderProvider(r), sstable.AssertNoBlobHandles)
	if err != nil {
		return unreadable(err)
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	seen := 0
	for kv := it.First(); kv != nil; kv = it.Next() {
		if kv.K.Kind() != pebble.InternalKeyKindSet {
			return fmt.Errorf("%w: the table contains a key whose kind is not SET", entry.ErrCorrupt)
		}
		v, _, err := kv.Value(nil)
		if err != nil {
			return unreadable(err)
		}
		if err := in.check.key(kv.K.UserKey, v); err != nil {
			return err
		}
		if seen += len(kv.K.UserKey) + len(v); seen >= restEvery {
			seen = 0
			if err := in.Rest(); err != nil {
				return err
			}
		}
	}
	if err := it.Error(); err != nil {
		return unreadable(err)
	}
	return nil
}

// unreadable says in one line that a table of an image is damaged.
func unreadable(err error) error {
	if damaged := damage(err); errors.Is(damaged, entry.ErrCorrupt) {
		return damaged
	}
	return fmt.Errorf("%w: %w", entry.ErrCorrupt, err)
}

func (in *Incoming) end(body []byte) error {
	f := values{buf: body}
	tables, bytes, keys := f.uv(), f.uv(), f.uv()
	switch {
	case f.bad || len(f.buf) != 0:
		return fmt.Errorf("%w: cannot decode the trailer", entry.ErrCorrupt)
	case in.file != nil:
		return fmt.Errorf("%w: truncated in table %d", entry.ErrCorrupt, len(in.paths))
	case tables != uint64(len(in.paths)) || bytes != in.bytes || keys != in.check.keys:
		return fmt.Errorf("%w: received %d tables, %d bytes and %d keys, expected %d, %d and %d", entry.ErrCorrupt,
			len(in.paths), in.bytes, in.check.keys, tables, bytes, keys)
	}
	if err := in.check.end(); err != nil {
		return err
	}
	in.ended = true
	return nil
}

// Install puts the image in the place of all that the store has of the shard. It is durable when Install returns; after a
// crash at any moment the shard is as before or as in the image, whole. term and vote are those that the replica has now,
// 0 where it has none: the hard state of the image never falls behind them. Whatever Install returns, the image is over.
//
// Nothing else may use the shard meanwhile: its group rests, what it had to write is committed, and its log and index are
// opened anew afterwards. Other shards go on. It fails with [ErrImageNotNeeded], and changes nothing, if the shard has
// committed all that the image has, or its log has the image's last entry: what is behind that entry may have been
// acknowledged.
func (in *Incoming) Install(term, vote uint64) error {
	if in.err == nil && !in.Complete() {
		in.err = fmt.Errorf("shard %d: the Raft snapshot is not complete", in.shard)
	}
	if in.err != nil {
		return errors.Join(in.err, in.Abort())
	}
	if err := in.install(term, vote); err != nil {
		return in.fail(err)
	}
	return in.Abort()
}

func (in *Incoming) install(term, vote uint64) error {
	s := in.store
	if err := in.needed(term, vote); err != nil {
		return err
	}
	if term < in.meta.Term {
		term, vote = in.meta.Term, 0
	}
	if err := in.hard(term, vote); err != nil {
		return fmt.Errorf("cannot write the hard state: %w", err)
	}
	if err := s.raiseFormat(in.check.format); err != nil {
		return err
	}
	lower, upper := span(in.shard)
	if err := s.excise(in.paths, lower, upper); err != nil {
		return fmt.Errorf("installation failed: %w", damage(err))
	}
	return nil
}

// needed tells, as an error, whether the shard has what is in the image, or the caller knows less of the shard's hard state
// than the store.
func (in *Incoming) needed(term, vote uint64) error {
	s := in.store
	var hard [3]uint64
	v, err := s.get(key(in.shard, keyHard))
	if err != nil {
		return fmt.Errorf("hard state: %w", err)
	}
	if v != nil {
		f := values{buf: v}
		hard = [3]uint64{f.uv(), f.uv(), f.uv()}
		if f.bad {
			return fmt.Errorf("hard state: %w", entry.ErrCorrupt)
		}
	}
	if hard[0] > term || hard[0] == term && hard[1] != 0 && hard[1] != vote {
		return fmt.Errorf("the replica reports hard state term %d, vote %d, but the store has term %d, vote %d", term,
			vote, hard[0], hard[1])
	}
	at, err := s.loadApplied(in.shard)
	if err != nil {
		return err
	}
	if commit := max(hard[2], at.index); commit >= in.meta.Index {
		return fmt.Errorf("%w: the shard has committed up to index %d and the snapshot is at %d", ErrImageNotNeeded,
			commit, in.meta.Index)
	}
	v, err = s.get(logKey(nil, in.shard, in.meta.Index))
	if err != nil || v == nil {
		return err
	}
	has, _, _, err := entry.Frame(in.shard, in.meta.Index, v)
	if err != nil {
		return err
	}
	if has == in.meta.Term {
		return fmt.Errorf("%w: the log already has the snapshot's last entry, index %d of term %d", ErrImageNotNeeded,
			in.meta.Index, has)
	}
	return nil
}

// hard writes a table with the hard state.
func (in *Incoming) hard(term, vote uint64) error {
	path := in.store.fs.PathJoin(in.dir, "hard.sst")
	f, err := in.store.fs.Create(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), tableOptions(in.store))
	err = w.Set(key(in.shard, keyHard), appendUvs(nil, term, vote, in.meta.Index))
	if err = errors.Join(err, w.Close()); err != nil {
		return err
	}
	in.paths = append(in.paths, path)
	return nil
}

// inspector looks at all keys of an image, in their order.
type inspector struct {
	shard   uint64
	want    applied
	applied []byte // the value that the key must have

	start  Boundary // of the log, according to the header
	local  localState
	format int // of the store, as far as the keys need one

	from  descent
	last  []byte // key
	keys  uint64
	found bool // the applied key
	state bool // the key of the meta group's state

	index, term, lastData, digest uint64 // of the log so far
	reader                        entry.Reader
}

// key looks at the next key.
func (c *inspector) key(k, v []byte) error {
	if len(k) < 9 || binary.BigEndian.Uint64(k) != c.shard {
		return fmt.Errorf("%w: key %x does not belong to the shard", entry.ErrCorrupt, k)
	}
	if string(c.last) >= string(k) {
		return fmt.Errorf("%w: key %x follows %x", entry.ErrCorrupt, k, c.last)
	}
	c.last = append(c.last[:0], k...)
	c.keys++
	meta := c.shard == MetaShard
	switch typ := k[8]; {
	case typ == keyLog:
		return c.log(k, v)
	case typ == keyDescent && len(k) == 9 && !meta:
		var err error
		c.from, err = decodeDescent(v)
		return err
	case typ == keyHard || typ == keyBanned || typ == keyNode:
		return fmt.Errorf("%w: a key of type 0x%02x is not part of a Raft snapshot", entry.ErrCorrupt, typ)
	case typ == keyApplied:
		if len(k) != 9 || string(v) != string(c.applied) {
			return fmt.Errorf("%w: the applied state does not match the header", entry.ErrCorrupt)
		}
		c.found = true
		return nil
	case meta && typ == keyMeta:
		digest, _, err := decodeMeta(v)
		if err == nil && digest != c.want.digest {
			err = fmt.Errorf("%w: the digest of the state is %016x, expected %016x", entry.ErrCorrupt, digest,
				c.want.digest)
		}
		c.state = true
		return err
	case meta || typ == keyMeta:
		return fmt.Errorf("key of type 0x%02x: %w", typ, entry.ErrTooNew)
	case typ >= keyPin && typ <= keyLocal:
		var err error
		c.format = max(c.format, floorFormat)
		if typ == keyErasure && len(k) > 9 && k[9] == replacements {
			c.format = redactionFormat
		}
		if typ == keyLocal {
			c.local, err = decodeLocal(v)
		}
		return err
	case typ == keyHead:
		_, rest, err := decodeHead(v)
		if holdsSnapshot(rest) {
			c.format = max(c.format, headSnapshotFormat)
		}
		return err
	case typ >= keyHead && typ <= keyState || typ >= keyLogic && typ <= keyDead:
		if typ == keyState {
			_, err := DecodeState(v)
			return err
		}
		return nil
	default:
		return fmt.Errorf("key of type 0x%02x: %w", typ, entry.ErrTooNew)
	}
}

// log looks at the next entry.
func (c *inspector) log(k, v []byte) error {
	if len(k) != 17 {
		return fmt.Errorf("%w: key %x is not a log key", entry.ErrCorrupt, k)
	}
	index := binary.BigEndian.Uint64(k[9:])
	switch {
	case index != c.index+1:
		return fmt.Errorf("%w: index %d is missing from the log", entry.ErrCorrupt, c.index+1)
	case index > c.want.index:
		return fmt.Errorf("%w: index %d is beyond the applied index %d", entry.ErrCorrupt, index, c.want.index)
	}
	term, typ, data, err := entry.Frame(c.shard, index, v)
	switch {
	case err != nil:
		return err
	case typ > lastRaftType:
		return fmt.Errorf("index %d: Raft entry type %d: %w", index, typ, entry.ErrTooNew)
	case term < c.term:
		return fmt.Errorf("index %d: %w: the term decreases from %d to %d", index, entry.ErrCorrupt, c.term, term)
	}
	c.index, c.term = index, term
	if typ != 0 || len(data) == 0 || c.shard == MetaShard {
		return nil
	}
	if err := c.reader.Reset(data); err != nil {
		return fmt.Errorf("index %d: %w", index, err)
	}
	slot := journal.Slot{Lineage: c.from.lineageOf(index, c.want.lineage), Index: index, Term: term, Previous: c.lastData}
	if slot.Fits(&c.reader.Header) {
		c.lastData, c.digest = index, ChainDigest(c.digest, data)
	}
	return nil
}

// lastRaftType is the highest type of Raft's entries that is known: a change of the configuration.
const lastRaftType = 2

// end looks at what must have come.
func (c *inspector) end() error {
	switch {
	case c.index != c.want.index:
		return fmt.Errorf("%w: index %d was applied, but the log ends at %d", entry.ErrCorrupt, c.want.index, c.index)
	case c.local.truncated != c.start:
		return fmt.Errorf("%w: the start of its log does not match the header", entry.ErrCorrupt)
	case !c.found:
		return fmt.Errorf("%w: its applied state is missing", entry.ErrCorrupt)
	case c.term != c.want.term:
		return fmt.Errorf("%w: the applied state has term %d, but its entry has term %d", entry.ErrCorrupt,
			c.want.term, c.term)
	case c.shard == MetaShard && !c.state:
		return fmt.Errorf("%w: the state of the meta group is missing", entry.ErrCorrupt)
	case c.shard == MetaShard:
		return nil
	case c.lastData != c.want.lastData:
		return fmt.Errorf("%w: its last data entry is %d, expected %d", entry.ErrCorrupt, c.lastData, c.want.lastData)
	case c.digest != c.want.digest:
		return fmt.Errorf("%w: the digest of its entries is %016x, expected %016x", entry.ErrCorrupt, c.digest,
			c.want.digest)
	}
	return nil
}
