package sim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"path"
	"strings"
	"time"

	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/layout"
)

// ArchiveDir is where [Options.Verify] finds a copy of the shared archive on a node's disk.
const ArchiveDir = "archive"

// storage is a world's sealed history: its settings, its faults and what is known to be committed.
type storage struct {
	*world
	enabled, useShared bool
	policy             archiver.Policy
	floorStep          int
	// stallChildren keeps shards made by a split on the inherited segments, which their parents go on to replace.
	stallChildren bool

	disk   *Disk // of the shared archive
	shared archive.Store
	outage []time.Duration // by machine: when it reaches the shared archive again

	manifests []persistence.Manifest // the newest that any replica has applied, by shard - 1
	corrupted map[string]bool        // local segments of which one copy was damaged
}

func (w *world) newStorage() *storage {
	s := &storage{world: w, disk: NewDisk(), outage: make([]time.Duration, len(w.nodes)), corrupted: map[string]bool{},
		enabled:   !w.o.Tables && w.chance(0.9), // a purge would replace the damaged table
		useShared: w.chance(0.35), floorStep: 4 << 10 << w.rnd.IntN(5), stallChildren: w.chance(0.4)}
	s.shared = archive.NewDir(s.disk, ArchiveDir)
	share := func(low, high time.Duration) time.Duration { return w.between(w.o.Virtual/low, w.o.Virtual/high) }
	s.policy = archiver.Policy{SealBytes: 16 << 10 << w.rnd.IntN(4), SealAge: share(10, 3), EraseDelay: share(10, 2),
		RewriteInterval: share(5, 2), CollectInterval: share(20, 3), MergeSpan: share(10, 2),
		ScrubInterval: 2 * time.Second, RetryInterval: 300 * time.Millisecond}
	return s
}

func (s *storage) trouble(again func(mean time.Duration, do func())) {
	if !s.enabled {
		return
	}
	again(s.o.Faults.ArchiveFaults, func() {
		if s.useShared {
			s.beginOutage()
		} else {
			s.corruptCopy()
		}
	})
	if !s.useShared && s.chance(0.2) {
		s.after(s.between(0, s.o.Virtual), func() {
			s.count("restart with a shared archive")
			s.useShared = true
			s.blackout()
		})
	}
}

func (s *storage) beginOutage() {
	s.count("archive outage")
	until, one, all := s.now+s.between(0, 5*time.Second), s.machine(), s.chance(0.5)
	for machine := range s.outage {
		if all || machine == one {
			s.outage[machine] = until
		}
	}
}

// corruptCopy damages or deletes one copy of a fully replicated local segment.
func (s *storage) corruptCopy() {
	listed := s.listed()
	if len(listed) == 0 {
		return
	}
	info, machine := listed[s.rnd.IntN(len(listed))], s.machine()
	if s.corrupted[info.Name] || s.copies(info) < replicas || !s.holds(machine, info) {
		return
	}
	s.count("segment damaged")
	s.trace("machine %d: %s is damaged", machine, info.Name)
	if s.corrupted[info.Name] = true; s.chance(0.5) {
		s.disks[machine].Flip(s.rnd, func(file string) bool { return strings.HasSuffix(file, info.Name) })
	} else if err := s.storeOf(machine).Delete(context.Background(), info.Name); err != nil {
		s.fail("%v", err)
	}
}

// explains reports whether an error names a segment that was damaged on purpose.
func (s *storage) explains(why string) bool {
	for name := range s.corrupted {
		if strings.Contains(why, name) {
			return true
		}
	}
	return false
}

// storeOf returns a machine's segments, without faults.
func (s *storage) storeOf(machine int) layout.Tiers {
	return layout.Tiers{Local: layout.LocalDir(s.disks[machine], dataDir), Shared: s.shared}
}

// faultyStore is a node's view of its local or shared archive.
type faultyStore struct {
	archive.Store
	node   *node
	shared bool
}

var errArchive = errors.New("simulated archive failure")

func (f faultyStore) failure(name string) error {
	w := f.node.world
	if f.shared && !w.healed && (w.now < w.storage.outage[f.node.id] || w.chance(w.o.Faults.ArchiveErrors/4)) {
		return archive.Failure(f.Store, name, errArchive)
	}
	return nil
}

// isSegment tells segments from claims, which the archiver writes under a mutex and so cannot sleep on.
func isSegment(name string) bool { return path.Ext(name) == ".seg" }

// Put may be slow, fail, store other bytes than it was given, or fail after storing them.
func (f faultyStore) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	w := f.node.world
	data, err := io.ReadAll(r)
	if err := errors.Join(err, f.failure(name)); err != nil {
		return err
	}
	if isSegment(name) {
		w.sleep(w.archiveDelay())
		if !w.healed && w.chance(2*w.o.Faults.ArchiveErrors) {
			w.count("segment write failed")
			return archive.Failure(f.Store, name, errArchive)
		}
		w.trace("n%d stores %s", f.node.self, name)
		if f.shared && !w.healed && w.chance(w.o.Faults.ArchiveErrors) {
			w.count("upload corrupted")
			data[w.rnd.IntN(len(data))]++
		}
	}
	return errors.Join(f.Store.Put(ctx, name, bytes.NewReader(data), size), f.failure(name))
}

// Get implements [archive.Store].
func (f faultyStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := f.failure(name); err != nil {
		return nil, err
	}
	return f.Store.Get(ctx, name, offset, length)
}

// Stat implements [archive.Store].
func (f faultyStore) Stat(ctx context.Context, name string) (archive.Object, error) {
	if err := f.failure(name); err != nil {
		return archive.Object{}, err
	}
	return f.Store.Stat(ctx, name)
}

// List implements [archive.Store].
func (f faultyStore) List(ctx context.Context, prefix string) ([]archive.Object, error) {
	if err := f.failure(prefix); err != nil {
		return nil, err
	}
	return f.Store.List(ctx, prefix)
}

// Delete fails the run if it removes the last copy of a listed segment.
func (f faultyStore) Delete(ctx context.Context, name string) error {
	if err := f.failure(name); err != nil {
		return err
	}
	if w := f.node.world; isSegment(name) {
		w.sleep(w.archiveDelay())
		w.trace("n%d deletes %s", f.node.self, name)
		defer w.storage.checkDeleted(name)
	}
	return f.Store.Delete(ctx, name)
}
