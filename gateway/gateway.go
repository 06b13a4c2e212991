// Package gateway is a node's public API: clients publish events and read grains through it, by gRPC and by JSON on one
// port.
//
// A node creates it with [NewStarting] and calls [Gateway.Serve], so that health checks are answered during recovery.
// [Gateway.Attach] then opens the API, and [Gateway.Stop] drains it.
//
// This package has the port, publishing, subscribing, and the bounds on what clients can make a node do. Package api
// declares each method as a row, and the packages below it are the other services, which services.go wires. Package
// session is the pure state machine of one publishing stream, and console serves the web console. Turns, storage and
// placement are not here: the gateway hands batches and reads to a [routing.Router] and waits.
//
// Invariant: a request that the gateway refuses never reached a shard, and one that reached a shard is answered with
// the shard's own outcome or not at all. A method without an access rule is denied. Connections, streams, batches and
// bytes in flight are all limited; a client at a limit gets an error, or is not read from. A subscription pulls, so a
// client that does not read holds one page of entries and one response, and blocks nobody.
//
// # One port
//
// A connection that opens with the HTTP/2 preface is served by grpc-go natively: the services of the API, health and
// reflection. Any other is served as HTTP/1.1: the unary methods by the Connect protocol (POST of JSON, so curl will do),
// CloudEvents at POST /v1/events, /ui/, /metrics, /healthz and /readyz. With TLS, these are also served over HTTP/2:
// the first request of a connection decides between the two servers.
//
// # Unary publishing is all or nothing at the door
//
// One malformed event fails the whole call of Publish, and nothing of it is journaled: a batch that is half taken is hard
// to correct and send again. Behind the door each event has its own outcome. When no shard took any of the events, the
// call fails as well, with the status of the first shard, so that the retry policies of gRPC clients see it.
package gateway

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"
	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/reflection"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/intake"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/gateway/session"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/defaults"
)

// Options of a gateway.
type Options struct {
	// Catalog of the kinds that this node runs. Required.
	Catalog *grains.Catalog
	// Router to the shards. Required.
	Router routing.Router
	// Cluster tells of the cluster. Default: there is no ClusterService.
	Cluster Cluster
	// TLS makes the port serve TLS. Handlers find the connection state in http.Request.TLS, or in the gRPC peer's
	// AuthInfo as credentials.TLSInfo. Plaintext calls are then refused, unless AllowPlaintext is set.
	TLS            *tls.Config
	AllowPlaintext bool
	// Logger for what an operator should see. Default: slog.Default().
	Logger *slog.Logger
	// Now is the clock against which the times of events are checked. Default: time.Now.
	Now func() time.Time
	// Ready tells why this node should get no traffic yet, for /readyz and gRPC health checks. It is called
	// concurrently and must not block. Default: it is ready until it stops.
	Ready func() error
	// Metrics takes the gateway's figures. Default: they are counted and shown nowhere.
	Metrics prometheus.Registerer
	// MetricsHandler serves /metrics. Default: not found.
	MetricsHandler http.Handler
	// ProfileHandler serves /debug/pprof/. Default: not found.
	ProfileHandler http.Handler
	// UnaryInterceptors run in order around every unary call, also over HTTP/1.1, where request headers are the
	// incoming metadata and response metadata is not supported. CloudEvents arrive as EventService.Publish.
	// StreamInterceptors run around every stream, and must derive any new context from the stream's.
	//
	// Both see the generated message types, and may refuse a call with a gRPC status; see [answer.FromStatus]. They see
	// API calls only once the node has started, but gRPC health checks and reflection at any time.
	UnaryInterceptors  []grpc.UnaryServerInterceptor
	StreamInterceptors []grpc.StreamServerInterceptor
	// Auth configures authentication, which runs before the interceptors.
	Auth AuthOptions
	// TrustedOrigins, such as "http://granary.internal:7080", may call the node from a browser. Default: only the
	// node's own pages may, and without TLS only at an IP address or localhost.
	TrustedOrigins []string
	// Connectors run webhooks and Kafka. Default: subscriptions that need them are refused.
	Connectors Connectors
	// TurnLimit is how long a handler may run during the rebuild of a kind. Default: 10 s.
	TurnLimit time.Duration
	// MaxConnectionAge is how long a connection takes new calls. Its client then reconnects, so a load balancer can
	// choose another node. Open calls and streams continue. Default: no limit.
	MaxConnectionAge time.Duration
	// Limits; the zero value of each means its default.
	Limits Limits
}

