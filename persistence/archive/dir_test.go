package archive_test

import (
	"errors"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/archive/archivetest"
)

func TestDir(t *testing.T) {
	archivetest.Run(t, archive.NewDir(vfs.Default, t.TempDir()+"/new/archive/"))
	archivetest.Run(t, archive.NewDir(vfs.NewMem(), "archive"))
}

func TestDirSurvivesPowerLoss(t *testing.T) {
	for _, root := range []string{"/data/archive", "data/archive"} {
		fs := vfs.NewCrashableMem()
		dir := archive.NewDir(fs, root)
		afterCrash := func() ([]byte, error) {
			return archive.ReadAll(t.Context(), archive.NewDir(fs.CrashClone(vfs.CrashCloneCfg{}), root), "a/b")
		}
		if err := archive.PutBytes(t.Context(), dir, "a/b", []byte("kept")); err != nil {
			t.Fatal(err)
		}
		if got, err := afterCrash(); string(got) != "kept" {
			t.Fatalf("%s after Put: %q, %v", root, got, err)
		}
		if err := dir.Delete(t.Context(), "a/b"); err != nil {
			t.Fatal(err)
		}
		if _, err := afterCrash(); !errors.Is(err, archive.ErrNotFound) {
			t.Fatalf("%s after Delete: %v", root, err)
		}
	}
}

type onRead func()

func (f onRead) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestInterruptedPut(t *testing.T) {
	fs := vfs.NewCrashableMem()
	var crashed *vfs.MemFS
	source := io.MultiReader(strings.NewReader("a"), onRead(func() {
		crashed = fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
	}), strings.NewReader("b"))
	if err := archive.NewDir(fs, "/d").Put(t.Context(), "x", source, 2); err != nil {
		t.Fatal(err)
	}
	dir := archive.NewDir(crashed, "/d")
	if objects, err := dir.List(t.Context(), ""); err != nil || len(objects) != 0 {
		t.Fatalf("List = %v, %v", objects, err)
	}
	for removed, before := range []time.Time{{}, time.Now().Add(time.Hour)} {
		err := dir.RemovePartial(before)
		if files, _ := crashed.List("/d"); err != nil || len(files) != 1-removed {
			t.Fatalf("RemovePartial(%v) left %v, %v", before, files, err)
		}
	}
}
