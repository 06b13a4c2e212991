package backup

import (
	"runtime"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/verify"
)

// The golden backup has generated transactions, sealed history and a split. Every later release must restore it, so
// never regenerate it.
func TestFormat1Restores(t *testing.T) {
	ctx, r := t.Context(), &Repository{Store: archive.NewDir(vfs.Default, "testdata/format1")}
	backups, damaged, err := r.List(ctx)
	if must(t, err); len(backups) != 1 {
		t.Fatalf("%d backups; damaged: %v", len(backups), damaged)
	}
	if backups[0].GoArch != runtime.GOARCH {
		t.Skip("the backup restores only on", backups[0].GoArch)
	}
	// The earlier time replays the segments instead of loading the checkpoints, and leaves out the last deliveries.
	for at, turns := range map[time.Time]uint64{{}: 1200, backups[0].LastRecord.Add(-time.Microsecond): 1152} {
		restored, err := r.Restore(ctx, RestoreOptions{Dir: t.TempDir(), At: at})
		must(t, err)
		report, err := verify.Run(ctx, verify.Options{Dir: restored.Dir, Catalog: catalog.Builtin()})
		if must(t, err); !report.OK() || restored.Shards != 2 || report.Turns != turns || restored.Unchecked != nil {
			t.Errorf("at %v: restored %+v: %+v", at, restored, report)
		}
	}
}
