package commands

import (
	"errors"
	"strings"
	"testing"

	"github.com/granary-dev/granary/persistence"
)

func TestRecoverNeedsConfirmation(t *testing.T) {
	s := &session{t: t, target: "none", dir: t.TempDir()}
	expect := func(flags, text, exit string) {
		t.Helper()
		got := s.granary("recover --data-dir DIR "+flags, "")
		if !strings.Contains(got, text) || !strings.HasSuffix(got, "exit "+exit+"\n") {
			t.Errorf("%s: want %q and exit %s, got:\n%s", flags, text, exit, got)
		}
	}
	expect("--yes", "holds no store", "1")
	store, err := persistence.Open(persistence.Options{Dir: s.dir, Shards: 2, GatherBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	expect("--yes", "in use", "1")
	if err := errors.Join(store.Join(7, "test", 1, 2), store.Close()); err != nil {
		t.Fatal(err)
	}
	expect("--yes", "ALL GRAINS", "1")
	expect("--discard-missing-shards", "not confirmed", "1")
	expect("--discard-missing-shards --yes", "recovered 2 shards", "0")
	expect("--yes", "not a member", "1")
}
