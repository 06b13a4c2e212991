package gateway_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"

	"github.com/granary-dev/granary/gateway"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func startDetached(t *testing.T, hold time.Duration, ready func() error) *node {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	n := &node{memory: newMemory(8), addr: l.Addr().String(), web: &http.Client{Transport: &http.Transport{}}}
	n.gateway = gateway.NewStarting(gateway.Options{Ready: ready}, hold)
	go func() { _ = n.gateway.Serve(l) }()
	n.conn = n.dial(t)
	n.events, n.kinds = granaryv1.NewEventServiceClient(n.conn), granaryv1.NewKindServiceClient(n.conn)
	testkit.Cleanup(t, func() {
		n.web.CloseIdleConnections()
		_ = n.conn.Close()
		n.halt(t, 5*time.Second)
	})
	return n
}

func TestProbesFollowReadiness(t *testing.T) {
	t.Parallel()
	var ready atomic.Bool
	n := startDetached(t, 0, func() error {
		if ready.Load() {
			return nil
		}
		return errors.New("no peers")
	})
	health := healthpb.NewHealthClient(n.conn)
	watch, err := health.Watch(t.Context(), &healthpb.HealthCheckRequest{})
	if err != nil {
		t.Fatal(err)
	}
	expect := func(want healthpb.HealthCheckResponse_ServingStatus, code int, text string) {
		t.Helper()
		if res, err := watch.Recv(); res.GetStatus() != want {
			t.Errorf("Watch: %v, %v, want %v", res, err, want)
		}
		res, err := health.Check(t.Context(), &healthpb.HealthCheckRequest{Service: "granary.v1.ClusterService"})
		if res.GetStatus() != want {
			t.Errorf("Check: %v, %v, want %v", res, err, want)
		}
		if got, body := n.request(t, http.MethodGet, "/readyz", nil, ""); got != code || !strings.Contains(body, text) {
			t.Errorf("/readyz: %d %q, want %d %q", got, body, code, text)
		}
		if got, _ := n.request(t, http.MethodGet, "/healthz", nil, ""); got != http.StatusOK {
			t.Errorf("/healthz: %d", got)
		}
	}
	expect(healthpb.HealthCheckResponse_NOT_SERVING, 503, "starting: no peers")
	n.gateway.Attach(testCatalog(), n.memory, town{})
	ready.Store(true)
	expect(healthpb.HealthCheckResponse_SERVING, 200, "ok")
	ready.Store(false)
	expect(healthpb.HealthCheckResponse_NOT_SERVING, 503, "no peers")
}

func TestEveryMethodIsUnavailableWhileStarting(t *testing.T) {
	t.Parallel()
	n := startDetached(t, 0, nil)
	check := func(name string, f failure) {
		t.Helper()
		if f.code != codes.Unavailable || f.reason != "NODE_STARTING" || f.retry == 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
	empty := &granaryv1.StatusRequest{}
	for _, s := range []grpc.ServiceDesc{
		granaryv1.EventService_ServiceDesc, granaryv1.GrainService_ServiceDesc, granaryv1.KindService_ServiceDesc,
		granaryv1.StreamService_ServiceDesc, granaryv1.DeadLetterService_ServiceDesc,
		granaryv1.ClusterService_ServiceDesc, granaryv1.RepairService_ServiceDesc,
	} {
		for _, m := range s.Methods {
			path := "/" + s.ServiceName + "/" + m.MethodName
			check(path, grpcFailure(n.conn.Invoke(t.Context(), path, empty, empty)))
			check(path+" as JSON", n.post(t, path, "{}", nil))
		}
		for _, m := range s.Streams {
			path := "/" + s.ServiceName + "/" + m.StreamName
			check(path, grpcFailure(n.conn.Invoke(t.Context(), path, empty, empty)))
		}
	}
	_, _, f := n.cloudEvent(t, map[string]string{"Content-Type": oneEvent}, goodEvent)
	check("CloudEvents", f)

	n.gateway.Attach(testCatalog(), n.memory, town{})
	n.publish(t, charged("box/1", "", 1))
	if f := n.post(t, "/granary.v1.ClusterService/Status", "{}", nil); f.code != codes.OK {
		t.Errorf("after the start: %+v", f)
	}
}

func TestHoldEndsBeforeTheDeadline(t *testing.T) {
	t.Parallel()
	n := startDetached(t, time.Hour, nil)
	ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
	defer cancel()
	if _, err := n.kinds.List(ctx, &granaryv1.KindServiceListRequest{}); grpcFailure(err).reason != "NODE_STARTING" {
		t.Errorf("got %v, want NODE_STARTING", err)
	}
}

func TestCallsWaitForAQuickStart(t *testing.T) {
	t.Parallel()
	for want, end := range map[codes.Code]func(*node){
		codes.OK:          func(n *node) { n.gateway.Attach(testCatalog(), n.memory, town{}) },
		codes.Unavailable: func(n *node) { n.halt(t, 5*time.Second) },
	} {
		n := startDetached(t, time.Hour, nil)
		time.AfterFunc(100*time.Millisecond, func() { end(n) })
		if _, err := n.kinds.List(t.Context(), &granaryv1.KindServiceListRequest{}); grpcFailure(err).code != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestAutomaticRetryOfASplitIsRefused(t *testing.T) {
	_, cluster := startTown(t)
	ctx := metadata.AppendToOutgoingContext(t.Context(), "grpc-previous-rpc-attempts", "1")
	_, err := cluster.SplitShard(ctx, &granaryv1.SplitShardRequest{Shard: 2})
	if f := grpcFailure(err); f.reason != "NOT_IDEMPOTENT" {
		t.Errorf("SplitShard: %+v", f)
	}
	if _, err := cluster.Status(ctx, &granaryv1.StatusRequest{}); err != nil {
		t.Errorf("Status: %v", err)
	}
}
