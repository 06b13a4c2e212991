package gateway

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

const (
	// apiPrefix starts the name of every service of the public API.
	apiPrefix = "granary."
	// healthInterval is how often readiness is polled for Watch.
	healthInterval = 250 * time.Millisecond
)

// ready returns why the node should receive no traffic, or nil. Both /readyz and gRPC health report it.
func (g *Gateway) ready() error {
	switch {
	case g.gate.closed.Load():
		return answer.Stopping()
	case !g.isAttached():
		return g.starting()
	}
	return g.opts.Ready()
}

func healthz(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("ok\n")) }

func (g *Gateway) readyz(w http.ResponseWriter, _ *http.Request) {
	if err := g.ready(); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = w.Write([]byte("ok\n"))
}

// healthServer is gRPC's health service with its status taken from a function.
type healthServer struct {
	*health.Server
	ready    func() error
	services []string

	mu        sync.Mutex // keeps an older status from overwriting a newer one
	refreshed time.Time
}

// registerHealth adds the health service, for the server as a whole and for the services registered so far.
func registerHealth(s *grpc.Server, ready func() error) *healthServer {
	h := &healthServer{Server: health.NewServer(), ready: ready, services: []string{""}}
	for name := range s.GetServiceInfo() {
		if strings.HasPrefix(name, apiPrefix) {
			h.services = append(h.services, name)
		}
	}
	h.set(healthpb.HealthCheckResponse_NOT_SERVING)
	healthpb.RegisterHealthServer(s, h)
	return h
}

func (h *healthServer) set(status healthpb.HealthCheckResponse_ServingStatus) {
	for _, name := range h.services {
		h.SetServingStatus(name, status)
	}
}

// refresh updates the status unless it is younger than maxAge, which lets all watchers share one poll.
func (h *healthServer) refresh(maxAge time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.refreshed) < maxAge {
		return
	}
	h.refreshed = time.Now()
	if h.ready() == nil {
		h.set(healthpb.HealthCheckResponse_SERVING)
	} else {
		h.set(healthpb.HealthCheckResponse_NOT_SERVING)
	}
}

// Check implements healthpb.HealthServer.
func (h *healthServer) Check(
	ctx context.Context, req *healthpb.HealthCheckRequest,
) (*healthpb.HealthCheckResponse, error) {
	h.refresh(0)
	return h.Server.Check(ctx, req)
}

// List implements healthpb.HealthServer.
func (h *healthServer) List(
	ctx context.Context, req *healthpb.HealthListRequest,
) (*healthpb.HealthListResponse, error) {
	h.refresh(0)
	return h.Server.List(ctx, req)
}

// Watch implements healthpb.HealthServer.
func (h *healthServer) Watch(req *healthpb.HealthCheckRequest, stream healthpb.Health_WatchServer) error {
	h.refresh(0)
	done := make(chan error, 1)
	go func() { done <- h.Server.Watch(req, stream) }()
	for {
		select {
		case err := <-done:
			return err
		case <-time.After(healthInterval):
			h.refresh(healthInterval)
		}
	}
}
