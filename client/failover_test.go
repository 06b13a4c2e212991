package client

import (
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/client/appstream"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// cannedNode answers every method alike: UNAVAILABLE with the reason if there is one, or else the reply.
type cannedNode struct {
	reason   string
	reply    proto.Message
	notReady bool
	calls    atomic.Int64
}

func (n *cannedNode) handle(_ any, s grpc.ServerStream) error {
	n.calls.Add(1)
	method, _ := grpc.MethodFromServerStream(s)
	switch {
	case method == granaryv1.EventService_PublishStream_FullMethodName:
		return n.publishStream(s)
	case method == appv1.AppService_StreamEvents_FullMethodName:
		return n.streamEvents(s)
	case n.reason != "":
		st, _ := status.New(codes.Unavailable, "canned").WithDetails(&errdetails.ErrorInfo{Reason: n.reason})
		return st.Err()
	case n.reply != nil:
		return s.SendMsg(n.reply)
	}
	return s.SendMsg(&granaryv1.GetResponse{})
}

// publishStream keeps the stream open and fails the event of each batch, as a node without a quorum does.
func (n *cannedNode) publishStream(s grpc.ServerStream) error {
	for req := new(granaryv1.PublishStreamRequest); s.RecvMsg(req) == nil; {
		result := &granaryv1.BatchResult{Batch: req.GetBatch(), Events: 1}
		if n.notReady {
			failed := &granaryv1.Result{Status: status.New(codes.Unavailable, "no leader").Proto()}
			result.Exceptions = []*granaryv1.BatchException{{Result: failed}}
		}
		if err := s.SendMsg(&granaryv1.PublishStreamResponse{Batches: []*granaryv1.BatchResult{result}}); err != nil {
			return err
		}
	}
	return nil
}

// streamEvents answers every request, also if the node is not ready, as a slow node does.
func (n *cannedNode) streamEvents(s grpc.ServerStream) error {
	for req := new(appv1.StreamEventsRequest); s.RecvMsg(req) == nil; {
		result := &appv1.SendEventsResponse{Warnings: []string{req.GetBatch().GetBatchId()}}
		if err := s.SendMsg(&appv1.StreamEventsResponse{Result: result}); err != nil {
			return err
		}
	}
	return nil
}

func dialCanned(t *testing.T, nodes ...*cannedNode) *grpc.ClientConn {
	t.Helper()
	var targets []string
	for _, n := range nodes {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		s, h := grpc.NewServer(grpc.UnknownServiceHandler(n.handle)), health.NewServer()
		healthpb.RegisterHealthServer(s, h)
		if n.notReady {
			h.Shutdown()
		}
		go func() { _ = s.Serve(l) }()
		t.Cleanup(s.Stop)
		targets = append(targets, l.Addr().String())
	}
	conn, err := Dial(strings.Join(targets, ","), grpc.WithDisableRetry())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestFailoverOfCalls(t *testing.T) {
	for _, c := range []struct {
		name, reason, id string
		notReady, served bool
	}{
		{"starting", reasonStarting, "", true, true},
		{"no quorum", "SHARD_UNAVAILABLE", "1", true, true},
		{"no quorum, not idempotent", "SHARD_UNAVAILABLE", "", true, false},
		{"one shard is down", "SHARD_UNAVAILABLE", "1", false, false},
	} {
		bad, good := &cannedNode{reason: c.reason, notReady: c.notReady}, &cannedNode{}
		_, err := granaryv1.NewEventServiceClient(dialCanned(t, bad, bad, good)).Publish(t.Context(),
			&granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "a/1", Id: c.id}}})
		if bad.calls.Load() == 0 {
			continue // on a slow machine the last address can win the race to connect
		}
		if (err == nil) != c.served || (good.calls.Load() == 1) != c.served {
			t.Errorf("%s: %v, with %d calls to the ready node", c.name, err, good.calls.Load())
		}
	}
}

