package demo

import (
	"runtime/debug"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	"github.com/granary-dev/granary/loadtest/measurements"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// BenchmarkApps reports each application's turn rate through a node, and its ratio to the measurements workload.
// Events are generated before the clock starts. Run it with a fixed count, such as -benchtime=300000x.
func BenchmarkApps(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // as in granary.Main
	var baseline float64
	b.Run("measurements", func(b *testing.B) {
		feed, all := measurements.NewFeed(10_000, 1), make([]measurements.Measurement, b.N)
		for i := range all {
			all[i], _ = feed.Next()
		}
		baseline = turnRate(b, measurements.Events("bench", all))
	})
	for _, kind := range Kinds() {
		if app := Find(kind); kind == app.Kinds[0] {
			b.Run(kind, func(b *testing.B) {
				if rate := turnRate(b, generate(b, app, b.N)); baseline > 0 {
					b.ReportMetric(rate/baseline, "x-measurements")
				}
			})
		}
	}
}

func turnRate(b *testing.B, events []*granaryv1.Event) float64 {
	conn := testnode.Serve(b, node.ProcessOptions{Options: node.Options{DataDir: b.TempDir(), Shards: 8}}).Conn
	start := time.Now()
	publish(b, conn, events)
	// Sends between grains continue after the last acknowledgement.
	total, end := turns(b, conn), time.Now()
	for time.Since(end) < 50*time.Millisecond {
		time.Sleep(5 * time.Millisecond)
		if n := turns(b, conn); n > total+total/1000 { // a trickle of reminders does not prolong the run
			total, end = n, time.Now()
		}
	}
	rate := total / end.Sub(start).Seconds()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(rate, "turns/s")
	b.ReportMetric(total/float64(len(events)), "turns/event")
	return rate
}

func turns(b *testing.B, conn *grpc.ClientConn) float64 {
	nodes, err := granaryv1.NewClusterServiceClient(conn).ListNodes(b.Context(), &granaryv1.ListNodesRequest{})
	check(b, err)
	return float64(nodes.GetNodes()[0].GetLoad().GetTurns())
}
