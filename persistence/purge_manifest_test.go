package persistence

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Pebble rotates its MANIFEST later the more tables it has, so the other shard gets none or many.
func TestPurgeRemovesKeysFromManifest(t *testing.T) {
	for _, tables := range []int{0, 300} {
		t.Run(fmt.Sprint(tables, " other tables"), func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			s, err := Open(smallStore(fs))
			noError(t, err)
			for i := range tables {
				kept := append(key(2, keyState), rowKey(i)...)
				noError(t, s.db.Set(kept, nil, pebble.NoSync))
				noError(t, pebbledb.Unwrap(s.db).Compact(t.Context(), kept, successor(kept), false))
			}
			w, erased := &scribe{Index: ask(s), t: t}, append(key(1, keyState), secret...)
			for range 2 {
				noError(t, s.db.Set(erased, nil, pebble.NoSync))
				noError(t, s.db.Flush())
				if !slices.ContainsFunc(w.leaks(), func(name string) bool { return strings.HasPrefix(name, "MANIFEST") }) {
					t.Fatalf("the key is only in %v", w.leaks())
				}
				noError(t, s.db.Delete(erased, pebble.NoSync))
				noError(t, s.Purge(t.Context(), 1))
				if found := w.leaks(); len(found) > 0 {
					t.Fatalf("the key is still in %v", found)
				}
			}
			crashed := fs.CrashClone(vfs.CrashCloneCfg{})
			noError(t, s.Close())

			s, err = Open(smallStore(crashed))
			noError(t, err)
			if got := len(keysOf(t, s, 2)); got < tables {
				t.Errorf("%d of %d keys remain after a crash", got, tables)
			}
			levels, err := pebbledb.Unwrap(s.db).SSTables(pebble.WithKeyRangeFilter(bigEndian(MetaShard+1), bigEndian(1<<64-1)))
			noError(t, err)
			if left := slices.Concat(levels...); len(left) > 0 {
				t.Errorf("%d tables remain after the last shard", len(left))
			}
			noError(t, s.Close())
		})
	}
}
