package crash_test

import (
	"context"
	"flag"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/persistence/verify"
	"github.com/granary-dev/granary/test/crash"
)

var (
	seeds = flag.Int("seeds", 0, "seeds to run; 0 takes as many as CI does")
	seed  = flag.Uint64("seed", 0, "run this seed only; 0 takes fresh ones")
)

// usualSeeds is how many seeds CI runs.
var usualSeeds = 100

// usualKnown is how many events must have been sent again that a node knew: an answer was lost, and the event was not.
var usualKnown = 10

// readByOthers runs the independent reader over a data folder after a clean stop.
func readByOthers(fs vfs.FS, dir string) error {
	r, err := verify.Run(context.Background(), verify.Options{FS: fs, Dir: dir, Catalog: catalog.Builtin()})
	if err == nil && !r.OK() {
		err = &wrong{r}
	}
	return err
}

type wrong struct{ r *verify.Report }

func (w *wrong) Error() string {
	text := "verify:"
	for _, f := range w.r.Findings {
		text += "\n" + f.String()
	}
	return text
}

// runSeeds runs as many seeds as were asked for, else usual ones and then more, up to ten times as many, until enough has happened for
// the test to show anything: how much a seed does depends on the machine.
func runSeeds(t *testing.T, usual int, o crash.Options, enough func(total crash.Report) bool) {
	t.Helper()
	first, n := uint64(time.Now().UnixNano())%1e9+1, *seeds
	if n == 0 {
		n = usual
	}
	if *seed != 0 {
		first, n = *seed, 1
	}
	o.Catalog, o.Check = catalog.Builtin(), readByOthers
	var total crash.Report
	ran := 0
	for ; ran < n || *seed == 0 && !enough(total) && ran < 10*n; ran++ {
		o.Seed = first + uint64(ran)
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		r, err := crash.Run(ctx, o)
		cancel()
		if r != nil && !r.Clean() {
			t.Errorf("seed %d: %d violations, the first:\n%s\n%s", o.Seed, r.Found, strings.Join(r.Violations, "\n"), r.Story)
		}
		if err != nil {
			t.Errorf("seed %d: %v", o.Seed, err)
		}
		if t.Failed() {
			t.Fatalf("again: go test ./test/crash -run %s -count 20 -seed %d", t.Name(), o.Seed)
		}
		total.Crashes, total.Splits = total.Crashes+r.Crashes, total.Splits+r.Splits
		total.OK, total.Failed, total.Unknown, total.Contended = total.OK+r.OK, total.Failed+r.Failed, total.Unknown+r.Unknown, total.Contended+r.Contended
		total.Known, total.Resent, total.Received = total.Known+r.Known, total.Resent+r.Resent, total.Received+r.Received
	}
	t.Logf("%d seeds from %d on, %d crashes, %d splits: %d operations ok, %d failed, %d unknown, %d on contended grains; %d known, %d sent again, %d sends received",
		ran, first, total.Crashes, total.Splits, total.OK, total.Failed, total.Unknown, total.Contended, total.Known, total.Resent, total.Received)
	if *seed == 0 && !enough(total) {
		t.Errorf("so little happened that it shows nothing")
	}
}

// TestSplits: however shards are split under load, and whenever the power fails meanwhile, nothing is lost, nothing happens twice, and
// order is kept.
func TestSplits(t *testing.T) {
	n := usualSeeds / 10
	runSeeds(t, n, crash.Options{Splits: true, Shortest: 20 * time.Millisecond, Longest: 200 * time.Millisecond}, func(total crash.Report) bool {
		return total.Splits >= n
	})
}

// TestPowerCuts: whatever of the unsynced data a crash leaves, nothing acknowledged is lost, nothing happens twice,
// order is kept, and sends arrive exactly once.
func TestPowerCuts(t *testing.T) {
	n := usualSeeds
	runSeeds(t, n, crash.Options{}, func(total crash.Report) bool {
		return total.OK >= 50*n && total.Received >= 5*n && total.Known >= usualKnown && total.Resent >= uint64(n)
	})
}
