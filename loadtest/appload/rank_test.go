package appload

import (
	"context"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

// faultyLists passes each list to a function, which may change or fail it.
type faultyLists struct {
	grpc.ClientConnInterface
	fault func(*appv1.Ranking) error
}

func (c faultyLists) Invoke(ctx context.Context, method string, req, res any, options ...grpc.CallOption) error {
	rank, ok := req.(*appv1.RankRequest)
	if ok {
		rank.Fresh = true
	}
	err := c.ClientConnInterface.Invoke(ctx, method, req, res, options...)
	if ok && err == nil {
		return c.fault(res.(*appv1.RankResponse).Ranking)
	}
	return err
}

func TestLedgerOfLists(t *testing.T) {
	t.Parallel()
	example, err := os.ReadFile("../../examples/apps/store/app.yaml")
	if err != nil {
		t.Fatal(err)
	}
	source := strings.Replace(string(example), "      views:",
		"      place: {avg: home_shown.position}\n      clicks: {count: clicked}\n      views:", 1)
	server, c := testapp.Serve(t)
	c.Apply(source)
	s, _ := spec.Parse(source)
	run := func(number uint32, fault func(*appv1.Ranking) error) *Feed {
		f, err := NewFeed(s, Options{Run: number, Keys: 20, Verify: 100, Duplicates: 0.05, Absent: 0.05})
		if err != nil {
			t.Fatal(err)
		}
		for range 3 { // the catalog, lists of it, and clicks on those
			load := send(t, f, faultyLists{server.Conn, fault}, 200)
			if load.Acknowledged != 200 {
				t.Fatalf("got %+v", load)
			}
		}
		return f
	}

	var lists atomic.Int64
	f := run(1, func(*appv1.Ranking) error {
		if lists.Add(1)%10 == 0 {
			return status.Error(codes.Unavailable, "the connection broke")
		}
		return nil
	})
	if r := verify(t, f, server.Conn, time.Minute); r.Wrong > 0 || len(r.Skipped) != 4 {
		t.Errorf("got %+v, want only also, with, clicks and shop skipped", r)
	}
	testkit.Eventually(t, "a shown item has a click", func() bool {
		return slices.ContainsFunc(spec.Find(f.entities, "item").keys, func(key string) bool {
			return c.Features("item", key, time.Time{})["clicks"] != int64(0)
		})
	})

	server, c = testapp.Serve(t) // the current items of the first run would be foreign
	c.Apply(source)
	f = run(2, func(r *appv1.Ranking) error {
		slices.Reverse(r.Items)
		return nil
	})
	if r := verify(t, f, server.Conn, 0); !strings.Contains(strings.Join(r.Findings, ""), ": place: got ") {
		t.Errorf("lists that differ from the stored ones: got %+v", r)
	}
}
