package gateway_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

const (
	publishCall = v1.CallMethod_CALL_METHOD_PUBLISH
	askCall     = v1.CallMethod_CALL_METHOD_ASK
)

func batchOf(events ...*v1.Event) *v1.PublishRequest { return &v1.PublishRequest{Events: events} }

func askDesk(id, text string) *v1.AskRequest {
	return &v1.AskRequest{Event: question(text, id)}
}

// rawStream speaks the protocol without the Go client.
type rawStream struct {
	v1.MultiplexService_MultiplexClient
	t *testing.T
}

func openRaw(ctx context.Context, t *testing.T, conn *grpc.ClientConn) rawStream {
	s := orPanic(v1.NewMultiplexServiceClient(conn).Multiplex(ctx))
	_ = s.Send(&v1.MultiplexRequest{})
	orPanic(s.Recv())
	return rawStream{s, t}
}

func callOf(id uint64, method v1.CallMethod, req proto.Message) *v1.Call {
	return &v1.Call{Id: id, Method: method, Request: orPanic(proto.Marshal(req))}
}

// expect sends calls in one message and checks the reasons of the next results by id; "" means success.
func (s rawStream) expect(reasons map[uint64]string, calls ...*v1.Call) {
	s.t.Helper()
	_ = s.Send(&v1.MultiplexRequest{Calls: calls}) // Recv returns the status
	for n := 0; n < len(reasons); {
		for _, r := range orPanic(s.Recv()).Results {
			n++
			if want, ok := reasons[r.Id]; !ok || failureOf(r.Status).reason != want {
				s.t.Errorf("call %d: %v, want %v", r.Id, r.Status, reasons)
			}
		}
	}
}

func (s rawStream) expectEnd(reason string) {
	s.t.Helper()
	res, err := s.Recv()
	if reason == "" && !errors.Is(err, io.EOF) || grpcFailure(err).reason != reason {
		s.t.Errorf("got %v, %v; want the end of the stream with %q", res, err, reason)
	}
}

func TestMultiplexedCallsAreIndependent(t *testing.T) {
	t.Parallel()
	n := start(t, withDesks)
	s := openRaw(t.Context(), t, n.conn)
	late := callOf(8, askCall, askDesk("late", "defer"))
	late.TimeoutNanos = int64(time.Millisecond)
	s.expect(map[uint64]string{
		2: "", 3: "UNKNOWN_KIND", 4: "MALFORMED_REQUEST", 5: "UNKNOWN_METHOD", 6: "REJECTED", 8: "DEADLINE_EXCEEDED",
	},
		callOf(1, askCall, askDesk("a", "defer")),
		callOf(2, publishCall, batchOf(charged("box/1", "b", 1))),
		callOf(3, publishCall, batchOf(charged("crate/1", "c", 1))),
		&v1.Call{Id: 4, Method: publishCall, Request: []byte{0xff}},
		&v1.Call{Id: 5, Method: 99},
		callOf(6, askCall, askDesk("d", "reject")),
		callOf(7, askCall, askDesk("e", "defer")),
		late)
	s.expect(map[uint64]string{7: "CANCELED"}, &v1.Call{Id: 7, Method: v1.CallMethod_CALL_METHOD_CANCEL})
	_ = s.CloseSend()
	testkit.Eventually(t, "the ask waits", func() bool { return n.asking() == 1 })
	n.reply("at last")
	if r := orPanic(s.Recv()).Results[0]; r.Id != 1 || r.Status != nil {
		t.Errorf("the deferred ask: %v", r)
	}
	s.expectEnd("")
}

func TestMultiplexLimits(t *testing.T) {
	t.Parallel()
	n := start(t, withDesks, func(o *gateway.Options) { o.Limits.Streams = 3 })
	ask := func(id uint64) *v1.Call { return &v1.Call{Id: id, Method: 99} }
	for _, calls := range [][]*v1.Call{
		slices.Repeat([]*v1.Call{{Method: v1.CallMethod_CALL_METHOD_CANCEL}}, 1001),
		{callOf(1, askCall, askDesk("", "defer")), ask(1)},
		{callOf(1, askCall, askDesk("", "defer")), callOf(2, askCall, askDesk("", "defer")),
			callOf(3, askCall, askDesk("", "defer")), ask(4)},
	} {
		s, started := openRaw(t.Context(), t, n.conn), (len(calls)-1)%1000
		s.expect(nil, calls...)
		testkit.Eventually(t, "the asks wait", func() bool { return n.asking() == started })
		n.reply("")
		for answered := 0; answered < started; {
			answered += len(orPanic(s.Recv()).Results)
		}
		s.expectEnd("MALFORMED_REQUEST")
	}
}

