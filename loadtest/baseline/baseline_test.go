package baseline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	baselinev1 "github.com/granary-dev/granary/proto/granary/baseline/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// asServer makes the test binary serve instead of testing.
const asServer = "serve-the-baseline"

func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == asServer {
		if err := Serve(context.Background(), ServeOptions{Dir: os.Args[2]}, os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	goleak.VerifyTestMain(m)
}

func TestRun(t *testing.T) {
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	for name, o := range map[string]Options{
		"streams": {}, "scattered": {Scatter: true, Batch: 7, Streams: 2}, "unary": {Unary: 4, Stores: 3},
		"process": {Server: []string{self, asServer}},
	} {
		t.Run(name, func(t *testing.T) {
			o.For, o.Dir, o.Accounts = 200*time.Millisecond, t.TempDir(), 1_000
			r, err := Run(t.Context(), o)
			// A disk that others use too can take longer than that for one sync.
			for ; err == nil && (r.Events == 0 || r.Commits == 0) && o.For < time.Minute; r, err = Run(t.Context(), o) {
				o.For *= 5
			}
			if err != nil {
				t.Fatal(err)
			}
			if r.Events == 0 || r.Rate == 0 || r.P50 <= 0 || r.P99 < r.P50 || r.Commits == 0 || r.EventBytes < payloadBytes {
				t.Errorf("%+v", r)
			}
			if left, _ := filepath.Glob(filepath.Join(o.Dir, "*")); len(left) > 0 {
				t.Errorf("left behind: %v", left)
			}
		})
	}
}

func TestRunRefuses(t *testing.T) {
	for _, o := range []Options{
		{Accounts: 3}, {Batch: -1}, {Stores: -1},
		{Server: []string{"/nowhere/to/be/found"}}, {Server: []string{"false"}},
	} {
		if r, err := Run(t.Context(), o); err == nil {
			t.Errorf("%+v: got %+v", o, r)
		}
	}
	ctx := testkit.LateTimeout(t, 50*time.Millisecond)
	if _, err := Run(ctx, Options{}); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("ended early: %v", err)
	}
}

// TestCounts: the fold counts each entity's events in order, over requests for one shard and for many.
func TestCounts(t *testing.T) {
	db, err := pebble.Open("", &pebble.Options{FS: vfs.NewMem(), Logger: quiet{}})
	if err != nil {
		t.Fatal(err)
	}
	p := newPipeline(db)
	done := make(chan *request, 1)
	put := func(names ...string) *request {
		var events []*baselinev1.Measurement
		for _, n := range names {
			events = append(events, &baselinev1.Measurement{Entity: n})
		}
		p.put(events, &request{one: len(events) == 1, done: func(r *request) { done <- r }})
		return <-done
	}
	var many []string
	for i := range 1_000 {
		many = append(many, fmt.Sprint(i%500))
	}
	put(many...)
	put("7", "7", "7")
	if got := put("7").count; got != 6 {
		t.Errorf("counted %d events, want 6", got)
	}
	if got := put("499").count; got != 3 {
		t.Errorf("counted %d events, want 3", got)
	}
	if got := p.events.Load(); got != 1_005 {
		t.Errorf("%d events in all", got)
	}
	if err := errors.Join(p.close(), db.Close()); err != nil {
		t.Fatal(err)
	}
}

// TestDurable: what was answered is in a majority of the stores after a crash that loses all that was not synced.
func TestDurable(t *testing.T) {
	for _, stores := range []int{1, 3} {
		disk := vfs.NewCrashableMem()
		open := func(disk vfs.FS, i int) *pebble.DB {
			db, err := pebble.Open(fmt.Sprint(i), &pebble.Options{FS: disk, Logger: quiet{}})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { db.Close() })
			return db
		}
		var dbs []*pebble.DB
		for i := range stores {
			dbs = append(dbs, open(disk, i))
		}
		p := newPipeline(dbs[0], dbs[1:]...)
		crashed := make(chan *vfs.MemFS)
		crash := func(*request) { crashed <- disk.CrashClone(vfs.CrashCloneCfg{}) }
		for sent := 1; sent <= 5; sent++ {
			p.put([]*baselinev1.Measurement{{Entity: "x"}}, &request{done: crash})
			after, complete := <-crashed, 0
			for i := range stores {
				if records(t, open(after, i)) == sent {
					complete++
				}
			}
			if complete <= stores/2 {
				t.Errorf("%d of %d stores have all %d records", complete, stores, sent)
			}
		}
		if err := p.close(); err != nil {
			t.Fatal(err)
		}
	}
}

func records(t *testing.T, db *pebble.DB) (n int) {
	it, err := db.NewIter(nil)
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for it.First(); it.Valid(); it.Next() {
		n++
	}
	return n
}
