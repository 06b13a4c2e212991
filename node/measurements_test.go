package node_test

import (
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/loadtest"
	"github.com/granary-dev/granary/loadtest/driver"
	"github.com/granary-dev/granary/loadtest/measurements"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// TestMeasurements streams to probes for a moment, and finds in them what was acknowledged.
func TestMeasurements(t *testing.T) {
	conn := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 4}}).Conn
	o := loadtest.Options{Sending: func(driver.Progress) {}}
	o.Options = driver.Options{Conns: []grpc.ClientConnInterface{conn}, Batch: 20, For: 300 * time.Millisecond}
	r, err := loadtest.Run(t.Context(), loadtest.Measurements(measurements.NewFeed(50, 1)), o)
	if err != nil || r.Load.Acknowledged == 0 || r.Recount.Probes == 0 {
		t.Errorf("%v: %+v", err, r)
	}
}
