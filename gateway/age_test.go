package gateway_test

import (
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"

	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/test/testkit"
)

func TestMaxConnectionAge(t *testing.T) {
	t.Parallel()
	n := start(t, func(o *gateway.Options) { o.MaxConnectionAge = 200 * time.Millisecond })
	health, connections := healthpb.NewHealthClient(n.conn), map[string]bool{}
	watch, err := health.Watch(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := watch.Recv(); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "the gRPC client has reconnected twice", func() bool {
		var p peer.Peer
		if _, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{}, grpc.Peer(&p)); err != nil {
			t.Fatal(err)
		}
		connections[p.LocalAddr.String()] = true
		return len(connections) > 2
	})
	testkit.Eventually(t, "an HTTP response closes its connection", func() bool {
		res, err := n.web.Head("http://" + n.addr + "/healthz")
		if err != nil || res.StatusCode != http.StatusOK {
			t.Fatal(res, err)
		}
		defer res.Body.Close()
		return res.Close
	})

	n.halt(t, testkit.Timeout)
	if last, err := watch.Recv(); last.GetStatus() != healthpb.HealthCheckResponse_NOT_SERVING {
		t.Errorf("a stream did not outlive the age of its connection: %v, %v", last, err)
	}
}
