//go:build unix

package replay_test

import (
	"flag"
	"runtime/debug"
	"syscall"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/testkit"
	"github.com/granary-dev/granary/loadtest/transactions"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

var benchTransactions = flag.Int("transactions", 200_000, "number of card transactions in BenchmarkReplay")

func cpuTime(b *testing.B) (seconds float64) {
	var usage syscall.Rusage
	check(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// BenchmarkReplay ingests generated card transactions on one node and replays them. The metric x-ingest is the time
// from the first transaction until all are scored, divided by the time of one replay. x-ingest-cpu is the same in CPU
// time of client and node, which a busy machine disturbs less.
func BenchmarkReplay(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // as in granary.Main
	r := standalone(b, catalogOf(catalog.Definitions()...), 8)
	feed := transactions.Plain(transactions.Generate(transactions.Parameters{}))
	happenings := make([]transactions.Happening, *benchTransactions)
	for i := range happenings {
		var err error
		happenings[i], err = feed.Next()
		check(b, err)
	}
	events, start, startCPU := transactions.Events("bench", happenings), time.Now(), cpuTime(b)
	r.publish(events...)
	testkit.Eventually(b, "all transactions are scored", func() bool {
		scored := 0
		for token, more := "", true; more; more = token != "" {
			request := &v1.ListRequest{Kind: "merchant", PageSize: 1000, PageToken: token}
			page, err := v1.NewGrainServiceClient(r.conn).List(b.Context(), request)
			check(b, err)
			for _, g := range page.GetGrains() {
				scored += int(g.GetSeq())
			}
			token = page.GetNextPageToken()
		}
		return scored >= len(happenings)
	})
	ingest, ingestCPU := time.Since(start), cpuTime(b)-startCPU
	run := func(name, arguments string) {
		b.Run(name, func(b *testing.B) {
			startCPU := cpuTime(b)
			for b.Loop() {
				if got := r.with(b, r.catalog).replay(arguments, "{}"); got.exit != 0 || len(got.Differences) > 0 ||
					got.Events < uint64(len(happenings)) {
					b.Fatalf("%+v", got)
				}
			}
			took := b.Elapsed().Seconds() / float64(b.N)
			b.ReportMetric(float64(len(happenings))/took, "transactions/s")
			b.ReportMetric(ingest.Seconds()/took, "x-ingest")
			b.ReportMetric(ingestCPU*float64(b.N)/(cpuTime(b)-startCPU), "x-ingest-cpu")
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
