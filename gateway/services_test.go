package gateway_test

import (
	"context"
	"log/slog"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/gateway/api"
	"github.com/granary-dev/granary/grains"
	clusternode "github.com/granary-dev/granary/node"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

const (
	appliedPath = "/test.SampleService/Applied"
	echoPath    = "/test.SampleService/Echo"
	repeatPath  = "/test.SampleService/Repeat"
	holdPath    = "/test.SampleService/Hold"
	echoRoute   = "/v1/echo/{suffix}"
)

// text has no vtprotobuf code.
type text = wrapperspb.StringValue

// sample is all the code of a new service. Its rows declare no access.
type sample struct {
	shards shardcall.Caller
	held   chan struct{}
}

func (s *sample) Methods() []api.Method {
	echo := func(_ context.Context, req *text) (*text, error) { return req, nil }
	parse := func(r *http.Request, body []byte, req *text) error {
		if r.URL.RawQuery != "" {
			return answer.Invalid(answer.MalformedRequest, "query", "must be empty")
		}
		req.Value = string(body) + r.PathValue("suffix")
		return nil
	}
	render := func(_, res *text) (int, []byte) { return http.StatusOK, strconv.AppendQuote(nil, res.Value) }
	return []api.Method{
		api.Unary(appliedPath, "Applied", func(ctx context.Context, req *v1.GetRequest) (*v1.GetResponse, error) {
			return appliedIndex.OnGrain(ctx, s.shards, orPanic(grains.ParseRef(req.Grain)), req)
		}),
		api.Unary(echoPath, "Echo", echo).AlsoAt(api.NewRoute(echoRoute, parse, render)),
		api.ServerStream(repeatPath, "Repeat", func(req *text, srv grpc.ServerStream) error { return srv.SendMsg(req) }),
		api.Unary(holdPath, "Hold", func(_ context.Context, req *text) (*text, error) {
			s.held <- struct{}{}
			<-s.held
			return req, nil
		}).HoldsShutdown(),
	}
}

// appliedIndex returns the applied index of a shard.
var appliedIndex = shardcall.NewRead(appliedPath, shardcall.Status,
	func(s *actors.Shard, req *v1.GetRequest) (*v1.GetResponse, error) {
		if req.GetAtSeq() > s.Applied() {
			r := answer.InvalidCode(codes.OutOfRange, "NOT_APPLIED", "at_seq", "is too high")
			r.RetryAfter = time.Second
			return nil, r.With("wanted", strconv.FormatUint(req.GetAtSeq(), 10))
		}
		return &v1.GetResponse{Grain: req.GetGrain(), Seq: s.Applied()}, nil
	})

func TestMessagesWithoutVTProtobuf(t *testing.T) {
	exclaim := inspecting(func(_ context.Context, _ string, req any) error { req.(*text).Value += "!"; return nil })
	for end, options := range map[string]func(*gateway.Options){"": func(*gateway.Options) {}, "!": exclaim} {
		n, req, res := startWith(t, &sample{}, options), wrapperspb.String("a"), &text{}
		check := func(name, want string, f failure) {
			if f.code != codes.OK || res.Value != want+end {
				t.Errorf("%s: %v, %+v", name, res, f)
			}
			res.Reset()
		}
		check("gRPC", "a", n.exchange(t, echoPath, req, res))
		check("stream", "a", n.exchange(t, repeatPath, req, res))
		check("JSON", "a", n.post(t, echoPath, `"a"`, res))
		check("route", "ab", n.post(t, "/v1/echo/b", "a", res))
		check("route without a body", "b", n.post(t, "/v1/echo/b", "", res))
		for wire, want := range map[string]string{"\x0a\x01a": "a", "": ""} {
			_, data := n.postRaw(t, echoPath, "application/proto", reader(wire))
			check("protobuf over HTTP", want, grpcFailure(proto.Unmarshal(data, res)))
		}
		for name, f := range map[string]failure{
			"invalid UTF-8": n.exchange(t, echoPath, wrapperspb.Bytes([]byte{0xff}), res),
			"bad URL":       n.post(t, "/v1/echo/b?c", "", nil),
		} {
			if f.reason != answer.MalformedRequest {
				t.Errorf("%s: %+v", name, f)
			}
		}
	}
}

func TestRowHoldsShutdown(t *testing.T) {
	s := &sample{held: make(chan struct{})}
	n, done := startWith(t, s), make(chan error)
	go func() { done <- n.conn.Invoke(t.Context(), holdPath, &text{}, &text{}) }()
	<-s.held
	go n.halt(t, testkit.Timeout)
	testkit.Eventually(t, "the shutdown begins", func() bool {
		code, _ := n.request(t, http.MethodGet, "/readyz", nil, "")
		return code != http.StatusOK
	})
	if f := n.exchange(t, holdPath, &text{}, &text{}); f.reason != answer.Stopping().Reason {
		t.Errorf("a new call: %+v", f)
	}
	if f := n.exchange(t, echoPath, &text{}, &text{}); f.code != codes.OK {
		t.Errorf("a row that does not hold the shutdown: %+v", f)
	}
	close(s.held)
	if err := <-done; err != nil {
		t.Errorf("the running call: %v", err)
	}
}

func TestAuditRedactsWebhooks(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect(answer.InvalidSubscription, "/granary.messaging.v1.SubscriptionService/CreateSubscription",
		&pb.CreateSubscriptionRequest{Subscription: &pb.Subscription{Name: "s", Stream: "t",
			Push: &pb.Subscription_Webhook{Webhook: &pb.Webhook{Url: "http://127.0.0.1/secret"}}}})
	if log := s.logged(); !strings.Contains(log, "http://127.0.0.1") || strings.Contains(log, "secret") {
		t.Errorf("audit log: %s", log)
	}
}

// peers links a follower, node 1, to the leader of all shards, node 2.
type peers struct{ follower, leader *remote.Router }

func (p *peers) Request(_, id uint64, data []byte) error { p.leader.Serve(1, id, data); return nil }
func (p *peers) Answer(_, id uint64, data []byte) error  { p.follower.Answered(2, id, data); return nil }

func startPeers(t *testing.T) *peers {
	shards := testnode.Start(t, clusternode.Options{Catalog: testCatalog(), Logger: slog.New(slog.DiscardHandler)})
	p := &peers{}
	router := func(id uint64, local routing.Router) *remote.Router {
		return remote.New(remote.Options{Self: id, Boot: 1, Catalog: testCatalog(), Local: local, Link: p,
			Leader: func(uint64) (uint64, uint64) { return 2, 1 }, Now: func() time.Duration { return 0 }})
	}
	p.follower, p.leader = router(1, newMemory(2)), router(2, shards)
	return p
}

func TestNewShardMethod(t *testing.T) {
	t.Parallel()
	p := startPeers(t)
	refusal := failure{code: codes.OutOfRange, reason: "NOT_APPLIED", message: "at_seq: is too high", infos: 1,
		metadata: map[string]string{"wanted": "999"}, violations: map[string]string{"at_seq": "is too high"},
		retry: time.Second}
	var applied uint64
	for name, router := range map[string]*remote.Router{"leader": p.leader, "follower": p.follower} {
		n := startWith(t, &sample{shards: shardcall.Caller{Router: router}}, func(o *gateway.Options) { o.Router = router })
		for protocol, call := range map[string]func(string, proto.Message, proto.Message) failure{
			"gRPC": func(path string, req, res proto.Message) failure { return n.exchange(t, path, req, res) },
			"JSON": func(path string, req, res proto.Message) failure { return n.post(t, path, body(t, req), res) },
		} {
			n.publish(t, charged("box/1", "", 1))
			req, res := &v1.GetRequest{Grain: "box/1"}, &v1.GetResponse{}
			if f := call(appliedPath, req, res); res.Grain != "box/1" || res.Seq <= applied {
				t.Errorf("%s over %s: %v after index %d, %+v", name, protocol, res, applied, f)
			}
			applied, req.At = res.Seq, &v1.GetRequest_AtSeq{AtSeq: 999}
			if f := call(appliedPath, req, res); !reflect.DeepEqual(f, refusal) {
				t.Errorf("%s over %s: refusal %+v", name, protocol, f)
			}
			f := call(v1.RepairService_Repair_FullMethodName, &v1.RepairRequest{Grain: "box/1"}, &v1.RepairResponse{})
			if f.reason != "NOT_SUSPENDED" {
				t.Errorf("%s over %s: write method: %+v", name, protocol, f)
			}
		}
	}
	if served := p.leader.Stats().Served; served != 8 {
		t.Errorf("%d requests were forwarded, want 8", served)
	}
}
