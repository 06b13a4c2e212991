//go:build unix

package node_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/base/freeport"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/ratings"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// BenchmarkRecommend sends 1,000 queries per second over gRPC to nodes that have learned 100,000 ratings: alone, and
// with a like for every tenth query. The loop is open: latency counts from the time a query was due. cpu-µs/op covers
// the whole process, so it includes the client and the likes. "empty" is the cost of any call: a query that reads only
// its own, empty grain. Run it with -benchtime 20000x.
func BenchmarkRecommend(b *testing.B) {
	b.Run("nodes=1", func(b *testing.B) {
		benchmarkRecommend(b, testnode.Serve(b, node.ProcessOptions{Options: node.Options{Shards: 4}}).Conn)
	})
	b.Run("nodes=3", func(b *testing.B) { benchmarkRecommend(b, serveThreeInMemory(b)) })
}

func benchmarkRecommend(b *testing.B, conn *grpc.ClientConn) {
	split := ratings.HoldOut(ratings.Generate(ratings.Parameters{Users: 610, Products: 9724, Ratings: 100_000}))
	options := driver.Options{Conns: []grpc.ClientConnInterface{conn}, Batch: 100, Window: 2}
	if _, err := driver.Run(b.Context(), driver.Ratings(ratings.NewFeed(split.Rest)), options, nil); err != nil {
		b.Fatal(err)
	}
	for start := time.Now(); ; { // until the sends have arrived
		before := processCPU(b)
		if time.Sleep(time.Second); processCPU(b)-before < 100*time.Millisecond || time.Since(start) > time.Minute {
			break
		}
	}
	users := split.Users()
	user := func(i int) string { return "user/" + ratings.Key(users[i%len(users)]) }
	recommend := func(i int) error {
		var reply userv1.Recommendations
		_, err := client.Query(b.Context(), conn, user(i), &userv1.Recommend{}, &reply)
		if err == nil && len(reply.Products) == 0 {
			return fmt.Errorf("%s got no products", user(i))
		}
		return err
	}
	// The products are as popular as in the ratings, so the grains that are read most also change most.
	like := func(i int) error {
		product := ratings.Key(split.Rest[i*7919%len(split.Rest)].Product)
		_, err := client.Ask(b.Context(), conn, user(i), &userv1.Rated{Product: product, HalfStars: 10}, nil)
		return err
	}
	empty := func(int) error {
		_, err := client.Query(b.Context(), conn, "product/none", &productv1.Similar{}, &productv1.SimilarProducts{})
		return err
	}
	for i := range users {
		if err := recommend(i); err != nil { // loads the grains
			b.Fatal(err)
		}
	}
	b.Run("empty", func(b *testing.B) { runOpenLoop(b, empty, nil) })
	b.Run("likes=0", func(b *testing.B) { runOpenLoop(b, recommend, nil) })
	b.Run("likes=100", func(b *testing.B) { runOpenLoop(b, recommend, like) })
}

// runOpenLoop starts a query every millisecond, and a write, unless that is nil, with every tenth.
func runOpenLoop(b *testing.B, query, write func(i int) error) {
	check := func(err error) {
		if err != nil {
			b.Error(err)
		}
	}
	latencies := make([]time.Duration, b.N)
	var wg sync.WaitGroup
	start, cpu := time.Now(), processCPU(b)
	for i := range latencies {
		due := start.Add(time.Duration(i) * time.Millisecond)
		time.Sleep(time.Until(due))
		wg.Go(func() {
			check(query(i))
			latencies[i] = time.Since(due)
		})
		if write != nil && i%10 == 0 {
			wg.Go(func() { check(write(i / 10)) })
		}
	}
	wg.Wait()
	b.ReportMetric(float64((processCPU(b)-cpu).Microseconds())/float64(b.N), "cpu-µs/op")
	slices.Sort(latencies)
	b.ReportMetric(latencies[b.N/2].Seconds()*1000, "p50-ms")
	b.ReportMetric(latencies[b.N*99/100].Seconds()*1000, "p99-ms")
}

func processCPU(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// serveThreeInMemory is serveInMemory for a cluster. The connection goes to its first node.
func serveThreeInMemory(b *testing.B) *grpc.ClientConn {
	const anyPort = "127.0.0.1:0"
	seeds, err := freeport.Addresses(b.Context(), 3)
	if err != nil {
		b.Fatal(err)
	}
	procs := make([]*node.Process, len(seeds))
	var wg sync.WaitGroup
	for i, seed := range seeds {
		wg.Go(func() {
			p, err := node.Serve(b.Context(), node.ProcessOptions{
				Options: node.Options{DataDir: "data", FS: vfs.NewMem(), Catalog: catalog.Builtin(), Shards: 8,
					Logger: slog.New(slog.DiscardHandler)},
				Cluster: node.ClusterOptions{Name: "bench", NodeName: fmt.Sprint("n", i), ListenPeer: anyPort,
					ListenGossip: seed, Seeds: seeds, Expect: len(seeds), Insecure: true},
				Listen: anyPort,
			})
			if procs[i] = p; err != nil {
				b.Error(err)
				return
			}
			b.Cleanup(func() {
				ctx, cancel := context.WithTimeout(context.Background(), time.Second)
				defer cancel()
				_ = p.Shutdown(ctx) // the last nodes have nobody to transfer their leaderships to
			})
		})
	}
	if wg.Wait(); b.Failed() {
		b.FailNow()
	}
	conn, err := client.Dial(procs[0].Addr())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })
	return conn
}
