package gateway_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// TestSlowReaderIsCut: who sends and does not read is cut, and finds out why when it reads at last. Who does so again and
// again loses the connection. The rest of the node goes on.
func TestSlowReaderIsCut(t *testing.T) {
	figures := prometheus.NewRegistry()
	n := start(t, func(o *gateway.Options) { o.Limits.SendTimeout, o.Metrics = 100*time.Millisecond, figures })
	// A client with a window of its own so small that unread answers reach the server.
	conn, err := grpc.NewClient(n.addr, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithStaticStreamWindowSize(64<<10), grpc.WithStaticConnWindowSize(1<<20))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	bad := make([]*granaryv1.Event, 1000) // answers much larger than questions
	for i := range bad {
		bad[i] = &granaryv1.Event{}
	}
	senders := make(chan struct{}, 8)
	flood := func() granaryv1.EventService_PublishStreamClient {
		s, err := granaryv1.NewEventServiceClient(conn).PublishStream(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for sent := uint64(1); s.Send(&granaryv1.PublishStreamRequest{Batch: sent, Events: bad}) == nil; sent++ {
			}
			senders <- struct{}{}
		}()
		return s
	}
	s := flood()
	testkit.Eventually(t, "the stream is cut",
		func() bool { return figure(t, figures, "granary_gateway_streams_cut_total") == 1 })
	answered := 0
	for {
		res, err := s.Recv()
		if err != nil {
			if f := grpcFailure(err); f.code != codes.ResourceExhausted || f.reason != "SLOW_READER" || f.retry == 0 {
				t.Errorf("%v: %+v", err, f)
			}
			break
		}
		answered += len(res.Batches)
	}
	if answered > 20 {
		t.Errorf("%d batches were answered to one who did not read", answered)
	}
	for range 7 {
		flood()
	}
	testkit.Eventually(t, "the connection is cut", func() bool { return figure(t, figures, "granary_gateway_connections_cut_total") == 1 })
	for range 8 {
		<-senders
	}
	n.publish(t, charged("box/1", "", 1))
}

// figure is the value of a counter or gauge without labels.
func figure(t testing.TB, r *prometheus.Registry, name string) float64 {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		if f.GetName() == name {
			m := f.GetMetric()[0]
			return m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	t.Fatalf("there is no %s", name)
	return 0
}

// TestVanishedClientIsCut: a client that is there no more, without having closed anything, is noticed by its silence.
func TestVanishedClientIsCut(t *testing.T) {
	n := start(t, func(o *gateway.Options) {
		o.Limits.PingAfter, o.Limits.PingTimeout = time.Second, 50*time.Millisecond // a second is the least that gRPC takes
	})
	proxy := newHole(t, n.addr)
	conn, err := grpc.NewClient(proxy.addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	s, err := granaryv1.NewEventServiceClient(conn).PublishStream(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Send(&granaryv1.PublishStreamRequest{Batch: 1, Events: []*granaryv1.Event{charged("box/1", "", 1)}}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Recv(); err != nil {
		t.Fatal(err)
	}
	proxy.swallow()
	select {
	case <-proxy.cut:
	case <-time.After(time.Minute):
		t.Error("the server holds on to a client that is gone")
	}
}

// hole is a proxy that can let bytes vanish while both ends stay open.
type hole struct {
	addr   string
	client net.Conn
	server net.Conn
	gone   chan struct{}
	cut    chan struct{} // closed when the server closes its end
}

func newHole(t *testing.T, to string) *hole {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h := &hole{addr: l.Addr().String(), gone: make(chan struct{}), cut: make(chan struct{})}
	done := make(chan struct{}, 2)
	ready := make(chan struct{})
	go func() {
		h.client, _ = l.Accept()
		h.server, _ = net.Dial("tcp", to)
		close(ready)
		go func() { h.pump(h.server, h.client); done <- struct{}{} }()
		h.pump(h.client, h.server)
		close(h.cut)
		done <- struct{}{}
	}()
	testkit.Cleanup(t, func() {
		_ = l.Close()
		<-ready
		_ = h.client.Close()
		_ = h.server.Close()
		<-done
		<-done
	})
	return h
}

func (h *hole) swallow() { close(h.gone) }

func (h *hole) pump(to, from net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		select {
		case <-h.gone:
		default:
			_, _ = to.Write(buf[:n])
		}
	}
}

func TestStopEndsStreams(t *testing.T) {
	n := start(t)
	n.set(func(m *memory) { m.hold = true })
	w, idle := n.stream(t), n.stream(t)
	idle.open("idle", 1)
	for i := range uint64(5) {
		w.batch(i+1, 0, charged("box/1", "", 1))
	}
	testkit.Eventually(t, "all are on their way", func() bool { return n.waiting() == 5 })
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		n.halt(t, 10*time.Second)
	}()
	if f := idle.end(); f.code != codes.Unavailable || f.reason != "NODE_STOPPING" || f.retry == 0 {
		t.Errorf("idle stream: %+v", f)
	}
	_, err := n.events.Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{charged("box/1", "", 1)}})
	if f := grpcFailure(err); f.code != codes.Unavailable || f.reason != "NODE_STOPPING" || f.retry == 0 {
		t.Errorf("new event: %+v", f)
	}
	if f := n.post(t, publishPath, publishBody(charged("box/1", "", 1)), nil); f.code != codes.Unavailable || f.reason != "NODE_STOPPING" {
		t.Errorf("new event by JSON: %+v", f)
	}
	late := n.stream(t)
	if f := late.end(); f.reason != "NODE_STOPPING" {
		t.Errorf("new stream: %+v", f)
	}
	select {
	case <-stopped:
		t.Fatal("stopped with events on their way")
	case <-time.After(10 * time.Millisecond):
	}
	n.release()
	if f := w.end(); f.code != codes.Unavailable || f.reason != "NODE_STOPPING" || f.retry == 0 {
		t.Errorf("%+v", f)
	}
	if w.floor != 5 {
		t.Errorf("floor %d: events on their way were not answered", w.floor)
	}
	<-stopped
}

