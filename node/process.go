package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/history/exporter"
	"github.com/granary-dev/granary/cluster/lifecycle/admin"
	"github.com/granary-dev/granary/cluster/lifecycle/statefulset"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/fdlimit"
	"github.com/granary-dev/granary/internal/network"
	"github.com/granary-dev/granary/internal/retry"
)

// For this long after the port opens, API calls wait for the node instead of failing, so that they survive a restart by
// the supervisor. The clients of a cluster do better to try another node.
const (
	startupHold          = 5 * time.Second
	startupHoldInCluster = time.Second
)

// gatewayStopTimeout is how long the calls in flight may take when a node stops or leaves.
const gatewayStopTimeout = 10 * time.Second

// minDrainDelay is how long a drained node still serves, so that load balancers see that it is not ready before its
// port closes. It outlasts three probes of the Helm chart. Tests shorten it.
var minDrainDelay = 10 * time.Second

// ProcessOptions are those of a node and its gateway.
type ProcessOptions struct {
	Options
	// Cluster says how the node is one of several.
	Cluster ClusterOptions
	// Listen is the HOST:PORT of all it serves to clients; port 0 takes any that is free.
	Listen string
	// Listener to serve instead of one at Listen; nil for none.
	Listener net.Listener
	// Metrics serves /metrics on the same port.
	Metrics bool
	// Profiles serves Go's profiles under /debug/pprof/ on the same port.
	Profiles bool
	// TrustedOrigins may call the gateway from a browser.
	TrustedOrigins []string
	// Limits of the gateway.
	Limits gateway.Limits
	// UnaryInterceptors of the gateway.
	UnaryInterceptors []grpc.UnaryServerInterceptor
	// WrapRouter decorates the router that the gateway uses; may be nil.
	WrapRouter func(routing.Router) routing.Router
	// Auth configures authentication, which is on with Cluster.TLS.
	Auth gateway.AuthOptions
	// Connectors of the gateway; may be nil.
	Connectors gateway.Connectors
	// ShutdownDelay is how long a stopping node reports that it is not ready, but still serves.
	ShutdownDelay time.Duration
	// MaxConnectionAge of the gateway.
	MaxConnectionAge time.Duration
	// KubernetesDir holds the credentials with which the node follows the size of its StatefulSet; may be empty.
	KubernetesDir string
}

// Process is a node with its gateway on one port.
type Process struct {
	node     *Node
	gate     *gateway.Gateway
	listener net.Listener
	served   chan error
	done     chan error
	closed   chan struct{}

	follower *statefulset.Follower // nil without KubernetesDir
	failed   chan struct{}         // closed once the node has failed

	shutdownDelay time.Duration
	stopping      atomic.Bool // Shutdown was called
	ended         atomic.Bool // the node has failed or left, so a delay would serve no call

	started atomic.Bool            // node is set
	waiting atomic.Pointer[string] // what Start is doing until then
}

// Serve takes the port, starts a node and serves it. Its errors are one line that says why.
// The port answers probes while the node starts.
func Serve(ctx context.Context, o ProcessOptions) (*Process, error) {
	listener := o.Listener
	if listener == nil {
		var err error
		listener, err = network.Listen(ctx, o.Listen) // first, because it is what most often goes wrong
		if err != nil {
			return nil, fmt.Errorf("cannot listen: %w", err)
		}
	}
	if err := fdlimit.Current().Check(); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	set, err := o.openStatefulSet()
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	o.Cluster.AdvertiseAPI = o.Cluster.advertised(o.Cluster.AdvertiseAPI, listener.Addr().String())
	if o.Cluster.company() {
		o.Options.Cluster, o.APIAddress = &o.Cluster, o.Cluster.AdvertiseAPI
	}
	p := &Process{listener: listener, served: make(chan error, 1), done: make(chan error, 1)}
	p.closed = make(chan struct{})
	p.failed = make(chan struct{})
	p.shutdownDelay = o.ShutdownDelay
	p.setWaiting("opening the store and replaying the journal")
	notify := o.Waiting
	o.Waiting = func(reason string) {
		p.setWaiting(reason)
		if notify != nil {
			notify(reason)
		}
	}
	registry := prometheus.NewRegistry()
	p.gate = p.newGateway(&o, registry)
	go func() { p.served <- p.gate.Serve(listener) }()

	n, err := Start(ctx, o.Options)
	if err != nil {
		p.gate.Stop(context.WithoutCancel(ctx)) // quick, since no call was admitted
		return nil, errors.Join(err, <-p.served)
	}
	if s, ok := n.admin.(*admin.Standalone); ok {
		s.Name = o.Cluster.Name
		s.Self.Name, s.Self.Zone, s.Self.API = o.Cluster.NodeName, o.Cluster.Zone, o.Cluster.AdvertiseAPI
	}
	n.tasks.Every(time.Second, func() { o.Cluster.TLS.Report(&n.engine.Problems, n.engine.Node, time.Now()) })
	p.node = n
	p.started.Store(true)
	p.gate.SetExporter(exporter.Exporter{Engine: n.engine, Segments: n.engine.Archiver.Store()})
	p.gate.SetLastCopy(n.engine.Lookups.Last)
	if o.Metrics {
		registry.MustRegister(n.Collector())
	}
	router := n.Router()
	if o.WrapRouter != nil {
		router = o.WrapRouter(router)
	}
	p.gate.Attach(n.opts.Catalog, router, n.admin)
	if set != nil {
		p.follower = n.follow(set)
	}
	go p.watch()
	return p, nil
}

