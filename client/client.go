// Package client is the Go client of Granary: connections with the right settings, producers that publish in order and
// exactly once, and subscriptions that go on where they were.
//
// [Dial] gives a grpc connection for the generated clients of proto/granary/v1, to one of the nodes that it is given, and
// [DialCluster] one that learns of the others and calls the leaders of shards; [NewProducer] publishes over it, [Ask] and
// [Query] ask one grain, and [Subscribe] reads. What
// makes a producer right is decided in [github.com/granary-dev/granary/client/session], a machine without I/O; this
// package only runs it. It may import proto and grpc, and nothing that the server is made of.
//
// Invariant: every callback of an accepted event is called exactly once, and every item of a subscription returned exactly
// once and in order, whatever happens to connections and servers.
package client

import (
	"context"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/keepalive"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Settings of a connection.
const (
	// maxAnswer is protobuf's own limit: a grain's state may take 256 MiB, and several times that in JSON form.
	maxAnswer = math.MaxInt32
	// streamWindow and connWindow are how many bytes may be on their way to this side.
	streamWindow = 1 << 20
	connWindow   = 4 << 20
	// pingEvery and pingTimeout find a peer that is gone without saying so, while calls are open.
	pingEvery   = 10 * time.Second
	pingTimeout = 5 * time.Second
)

// Dial makes a connection to HOST:PORT, without waiting for it; or to one of several, as in "a:7080,b:7080,c:7080": the first
// that answers, and when it is lost or not ready, the next. So calls and producers go on while one is ready;
// [DialCluster] also learns of nodes that it was not given. The connection is not encrypted unless the options say so;
// see [Credentials]. Options override what Dial sets.
//
// Calls that fail for a while are repeated, see [RetryConfig]; Publish and Ask only if every event has an id,
// SendEvents only with a batch id or fallback ids, and Rank and CallActor only with a request id. Frequent calls share
// a stream; see [Multiplex]. Retries after RESOURCE_EXHAUSTED have a budget; see also [Overloaded].
//
// When the connection leaves a node, a StreamEvents stream ends: Send returns io.EOF, and Recv does after the responses
// to what was sent. Open another stream for the rest.
//
// A node that answers neither a call nor a health check for a quarter of the call's timeout, or 1 s at most, is left.
// Waiting reads of grains and writes with ids are then also sent to the next node, and the earlier answer counts.
func Dial(target string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	if !strings.Contains(target, ",") {
		return dial(target, new(atomic.Int64), options)
	}
	list, err := splitTargets(target)
	if err != nil {
		return nil, err
	}
	return dialOne(&addresses{list: list}, options)
}

// dialOne makes a connection to one of several addresses.
func dialOne(a *addresses, options []grpc.DialOption) (*grpc.ClientConn, error) {
	f := &failover{addresses: a}
	var err error
	f.conn, err = dial(listScheme+":///nodes", &a.generation, append(own(
		grpc.WithResolvers(a), grpc.WithStatsHandler(f),
		grpc.WithChainUnaryInterceptor(f.intercept), grpc.WithChainStreamInterceptor(f.interceptStream),
	), options...))
	f.watchdog = &watchdog{
		conn: f.conn, generation: &a.generation,
		leave: func(generation int64, _ <-chan struct{}) func() {
			a.rotate(generation)
			return func() { a.move(generation+1, -1) }
		},
	}
	return f.conn, err
}

// dial makes a connection. The generation changes whenever the connection moves to another node.
func dial(target string, generation *atomic.Int64, options []grpc.DialOption) (*grpc.ClientConn, error) {
	t := throttleOf(options)
	options = append(slices.Clip(withMultiplexer(options, generation, t)), grpc.WithChainUnaryInterceptor(stopRetries))
	return grpc.NewClient(target, append([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultServiceConfig(ownConfig),
		grpc.WithChainUnaryInterceptor(t.countCall, onceWithoutID),
		grpc.WithStatsHandler(t),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(Codec()), grpc.MaxCallRecvMsgSize(maxAnswer)),
		grpc.WithInitialWindowSize(streamWindow),
		grpc.WithInitialConnWindowSize(connWindow),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingEvery, Timeout: pingTimeout}),
		// grpc's own pauses of up to two minutes would be felt long after a node has come back.
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 50 * time.Millisecond, Multiplier: 1.6, Jitter: 0.2, MaxDelay: 2 * time.Second},
			MinConnectTimeout: 5 * time.Second,
		}),
	}, options...)...)
}

// onceWithoutID sends a call once if repeating it might publish an event twice.
func onceWithoutID(ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if !repeatable(req) {
		// gRPC repeats what it has kept, and with no room it keeps nothing that was sent.
		options = append(slices.Clip(options), grpc.MaxRetryRPCBufferSize(0))
	}
	return invoke(ctx, method, req, reply, conn, options...)
}

// repeatable tells whether a request has the same effect twice as once.
func repeatable(req any) bool {
	switch r := req.(type) {
	case *granaryv1.PublishRequest:
		for _, e := range r.GetEvents() {
			if e.GetId() == "" {
				return false
			}
		}
	case *granaryv1.AskRequest:
		return r.GetEvent().GetId() != ""
	case *messagingv1.PublishRequest:
		return deduplicated(r)
	case *appv1.RankRequest:
		return r.GetRequestId() != ""
	case *appv1.CallActorRequest:
		return r.GetRequestId() != ""
	case *appv1.SendEventsRequest: // only the node knows which field is the id
		return r.GetBatchId() != "" || len(r.GetFallbackIds()) > 0 && !slices.Contains(r.GetFallbackIds(), "")
	}
	return true
}
