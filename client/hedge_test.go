package client

import (
	"context"
	"io"
	"math"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// pauseTimeout is shorter than the keepalive, which would also end the wait for a paused node.
const pauseTimeout = 8 * time.Second

// pausableNode is a node whose connections stay open and silent while it is paused, as after SIGSTOP.
type pausableNode struct {
	net.Listener
	seq     uint64       // identifies the node in its responses
	leader  string       // of every shard
	before  func() error // runs before each response
	calls   atomic.Int64
	streams atomic.Int64 // calls that came over a multiplexed stream
	running sync.RWMutex
	resume  func()
}

func (n *pausableNode) pause() {
	n.running.Lock()
	n.resume = sync.OnceFunc(n.running.Unlock)
}

func (n *pausableNode) Accept() (net.Conn, error) {
	conn, err := n.Listener.Accept()
	return pausableConn{conn, n}, err
}

type pausableConn struct {
	net.Conn
	node *pausableNode
}

func (c pausableConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.node.running.RLock()
	defer c.node.running.RUnlock()
	return n, err
}

func (n *pausableNode) response() *granaryv1.PublishResponse {
	return &granaryv1.PublishResponse{Results: []*granaryv1.Result{{Seq: n.seq}}}
}

func (n *pausableNode) handle(_ any, s grpc.ServerStream) error {
	switch method, _ := grpc.MethodFromServerStream(s); method {
	case "/grpc.health.v1.Health/Check", granaryv1.ClusterService_ListNodes_FullMethodName:
		return s.SendMsg(&granaryv1.ListNodesResponse{})
	case granaryv1.ClusterService_Table_FullMethodName:
		shard := &granaryv1.TableShard{LastHash: math.MaxUint64, LeaderAddress: n.leader}
		return s.SendMsg(&granaryv1.TableResponse{Shards: []*granaryv1.TableShard{shard}})
	case granaryv1.MultiplexService_Multiplex_FullMethodName:
		return n.multiplex(s)
	}
	n.calls.Add(1)
	if err := n.before(); err != nil {
		return err
	}
	return s.SendMsg(n.response())
}

func (n *pausableNode) multiplex(s grpc.ServerStream) error {
	response, _ := proto.Marshal(n.response())
	for req := new(granaryv1.MultiplexRequest); s.RecvMsg(req) == nil; {
		res := &granaryv1.MultiplexResponse{MaxCalls: 1000}
		for _, call := range req.GetCalls() {
			n.streams.Add(1)
			res.Results = append(res.Results, &granaryv1.CallResult{Id: call.GetId(), Response: response})
		}
		if err := s.SendMsg(res); err != nil {
			return err
		}
	}
	return nil
}

// startPausable starts two nodes. The second one leads all shards.
func startPausable(t *testing.T) []*pausableNode {
	t.Helper()
	var nodes []*pausableNode
	for seq := range uint64(2) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, &pausableNode{Listener: l, seq: seq, before: func() error { return nil }, resume: func() {}})
	}
	for _, n := range nodes {
		n.leader = nodes[1].Addr().String()
		s := grpc.NewServer(grpc.UnknownServiceHandler(n.handle))
		go func() { _ = s.Serve(n) }()
		t.Cleanup(func() {
			n.resume()
			s.Stop()
		})
	}
	return nodes
}

// dialPausable returns a connection, the node that it uses and the other one.
func dialPausable(t *testing.T) (conn *grpc.ClientConn, used, other *pausableNode) {
	t.Helper()
	nodes := startPausable(t)
	conn, err := Dial(nodes[0].Addr().String() + "," + nodes[1].Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	closeAtEnd(t, conn)
	seq := publishVia(t, conn)
	nodes[seq].calls.Store(0)
	return conn, nodes[seq], nodes[1-seq]
}

func closeAtEnd(t *testing.T, c io.Closer) { t.Cleanup(func() { _ = c.Close() }) }

// publishVia publishes an event with an id, and returns the number of the node that answered.
func publishVia(t *testing.T, conn grpc.ClientConnInterface) uint64 {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), pauseTimeout)
	defer cancel()
	res, err := granaryv1.NewEventServiceClient(conn).Publish(ctx,
		&granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "a/1", Id: "1"}}})
	if err != nil {
		t.Error(err)
		return 0
	}
	return res.GetResults()[0].GetSeq()
}

