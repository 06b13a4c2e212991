package persistence

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/sstable/block"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/fdlimit"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/private"
)

// StoreFormat is the version of the keys. A store of a higher one is refused. A store is made with the first one, and gets
// the second with the first shard that is made by a split: a version that knows none would show what is not there any more.
// The third comes with the first manifest change or deleted grain, and the fourth before segments of format 2.
// The fifth comes with the first snapshot in a head, and the sixth with the first redaction.
const (
	firstFormat        = 1
	splitFormat        = 2
	floorFormat        = 3
	rowSegmentFormat   = 4
	headSnapshotFormat = 5
	redactionFormat    = 6
	StoreFormat        = redactionFormat
)

// DefaultCacheBytes is what a store uses for blocks and tables in memory.
const DefaultCacheBytes = 320 << 20

// Options of a store. The zero value of a field means its default.
type Options struct {
	// Dir is the data folder; it is made if it is not there.
	Dir string
	// FS is the file system; the operating system's by default.
	FS vfs.FS
	// Shards is the number of shards of a store that is made; 64 by default, a power of two. A store that exists keeps
	// the number it was made with.
	Shards int
	// NodeID of a store that is made; 1 by default, unless it is to have none until [Store.Join] (Unregistered).
	NodeID       uint64
	Unregistered bool
	// StoreID is taken by a store that has none yet: 16 random bytes as 32 small hexadecimal digits. The caller draws it.
	StoreID string
	// CacheBytes for blocks and tables in memory; [DefaultCacheBytes] by default.
	CacheBytes int64
	// MaxCompactions is how many compactions may run at once when there is a backlog; 1 by default.
	MaxCompactions int
	// GatherBytes is the size of a memtable; 64 MiB by default.
	GatherBytes uint64
	// OpenedBytes of log entries that are kept ready to be searched, over all shards; 64 MiB by default.
	OpenedBytes int
	// InlineBytes is the longest state that stands in the head of its grain; 2 KiB by default, below 0: none does.
	InlineBytes int
	// TailBytes of a shard's log are sent to a replica that lacks them, at least; one that lacks more is given an image of the
	// shard. 64 MiB by default.
	TailBytes int
	// ReserveBytes of free disk space below which [Store.Full] tells to refuse writes; 256 MiB by default.
	ReserveBytes uint64
	// Accept, if set, can refuse an existing store before anything is written to it.
	Accept func(Identity) error
	// Logger for what the store reports; silent by default.
	Logger *slog.Logger
	// Fatal is called when a write that may have been lost cannot be undone, such as a failed fsync. It must not
	// return. By default it panics.
	Fatal func(msg string)
}

// Store is the one Pebble of a node.
type Store struct {
	// Crashed is set if the last process did not close the store.
	Crashed bool

	archive atomic.Pointer[archiveTier]

	db      pebbledb.DB
	cache   interface{ Unref() } // a *pebble.Cache; package pebbledb says why its type is hidden
	lock    *pebble.Lock
	tracker *datadir.Tracker
	shards  int
	options any // see pebbleOptionsOf
	dir     string
	fs      vfs.FS
	opened  *room
	inline  int // bytes of the longest inline state
	tail    int // bytes of each log that replicas are sent
	reserve uint64
	full    atomic.Bool
	free    atomic.Uint64 // bytes on the disk, and total
	total   atomic.Uint64
	found   *damageFound

	borrowed atomic.Int64  // bytes of files that are being written
	claimed  atomic.Uint64 // see [Store.ClaimAppend]

	imageTable uint64        // size from which on a table of an image is closed
	imageRead  time.Duration // for which an image is read through one iterator
	incoming   atomic.Uint64 // folders made

	last atomic.Uint64 // id of the last shard

	excising    sync.Mutex // see excise
	compactions *compactionScheduler
	pacer       *tablePacer
	metrics     metricsReader

	manifest *atomic.Uint64 // file number of Pebble's current MANIFEST
	filling  sync.Mutex     // see replaceManifest

	logs  sync.Map // *logStart by shard
	walFS *purgingFS
	spans *logSpans

	idMu sync.Mutex
	id   Identity
}

