package commands

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/persistence"
)

func TestSalvageNeedsConfirmation(t *testing.T) {
	s := &session{t: t, target: "none", dir: t.TempDir()}
	expect := func(flags, text, exit string) {
		t.Helper()
		got := s.granary("salvage --data-dir DIR "+flags, "")
		if !strings.Contains(got, text) || !strings.HasSuffix(got, "exit "+exit+"\n") {
			t.Errorf("%s: want %q and exit %s, got:\n%s", flags, text, exit, got)
		}
	}
	expect("", "--accept-data-loss", "2")
	expect("--accept-data-loss", "holds no store", "1")
	for range 2 { // the second start flushes the identity to a table
		store, err := persistence.Open(persistence.Options{Dir: s.dir, GatherBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		expect("--accept-data-loss", "in use", "1")
		if err := errors.Join(store.SetPeers([]string{"127.0.0.1:1"}), store.Close()); err != nil {
			t.Fatal(err)
		}
	}
	logs, _ := filepath.Glob(filepath.Join(s.dir, "*.log"))
	if err := os.Remove(logs[len(logs)-1]); err != nil {
		t.Fatal(err)
	}
	expect("--accept-data-loss", "--unsafe-cluster-member", "1")
	expect("--accept-data-loss --unsafe-cluster-member", "truncated the WAL", "0")
	expect("--accept-data-loss --unsafe-cluster-member", "0 changes", "0")
}
