package node_test

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestRatings streams generated ratings through a whole node, twice: the second time every user has said it all before.
// Counts and sums equal the recount, and what was held out is foretold far more often than by chance.
func TestRatings(t *testing.T) {
	t.Parallel()
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 4}}).Conn
	all := ratings.Generate(ratings.Parameters{Users: 100, Products: 1_000, Ratings: 5_000})
	rest := ratings.HoldOut(all).Rest
	want := uint64(len(rest))
	o := loadtest.Options{Sending: func(driver.Progress) {}}
	o.Options = driver.Options{Conns: []grpc.ClientConnInterface{conn}, Batch: 20, Window: 2}
	r, err := loadtest.Run(t.Context(), loadtest.HoldOut(all), o)
	if err != nil {
		t.Fatal(err)
	}
	if l := r.Ledger; r.Load.Acknowledged != want || l.Folded != want || l.Users != 100 || l.Passed != want ||
		l.Foreign != 0 {
		t.Errorf("first: %+v", l)
	}
	if q := r.Quality; float64(q.Hits) < 3*q.ByChance || q.Empty > 0 {
		t.Errorf("%+v", q)
	}
	if r, err := loadtest.Run(t.Context(), loadtest.HoldOut(all), o); r != nil || err == nil {
		t.Errorf("held out from users with a history: %v", err)
	}
	r, err = loadtest.Run(t.Context(), loadtest.Ratings(rest), o)
	if err != nil || r.Load.Acknowledged != want || r.Ledger.Folded != want || r.Ledger.Users != 100 {
		t.Errorf("again: %v, %+v", err, r)
	}
}
