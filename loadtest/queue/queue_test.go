package queue

import (
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/loadtest/driver"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit/testapp"
)

func TestRunConsumesEachMessageWithinTheRate(t *testing.T) {
	server, _ := testapp.Serve(t)
	for _, backlog := range []bool{false, true} {
		o := Options{Messages: 205, Consumers: 2, Keys: 20, Size: 32, Mode: pb.Mode_MODE_KEY_SHARED, Backlog: backlog}
		o.Options = driver.Options{Conns: []grpc.ClientConnInterface{server.Conn}, Streams: 3, Batch: 5000, Rate: 1000,
			GiveUp: 10 * time.Minute}
		r, err := Run(t.Context(), o, nil, func(int, int) {})
		if err != nil || r.Published != 205 || r.Acked != 205 || r.Found > 0 || r.Rate > 1000 {
			t.Errorf("backlog %v: got %+v, %v", backlog, r, err)
		}
	}
}
