package crowd

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/node"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startNode runs a whole node in memory and returns a connection to it.
func startNode(t *testing.T) *grpc.ClientConn {
	t.Helper()
	conn, err := Dial(testnode.Serve(t, node.ProcessOptions{Options: node.Options{Shards: 8}}).Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

// run lets a crowd do so many operations on a connection, which takes a busy machine longer, and make so many calls that a liar can lie about:
// the producers alone may do all of the operations.
func run(t *testing.T, conn grpc.ClientConnInterface, seed uint64, operations int) *Report {
	t.Helper()
	c, err := New(Options{Conns: []grpc.ClientConnInterface{conn}, Seed: seed, Pause: time.Millisecond,
		MinBackoff: time.Millisecond, Patience: 500 * time.Millisecond, Settle: 2 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	watched := make(chan struct{})
	l, lies := conn.(*liar)
	go func() {
		defer close(watched)
		defer cancel()
		for done := 0; (done < operations || lies && l.heard() < operations/5) && ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
			totals := c.Totals()
			done = totals.OK + totals.Failed + totals.Unknown
		}
	}()
	if err := c.Work(ctx); err != nil {
		t.Fatal(err)
	}
	<-watched
	r, err := c.Finish(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// TestCorrectNode: a node that does its work is found to, two runs after each other on the same one as well.
func TestCorrectNode(t *testing.T) {
	conn := startNode(t)
	for seed := range uint64(2) {
		r := run(t, conn, seed, 500)
		if !r.Clean() || r.OK < 200 || r.OK+r.Failed+r.Unknown != r.Operations || r.Unknown > 0 {
			t.Errorf("%+v", r)
		}
		if r.Known == 0 || r.Received == 0 || r.Values < 100 || r.SecondOpinions == 0 || r.Contended < r.Operations/5 {
			t.Errorf("it proves little: %+v", r)
		}
	}
}

// liar stands between a crowd and a correct node, and plays a node that is not.
type liar struct {
	grpc.ClientConnInterface

	mu     sync.Mutex
	calls  int                      // that can be lied about
	former map[string]proto.Message // the first answers to reads, by grain

	publish func(l *liar, n int, in *granaryv1.PublishRequest, out *granaryv1.PublishResponse, call func() error) error
	get     func(l *liar, n int, in *granaryv1.GetRequest, out *granaryv1.GetResponse, call func() error) error
}

// Invoke is one unary call, the nth of those that can be lied about.
func (l *liar) Invoke(ctx context.Context, method string, in, out any, o ...grpc.CallOption) error {
	call := func() error { return l.ClientConnInterface.Invoke(ctx, method, in, out, o...) }
	switch in := in.(type) {
	case *granaryv1.PublishRequest:
		if l.publish != nil {
			return l.publish(l, l.hear(), in, out.(*granaryv1.PublishResponse), call)
		}
	case *granaryv1.GetRequest:
		if l.get != nil {
			return l.get(l, l.hear(), in, out.(*granaryv1.GetResponse), call)
		}
	}
	return call()
}

// hear counts a call that can be lied about.
func (l *liar) hear() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls++
	return l.calls
}

func (l *liar) heard() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls
}

// TestLiesAreFound: each kind of wrong answer is found, by the rule that is there for it.
func TestLiesAreFound(t *testing.T) {
	conn := startNode(t)
	hot := 0 // reads of the busy grains
	folded := &granaryv1.Result{Seq: 1, Position: "somewhere", Deduplicated: true}
	for name, test := range map[string]struct {
		liar *liar
		want string
	}{
		"acknowledged and not done": {&liar{publish: func(_ *liar, n int, _ *granaryv1.PublishRequest, out *granaryv1.PublishResponse, call func() error) error {
			if n%20 == 0 {
				out.Results = []*granaryv1.Result{folded}
				return nil
			}
			return call()
		}}, "lost: "},
		"ids are forgotten": {&liar{publish: func(_ *liar, n int, in *granaryv1.PublishRequest, _ *granaryv1.PublishResponse, call func() error) error {
			in.Events[0].Id += strings.Repeat("x", n%200)
			return call()
		}}, "twice: "},
		"done and said to have failed": {&liar{publish: func(_ *liar, n int, _ *granaryv1.PublishRequest, out *granaryv1.PublishResponse, call func() error) error {
			err := call()
			if n%20 == 0 {
				out.Results = []*granaryv1.Result{{Status: status.New(codes.NotFound, "no such kind").Proto()}}
			}
			return err
		}}, "was refused: NotFound"},
		"another place": {&liar{publish: func(_ *liar, n int, _ *granaryv1.PublishRequest, out *granaryv1.PublishResponse, call func() error) error {
			err := call()
			if err == nil && n%20 == 0 {
				out.Results[0].Seq++
			}
			return err
		}}, "but was acknowledged with seq"},
		"old reads": {&liar{former: map[string]proto.Message{}, get: func(l *liar, _ int, in *granaryv1.GetRequest, out *granaryv1.GetResponse, call func() error) error {
			if err := call(); err != nil || in.GetStale() {
				return err
			}
			l.mu.Lock()
			defer l.mu.Unlock()
			if before := l.former[in.GetGrain()]; before == nil {
				l.former[in.GetGrain()] = proto.Clone(out)
			} else if strings.Contains(in.GetGrain(), "hot") {
				if hot++; hot%3 == 0 {
					proto.Reset(out)
					proto.Merge(out, before)
				}
			}
			return nil
		}}, "lost: "},
	} {
		t.Run(name, func(t *testing.T) {
			l := test.liar
			l.ClientConnInterface = conn
			r := run(t, l, 1, 500)
			if text := strings.Join(r.Violations, "\n"); !strings.Contains(text, test.want) {
				t.Errorf("no %q in %d violations:\n%s", test.want, r.Found, text)
			}
			if strings.HasSuffix(test.want, ": ") && !strings.Contains(r.Story, "probe/"+r.Run) {
				t.Errorf("the story is %q", r.Story)
			}
		})
	}
}

// TestCutAndDown: connections that break and a node that is away for a while leave things unknown, and nothing wrong.
func TestCutAndDown(t *testing.T) {
	conn := startNode(t)
	down := &liar{publish: func(_ *liar, n int, _ *granaryv1.PublishRequest, out *granaryv1.PublishResponse, call func() error) error {
		err := call()
		if n%10 == 0 { // the answer is lost
			proto.Reset(out)
			return status.Error(codes.Unavailable, "connection reset")
		}
		return err
	}}
	down.ClientConnInterface = conn
	r := run(t, down, 3, 500)
	if !r.Clean() || r.Unknown == 0 || r.Known < r.Unknown/2 || int(r.Refusals["Unavailable"]) != r.Unknown {
		t.Errorf("%+v", r)
	}
}

func TestOptions(t *testing.T) {
	conns := []grpc.ClientConnInterface{&liar{}}
	for _, o := range []Options{{}, {Conns: conns, Clients: -1}, {Conns: conns, Pause: -1}, {Conns: conns, MinBackoff: 2, MaxBackoff: 1}} {
		if _, err := New(o); err == nil {
			t.Errorf("%+v was taken", o)
		}
	}
}

func TestRefusals(t *testing.T) {
	for _, test := range []struct {
		r    refusal
		want meaning
	}{
		{refusal{code: codes.ResourceExhausted, reason: "DISK_FULL"}, nothingHappened},
		{refusal{code: codes.ResourceExhausted, reason: "SHARD_OVERLOADED"}, nothingHappened},
		{refusal{code: codes.Unavailable, reason: "SHARD_UNAVAILABLE"}, nobodyKnows},
		{refusal{code: codes.Unavailable}, nobodyKnows},
		{refusal{code: codes.DeadlineExceeded}, nobodyKnows},
		{refusal{code: codes.ResourceExhausted}, notAllowed},
		{refusal{code: codes.Internal, reason: "INTERNAL_ERROR"}, notAllowed},
		{refusal{code: codes.DataLoss, reason: "JOURNAL_CORRUPT"}, notAllowed},
		{refusal{code: codes.AlreadyExists, reason: "ID_CONFLICT"}, notAllowed},
	} {
		if got := test.r.meaning(); got != test.want {
			t.Errorf("%v means %d, want %d", test.r, got, test.want)
		}
	}
}
