// Package verify reads a data folder and tells whether it is what Granary would have written.
//
// Here live a second reader of every byte in the folder, made from the documentation of the packages persistence and
// entry and from nothing else, and the checks that go over what it reads. Here never live imports of those packages, or
// of actors: a mistake in the code that writes would be shared by the code that reads, and go unnoticed.
// The exception is package segment, which unpacks sealed entries; their CRCs and chained digest are checked here.
//
// Invariant: nothing is believed that can be computed. The log is decoded from its bytes; everything else in the
// folder, and everything in a record that follows from earlier records, is computed again and compared.
//
// # What is looked at
//
//	files     every block of every live table, every chunk of the write-ahead logs and of the manifest, by their checksums
//	segments  size and checksum as in the manifest, and equal to the log where both exist; replay starts in them
//	log       indexes dense, terms not falling, CRCs, the fence of each entry, journal time not running back
//	grains    in the shard that owns them, seq 1, 2, 3 …, distances back, ids unique within their window
//	turns     run again by the version of the logic that ran: same effects, same digest, and every snapshot equal to the
//	          fold before it; no version behind records of another that no snapshot covers
//	producers sequences rising, epochs not falling
//	sends     taken in by their target once, in order, with the bytes that were sent; outstanding only at the end; those of or
//	          to a shard that the node does not hold, or not as far as the other one, are counted, not checked
//	reminders fired only when they were set, not canceled, due, and not at their end, with the event they were set with
//	meta      the meta group's log as above, and its state by its digest; what that means is not known here
//	splits    a shard that was made of another one has the same log up to there, and each grain is where the splits put it
//	pins      equal to the records that they copy, and enough to run without the log below the floor
//	derived   every other key equal to what the log up to the applied index gives, and no key besides
//
// Where retention or erasure removed records, a grain is replayed from its base snapshot, and the keys that rest on
// those records are checked only for their form.
//
// A torn end of the newest write-ahead log is what a crash leaves and is not a finding. Anything missing or damaged
// below the synced length in the WATERMARK file is. That check is shared with the node, so that both agree.
package verify

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/private"
)

// Options of a run. The zero value of a field means its default.
type Options struct {
	// Dir is the data folder. No node may be running on it.
	Dir string
	// FS is the file system; the operating system's by default.
	FS vfs.FS
	// Archive is the shared archive, if the node uses one.
	Archive archive.Store
	// Catalog has the kinds whose turns are run again; those of other kinds are counted, not run.
	Catalog *grains.Catalog
	// Progress is called now and then from the goroutine of [Run]; may be nil.
	Progress func(Progress)
	// MaxFindings is how many findings are kept; 100 by default. All are counted.
	MaxFindings int
	// MaxGrains is how many grains of a shard are held in memory at once; 1,000,000 by default. A shard that has more
	// is read more than once.
	MaxGrains int
}

// Run checks a data folder and changes nothing in it. Whatever is wrong with what is stored is a finding of the report;
// an error means that the folder could not be looked at: it is in use, not readable, not a data folder, or ctx ended.
func Run(ctx context.Context, o Options) (*Report, error) {
	began := time.Now()
	if o.FS == nil {
		o.FS = private.FS
	}
	if o.MaxFindings == 0 {
		o.MaxFindings = 100
	}
	if o.MaxGrains == 0 {
		o.MaxGrains = 1_000_000
	}
	if o.Catalog == nil {
		var err error
		if o.Catalog, err = grains.NewCatalog(); err != nil {
			return nil, err
		}
	}
	if err := look(o); err != nil {
		return nil, err
	}
	lock, err := pebble.LockDirectory(o.Dir, o.FS)
	if err != nil {
		if errors.Is(err, fs.ErrPermission) || strings.Contains(err.Error(), "read-only") {
			return nil, fmt.Errorf("data directory %s cannot be locked to keep a node from starting during the "+
				"check: %w", o.Dir, err)
		}
		return nil, fmt.Errorf("data directory %s is in use by another process; stop the node first: %w", o.Dir, err)
	}
	defer lock.Close()

	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	v := &verifier{ctx: ctx, o: o, report: &Report{Dir: o.Dir, Records: map[string]uint64{}, Unrun: map[string]uint64{}}}
	v.abort, v.intact = abort, map[string]bool{}
	v.segments = layout.Tiers{Local: layout.LocalDir(o.FS, o.Dir), Shared: o.Archive}
	if err = v.run(lock); errors.Is(context.Cause(ctx), ErrArchive) {
		err = context.Cause(ctx)
	}
	v.report.Seconds = time.Since(began).Seconds()
	return v.report, err
}

// look tells what the folder is, before anything in it is touched.
func look(o Options) error {
	if info, err := o.FS.Stat(o.Dir); err != nil {
		return fmt.Errorf("data directory %s cannot be read: %w", o.Dir, err)
	} else if !info.IsDir() {
		return fmt.Errorf("%s is not a directory", o.Dir)
	}
	d, err := pebble.Peek(o.Dir, o.FS)
	if err != nil {
		return fmt.Errorf("data directory %s cannot be read: %w", o.Dir, err)
	}
	if names, _ := o.FS.List(o.Dir); !d.Exists && !datadir.Exists(names) { // Peek has just listed it
		return fmt.Errorf("%s is not a Granary data directory: it holds no store", o.Dir)
	}
	if d.FormatMajorVersion > datadir.PebbleFormat {
		return fmt.Errorf("data directory %s was written by a later version of Granary (store format %d)", o.Dir,
			d.FormatMajorVersion)
	}
	return nil
}

// verifier is one run.
type verifier struct {
	ctx    context.Context
	o      Options
	report *Report
	store  *store
	sends  sends
	// several tells that the folder is of a node of a cluster: others may hold what is not here
	several bool
	peers   bool // the cluster has other members
	format  int

	abort    context.CancelCauseFunc
	segments archive.Store
	intact   map[string]bool // the segments that were checked, by name

	beginning uint64 // how many shards the store was made with
	all       uint64 // the last one that the store may have
	halves    []half // those that splits made of them, the last hashes first
	unborn    map[uint64]bool
}

func (v *verifier) run(lock *pebble.Lock) (err error) {
	defer func() {
		if gone := notFatal(recover()); gone != nil {
			v.find(Finding{Ordinal: None, What: fmt.Sprintf("the store failed: %v", gone)})
		}
	}()
	if err := v.streams(); err != nil {
		return err
	}
	store, err := open(v.o.Dir, v.o.FS, lock)
	if err != nil {
		v.find(Finding{Ordinal: None, What: fmt.Sprintf("the store cannot be opened: %v", err)})
		return v.ctx.Err()
	}
	defer store.close()
	v.store = store
	if err := v.tables(); err != nil {
		return err
	}
	n, err := v.identity()
	if err != nil {
		return err
	}
	if n == 0 {
		return v.ctx.Err()
	}
	v.sends.begin()
	for id := uint64(1); id <= n; id++ {
		if v.unborn[id] {
			continue
		}
		if err := v.shard(id, n); err != nil {
			return err
		}
	}
	if err := v.meta(); err != nil {
		return err
	}
	v.strayShards(n)
	return v.reconcile()
}

// progress tells how far the run is.
func (v *verifier) progress(p Progress) {
	if v.o.Progress == nil {
		return
	}
	p.Entries, p.Findings = v.report.Entries, v.report.Total
	v.o.Progress(p)
}
