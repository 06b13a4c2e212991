package backup

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/datadir"
)

func must(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

func day(n int) time.Time { return time.Date(2026, 3, n, 0, 0, 0, 0, time.UTC) }

// example has one chunk of its own, and a segment that all examples share.
func example(n int, cluster string) *Manifest {
	return &Manifest{ID: day(n).Format("20060102") + "-000000.000-test", Time: day(n), ClusterID: cluster,
		Shards: []*Shard{{ID: 1, State: []Chunk{{SHA256: checksum([]byte{byte(n)}), Size: 1}},
			Segments: []Segment{{Name: "local/1/1-0000000000000001.seg", Size: 1}}}}}
}

func TestRestoreDoubtsABackupFromTheFuture(t *testing.T) {
	ctx, r := t.Context(), &Repository{Store: archive.NewDir(vfs.NewMem(), "b")}
	present, future := example(1, "c"), example(400, "c")
	for _, m := range []*Manifest{present, future} {
		data, _ := m.encode()
		must(t, archive.PutBytes(ctx, r.Store, manifestObject(m.ID), data))
	}
	if _, err := r.upTo(ctx, RestoreOptions{Now: day(2)}); err == nil {
		t.Error("chose the backup from the future")
	}
	for _, o := range []RestoreOptions{{Now: day(2), Backup: future.ID}, {Now: day(2), At: day(1)}, {Now: day(400)}} {
		_, err := r.upTo(ctx, o)
		must(t, err)
	}
}

func TestPruneSelection(t *testing.T) {
	for _, c := range []struct {
		options PruneOptions
		kept    []int
	}{
		{PruneOptions{}, []int{1, 2, 3, 4}},
		{PruneOptions{Keep: 2}, []int{1, 3, 4}},
		{PruneOptions{Keep: 1, DryRun: true}, []int{1, 2, 3, 4}},
		{PruneOptions{Before: day(9)}, []int{1, 4}},
		{PruneOptions{Keep: 1, Before: day(3)}, []int{1, 3, 4}},
		{PruneOptions{Age: 36 * time.Hour, Now: day(4)}, []int{1, 3, 4}},
		{PruneOptions{Age: 48 * time.Hour, Now: day(5)}, []int{1, 4}},
		{PruneOptions{Age: 72 * time.Hour, Now: day(400)}, []int{1, 3, 4}}, // the clock is ahead
		{PruneOptions{Keep: 1, Now: day(3)}, []int{1, 3, 4}},               // it was ahead for the last backup
		{PruneOptions{Backups: []string{example(1, "").ID}}, []int{2, 3, 4}},
	} {
		ctx, r := t.Context(), &Repository{Store: archive.NewDir(vfs.NewMem(), "b")}
		want := []string{"chunks/notes.txt"}
		must(t, archive.PutBytes(ctx, r.Store, want[0], nil))
		for i, cluster := range []string{"old", "new", "new", "new"} {
			m := example(i+1, cluster)
			data, _ := m.encode()
			s := m.Shards[0]
			for _, name := range []string{manifestObject(m.ID), s.State[0].object(), s.Segments[0].stored().Name} {
				if must(t, archive.PutBytes(ctx, r.Store, name, data)); slices.Contains(c.kept, i+1) {
					want = append(want, name)
				}
			}
		}
		_, err := r.Prune(ctx, c.options)
		must(t, err)
		slices.Sort(want)
		got, _ := r.Store.List(ctx, "")
		if !slices.EqualFunc(got, slices.Compact(want), func(o archive.Object, name string) bool { return o.Name == name }) {
			t.Errorf("%+v left %v, want the backups %v", c.options, got, c.kept)
		}
		must(t, archive.PutBytes(ctx, r.Store, manifestObject(example(4, "").ID), []byte("{")))
		if _, err := r.Prune(ctx, PruneOptions{}); err == nil {
			t.Error("pruned although a manifest is unreadable")
		}
	}
}

func TestPruneKeepsTheLastCompleteBackup(t *testing.T) {
	ctx, r := t.Context(), &Repository{Store: archive.NewDir(vfs.NewMem(), "b")}
	if _, err := r.Prune(ctx, PruneOptions{Keep: 1}); err == nil {
		t.Error("pruned a location that does not exist")
	}
	for n := 1; n <= 3; n++ {
		m := example(n, "c")
		data, _ := m.encode()
		must(t, archive.PutBytes(ctx, r.Store, manifestObject(m.ID), data))
		for name := range m.objects() {
			must(t, archive.PutBytes(ctx, r.Store, name, []byte{0}))
		}
	}
	must(t, r.Store.Delete(ctx, example(3, "c").Shards[0].State[0].object()))
	p, err := r.Prune(ctx, PruneOptions{Keep: 1})
	if must(t, err); !slices.Equal(p.Deleted, []string{example(1, "c").ID}) {
		t.Errorf("deleted %v, want only the first backup", p.Deleted)
	}
}

func TestRepeatedRestoreDeletesOnlyItsOwnFiles(t *testing.T) {
	ctx, dir := t.Context(), datadir.Dir{FS: vfs.NewMem(), Path: "data"}
	files := archive.NewDir(dir.FS, dir.Path)
	must(t, archive.PutBytes(ctx, files, "tmp-RESTORING.new", nil))
	must(t, prepare(dir))
	store, err := persistence.Open(persistence.Options{Dir: dir.Path, FS: dir.FS})
	must(t, err)
	must(t, store.Close())
	for _, name := range []string{"copy/chunks/1", "restore.log", "segments/local/1/1.seg"} {
		must(t, archive.PutBytes(ctx, files, name, nil))
	}
	must(t, prepare(dir))
	want := []string{"LOCK", "RESTORING", "copy/chunks/1", "restore.log"}
	got, _ := files.List(ctx, "")
	if !slices.EqualFunc(got, want, func(o archive.Object, name string) bool { return o.Name == name }) {
		t.Errorf("left %v, want %v", got, want)
	}
}

func TestLockExpires(t *testing.T) {
	dir := t.TempDir()
	r := &Repository{Store: archive.NewDir(vfs.Default, dir)}
	must(t, archive.PutBytes(t.Context(), r.Store, "locks/prune-killed", nil))
	if _, err := r.lock(t.Context(), "create", "prune"); err == nil {
		t.Fatal("got a lock during a prune")
	}
	must(t, os.Chtimes(filepath.Join(dir, "locks/prune-killed"), time.Time{}, time.Now().Add(-2*lockExpiry)))
	l, err := r.lock(t.Context(), "create", "prune")
	must(t, err)
	l.Release(t.Context())
}

func TestInsertedKeyChangesOneChunk(t *testing.T) {
	stored, value := map[string]bool{}, make([]byte, 16<<10)
	store := func(first int) int {
		c := chunker{put: func(c Chunk, _ []byte) error { stored[c.SHA256] = true; return nil }}
		for i := first; i < 400; i++ {
			must(t, c.add(persistence.Pair{Key: fmt.Appendf(nil, "%03d", i), Value: value}))
		}
		must(t, c.flush())
		return len(stored)
	}
	if before, after := store(1), store(0); before < 3 || after != before+1 {
		t.Errorf("%d chunks, then %d", before, after)
	}
}

func FuzzManifest(f *testing.F) {
	body, _ := json.Marshal(example(1, "c"))
	f.Add(body)
	f.Add([]byte(`{"shards":[null]}`))
	f.Add([]byte(`{"shards":[{"id":1},{"id":2,"parent":1}]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _ = decodeManifest(body)
		m, err := decodeManifest(fmt.Appendf(nil, `{"format":1,"sha256":%q,"backup":%s}`, checksum(body), body))
		if err != nil {
			return
		}
		data, err := m.encode()
		if err != nil { // a time that JSON cannot express
			return
		}
		again, err := decodeManifest(bytes.ReplaceAll(data, []byte("\n"), []byte("\r\n")))
		if must(t, err); again.Size() != m.Size() {
			t.Errorf("size %d became %d", m.Size(), again.Size())
		}
	})
}

func FuzzChunk(f *testing.F) {
	f.Add([]byte("\x01k\x02vv"))
	z := newEncoder()
	f.Fuzz(func(t *testing.T, data []byte) {
		pairs, _ := decodeChunk(z.EncodeAll(data, nil))
		for _, p := range pairs {
			if !bytes.Contains(data, p.Key) || !bytes.Contains(data, p.Value) {
				t.Errorf("pair %q is not in %q", p, data)
			}
		}
	})
}
