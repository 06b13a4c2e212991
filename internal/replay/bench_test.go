package replay_test

import (
	"flag"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/loadtest/transactions"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var benchTransactions = flag.Int("transactions", 200_000, "number of card transactions in BenchmarkReplay")

// BenchmarkReplay ingests generated card transactions on one node and replays them. The metric x-ingest is the time
// from the first transaction until all are scored, divided by the time of one replay.
func BenchmarkReplay(b *testing.B) {
	r := standalone(b, catalogOf(catalog.Definitions()...), 8)
	feed := transactions.Plain(transactions.Generate(transactions.Parameters{}))
	happenings := make([]transactions.Happening, *benchTransactions)
	for i := range happenings {
		var err error
		happenings[i], err = feed.Next()
		check(b, err)
	}
	events, start := transactions.Events("bench", happenings), time.Now()
	r.publish(events...)
	await(b, "all transactions are scored", func() bool {
		page, err := v1.NewGrainServiceClient(r.conn).List(b.Context(), &v1.ListRequest{Kind: "granary.scorer"})
		check(b, err)
		scored := 0
		for _, g := range page.GetGrains() {
			scored += int(g.GetSeq())
		}
		return scored >= len(happenings)
	})
	ingest := time.Since(start)
	run := func(name, arguments string) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				if got := r.with(b, r.catalog).replay(arguments, "{}"); got.exit != 0 || len(got.Differences) > 0 ||
					got.Events < uint64(len(happenings)) {
					b.Fatalf("%+v", got)
				}
			}
			took := b.Elapsed().Seconds() / float64(b.N)
			b.ReportMetric(float64(len(happenings))/took, "transactions/s")
			b.ReportMetric(ingest.Seconds()/took, "x-ingest")
		})
	}
	run("log/account", "account")
	r.seal()
	for _, source := range []struct{ name, flag string }{{"sealed", ""}, {"archive", r.fromArchive()}} {
		run(source.name+"/account", "account"+source.flag)
		run(source.name+"/merchant", "merchant"+source.flag)
		run(source.name+"/policy", "--policy -"+source.flag)
	}
}
