package versions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence"
)

// openUnrecorded holds the upgrade of a directory that has journals but no record of its versions.
func openUnrecorded(t *testing.T, journaled map[string]uint32) (*Local, error) {
	t.Helper()
	options := persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1, CacheBytes: 1 << 20, GatherBytes: 1 << 20}
	earlier, err := persistence.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	_ = earlier.Close()
	store, err := persistence.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	l := NewLocal(catalog.Builtin(), store, Settings{Hold: true})
	l.journaled = journaled
	return l, l.Open(true)
}

func TestUnrecordedDirectoryKeepsTheVersionsOfItsRelease(t *testing.T) {
	l, err := openUnrecorded(t, map[string]uint32{"granary.entity": 3, "cart": 7, "user": 1})
	if err != nil || !l.Active().Held {
		t.Fatalf("versions %v, error %v; want a hold", l.Active(), err)
	}
	want := map[string]uint32{"granary.entity": 3, "granary.case": 2, "granary.order": 0, "cart": 7, "user": 1}
	for kind, version := range want {
		if got := l.Kind(kind); got != version {
			t.Errorf("%s has version %d, want %d", kind, got, version)
		}
	}
}

func TestRestoredFinalUpgradeIsNotHeld(t *testing.T) {
	l, err := openUnrecorded(t, map[string]uint32{"granary.entity": 4})
	if err != nil || l.Active().Held || len(l.Inactive()) > 0 {
		t.Errorf("versions %v, error %v; want those of this binary", l.Active(), err)
	}
}

func TestEarlierDirectoryCannotBeHeld(t *testing.T) {
	_, err := openUnrecorded(t, map[string]uint32{"granary.entity": 2})
	if !strings.Contains(fmt.Sprint(err), "from a release before 0.5.0") {
		t.Errorf("got %v, want a refusal", err)
	}
}