// Limits bound what clients can make a node do.
type Limits struct {
	// Connections that are open at once; further ones are closed as soon as they are accepted. Default: 10,000.
	// It is lowered to the share of RLIMIT_NOFILE that the store and the other ports leave.
	Connections int
	// Streams that one HTTP/2 connection has open at once, calls included; further ones wait at the client. Default: 1,024.
	Streams int
	// InFlight is how many bytes of batches may wait for their outcome, over all calls and streams: 512 for each event
	// besides its size. Calls beyond it are refused, streams are not read from. Default: 256 MiB, at least 16 MiB.
	InFlight int64
	// StreamInFlight is the same for one stream. Default: 32 MiB.
	StreamInFlight int
	// Window is how many batches of a stream may be above its floor. Default and most: 256.
	Window int
	// SniffTimeout is how long a connection may take for its first bytes. Default: 5 s.
	SniffTimeout time.Duration
	// HeaderTimeout is how long it may then take for the HTTP/2 handshake or the headers of an HTTP/1.1 request.
	// Default: 10 s.
	HeaderTimeout time.Duration
	// BodyTimeout is how long an HTTP/1.1 request may take in all, from its headers to its answer. Default: 2 min.
	BodyTimeout time.Duration
	// IdleTimeout is how long a connection may be open without a call. Default: 5 min.
	IdleTimeout time.Duration
	// PingAfter is how long an HTTP/2 connection may be silent before the client is asked whether it is still there, and
	// PingTimeout how long it may take to say so. Then it is cut. Defaults: 30 s and 10 s.
	PingAfter, PingTimeout time.Duration
	// PingEvery is the shortest time between the pings of an HTTP/2 client that we bear. One that pings faster is cut.
	// Default: 5 s.
	PingEvery time.Duration
	// SendTimeout is how long a client of a stream may leave responses unread before the stream is cut; it is noticed
	// within another quarter of it. Default: 30 s.
	SendTimeout time.Duration
	// Subscriptions that are open at once; further ones are refused. Default: 1,000.
	Subscriptions int
	// HeaderBytes of a request. Default: 32 KiB.
	HeaderBytes int
	// SQLQueries that run at once. Default: 8.
	SQLQueries int
	// SQLTimeout, SQLMemory and SQLTempSpace bound one query. Defaults: 10 min, 256 MiB and 64 GiB.
	SQLTimeout              time.Duration
	SQLMemory, SQLTempSpace int64
	// HistoryTimeout bounds a backtest or a streamed training set. Default: SQLTimeout if that is set, or else 24 h.
	HistoryTimeout time.Duration
}

// Bounds that are no options, because clients rely on them.
const (
	// maxReceive is the largest message that is read. Between the limit of a batch and it the refusal tells of the events,
	// beyond it of the message.
	maxReceive = 2 * intake.MaxBytes
	// minInFlight is what one batch of the largest size can cost, and some more.
	minInFlight = 16 << 20
	// costOfEvent is what an event costs beside its bytes, while it waits for its outcome.
	costOfEvent = flow.EventCost
	// streamWindow and connectionWindow are how much HTTP/2 clients may send ahead of us.
	streamWindow     = 1 << 20
	connectionWindow = 4 << 20
	// callWorkers goroutines stay and take calls, because new ones grow their stack anew each time: a tenth of the CPU of
	// a small call. Where all are busy, further calls and streams get goroutines of their own; see [growStack].
	callWorkers = 64
	// drainGrace is how long connections are given to close by themselves when everything is answered.
	drainGrace = 500 * time.Millisecond
)

