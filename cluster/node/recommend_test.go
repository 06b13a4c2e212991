package node_test

import (
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ratings"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// BenchmarkRecommend sends 1,000 queries per second over gRPC to a node that has learned 100,000 ratings. The loop is
// open: latency counts from the time a query was due. Run it with -benchtime 20000x.
func BenchmarkRecommend(b *testing.B) {
	conn := serveInMemory(b)
	split := ratings.HoldOut(ratings.Generate(ratings.Parameters{Users: 610, Products: 9724, Ratings: 100_000}))
	options := driver.Options{Conns: []grpc.ClientConnInterface{conn}, Batch: 100, Window: 2}
	if _, err := driver.Run(b.Context(), driver.Ratings(ratings.NewFeed(split.Rest)), options, nil); err != nil {
		b.Fatal(err)
	}
	users := split.Users()
	if _, err := ratings.Foretold(b.Context(), conn, users); err != nil { // waits for the sends
		b.Fatal(err)
	}
	b.Run("rate=1000", func(b *testing.B) {
		latencies := make([]time.Duration, b.N)
		var wg sync.WaitGroup
		start := time.Now()
		for i := range latencies {
			due := start.Add(time.Duration(i) * time.Millisecond)
			time.Sleep(time.Until(due))
			wg.Go(func() {
				var reply userv1.Recommendations
				user := "user/" + ratings.Key(users[i%len(users)])
				_, err := client.Query(b.Context(), conn, user, &userv1.Recommend{}, &reply)
				latencies[i] = time.Since(due)
				if err != nil || len(reply.Products) == 0 {
					b.Errorf("%s got no products: %v", user, err)
				}
			})
		}
		wg.Wait()
		slices.Sort(latencies)
		b.ReportMetric(latencies[b.N/2].Seconds()*1000, "p50-ms")
		b.ReportMetric(latencies[b.N*99/100].Seconds()*1000, "p99-ms")
	})
}
