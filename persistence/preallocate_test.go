package persistence

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

func TestSmallSyncsOverwriteZeros(t *testing.T) {
	fs, name := preallocatingFS{vfs.Default}, filepath.Join(t.TempDir(), "1.log")
	f, err := fs.Create(name, walCategory)
	if err != nil {
		t.Fatal(err)
	}
	var records []byte
	sync := func(size, wantFile int) {
		t.Helper()
		records = append(records, bytes.Repeat([]byte{1 + byte(size)}, size)...)
		_, err := f.Write(records[len(records)-size:])
		if err := errors.Join(err, f.SyncData()); err != nil {
			t.Fatal(err)
		}
		if file, err := os.ReadFile(name); err != nil || len(file) != wantFile || !bytes.HasPrefix(file, records) {
			t.Fatalf("after %d bytes: the file has %d, want %d that start with the records: %v", len(records),
				len(file), wantFile, err)
		}
	}
	sync(smallSync, smallSync)
	sync(1, smallSync+1+preallocateStep)
	sync(preallocateStep, len(records)+preallocateStep)
	sync(2, len(records)+2+preallocateStep)

	size, old := len(records)+preallocateStep, name
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	name, records = name+".recycled", nil
	if f, err = fs.ReuseForWrite(old, name, walCategory); err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	sync(size-smallSync, size)
	sync(1, size)
}
