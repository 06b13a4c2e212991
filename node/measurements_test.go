package node_test

import (
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestMeasurements streams to probes for a moment, and finds in them what was acknowledged.
func TestMeasurements(t *testing.T) {
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 4}}).Conn
	feed := measurements.NewFeed(50, 1)
	report, err := driver.Run(t.Context(), driver.Measurements(feed), driver.Options{
		Conns: []grpc.ClientConnInterface{conn}, Batch: 20, For: 300 * time.Millisecond,
	}, nil)
	if err != nil {
		t.Fatal(err)
	}
	got, err := feed.Count(t.Context(), conn, report.Source)
	if err != nil {
		t.Fatal(err)
	}
	if wrong := got.Wrong(report.Acknowledged, report.Unknown); wrong != "" || report.Acknowledged == 0 || got.Probes == 0 {
		t.Errorf("%s: %+v, %+v", wrong, got, report)
	}
}
