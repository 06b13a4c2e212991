package persistence

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/chunk"
	"github.com/granary-dev/granary/persistence/datadir"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/persistence/verify"
)

func noError(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func smallStore(fs vfs.FS) Options {
	return Options{Dir: "data", FS: fs, Shards: 2, CacheBytes: 1 << 20, GatherBytes: 4 << 20}
}

func rowKey(i int) []byte { return fmt.Appendf(nil, "row%06d", i) }

// writeRow syncs a batch that is larger than a WAL block, which makes Pebble's own synced offset lag.
func writeRow(db pebbledb.DB, i int) error {
	return db.Set(rowKey(i), bytes.Repeat([]byte{0xa5}, 40_000), pebble.Sync)
}

// countRows opens a store and counts its rows, which must have no gap.
func countRows(t *testing.T, o Options) (n int) {
	t.Helper()
	s, err := Open(o)
	noError(t, err)
	defer s.Close()
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: rowKey(0)})
	noError(t, err)
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		if !bytes.Equal(it.Key(), rowKey(n)) {
			t.Fatalf("row %d is missing", n)
		}
		n++
	}
	return n
}

// killed returns what kill -9 leaves.
func killed(mem *vfs.MemFS) *vfs.MemFS {
	return mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: newRand(1)})
}

const fixtureRows = 38

// stoppedStores returns a store with one table and two unflushed WALs, after each way of stopping it.
func stoppedStores(t *testing.T) map[string]*vfs.MemFS {
	mem := vfs.NewCrashableMem()
	s, err := Open(smallStore(mem))
	noError(t, err)
	noError(t, errors.Join(writeRow(s.db, 0), s.Close()))
	s, err = Open(smallStore(mem))
	noError(t, err)
	for i := 1; i < fixtureRows; i++ {
		noError(t, writeRow(s.db, i))
	}
	kill := killed(mem)
	noError(t, s.Close())
	return map[string]*vfs.MemFS{"kill": kill, "clean": mem}
}

// editFiles edits the nth newest file that matches a pattern, or all for 0. A nil result removes the file.
func editFiles(t *testing.T, fs vfs.FS, pattern string, nth int, edit func([]byte) []byte) {
	t.Helper()
	d := datadir.Dir{FS: fs, Path: "data"}
	names, err := fs.List(d.Path)
	noError(t, err)
	names = slices.DeleteFunc(names, func(name string) bool { ok, _ := filepath.Match(pattern, name); return !ok })
	if slices.Sort(names); nth > 0 {
		names = names[len(names)-nth:][:1]
	}
	for _, name := range names {
		data, err := d.ReadFile(name)
		noError(t, errors.Join(err, fs.Remove(d.Join(name))))
		if data = edit(data); data != nil {
			noError(t, d.WriteFile(name, bytes.NewReader(data)))
		}
	}
}

func removeFile([]byte) []byte  { return nil }
func emptyFile([]byte) []byte   { return []byte{} }
func halveFile(b []byte) []byte { return b[:len(b)/2] }

// removeSidecars leaves the directory of a release without a watermark.
func removeSidecars(t *testing.T, fs vfs.FS) {
	editFiles(t, fs, datadir.WatermarkFile, 1, removeFile)
	editFiles(t, fs, datadir.IdentityFile, 1, removeFile)
}

func salvage(t *testing.T, o Options) error {
	r, err := Recover(o)
	noError(t, err)
	defer r.Close()
	_, err = r.Salvage(t.Context())
	return err
}

func wantCorrupt(t *testing.T, o Options) {
	t.Helper()
	s, err := Open(o)
	if err == nil {
		_ = s.Close()
	}
	if !errors.Is(err, entry.ErrCorrupt) || strings.Contains(err.Error(), "\n") {
		t.Fatalf("Open returned %v, want one line of corruption", err)
	}
}

// verifyFindsFiles ignores findings about keys: the rows are not Granary's.
func verifyFindsFiles(t *testing.T, fs vfs.FS) bool {
	report, err := verify.Run(t.Context(), verify.Options{Dir: "data", FS: fs})
	noError(t, err)
	return slices.ContainsFunc(report.Findings, func(f verify.Finding) bool {
		return f.File != "" || strings.Contains(f.What, "cannot be opened")
	})
}

// stopModes are the ways of stopping a store that TestLostDataIsRefused tries.
var stopModes = []string{"kill", "clean", "legacy"}