func (l *Limits) fill() error {
	defaults.Set(&l.Connections, 10_000)
	defaults.Set(&l.Streams, 1024)
	defaults.Set(&l.InFlight, 256<<20)
	defaults.Set(&l.StreamInFlight, 32<<20)
	defaults.Set(&l.Window, session.MaxWindow)
	defaults.Set(&l.SniffTimeout, 5*time.Second)
	defaults.Set(&l.HeaderTimeout, 10*time.Second)
	defaults.Set(&l.BodyTimeout, 2*time.Minute)
	defaults.Set(&l.IdleTimeout, 5*time.Minute)
	defaults.Set(&l.PingAfter, 30*time.Second)
	defaults.Set(&l.PingTimeout, 10*time.Second)
	defaults.Set(&l.PingEvery, 5*time.Second)
	defaults.Set(&l.SendTimeout, 30*time.Second)
	defaults.Set(&l.Subscriptions, 1000)
	defaults.Set(&l.HeaderBytes, 32<<10)
	if l.InFlight < minInFlight {
		return fmt.Errorf("gateway: InFlight is %d bytes, but must be at least %d to fit the largest batch", l.InFlight,
			minInFlight)
	}
	if l.Window < 1 || l.Window > session.MaxWindow {
		return fmt.Errorf("gateway: Window is %d, but must be 1 to %d", l.Window, session.MaxWindow)
	}
	return l.fillSQL()
}

// Gateway serves one port.
type Gateway struct {
	opts    Options
	log     *slog.Logger
	metrics *metrics
	gate    gate
	// life.Stopping is closed when Stop begins: who waits for a deferred reply goes, and subscriptions end, which have
	// nothing outstanding.
	life api.Lifecycle

	// attached is closed by Attach. Until holdUntil, calls wait for that instead of failing.
	attached  chan struct{}
	holdUntil time.Time
	wiring    wiring
	exporter  Exporter      // may be nil
	lastCopy  apps.LastCopy // may be nil

	publisher   *publisher
	idleWorkers atomic.Int64 // of all Multiplex streams

	endpoints   map[string]*endpoint        // by path, and by the pattern of a plain route
	interceptor grpc.UnaryServerInterceptor // nil if there is none

	guard     *api.Guard            // nil without TLS
	rpcAccess map[string]api.Access // by path
	routes    *routes

	port   *port
	grpc   *grpc.Server
	http   *http.Server
	health *healthServer

	serving atomic.Bool
	stopped chan struct{}
	stop    sync.Once
}

// New returns a gateway that does not serve yet; Stop ends it even if it never does. It panics when an option is missing or
// out of its range.
func New(opts Options) *Gateway {
	if opts.Catalog == nil || opts.Router == nil {
		panic("gateway: Options need a Catalog and a Router")
	}
	g := newGateway(opts)
	g.Attach(opts.Catalog, opts.Router, opts.Cluster)
	return g
}

func newGateway(opts Options) *Gateway {
	if err := opts.Limits.fill(); err != nil {
		panic(err.Error())
	}
	if opts.Logger == nil {
		opts.Logger = slog.Default()
	}
	if opts.Now == nil {
		opts.Now = time.Now
	}
	if opts.Ready == nil {
		opts.Ready = func() error { return nil }
	}
	g := &Gateway{
		opts: opts, log: opts.Logger, attached: make(chan struct{}),
		metrics: newMetrics(opts.Metrics), stopped: make(chan struct{}),
		endpoints: map[string]*endpoint{}, interceptor: chain(opts.UnaryInterceptors),
	}
	g.gate.drained, g.life.Stopping = make(chan struct{}), make(chan struct{})
	g.port = newPort(opts.Limits, opts.Logger, g.metrics)
	g.publisher = &publisher{limits: opts.Limits, now: opts.Now, log: g.log, metrics: g.metrics, life: &g.life,
		port: g.port, budget: semaphore.NewWeighted(opts.Limits.InFlight), streams: map[*stream]struct{}{}}
	if opts.TLS != nil {
		g.guard = api.NewGuard(opts.Auth, opts.Logger, opts.Metrics)
	}
	g.routes = &routes{g: g, access: map[string]api.Access{}, origins: newOriginPolicy(opts.TrustedOrigins)}
	g.grpc, g.http = g.newGRPC(), g.newHTTP(g.routes)
	g.register(g.wire())
	g.routeSources()
	g.health = registerHealth(g.grpc, g.ready)
	reflection.Register(g.grpc)
	g.port.useTLS(opts.TLS, opts.AllowPlaintext, g.http)
	limitConnectionAge(g.http, opts.MaxConnectionAge)
	return g
}