func TestFailoverOfAppCalls(t *testing.T) {
	const send = appv1.AppService_SendEvents_FullMethodName
	for _, c := range []struct {
		method string
		req    proto.Message
		served bool
	}{
		{appv1.AppService_GetFeatures_FullMethodName, &appv1.GetFeaturesRequest{Keys: []string{"a"}}, true},
		{send, &appv1.SendEventsRequest{BatchId: "1"}, true},
		{send, &appv1.SendEventsRequest{FallbackIds: []string{"1"}}, true},
		{send, &appv1.SendEventsRequest{FallbackIds: []string{"1", ""}}, false},
		{send, &appv1.SendEventsRequest{}, false},
		{appv1.AppService_Rank_FullMethodName, &appv1.RankRequest{RequestId: "1"}, true},
		{appv1.AppService_Rank_FullMethodName, &appv1.RankRequest{}, false},
		{appv1.ActorService_CallActor_FullMethodName, &appv1.CallActorRequest{RequestId: "1"}, true},
		{appv1.ActorService_CallActor_FullMethodName, &appv1.CallActorRequest{}, false},
	} {
		bad := &cannedNode{reason: "SHARD_UNAVAILABLE", notReady: true}
		err := dialCanned(t, bad, bad, &cannedNode{}).Invoke(t.Context(), c.method, c.req, &appv1.SendEventsResponse{})
		if bad.calls.Load() > 0 && (err == nil) != c.served { // the last address can win the race to connect
			t.Errorf("%s %v: %v", c.method, c.req, err)
		}
	}
}

func TestFailoverOfStreams(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	conn := dialCanned(t, &cannedNode{reason: "NO_LEADER", notReady: true}, &cannedNode{})
	for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
		if s, err := granaryv1.NewStreamServiceClient(conn).Subscribe(ctx, &granaryv1.SubscribeRequest{}); err == nil {
			if _, err := s.Recv(); err == nil {
				return
			}
		}
	}
	t.Error("streams stay on the node that is not ready")
}

func TestFailoverOfProducers(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	p, err := NewProducer(dialCanned(t, &cannedNode{notReady: true}, &cannedNode{}), ProducerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	err = p.Publish(ctx, &granaryv1.Event{Grain: "a/1"}, func(r Result) {
		if r.Err != nil {
			t.Error(r.Err)
		}
	})
	if err := errors.Join(err, p.Flush(ctx)); err != nil {
		t.Error(err)
	}
}

func TestFailoverOfAnAppStream(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	ready := &cannedNode{}
	conn := dialCanned(t, &cannedNode{notReady: true}, ready)
	stream := &appstream.Client{Service: appv1.NewAppServiceClient(conn), RetryFor: time.Minute}
	defer stream.Close()
	stream.Send(&appv1.SendEventsRequest{BatchId: "0"})
	for i := 0; ready.calls.Load() == 0; i++ {
		stream.Send(&appv1.SendEventsRequest{BatchId: strconv.Itoa(i + 1)})
		res, err := stream.Receive(ctx)
		if err != nil || res.GetWarnings()[0] != strconv.Itoa(i) {
			t.Fatalf("request %d got %v, %v", i, res, err)
		}
	}
}

func TestCallsGetThroughWhenNoNodeIsReady(t *testing.T) {
	conn := dialCanned(t, &cannedNode{notReady: true}, &cannedNode{notReady: true})
	for range 100 {
		_, err := granaryv1.NewClusterServiceClient(conn).Status(t.Context(), &granaryv1.StatusRequest{})
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestGetOfALargeState(t *testing.T) {
	const size = 65 << 20
	conn := dialCanned(t, &cannedNode{reply: &granaryv1.GetResponse{State: &anypb.Any{Value: make([]byte, size)}}})
	got, err := granaryv1.NewGrainServiceClient(conn).Get(t.Context(), &granaryv1.GetRequest{})
	if n := len(got.GetState().GetValue()); err != nil || n != size {
		t.Errorf("%d bytes, %v", n, err)
	}
}