func TestCallsLeaveAPausedNode(t *testing.T) {
	t.Parallel()
	conn, paused, other := dialPausable(t)
	for paused.streams.Load() == 0 && !t.Failed() {
		publishVia(t, conn)
	}
	paused.pause()
	var calls sync.WaitGroup
	for range 50 {
		calls.Go(func() {
			if publishVia(t, conn) != other.seq {
				t.Error("the other node did not answer")
			}
		})
	}
	calls.Wait()
	// An event without an id is sent once, so it succeeds only if it avoids the paused node.
	ctx, cancel := context.WithTimeout(t.Context(), pauseTimeout)
	defer cancel()
	req := &granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "a/1"}}}
	if _, err := granaryv1.NewEventServiceClient(conn).Publish(ctx, req); err != nil {
		t.Error(err)
	}
}

func TestCallsLeaveAPausedLeader(t *testing.T) {
	t.Parallel()
	nodes := startPausable(t)
	cluster, err := DialCluster([]string{nodes[0].Addr().String()})
	if err != nil {
		t.Fatal(err)
	}
	closeAtEnd(t, cluster)
	awaitLeader := func() {
		for publishVia(t, cluster) != 1 && !t.Failed() {
			time.Sleep(time.Millisecond)
		}
	}
	awaitLeader()
	nodes[1].pause()
	publishVia(t, cluster)
	if cluster.linkTo("a/1") != nil {
		t.Error("later calls go to the paused leader")
	}
	nodes[1].resume()
	awaitLeader()
}

func TestFirstAttemptOutlivesAFailedHedge(t *testing.T) {
	t.Parallel()
	conn, slow, other := dialPausable(t)
	slow.pause()
	other.before = func() error {
		if other.calls.Load() == 2 {
			slow.resume()
		}
		return status.Error(codes.Unavailable, "no leader")
	}
	if publishVia(t, conn) != slow.seq || other.calls.Load() == 0 {
		t.Errorf("want the response of the first node after a hedge; the other got %d calls", other.calls.Load())
	}
}

func TestErrorOfAHedgeNeitherEndsTheCallNorMovesLaterOnes(t *testing.T) {
	t.Parallel()
	conn, slow, other := dialPausable(t)
	slow.pause()
	other.before = func() error {
		time.AfterFunc(300*time.Millisecond, slow.resume)
		return status.Error(codes.Unauthenticated, "unknown token")
	}
	for range 2 {
		if publishVia(t, conn) != slow.seq {
			t.Error("the first node did not answer")
		}
	}
	if n := other.calls.Load(); n != 1 {
		t.Errorf("the other node got %d calls, want only the hedge", n)
	}
}

func TestErrorOfAHedgeCountsIfTheFirstAttemptTimesOut(t *testing.T) {
	t.Parallel()
	conn, paused, other := dialPausable(t)
	paused.pause()
	other.before = func() error { return status.Error(codes.NotFound, "unknown kind") }
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
	defer cancel()
	_, err := granaryv1.NewGrainServiceClient(conn).Get(ctx, &granaryv1.GetRequest{Grain: "a/1"})
	if status.Code(err) != codes.NotFound {
		t.Errorf("got %v, want the error of the hedge", err)
	}
}

// leftWatchdog returns a watchdog that hedges a call of generation 0 without a probe, once leave is called.
func leftWatchdog() (w *watchdog, leave func()) {
	w = &watchdog{generation: new(atomic.Int64)}
	return w, func() { w.generation.Add(1) }
}

func TestRefusedEventOfAHedgeDoesNotEndTheCall(t *testing.T) {
	t.Parallel()
	w, leave := leftWatchdog()
	hedged := make(chan struct{})
	first := func(ctx context.Context, _ any) error {
		leave()
		<-hedged
		retry.Sleep(ctx, 100*time.Millisecond)
		return status.FromContextError(ctx.Err()).Err()
	}
	second := func(_ context.Context, reply any) error {
		refused := &granaryv1.Result{Status: status.New(codes.NotFound, "unknown kind").Proto()}
		reply.(*granaryv1.PublishResponse).Results = []*granaryv1.Result{refused}
		close(hedged)
		return nil
	}
	reply := &granaryv1.PublishResponse{}
	err := w.hedge(t.Context(), reply, first, second)
	if err != nil || len(reply.GetResults()) != 0 {
		t.Errorf("got %v, %v; want the empty response of the first attempt", reply, err)
	}
}

// guardedReply reports a use while an attempt decodes into it.
type guardedReply struct {
	granaryv1.PublishResponse
	decoding, raced atomic.Bool
}