func TestMultiplexCutsSlowReader(t *testing.T) {
	t.Parallel()
	figures := prometheus.NewRegistry()
	n := start(t, withDesks, func(o *gateway.Options) { o.Limits.SendTimeout, o.Metrics = 100*time.Millisecond, figures })
	conn := orPanic(grpc.NewClient(n.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithStaticStreamWindowSize(64<<10)))
	defer conn.Close()
	s := openRaw(t.Context(), t, conn)
	// The requests must fit in the stream's 1 MiB window. The node stops reading at the cut, so more would block Send.
	for id := range uint64(48) {
		s.expect(nil, callOf(id, askCall, askDesk("", strings.Repeat("x", 16<<10))))
	}
	testkit.Eventually(t, "the stream is cut",
		func() bool { return figure(t, figures, "granary_gateway_streams_cut_total") == 1 })
	var err error
	for err == nil {
		_, err = s.Recv()
	}
	if grpcFailure(err).reason != "SLOW_READER" {
		t.Error(err)
	}
}

// Not parallel, because it counts the goroutines of the process.
func TestMultiplexBoundsIdleWorkers(t *testing.T) {
	const streams, limit = 3, 4
	n := start(t, withDesks, func(o *gateway.Options) { o.Limits.Streams = limit })
	for range streams {
		s := openRaw(t.Context(), t, n.conn)
		for id := range uint64(limit) {
			s.expect(nil, callOf(id, askCall, askDesk("", "defer")))
		}
	}
	testkit.Eventually(t, "the asks wait", func() bool { return n.asking() == streams*limit })
	n.reply("")
	stacks := make([]byte, 4<<20)
	testkit.Eventually(t, "the surplus workers end", func() bool {
		workers := strings.Count(string(stacks[:runtime.Stack(stacks, true)]), "(*multiplexer).work(")
		return workers > 0 && workers <= limit
	})
}

func TestMultiplexedCallsEndWithTheirStreamOrNode(t *testing.T) {
	t.Parallel()
	n := start(t, withDesks)
	ctx, cancel := context.WithCancel(t.Context())
	openRaw(ctx, t, n.conn).expect(nil, callOf(1, askCall, askDesk("a", "defer")))
	testkit.Eventually(t, "the ask waits", func() bool { return n.asking() == 1 })
	cancel()
	testkit.Eventually(t, "it is canceled", func() bool { return n.asking() == 0 })

	s := openRaw(t.Context(), t, n.conn)
	s.expect(nil, callOf(1, askCall, askDesk("b", "defer")))
	testkit.Eventually(t, "the ask waits", func() bool { return n.asking() == 1 })
	n.set(func(m *memory) { m.hold = true })
	s.expect(nil, callOf(2, publishCall, batchOf(charged("box/1", "", 1))))
	testkit.Eventually(t, "the event is held", func() bool { return n.waiting() == 1 })
	go n.halt(t, time.Minute)
	s.expect(map[uint64]string{1: "NODE_STOPPING"})
	n.release()
	s.expect(map[uint64]string{2: ""})
	s.expectEnd("NODE_STOPPING")
}

func TestMultiplexedCallsAreAdmittedOneByOne(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	key := s.createKey(&v1.CreateKeyRequest{Name: "k", Roles: []string{"publish:probe"}, RateLimit: 3})
	ctx := metadata.AppendToOutgoingContext(t.Context(), "authorization", "Bearer "+key)
	stream := openRaw(ctx, t, s.admin.withCertificate("").conn)
	allowed := func(id uint64) *v1.Call { return callOf(id, publishCall, batchOf(appends(1)...)) }
	stream.expect(map[uint64]string{1: "", 2: denied, 3: ""},
		allowed(1), callOf(2, publishCall, batchOf(charged("account/1", "", 1))), allowed(3))
	stream.expect(map[uint64]string{4: "RATE_LIMITED"}, allowed(4))
	s.advance(time.Second)
	stream.expect(map[uint64]string{5: ""}, allowed(5))
	s.revokeKey(key)
	stream.expect(map[uint64]string{6: "CREDENTIAL_REVOKED"}, allowed(6))
	s.expectSeq(3)
}

// callLog records how the latest call reached a gateway.
type callLog struct {
	multiplexed atomic.Bool
	ctx         atomic.Pointer[context.Context]
}