func (p *Process) newGateway(o *ProcessOptions, registry *prometheus.Registry) *gateway.Gateway {
	o.Auth.Identify = o.Cluster.TLS.Identify
	g := gateway.Options{
		Logger: cmp.Or(o.Logger, slog.New(slog.DiscardHandler)), Limits: o.Limits, Ready: p.ready,
		TLS: o.Cluster.TLS.ServerConfig(), AllowPlaintext: o.Cluster.TLS.AllowsPlaintext(), Auth: o.Auth,
		Now: func() time.Time { return p.node.opts.Now() }, // the cluster's clock; only admitted calls read it
	}
	g.UnaryInterceptors, g.Connectors = o.UnaryInterceptors, o.Connectors
	g.TrustedOrigins, g.TurnLimit = o.TrustedOrigins, o.TurnLimit
	g.MaxConnectionAge = o.MaxConnectionAge
	if o.Metrics {
		build := prometheus.NewGauge(prometheus.GaugeOpts{Name: "granary_build_info",
			Help: "Always 1, with the release of this node.", ConstLabels: prometheus.Labels{"version": o.Version}})
		build.Set(1)
		registry.MustRegister(build, o.Cluster.TLS, collectors.NewGoCollector(),
			collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		g.Metrics, g.MetricsHandler = registry, promhttp.HandlerFor(registry, promhttp.HandlerOpts{})
	}
	if o.Profiles {
		g.ProfileHandler = profiles()
	}
	if o.Cluster.Several() {
		return gateway.NewStarting(g, startupHoldInCluster)
	}
	return gateway.NewStarting(g, startupHold)
}

func (p *Process) setWaiting(reason string) { p.waiting.Store(&reason) }

func (p *Process) ready() error {
	if p.stopping.Load() {
		return routing.ErrStopping
	}
	if p.started.Load() {
		return p.node.Ready()
	}
	return errors.New(*p.waiting.Load())
}

// profiles serves what the Go runtime tells of the process.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index) // knows the profiles by their names
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return mux
}

// watch tells the owner when a part of the process ends by itself.
func (p *Process) watch() {
	select {
	case err := <-p.node.Failed():
		p.fail(err)
	case err := <-p.served:
		p.served <- err // Shutdown waits for it too
		if err != nil {
			p.fail(err)
		}
	case <-p.node.Drained():
		p.leave()
	case <-p.closed:
	}
}

func (p *Process) fail(err error) {
	p.ended.Store(true)
	close(p.failed)
	p.done <- err
}

// leave lets the clients of a drained node go to others, and takes it out of the cluster. The process runs on, so that
// whoever looks after it is not led to start it again.
func (p *Process) leave() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	left := make(chan error, 1)
	go func() {
		if !retry.Sleep(ctx, max(minDrainDelay, p.shutdownDelay)) {
			return
		}
		door, end := context.WithTimeout(ctx, gatewayStopTimeout)
		p.gate.Stop(door)
		end()
		p.ended.Store(true)
		left <- p.node.Leave(ctx)
	}()
	for {
		select {
		case err := <-left:
			if err != nil {
				p.fail(err)
				return
			}
		case err := <-p.node.Failed(): // it had left before, and was started again
			p.fail(err)
			return
		case <-p.closed:
			return
		}
	}
}

// Addr is the HOST:PORT it listens at.
func (p *Process) Addr() string { return p.listener.Addr().String() }

// Node returns the node that the process serves.
func (p *Process) Node() *Node { return p.node }

// AwaitIdle returns once the acknowledged events, and all sends that followed from them, are applied. It checks one
// shard at a time, so with several it may miss a send to one that it has already checked.
func (p *Process) AwaitIdle(ctx context.Context) error {
	// Without a clock only ctx limits the wait, because a turn that trains a model may take long.
	w := barrier.Waiter{Grains: &shardcall.Grains{Caller: shardcall.Caller{Router: p.node.Router()}}}
	for shards := w.Grains.AllShards(); len(shards) > 0; {
		sent, err := w.Sent(ctx, shards[0])
		switch {
		case err != nil:
			return err
		case sent.Delivered >= sent.Applied:
			shards = shards[1:]
		case !retry.Sleep(ctx, 200*time.Microsecond):
			return ctx.Err()
		}
	}
	return nil
}

// Done yields the reason when the process cannot go on. Call Shutdown then.
func (p *Process) Done() <-chan error { return p.done }

// Shutdown refuses new events with a retryable error, waits until those in flight are answered, for
// gatewayStopTimeout at most, hands over what
// the node leads, waits until all is committed and sent on (or ctx is done), and closes everything.
func (p *Process) Shutdown(ctx context.Context) error {
	p.stopping.Store(true)
	p.node.Leaving()
	if p.shutdownDelay > 0 && !p.ended.Load() {
		retry.Sleep(ctx, p.shutdownDelay)
	}
	close(p.closed)
	// Clients go first, while their shards still answer as fast as ever: with the shards on their way they would wait here for the slowest of
	// them, and then send all that is unanswered again.
	door, end := context.WithTimeout(ctx, gatewayStopTimeout)
	p.gate.Stop(door)
	end()
	p.node.HandOver(ctx)
	return errors.Join(<-p.served, p.node.Drain(ctx), p.node.Close())
}