func (r *guardedReply) ProtoReflect() protoreflect.Message {
	if r.decoding.Load() {
		r.raced.Store(true)
	}
	return r.PublishResponse.ProtoReflect()
}

func TestHedgeDoesNotTouchTheReplyOfTheFirstAttempt(t *testing.T) {
	t.Parallel()
	w, leave := leftWatchdog()
	reply := &guardedReply{}
	first := func(ctx context.Context, _ any) error {
		reply.decoding.Store(true)
		defer reply.decoding.Store(false)
		leave()
		<-ctx.Done()
		return status.FromContextError(ctx.Err()).Err()
	}
	err := w.hedge(t.Context(), reply, first, func(context.Context, any) error { return nil })
	if err != nil || reply.raced.Load() {
		t.Errorf("error: %v; used while decoding: %t", err, reply.raced.Load())
	}
}

func TestWatchdogStaysWithANodeThatAnswersAfterTheProbeStarted(t *testing.T) {
	t.Parallel()
	conn, node, _ := dialPausable(t)
	node.pause() // the probe gets no answer
	left := make(chan struct{})
	w := &watchdog{conn: conn, generation: new(atomic.Int64)}
	w.leave = func(int64, <-chan struct{}) func() {
		close(left)
		return nil
	}
	answerAfterProbe := func(context.Context, any) error {
		for probing := false; !probing; time.Sleep(time.Millisecond) {
			w.mu.Lock()
			probing = w.probe != nil
			w.mu.Unlock()
		}
		return nil
	}
	if err := w.hedge(t.Context(), nil, answerAfterProbe, nil); err != nil {
		t.Fatal(err)
	}
	select {
	case <-left:
		t.Error("the watchdog left the node")
	case <-time.After(maxHedgeDelay):
	}
}

func TestWatchdogReturnsOnceAndOnlyForACallThatTheSilentNodeHad(t *testing.T) {
	w, leave := leftWatchdog()
	probedAt, returns := time.Now(), 0
	w.left = departure{0, probedAt, func() { returns++ }}
	leave()
	for _, c := range []struct {
		started time.Duration
		want    int
	}{{time.Second, 0}, {-time.Second, 1}, {-time.Second, 1}} {
		w.recordAnswer(0, probedAt.Add(c.started))
		if returns != c.want {
			t.Errorf("%d returns after a call that started at %v, want %d", returns, c.started, c.want)
		}
	}
}

func TestSlowCallOfAResponsiveNodeIsNotHedged(t *testing.T) {
	t.Parallel()
	conn, slow, other := dialPausable(t)
	slow.before = func() error {
		time.Sleep(2 * time.Second)
		return nil
	}
	publishVia(t, conn)
	if n := other.calls.Load(); n != 0 {
		t.Errorf("the other node got %d calls", n)
	}
}

func TestUnsafeAndLongCallsAreNotHedged(t *testing.T) {
	t.Parallel()
	conn, paused, other := dialPausable(t)
	paused.pause()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	var calls sync.WaitGroup
	for method, req := range map[string]proto.Message{
		appv1.AppService_SendEvents_FullMethodName:          &appv1.SendEventsRequest{},
		appv1.AppService_EditList_FullMethodName:            &appv1.EditListRequest{},
		messagingv1.SubscriptionService_Pull_FullMethodName: &messagingv1.PullRequest{},
		sqlv1.SQLService_Query_FullMethodName:               &sqlv1.QueryRequest{},
	} {
		calls.Go(func() {
			err := conn.Invoke(ctx, method, req, &granaryv1.PublishResponse{})
			if status.Code(err) != codes.DeadlineExceeded {
				t.Errorf("%s: %v", method, err)
			}
		})
	}
	calls.Wait()
	if publishVia(t, conn) != other.seq || other.calls.Load() != 1 {
		t.Errorf("the other node got %d calls, want only the later one", other.calls.Load())
	}
}

func TestWatchdogRarelyLeavesNodesUnderOverload(t *testing.T) {
	var w watchdog
	start, moves := time.Now(), 0
	for elapsed := time.Duration(0); elapsed < time.Minute; elapsed += 100 * time.Millisecond {
		if w.spend(start.Add(elapsed)) {
			moves++
		}
	}
	if moves != 8 {
		t.Errorf("%d moves in a minute, want 3 at once and then one every 10 s", moves)
	}
}
