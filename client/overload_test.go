package client

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func refusalFor(code codes.Code, delay time.Duration) error {
	st, _ := status.New(code, "refused").WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(delay)})
	return st.Err()
}

func keyOverloaded(kind, name string) error {
	st, _ := status.New(codes.ResourceExhausted, "refused").WithDetails(
		&errdetails.ErrorInfo{Reason: "KEY_OVERLOADED", Metadata: map[string]string{kind: name}})
	return st.Err()
}

// refusingCluster has two nodes, which refuse every call, also on a Multiplex stream. The second one leads all shards.
type refusingCluster struct {
	refusal            error
	targets            []string
	calls, multiplexed atomic.Int64
}

func startRefusing(t *testing.T, refusal error) *refusingCluster {
	c := &refusingCluster{refusal: refusal}
	for range 2 {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		c.targets = append(c.targets, l.Addr().String())
		s := grpc.NewServer(grpc.UnknownServiceHandler(c.handle))
		defer func() { go s.Serve(l) }() //nolint:errcheck // it ends with the test
		t.Cleanup(s.Stop)
	}
	return c
}

func (c *refusingCluster) handle(_ any, s grpc.ServerStream) error {
	switch method, _ := grpc.MethodFromServerStream(s); method {
	case granaryv1.MultiplexService_Multiplex_FullMethodName:
		return c.multiplex(s)
	case granaryv1.ClusterService_ListNodes_FullMethodName:
		return s.SendMsg(&granaryv1.ListNodesResponse{})
	case granaryv1.ClusterService_Table_FullMethodName:
		shard := &granaryv1.TableShard{LastHash: 1<<64 - 1, LeaderAddress: c.targets[1]}
		return s.SendMsg(&granaryv1.TableResponse{Shards: []*granaryv1.TableShard{shard}})
	case "/grpc.health.v1.Health/Check":
		return status.Error(codes.Unimplemented, "")
	}
	c.calls.Add(1)
	_ = s.RecvMsg(new(emptypb.Empty)) // so that the refusal does not overtake the request
	return c.refusal
}

func (c *refusingCluster) multiplex(s grpc.ServerStream) error {
	for req := new(granaryv1.MultiplexRequest); s.RecvMsg(req) == nil; {
		res := &granaryv1.MultiplexResponse{MaxCalls: 1000}
		for _, call := range req.GetCalls() {
			c.calls.Add(1)
			c.multiplexed.Add(1)
			res.Results = append(res.Results, &granaryv1.CallResult{Id: call.Id, Status: status.Convert(c.refusal).Proto()})
		}
		if err := s.SendMsg(res); err != nil {
			return err
		}
	}
	return nil
}

// eachConn runs a test with each kind of connection.
func eachConn(t *testing.T, refusal error, test func(*testing.T, *refusingCluster, grpc.ClientConnInterface)) {
	t.Run("Dial", func(t *testing.T) {
		c := startRefusing(t, refusal)
		conn, err := Dial(c.targets[0])
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		test(t, c, conn)
	})
	t.Run("DialCluster", func(t *testing.T) {
		c := startRefusing(t, refusal)
		conn, err := DialCluster(c.targets)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		for conn.linkTo("a/b") == nil {
			time.Sleep(time.Millisecond)
		}
		test(t, c, conn)
	})
}

func askOnce(ctx context.Context, conn grpc.ClientConnInterface) error {
	_, err := Ask(ctx, conn, "a/b", &granaryv1.Event{}, nil)
	return err
}

// untilMultiplexed checks that each call is sent once, both before and after the connection has opened a stream.
func (c *refusingCluster) untilMultiplexed(t *testing.T, call func()) {
	for calls := int64(1); c.multiplexed.Load() < 3; calls++ {
		call()
		if got := c.calls.Load(); got != calls {
			t.Fatalf("%d calls made %d attempts", calls, got)
		}
	}
}