func TestLostDataIsRefused(t *testing.T) {
	zeroSector := func(b []byte) []byte { clear(b[len(b)/1024*512:][:512]); return b }
	zeroTail := func(b []byte) []byte { clear(b[len(bytes.TrimRight(b, "\x00"))-20:]); return b }
	firstBatch := func(b []byte) []byte { return b[:chunk.Block+19+int(b[chunk.Block+4])+int(b[chunk.Block+5])<<8] }
	firstEdit := func(b []byte) []byte { return b[:chunk.At(b, 0)] }
	stores := stoppedStores(t)
	stores["legacy"] = killed(stores["kill"])
	removeSidecars(t, stores["legacy"])
	for _, test := range []struct {
		name, pattern string
		nth           int
		edit          func([]byte) []byte
		legacy        bool // detected without a watermark
		salvaged      int  // least number of rows that salvage keeps; 0 if it must fail
	}{
		{"all WALs missing", "*.log", 0, removeFile, true, 1},
		{"newest WAL missing", "*.log", 1, removeFile, false, 2},
		{"older WAL missing", "*.log", 2, removeFile, true, 1},
		{"newest WAL empty", "*.log", 1, emptyFile, false, 2},
		{"older WAL empty", "*.log", 2, emptyFile, false, 1},
		{"newest WAL cut in a record", "*.log", 1, halveFile, false, 2},
		{"older WAL cut in a record", "*.log", 2, halveFile, false, 2},
		{"WAL cut after a record", "*.log", 1, firstBatch, false, 2},
		{"sector of newest WAL", "*.log", 1, zeroSector, true, 2},
		{"sector of older WAL", "*.log", 2, zeroSector, true, 2},
		{"last commit", "*.log", 1, zeroTail, false, fixtureRows - 1},
		{"MANIFEST missing", "MANIFEST-*", 1, removeFile, true, 0},
		{"MANIFEST empty", "MANIFEST-*", 1, emptyFile, true, 0},
		{"MANIFEST cut in a record", "MANIFEST-*", 1, halveFile, true, 0},
		{"MANIFEST cut after a record", "MANIFEST-*", 1, firstEdit, true, 0},
		{"MANIFEST marker missing", "marker.manifest.*", 0, removeFile, true, fixtureRows},
		{"format marker missing", "marker.format*", 0, removeFile, true, fixtureRows},
		{"tables missing", "*.sst", 0, removeFile, true, 0},
		{"table cut", "*.sst", 1, halveFile, true, 0},
		{"only sidecars left", "*0*", 0, removeFile, false, 0},
	} {
		for _, stop := range stopModes {
			if stop == "legacy" && !test.legacy {
				continue
			}
			t.Run(test.name+"/"+stop, func(t *testing.T) {
				o := smallStore(killed(stores[stop]))
				editFiles(t, o.FS, test.pattern, test.nth, test.edit)
				wantCorrupt(t, o)
				if !verifyFindsFiles(t, o.FS) {
					t.Error("verify finds nothing")
				}
				wantCorrupt(t, o)
				if err := salvage(t, o); (err != nil) != (test.salvaged == 0) {
					t.Fatalf("salvage: %v", err)
				} else if err != nil {
					wantCorrupt(t, o)
				} else if got := countRows(t, o); got < test.salvaged {
					t.Errorf("salvage kept %d rows, want at least %d", got, test.salvaged)
				}
			})
		}
	}
}

func TestDamagedSidecar(t *testing.T) {
	zero := func(b []byte) []byte { clear(b); return b }
	for stop, mem := range stoppedStores(t) {
		for _, name := range []string{datadir.WatermarkFile, datadir.IdentityFile} {
			for _, edit := range []func([]byte) []byte{removeFile, emptyFile, halveFile, zero} {
				o := smallStore(killed(mem))
				editFiles(t, o.FS, name, 1, edit)
				refused := stop == "kill" && name == datadir.WatermarkFile
				if verifyFindsFiles(t, o.FS) != refused {
					t.Errorf("%s, %s: verify disagrees", stop, name)
				}
				if refused {
					wantCorrupt(t, o)
					noError(t, salvage(t, o))
				}
				if got := countRows(t, o); got != fixtureRows {
					t.Errorf("%s, %s: %d rows", stop, name, got)
				}
			}
		}
	}
}

// An earlier release flushes and deletes the WALs that the watermark names, and does not update it.
func TestRollbackKeepsWatermarkValid(t *testing.T) {
	for stop, mem := range stoppedStores(t) {
		for i := fixtureRows; i < fixtureRows+3; i++ {
			db, err := pebble.Open("data", &pebble.Options{FS: mem, Logger: logger{}})
			noError(t, err)
			noError(t, errors.Join(writeRow(pebbledb.Wrap(db), i), db.Close()))
			if got := countRows(t, smallStore(killed(mem))); got != i+1 {
				t.Errorf("%s: %d rows, want %d", stop, got, i+1)
			}
		}
	}
}