// logger passes on what Pebble reports.
type logger struct {
	to    *slog.Logger
	fatal func(string)
}

func (l logger) Infof(string, ...any) {}
func (l logger) Errorf(format string, args ...any) {
	l.to.Error("storage", "event", fmt.Sprintf(format, args...))
}
func (l logger) Fatalf(format string, args ...any) {
	msg := fmt.Sprintf(format, args...)
	l.to.Error("storage failed; stopping the node", "event", msg)
	l.fatal(msg)
}

// Open opens the store in a folder, or makes it. It fails with one line that says why: the folder is locked by another
// process, read-only, of a later format, or of another processor architecture. If synced data may be lost, the error
// wraps [entry.ErrCorrupt]; see [Recover].
func Open(o Options) (*Store, error) {
	onDisk := o.FS == nil
	if onDisk {
		o.FS = preallocatingFS{private.FS}
	}
	if o.Shards == 0 {
		o.Shards = 64
	}
	if o.Shards < 1 || o.Shards&(o.Shards-1) != 0 {
		return nil, fmt.Errorf("the number of shards must be a power of two, not %d", o.Shards)
	}
	if err := o.checkIdentity(); err != nil {
		return nil, err
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = DefaultCacheBytes
	}
	if o.GatherBytes == 0 {
		o.GatherBytes = 64 << 20
	}
	if o.OpenedBytes == 0 {
		o.OpenedBytes = 64 << 20
	}
	if o.InlineBytes == 0 {
		o.InlineBytes = inlineBytes
	}
	if o.TailBytes == 0 {
		o.TailBytes = 64 << 20
	}
	if o.ReserveBytes == 0 {
		o.ReserveBytes = 256 << 20
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Fatal == nil {
		o.Fatal = func(msg string) { panic("storage: " + msg) }
	}
	if err := o.FS.MkdirAll(o.Dir, 0o700); err != nil {
		return nil, fmt.Errorf("data directory %s cannot be created: %w", o.Dir, err)
	}
	lock, err := pebble.LockDirectory(o.Dir, o.FS)
	if err != nil {
		if errors.Is(err, fs.ErrPermission) || strings.Contains(err.Error(), "read-only") {
			return nil, fmt.Errorf("data directory %s is not writable: %w", o.Dir, err)
		}
		return nil, fmt.Errorf("data directory %s is in use by another process: %w", o.Dir, err)
	}
	if onDisk {
		if err := private.Restrict(o.Dir, datadir.Owns); err != nil {
			o.Logger.Warn("cannot make the data directory private; other users may be able to read it", "error", err,
				"next", "make this user the owner of the files in "+o.Dir)
		}
	}
	checked, err := datadir.Check(context.Background(), o.directory())
	if err == nil && len(checked.Problems) > 0 {
		err = fmt.Errorf("%w: %s", entry.ErrCorrupt, checked.Problems[0])
	}
	if err != nil {
		return nil, errors.Join(notOpened(o.Dir, err), lock.Close())
	}
	if checked.Exists && o.Accept != nil {
		err = o.Accept((&Recovery{o.directory(), lock}).Identity())
		if err != nil {
			return nil, errors.Join(fmt.Errorf("data directory %s: %w", o.Dir, err), lock.Close())
		}
	}
	if !checked.Exists {
		if err := create(o, lock); err != nil {
			return nil, errors.Join(fmt.Errorf("data directory %s cannot be created: %w", o.Dir, err), lock.Close())
		}
	}
	if err := o.FS.RemoveAll(o.FS.PathJoin(o.Dir, incomingDir)); err != nil {
		return nil, errors.Join(fmt.Errorf("data directory %s: cannot remove a partial Raft snapshot: %w", o.Dir, err),
			lock.Close())
	}
	if err := checkRoom(o.directory(), checked); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	var fatal func(error)
	if onDisk {
		fatal = func(err error) { logger{o.Logger, o.Fatal}.Fatalf("%v", err) }
	}
	tracker := datadir.NewTracker(o.directory(), checked, fatal)
	cache := pebble.NewCache(o.CacheBytes)
	found := &damageFound{}
	p := pebbleOptions(o, cache, lock, found)
	throttle := &throttlingFS{FS: tracker, compactions: p.Experimental.CompactionScheduler.(*compactionScheduler),
		pacer: &tablePacer{memtableBytes: o.GatherBytes},
		room:  func(bytes uint64) error { return fits(o.FS, o.Dir, bytes, o.ReserveBytes/8*leftByCompaction) }}
	walFS, spans := &purgingFS{FS: throttle}, &logSpans{}
	p.FS, p.Experimental.SpanPolicyFunc = walFS, spans.policy
	manifest := new(atomic.Uint64)
	p.EventListener.ManifestCreated = func(i pebble.ManifestCreateInfo) {
		if i.Err == nil {
			manifest.Store(uint64(i.FileNum))
		}
	}
	p.EnsureDefaults()
	db, err := pebble.Open(o.Dir, p)
	if err != nil {
		cache.Unref()
		_ = lock.Close()
		return nil, notOpened(o.Dir, err)
	}
	throttle.db.Store(db)
	s := &Store{
		db: pebbledb.Wrap(db), options: p, cache: cache, lock: lock, tracker: tracker,
		dir: o.Dir, fs: o.FS, found: found, walFS: walFS,
		tail: o.TailBytes, inline: o.InlineBytes, reserve: o.ReserveBytes, imageTable: imageTable, imageRead: imageRead,
		opened:      &room{limit: o.OpenedBytes, of: map[uint64]int{}},
		compactions: throttle.compactions, pacer: throttle.pacer, spans: spans, manifest: manifest,
		Crashed: checked.Crashed,
	}
	s.metrics.last = db.Metrics()
	if err = tracker.Start(); err == nil {
		err = s.identify(o)
	}
	if err != nil {
		_ = s.Close()
		return nil, fmt.Errorf("data directory %s: %w", o.Dir, err)
	}
	return s, nil
}

func pebbleOptionsOf(s *Store) *pebble.Options { return s.options.(*pebble.Options) }

// tableOptions are those of the tables that are written for a store to ingest.
func tableOptions(s *Store) sstable.WriterOptions {
	p := pebbleOptionsOf(s)
	o := p.MakeWriterOptions(len(p.Levels)-1, pebbledb.Unwrap(s.db).TableFormat())
	o.Compression = snapshotCompression()
	return o
}

func notOpened(dir string, err error) error {
	if strings.Contains(err.Error(), "format major version") {
		return fmt.Errorf("data directory %s was written by a later version of Granary: %w", dir, err)
	}
	return fmt.Errorf("data directory %s cannot be opened: %w", dir, openDamage(err))
}

// openDamage marks the errors of pebble.Open that mean corruption. Those for missing and truncated tables have no type.
func openDamage(err error) error {
	if err = damage(err); errors.Is(err, entry.ErrCorrupt) {
		return err
	}
	first, _, _ := strings.Cut(err.Error(), "\n") // Pebble reports one table per line
	switch {
	case strings.Contains(first, "unknown to the objstorage provider"), strings.Contains(first, "object size mismatch"):
		return fmt.Errorf("%w: a table is missing or truncated: %s", entry.ErrCorrupt, first)
	case pebble.IsCorruptionError(err):
		return fmt.Errorf("%w: %s", entry.ErrCorrupt, first)
	}
	return err
}

// create makes an empty store and closes it again. The first log of a store is begun before the store has its format, and
// so without the marks that tell damage from a torn end; nothing that matters may be written there.
func create(o Options, lock *pebble.Lock) error {
	cache := pebble.NewCache(1 << 20)
	defer cache.Unref()
	o.FS = datadir.NewTracker(o.directory(), &datadir.Report{}, nil) // not started: it only orders the MANIFEST
	db, err := pebble.Open(o.Dir, pebbleOptions(o, cache, lock, &damageFound{}))
	if err != nil {
		return err
	}
	return db.Close()
}

// A cold grain is one block of a table, of which it needs some hundred bytes: small ones are read, unpacked and thrown away for less.
// With what stands beside it in memory a block fits into 2 KiB. An index in one piece is searched in one step.
const (
	blockBytes      = 1900
	indexBlockBytes = 256 << 10
)

// level0Compacts is twice the number of sublevels of level 0 that make a compaction begin.
const level0Compacts = 6

// baseMemtables is the largest size of the level below L0, in memtables.
const baseMemtables = 2

func pebbleOptions(o Options, cache *pebble.Cache, lock *pebble.Lock, found *damageFound) *pebble.Options {
	p := &pebble.Options{
		FS: o.FS, Lock: lock, Cache: cache,
		FormatMajorVersion:          datadir.PebbleFormat,
		MaxOpenFiles:                fdlimit.Current().Store,
		MemTableSize:                o.GatherBytes,
		MemTableStopWritesThreshold: 4,
		// Log entries come in order and are seldom read, so that merging tables early is for nothing where grains stay in memory; a cold
		// grain is looked for in each sublevel. This is between the two (docs/adr/0007).
		L0CompactionThreshold: level0Compacts,
		L0StopWritesThreshold: math.MaxInt32, // see throttlingFS
		// Each compaction of L0 rewrites all random keys of the base level, so the two should be of similar size.
		LBaseMaxBytes: baseMemtables * int64(o.GatherBytes),
		Logger:        logger{o.Logger, o.Fatal},
	}
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
		p.Levels[i].BlockSize, p.Levels[i].IndexBlockSize = blockBytes, indexBlockBytes
	}
	p.MaxManifestFileSize = maxManifestBytes
	// The upper levels have mostly log entries, which are read twice and deleted within minutes. Permanent keys sink.
	compression := pebble.DBCompressionNone
	compression.Name, compression.Levels[len(p.Levels)-1] = "LastLevel", dataCompression()
	p.ApplyCompressionSettings(func() pebble.DBCompressionSettings { return compression })
	p.Experimental.CompactionScheduler = &compactionScheduler{found: found}
	p.CompactionConcurrencyRange = func() (int, int) { return 1, max(1, o.MaxCompactions) }
	p.Experimental.L0CompactionConcurrency = 4 // sublevels for each additional compaction
	// A read that meets corrupt bytes answers an error; it must not end the process, as Pebble would by default.
	p.EventListener = &pebble.EventListener{
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			if found.meet(i.Path) {
				o.Logger.Error("storage corruption detected", "detail", i.String())
			}
		},
		BackgroundError: func(err error) {
			if found.note(err) {
				o.Logger.Error("background storage operation failed", "error", err)
			}
		},
	}
	return p
}