func (l *callLog) install(o *gateway.Options) {
	o.UnaryInterceptors = append(o.UnaryInterceptors,
		func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
			_, ownStream := grpc.ServerTransportStreamFromContext(ctx).(interface{ RecvCompress() string })
			l.multiplexed.Store(!ownStream)
			l.ctx.Store(&ctx)
			return h(ctx, req)
		})
}

// warmUp calls until the client uses a stream.
func (l *callLog) warmUp(t *testing.T, events v1.EventServiceClient) {
	t.Helper()
	testkit.Eventually(t, "a call is multiplexed", func() bool {
		_, _ = events.Publish(t.Context(), batchOf())
		return l.multiplexed.Load()
	})
}

func dialEvents(t *testing.T, addr string, options ...grpc.DialOption) v1.EventServiceClient {
	conn := orPanic(client.Dial(addr, options...))
	testkit.Cleanup(t, func() { _ = conn.Close() })
	return v1.NewEventServiceClient(conn)
}

func TestClientMultiplexes(t *testing.T) {
	t.Parallel()
	var log callLog
	n := start(t, withDesks, log.install, func(o *gateway.Options) { o.Limits.Streams = 16 })
	events := dialEvents(t, n.addr)

	t.Run("each caller gets its own result", func(t *testing.T) {
		log.warmUp(t, events)
		var callers sync.WaitGroup
		for c := range 40 { // more than a stream may carry
			callers.Go(func() {
				grain := fmt.Sprint("box/", c)
				for i := range 40 {
					res, err := events.Publish(t.Context(), batchOf(charged(grain, fmt.Sprint(i/2), 1)))
					if err != nil || res.Results[0].Seq != uint64(i/2+1) || res.Results[0].Duplicate != (i%2 == 1) {
						t.Errorf("%s, call %d: %v, %v", grain, i, res, err)
					}
					text := fmt.Sprint(c, i)
					asked, err := events.Ask(t.Context(), askDesk("", text))
					if err != nil || !proto.Equal(orPanic(asked.Reply.UnmarshalNew()), wrapperspb.String("to "+text)) {
						t.Errorf("ask %q: %v, %v", text, asked, err)
					}
					if _, err := events.Ask(t.Context(), askDesk("", "reject")); grpcFailure(err).reason != "REJECTED" {
						t.Errorf("rejected ask: %v", err)
					}
				}
			})
		}
		callers.Wait()
	})
	t.Run("cancellation", func(t *testing.T) {
		log.warmUp(t, events)
		ctx, cancel := context.WithCancel(t.Context())
		failed := make(chan error)
		go func() { _, err := events.Ask(ctx, askDesk("", "defer")); failed <- err }()
		testkit.Eventually(t, "the ask waits", func() bool { return n.asking() == 1 })
		orPanic(events.Ask(t.Context(), askDesk("", "meanwhile")))
		cancel()
		if err := <-failed; status.Code(err) != codes.Canceled {
			t.Error(err)
		}
		orPanic(events.Ask(t.Context(), askDesk("", "afterwards")))
		testkit.Eventually(t, "it is canceled", func() bool { return n.asking() == 0 })
	})
	t.Run("deadline and trace context", func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		ctx = metadata.AppendToOutgoingContext(ctx, "traceparent", "p", "tracestate", "s")
		testkit.Eventually(t, "a call is multiplexed", func() bool {
			orPanic(events.Ask(ctx, askDesk("", "traced")))
			return log.multiplexed.Load()
		})
		seen := *log.ctx.Load()
		md, _ := metadata.FromIncomingContext(seen)
		deadline, _ := seen.Deadline()
		if fmt.Sprint(md["traceparent"], md["tracestate"], time.Until(deadline).Round(time.Hour)) != "[p] [s] 1h0m0s" {
			t.Errorf("metadata %v, deadline %v", md, deadline)
		}
	})
	t.Run("calls that need their own stream", func(t *testing.T) {
		log.warmUp(t, events)
		_, _ = events.Publish(metadata.AppendToOutgoingContext(t.Context(), "route", "a"), batchOf())
		withMetadata := log.multiplexed.Load()
		_, _ = events.Publish(t.Context(), batchOf(), grpc.WaitForReady(true))
		withOption := log.multiplexed.Load()
		_, _ = events.Publish(t.Context(), batchOf(appends(1000)...))
		if withMetadata || withOption || log.multiplexed.Load() {
			t.Errorf("multiplexed: metadata %v, option %v, large %v", withMetadata, withOption, log.multiplexed.Load())
		}
	})
	t.Run("only events with ids are retried", func(t *testing.T) {
		for id, want := range map[string]codes.Code{"r": codes.OK, "": codes.ResourceExhausted} {
			log.warmUp(t, events)
			n.set(func(m *memory) { m.err = func(uint64) error { m.err = nil; return routing.ErrOverloaded } })
			if _, err := events.Publish(t.Context(), batchOf(charged("box/r", id, 1))); status.Code(err) != want {
				t.Errorf("id %q: %v", id, err)
			}
		}
	})
	t.Run("dial options", func(t *testing.T) {
		log.warmUp(t, dialEvents(t, n.addr, grpc.WithUserAgent("a"), client.Multiplex(true)))
		for _, option := range []grpc.DialOption{grpc.WithUserAgent("a"), client.Multiplex(false)} {
			events := dialEvents(t, n.addr, option)
			for range 100 {
				if _, _ = events.Publish(t.Context(), batchOf()); log.multiplexed.Load() {
					t.Fatalf("multiplexed with %T", option)
				}
			}
		}
	})
	t.Run("a lost node fails the calls in flight", func(t *testing.T) {
		log.warmUp(t, events)
		n.set(func(m *memory) { m.hold = true })
		failed := make(chan error)
		go func() { _, err := events.Publish(t.Context(), batchOf(charged("box/1", "", 1))); failed <- err }()
		testkit.Eventually(t, "the event is held", func() bool { return n.waiting() == 1 })
		n.halt(t, 0)
		if err := <-failed; status.Code(err) != codes.Unavailable {
			t.Error(err)
		}
	})
}

