package client

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/stats"
	"google.golang.org/grpc/status"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// reasonStarting comes from a node that accepts connections but cannot serve yet. The call had no effect.
	reasonStarting = "NODE_STARTING"
	// healthInterval is the least time between background health checks, and the timeout of each.
	healthInterval = time.Second
)

// failover moves a connection to its next address when the node is starting, silent or without a quorum. gRPC alone
// would stay, because the connection is open. No node is ever excluded, so calls still get through when none is ready.
//
// It is a stats.Handler so that it sees streams and every attempt of a retried call.
type failover struct {
	addresses *addresses
	conn      *grpc.ClientConn
	watchdog  *watchdog

	mu      sync.Mutex
	checked time.Time
}

type generationKey struct{}

// TagRPC implements stats.Handler.
func (f *failover) TagRPC(ctx context.Context, info *stats.RPCTagInfo) context.Context {
	if info.FullMethodName == healthpb.Health_Check_FullMethodName {
		return ctx
	}
	return context.WithValue(ctx, generationKey{}, f.addresses.generation.Load())
}

// HandleRPC implements stats.Handler.
func (f *failover) HandleRPC(ctx context.Context, event stats.RPCStats) {
	var err error
	switch event := event.(type) {
	case *stats.End:
		err = event.Error
	case *stats.InPayload: // a producer's stream stays open while its events fail
	default:
		return
	}
	switch generation, tagged := ctx.Value(generationKey{}).(int64); {
	case !tagged:
	case err != nil && reasonOf(err) == reasonStarting:
		f.addresses.rotate(generation)
	case f.checkDue(): // also after a success, which may hold failed events
		go f.check(context.Background(), f.addresses.generation.Load()) //nolint:contextcheck // outlives the call
	}
}

// TagConn implements stats.Handler.
func (*failover) TagConn(ctx context.Context, _ *stats.ConnTagInfo) context.Context { return ctx }

// HandleConn implements stats.Handler.
func (*failover) HandleConn(context.Context, stats.ConnStats) {}

func (f *failover) checkDue() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.checked) < healthInterval {
		return false
	}
	f.checked = time.Now()
	return f.addresses.count() > 1
}

// check leaves the current node if it is not ready, and reports whether the connection has moved since generation.
func (f *failover) check(ctx context.Context, generation int64) (moved bool) {
	ctx, cancel := context.WithTimeout(ctx, healthInterval)
	defer cancel()
	res, err := healthpb.NewHealthClient(f.conn).Check(ctx, &healthpb.HealthCheckRequest{})
	if err == nil && res.GetStatus() == healthpb.HealthCheckResponse_NOT_SERVING {
		f.addresses.rotate(generation)
	}
	return f.addresses.generation.Load() != generation
}

// interceptStream makes the streams of producers and apps follow a failover. Subscriptions are ended by the node.
func (f *failover) interceptStream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
	open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	generation := f.addresses.generation.Load()
	stream, err := open(ctx, desc, conn, method, options...)
	if err != nil {
		return nil, err
	}
	switch method {
	case granaryv1.EventService_PublishStream_FullMethodName, appv1.AppService_StreamEvents_FullMethodName:
		return &producerStream{stream, &f.addresses.generation, generation}, nil
	}
	return stream, nil
}

// intercept repeats a call on the next address after a failover, if it had no effect or is idempotent.
func (f *failover) intercept(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	if method == healthpb.Health_Check_FullMethodName || f.addresses.count() < 2 {
		return invoke(ctx, method, req, reply, conn, options...)
	}
	attempt := func(ctx context.Context, reply any) error { return invoke(ctx, method, req, reply, conn, options...) }
	var second attemptFunc
	if hedgeable(req, reply, options) {
		second = attempt
	}
	for tries := 1; ; tries++ {
		generation := f.addresses.generation.Load()
		err := f.watchdog.hedge(ctx, reply, attempt, second)
		if status.Code(err) != codes.Unavailable || tries >= f.addresses.count() {
			return err
		}
		if reasonOf(err) == reasonStarting {
			f.addresses.rotate(generation) // HandleRPC sees no status if the refusal overtook the request
			continue
		}
		if !reachesGrains(req) || !repeatable(req) || !f.check(ctx, generation) {
			return err
		}
	}
}

// reachesGrains reports whether a request reads or writes particular grains, which a node with a quorum can do.
func reachesGrains(req any) bool {
	switch req.(type) {
	case *appv1.SendEventsRequest, *appv1.PreviewEventRequest, *appv1.RankRequest:
		return true
	}
	return grainOf(req) != ""
}