// dataCompression applies Snappy to data blocks, but not to indexes and filters.
func dataCompression() *block.CompressionProfile {
	c := *block.SnappyCompression
	c.OtherBlocks = block.NoCompression.OtherBlocks
	return &c
}

// snapshotCompression is for the tables of Raft snapshots, which cross the network. It applies where it saves a third.
func snapshotCompression() *block.CompressionProfile {
	c := dataCompression()
	c.AdaptiveReductionCutoffPercent = 34
	return c
}

// damage says in one line what Pebble found damaged, and where.
func damage(err error) error {
	if info := pebble.ExtractDataCorruptionInfo(err); info != nil {
		return fmt.Errorf("%w: %s: %w", entry.ErrCorrupt, info.Path, info.Details)
	}
	return err
}

// NewBatch returns an empty batch of writes.
func (s *Store) NewBatch() pebbledb.Batch { return s.db.NewBatch() }

// Damaged is the damage in a table that the store met while it rewrote its tables, nil if it met none. From then on it
// rewrites none, and new events must be refused before it has no room for them; reads of what is whole go on. It stays so
// until the file is brought back and the store is opened anew.
func (s *Store) Damaged() error { return s.found.get() }

// Close flushes nothing and closes the store; what was synced is durable.
func (s *Store) Close() error {
	s.metrics.close()
	err := s.db.Close()
	s.cache.Unref()
	return errors.Join(err, s.tracker.Close(), s.lock.Close())
}
