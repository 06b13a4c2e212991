package node_test

import (
	"testing"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ledger"
	"github.com/granary-dev/granary/loadtest/ratings"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestRatings streams generated ratings through a whole node, twice: the second time every user has said it all before.
// Counts and sums equal the recount, and what was held out is foretold far more often than by chance.
func TestRatings(t *testing.T) {
	t.Parallel()
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 4}}).Conn
	split := ratings.HoldOut(ratings.Generate(ratings.Parameters{Users: 100, Products: 1_000, Ratings: 5_000}))
	for _, round := range []string{"first", "again"} {
		user, records, err := ratings.Touched(t.Context(), conn, split.Users())
		if err != nil || (records > 0) != (round == "again") {
			t.Errorf("%s: user %d has %d records: %v", round, user, records, err)
		}
		report, err := driver.Run(t.Context(), driver.Ratings(ratings.NewFeed(split.Rest)), driver.Options{
			Conns: []grpc.ClientConnInterface{conn}, Batch: 20, Window: 2,
		}, nil)
		if err != nil {
			t.Fatal(err)
		}
		l, err := ledger.CheckRatings(t.Context(), conn, report.Ledger, ledger.Options{})
		if err != nil {
			t.Fatal(err)
		}
		want := uint64(len(split.Rest))
		if !l.OK() || report.Acknowledged != want || l.Folded != want || l.Users != 100 || round == "first" && (l.Passed != want || l.Foreign != 0) {
			t.Errorf("%s: %+v", round, l)
		}
		next, err := ratings.Foretold(t.Context(), conn, split.Users())
		if err != nil {
			t.Fatal(err)
		}
		if q := split.Judge(next); round == "first" && (float64(q.Hits) < 3*q.ByChance || q.Empty > 0) {
			t.Errorf("%+v", q)
		}
	}
}