func TestClientFallsBackWithoutAStream(t *testing.T) {
	t.Parallel()
	var opened atomic.Int32
	n := start(t, func(o *gateway.Options) {
		o.StreamInterceptors = append(o.StreamInterceptors,
			func(any, grpc.ServerStream, *grpc.StreamServerInfo, grpc.StreamHandler) error {
				opened.Add(1)
				return status.Error(codes.Unimplemented, "unknown method")
			})
	})
	events := dialEvents(t, n.addr)
	for seq := uint64(1); seq < 100 || opened.Load() == 0; seq++ {
		if res := orPanic(events.Publish(t.Context(), batchOf(charged("box/1", "", 1)))); res.Results[0].Seq != seq {
			t.Fatalf("call %d: %v", seq, res)
		}
	}
	if opened.Load() > 3 {
		t.Errorf("the client opened %d streams", opened.Load())
	}
}

func TestMultiplexingClientFollowsItsTokenFile(t *testing.T) {
	t.Parallel()
	var log callLog
	s, file := startSecured(t), filepath.Join(t.TempDir(), "token")
	use := func(role string) { orPanic(0, os.WriteFile(file, []byte(s.key("k", role)), 0o600)) }
	use("publish:user")
	credentials := client.Credentials{CertsDir: s.dir, TokenFile: file}
	events := dialEvents(t, s.serve(log.install).addr, orPanic(credentials.DialOptions())...)
	log.warmUp(t, events)
	use("publish:probe")
	testkit.Eventually(t, "the stream has the new token", func() bool {
		_, err := events.Publish(t.Context(), batchOf(appends(1)...))
		return err == nil && log.multiplexed.Load()
	})
}

func TestBusyStreamTakesCallsUntilTheNextIsOpen(t *testing.T) {
	t.Parallel()
	var log callLog
	n := start(t, withDesks, log.install)
	opening := make(chan struct{})
	holdOpen := func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string,
		open grpc.Streamer, options ...grpc.CallOption,
	) (grpc.ClientStream, error) {
		for range 2 { // before and after the test's call
			select {
			case opening <- struct{}{}:
			case <-t.Context().Done():
			}
		}
		return open(ctx, desc, conn, method, options...)
	}
	events := dialEvents(t, n.addr, grpc.WithChainStreamInterceptor(holdOpen), client.Multiplex(true))
	testkit.Eventually(t, "a call is multiplexed while a stream opens", func() bool {
		select {
		case <-opening:
			defer func() { <-opening }()
			_, _ = events.Publish(t.Context(), batchOf())
			return log.multiplexed.Load()
		case <-time.After(20 * time.Millisecond):
			go func() { _, _ = events.Ask(t.Context(), askDesk("", "defer")) }()
			return false
		}
	})
}