func (g *Gateway) newGRPC() *grpc.Server {
	l := g.opts.Limits
	return grpc.NewServer(
		grpc.Creds(newPortCredentials()),
		grpc.ForceServerCodecV2(codec{}),
		grpc.MaxRecvMsgSize(maxReceive),
		grpc.MaxConcurrentStreams(uint32(l.Streams)),
		grpc.MaxHeaderListSize(uint32(l.HeaderBytes)),
		grpc.InitialWindowSize(streamWindow),
		grpc.InitialConnWindowSize(connectionWindow),
		grpc.ConnectionTimeout(l.HeaderTimeout),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: l.IdleTimeout,
			MaxConnectionAge: g.opts.MaxConnectionAge, Time: l.PingAfter, Timeout: l.PingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: l.PingEvery, PermitWithoutStream: true}),
		grpc.WaitForHandlers(true),
		grpc.UnknownServiceHandler(unknownMethod),
		grpc.NumStreamWorkers(callWorkers),
		grpc.UnaryInterceptor(g.guardUnary),
		grpc.ChainUnaryInterceptor(g.opts.UnaryInterceptors...),
		grpc.ChainStreamInterceptor(g.guardStream, g.serveStream),
		grpc.ChainStreamInterceptor(g.opts.StreamInterceptors...),
	)
}

// Serve accepts connections until Stop, and returns nil then. It closes the listener. It may be called once.
func (g *Gateway) Serve(l net.Listener) error {
	if g.serving.Swap(true) {
		return errors.New("gateway: Serve was called twice")
	}
	g.rpcAccess = g.declaredAccess()
	g.port.http1.addr, g.port.http2.addr = l.Addr(), l.Addr()
	var servers sync.WaitGroup
	servers.Go(func() {
		if err := g.grpc.Serve(g.port.http2); err != nil && !errors.Is(err, grpc.ErrServerStopped) && !errors.Is(err, net.ErrClosed) {
			g.log.Error("gRPC server failed", "err", err)
		}
	})
	servers.Go(func() {
		if err := g.http.Serve(g.port.http1); err != nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			g.log.Error("HTTP server failed", "err", err)
		}
	})
	err := g.port.accept(l)
	if err != nil { // nobody asked for it: the listener broke
		g.grpc.Stop()
		_ = g.http.Close()
	} else {
		<-g.stopped
		g.life.Wait()
	}
	servers.Wait()
	return err
}

// Stop ends the gateway: new events are refused with a status that lets clients retry, those on their way are answered,
// streams get their outstanding results and are closed, then the connections are. When ctx is done, what is left is cut.
// Stop returns when nothing of the gateway runs any more, except Serve, which is about to return. It may be called again,
// and then waits as well.
func (g *Gateway) Stop(ctx context.Context) {
	g.stop.Do(func() {
		defer close(g.stopped)
		g.health.Shutdown()
		close(g.life.Stopping)
		g.gate.close()
		g.publisher.stopStreams()
		select {
		case <-g.gate.drained:
			g.closeServers(ctx)
		case <-ctx.Done():
			g.log.Warn("graceful shutdown timed out; closing connections with events still in flight", "streams",
				g.metrics.streamsNow())
		}
		g.grpc.Stop()
		_ = g.http.Close()
		g.port.close()
	})
	<-g.stopped
	g.life.Wait()
}

// closeServers lets connections end in peace. Clients that stay on without a call, watching health say, are not waited
// for.
func (g *Gateway) closeServers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, drainGrace)
	defer cancel()
	var both sync.WaitGroup
	both.Go(func() { _ = g.http.Shutdown(ctx) })
	graceful := make(chan struct{})
	both.Go(func() { g.grpc.GracefulStop(); close(graceful) })
	select {
	case <-graceful:
	case <-ctx.Done():
		g.grpc.Stop()
	}
	both.Wait()
}

// gate counts what is on its way, and tells when it is closed and all are through.
type gate struct {
	inside  atomic.Int64
	closed  atomic.Bool
	drained chan struct{}
	once    sync.Once
}

// enter returns false when the gate is closed. Else leave must follow.
func (g *gate) enter() bool {
	g.inside.Add(1)
	if g.closed.Load() {
		g.leave()
		return false
	}
	return true
}

func (g *gate) leave() {
	if g.inside.Add(-1) == 0 && g.closed.Load() {
		g.once.Do(func() { close(g.drained) })
	}
}

func (g *gate) close() {
	g.closed.Store(true)
	if g.inside.Load() == 0 {
		g.once.Do(func() { close(g.drained) })
	}
}