func TestOverloadedKeyIsNotRetried(t *testing.T) {
	eachConn(t, keyOverloaded("entity", "device"), func(t *testing.T, c *refusingCluster, conn grpc.ClientConnInterface) {
		c.untilMultiplexed(t, func() {
			if err := askOnce(t.Context(), conn); status.Code(err) != codes.ResourceExhausted || Overloaded(err) != "device" {
				t.Fatal(err)
			}
		})
	})
	eachConn(t, keyOverloaded("actor", "cart"), func(t *testing.T, c *refusingCluster, conn grpc.ClientConnInterface) {
		err := CallActor(t.Context(), conn, Actor{"shop", "cart", "ada"}, "add", nil, nil)
		if Overloaded(err) != "cart" || c.calls.Load() != 1 {
			t.Errorf("%v after %d attempts", err, c.calls.Load())
		}
	})
	if got := Overloaded(refusalFor(codes.ResourceExhausted, time.Second)) + Overloaded(nil); got != "" {
		t.Errorf("another error names %q", got)
	}
}

func TestRefusalIsReportedIfItsPauseWouldPassTheDeadline(t *testing.T) {
	refusal := refusalFor(codes.ResourceExhausted, time.Hour)
	eachConn(t, refusal, func(t *testing.T, c *refusingCluster, conn grpc.ClientConnInterface) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c.untilMultiplexed(t, func() {
			if err := askOnce(ctx, conn); status.Code(err) != codes.ResourceExhausted || ctx.Err() != nil {
				t.Fatal(err)
			}
		})
	})
}

// flood makes concurrent calls, which must fail with the code.
func flood(t *testing.T, calls int, want codes.Code, call func() error) {
	var callers sync.WaitGroup
	for range calls {
		callers.Go(func() {
			if err := call(); status.Code(err) != want {
				t.Error(err)
			}
		})
	}
	callers.Wait()
}

func TestRetriesUnderOverloadHaveABudget(t *testing.T) {
	const calls = 300
	refusal := refusalFor(codes.ResourceExhausted, time.Millisecond)
	eachConn(t, refusal, func(t *testing.T, c *refusingCluster, conn grpc.ClientConnInterface) {
		start := time.Now()
		flood(t, calls, codes.ResourceExhausted, func() error {
			_, err := appv1.NewAppServiceClient(conn).GetFeatures(t.Context(), &appv1.GetFeaturesRequest{Keys: []string{"a"}})
			return err
		})
		retries := float64(c.calls.Load() - calls)
		// A call that goes from the leader to home counts twice.
		if most := 100 + 2*calls/10 + 10*time.Since(start).Seconds(); retries < 50 || retries > most {
			t.Errorf("%v retries; want 50 to %v", retries, most)
		}
	})
}

func TestRetriesOfAnUnavailableShardHaveNoBudget(t *testing.T) {
	const calls = 100
	c := startRefusing(t, refusalFor(codes.Unavailable, time.Millisecond))
	conn, err := Dial(c.targets[0])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	flood(t, calls, codes.Unavailable, func() error {
		_, err := granaryv1.NewGrainServiceClient(conn).Get(t.Context(), &granaryv1.GetRequest{})
		return err
	})
	if got := c.calls.Load(); got != 5*calls {
		t.Errorf("%d calls made %d attempts", calls, got)
	}
}

func TestRetryBudget(t *testing.T) {
	var budget retryBudget
	now := time.Now()
	for _, step := range []struct {
		calls int64
		after time.Duration
		want  int
	}{{0, 0, 100}, {55, 0, 5}, {0, 2 * time.Second, 20}, {5000, time.Hour, 100}} {
		budget.calls.Add(step.calls)
		now = now.Add(step.after)
		got := 0
		for budget.spend(now) {
			got++
		}
		if got != step.want {
			t.Errorf("%+v: %d retries", step, got)
		}
	}
}