func TestStopDoesNotWaitForEver(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.set(func(m *memory) { m.hold = true })
	w := n.stream(t)
	w.batch(1, 0, charged("box/1", "", 1))
	testkit.Eventually(t, "it is on its way", func() bool { return n.waiting() == 1 })
	began := time.Now()
	n.halt(t, 50*time.Millisecond)
	if took := time.Since(began); took > 30*time.Second {
		t.Errorf("stopping took %v", took)
	}
	if f := w.end(); f.code != codes.Unavailable {
		t.Errorf("%+v", f)
	}
}

// TestNothingIsLeftOfStreams: however a stream ends, it leaves no goroutine, no place among the streams, and nothing of
// the budget that all share.
func TestNothingIsLeftOfStreams(t *testing.T) {
	t.Parallel()
	figures := prometheus.NewRegistry()
	n := start(t, func(o *gateway.Options) {
		o.Limits.InFlight, o.Limits.Window, o.Metrics = 16<<20, 4, figures
	})
	large := func(i int) *granaryv1.Event {
		return event("box/1", "Charged", fmt.Sprint(i), &accountv1.Charged{TransactionId: strings.Repeat("x", 3<<20)})
	}
	// More than the budget over the life of one stream.
	w := n.stream(t)
	for i := range 8 {
		w.batch(uint64(i+1), 0, large(i))
	}
	w.until(8)
	if err := w.CloseSend(); err != nil {
		t.Fatal(err)
	}
	if f := w.end(); f.code != codes.OK {
		t.Errorf("%+v", f)
	}
	// More than the budget in streams that end without an answer, refused or canceled with a full window.
	for i := range 8 {
		n.set(func(m *memory) {
			m.refuse = func(_ uint64, b *actors.Batch) { b.Refused, b.Why = actors.Unavailable, "no leader" }
		})
		w := n.stream(t)
		w.open(fmt.Sprint(i), 1)
		w.batch(1, 1, large(i))
		if f := w.end(); f.reason != "SHARD_UNAVAILABLE" {
			t.Errorf("%+v", f)
		}
		n.set(func(m *memory) { m.refuse, m.hold = nil, true })
		ctx, cancel := context.WithCancel(t.Context())
		s, err := n.events.PublishStream(ctx)
		if err != nil {
			t.Fatal(err)
		}
		for j := range uint64(4) {
			e := charged("box/1", "", 1)
			if j == 0 {
				e = large(i)
			}
			if err := s.Send(&granaryv1.PublishStreamRequest{Batch: j + 1, Events: []*granaryv1.Event{e}}); err != nil {
				t.Fatal(err)
			}
		}
		testkit.Eventually(t, "the window is full", func() bool { return n.waiting() == 4 })
		cancel()
		testkit.Eventually(t, "the stream is gone", func() bool { return figure(t, figures, "granary_gateway_streams") == 0 })
		n.release()
	}
	n.publish(t, large(100))
}