// powerCuts runs fn and returns what a power cut before each of its file operations would leave.
func powerCuts(mem *vfs.MemFS, fn func(vfs.FS)) (cuts []*vfs.MemFS) {
	var mu sync.Mutex
	random := newRand(2)
	fn(errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			mu.Lock()
			defer mu.Unlock()
			cuts = append(cuts, mem.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 50 * random.IntN(3), RNG: random}))
		}
		return nil
	})))
	return cuts
}

func TestPowerCutIsNotCorruption(t *testing.T) {
	mem := vfs.NewCrashableMem()
	countRows(t, smallStore(mem))
	removeSidecars(t, mem)
	for _, cut := range powerCuts(mem, func(fs vfs.FS) {
		for i := 0; i < 6; i += 2 {
			s, err := Open(smallStore(fs))
			noError(t, err)
			noError(t, errors.Join(writeRow(s.db, i), s.db.Flush(), writeRow(s.db, i+1), s.Close()))
		}
	}) {
		countRows(t, smallStore(cut))
	}
}

func TestPowerCutDuringCreation(t *testing.T) {
	for _, cut := range powerCuts(vfs.NewCrashableMem(), func(fs vfs.FS) { countRows(t, smallStore(fs)) }) {
		countRows(t, smallStore(cut))
	}
}

func TestInterruptedSetAsideNeverLooksNew(t *testing.T) {
	mem := stoppedStores(t)["kill"]
	editFiles(t, mem, "*.log", 1, emptyFile)
	for _, cut := range powerCuts(mem, func(fs vfs.FS) {
		r, err := Recover(smallStore(fs))
		noError(t, err)
		_, err = r.SetAside(Identity{ClusterID: 7})
		noError(t, errors.Join(err, r.Close()))
	}) {
		if id, err := Rejoining(smallStore(cut)); err != nil || id.ClusterID != 7 {
			wantCorrupt(t, smallStore(cut))
		}
	}
	aside := smallStore(mem)
	aside.Dir = "data/damaged-1"
	noError(t, salvage(t, aside))
	if kept, left := countRows(t, aside), countRows(t, smallStore(mem)); kept < 2 || left != 0 {
		t.Errorf("%d rows were set aside and %d left", kept, left)
	}
}

func TestSalvageDoesNotForgetPeers(t *testing.T) {
	o := smallStore(vfs.NewMem())
	s, err := Open(o)
	noError(t, err)
	noError(t, errors.Join(s.Join(7, "test", 1, 2), s.SetPeers([]string{"127.0.0.1:1"}), s.Close()))
	editFiles(t, o.FS, "*.log", 0, removeFile)
	if err := salvage(t, o); err == nil || !strings.Contains(err.Error(), "second cluster") {
		t.Errorf("salvage: %v", err)
	}
	wantCorrupt(t, o)
}

func TestFilesChangedWhileRunning(t *testing.T) {
	replaceFile := func(path string) error { return errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o600)) }
	replaceDir := func(dir string) error {
		return errors.Join(os.Rename(dir, dir+".old"), os.CopyFS(dir, os.DirFS(dir+".old")))
	}
	for _, test := range []struct {
		name, pattern  string
		change         func(string) error
		idle, restored bool
	}{
		{"WAL removed", "*.log", os.Remove, false, true},
		{"WAL replaced", "*.log", replaceFile, false, true},
		{"WAL truncated", "*.log", func(path string) error { return os.Truncate(path, 0) }, false, false},
		{"directory removed", "", os.RemoveAll, false, false},
		{"directory replaced", "", replaceDir, false, false},
		{"directory removed when idle", "", os.RemoveAll, true, false},
		{"MANIFEST removed", "MANIFEST-*", os.Remove, true, true},
		{"watermark removed", datadir.WatermarkFile, os.Remove, true, true},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			fatal := make(chan string, 10)
			o := smallStore(nil)
			o.Dir, o.Fatal = filepath.Join(t.TempDir(), "data"), func(msg string) { fatal <- msg }
			s, err := Open(o)
			noError(t, err)
			noError(t, errors.Join(s.db.Flush(), writeRow(s.db, 0)))
			paths, _ := filepath.Glob(filepath.Join(o.Dir, test.pattern))
			noError(t, test.change(slices.Max(paths)))
			if !test.idle {
				if _ = writeRow(s.db, 1); len(fatal) == 0 {
					t.Error("a write was acknowledged")
				}
			}
			select {
			case msg := <-fatal:
				if strings.Contains(msg, "was restored") != test.restored {
					t.Errorf("stopped with: %s", msg)
				}
			case <-time.After(time.Minute):
				t.Error("the store did not stop")
			}
			_ = s.Close()
			if test.restored && countRows(t, o) != 1 {
				t.Error("the acknowledged row is lost")
			}
		})
	}
}
