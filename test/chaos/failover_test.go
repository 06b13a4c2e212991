//go:build linux || darwin

package chaos

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"
)

var (
	rounds = flag.Int("rounds", 1, "how often the failover test kills a node; with more than one, other troubles follow")
	every  = flag.Duration("every", 50*time.Millisecond, "the pause between two events of each shard in the failover test")
	within = flag.Duration("within", 3*time.Second, "how long a shard may keep its clients waiting when the node that leads it is killed")
)

// TestFailover: a node that leads is killed under load, and the wait of the clients of each shard is short; nothing is lost,
// nothing is done twice.
func TestFailover(t *testing.T) {
	o := FailoverOptions{Binary: build(t), Dir: t.TempDir(), Seed: theSeed(), Rounds: *rounds, Others: *rounds > 1,
		Every: *every}
	if *rounds == 1 {
		o.Shards = 16 // which are sooner there
	}
	if testing.Verbose() {
		begin := time.Now()
		o.Log = func(format string, args ...any) {
			fmt.Printf("%5.1f s: %s\n", time.Since(begin).Seconds(), fmt.Sprintf(format, args...))
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(10+*rounds)*time.Minute)
	defer cancel()
	r, err := MeasureFailover(ctx, o)
	again := fmt.Sprintf("go test ./test/chaos -run TestFailover -count=1 -timeout=0 -v -rounds=%d -seed=%d", *rounds, o.Seed)
	if err != nil {
		t.Fatalf("%v\n%v\nagain: %s", err, r, again)
	}
	t.Logf("\n%vagain: %s", r, again)
	if len(r.Violations) > 0 {
		t.Errorf("%d violations", len(r.Violations))
	}
	if _, _, most, n := Worst(r.Killed(), true); n == 0 || most > *within {
		t.Errorf("of %d shards whose leader was killed, one kept its clients waiting for %v", n, most)
	}
}

// TestEachOnce: what is lost, twice or in disorder does not pass.
func TestEachOnce(t *testing.T) {
	for _, test := range []struct {
		values []uint64
		good   bool
	}{{[]uint64{1, 2, 3}, true}, {[]uint64{1, 2}, false}, {[]uint64{1, 2, 2, 3}, false}, {[]uint64{2, 1, 3}, false}, {[]uint64{1, 2, 3, 4}, false}} {
		if err := eachOnce(test.values, 3); (err == nil) != test.good {
			t.Errorf("%v: %v", test.values, err)
		}
	}
}
