package gateway_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/granary-dev/granary/gateway"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	getMethod       = "GrainService/Get"
	statusMethod    = "ClusterService/Status"
	subscribeMethod = "StreamService/Subscribe"
)

var (
	noFields = &emptypb.Empty{}
	getProbe = &v1.GetRequest{Grain: "probe/1"}
)

func appends(n int) (events []*v1.Event) {
	for range n {
		events = append(events, event("probe/1", "Append", "", &probev1.Append{Value: 1}))
	}
	return events
}

func (s *secured) expectSeq(want uint64) {
	s.t.Helper()
	if got := orPanic(v1.NewGrainServiceClient(s.admin.conn).Get(s.t.Context(), getProbe)).Seq; got != want {
		s.t.Errorf("probe/1 has %d records, want %d", got, want)
	}
}

func TestRoleScopes(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	one := func(grain, typ string) proto.Message {
		return &v1.PublishRequest{Events: []*v1.Event{event(grain, typ, "", noFields)}}
	}
	mixed := append(appends(3), charged("account/1", "", 1))
	alerts := &v1.SubscribeRequest{Source: &v1.SubscribeRequest_Stream{Stream: "fraud.alerts"}}
	for _, c := range []struct {
		has, lacks, method string
		req                proto.Message
	}{
		{"publish:probe", "publish:account", publishPath, &v1.PublishRequest{Events: mixed}},
		{"publish:probe", "publish:account", streamPath, &v1.PublishStreamRequest{Batch: 1, Events: mixed}},
		{"publish:probe", "publish:heartbeat", publishPath, one("heartbeat/1", "com.example.watch.reading")},
		{"publish", "admin:merchant", publishPath, one("merchant/1", "Seen")},
		{"publish", "admin:probe", publishPath, one("probe/2", "Passed")},
		{"publish", "admin:job", publishPath, one("job/1", "granary.job.v1.Expire")},
		{"publish", "admin:granary.policy", publishPath, one("granary.policy/fraud", "Policy")},
		{"admin:merchant", "admin:granary.trainer", publishPath, one("granary.trainer/fraud", "Train")},
		{"publish:user", "publish:account", publishPath, one("granary.import/account:1", "Started")},
		{"publish:user", "publish:account", "GrainService/List", &v1.ListRequest{Kind: "granary.import", Prefix: "account:"}},
		{"publish:user", "read:granary.import", "GrainService/List", &v1.ListRequest{Kind: "granary.import", Prefix: "user"}},
		{"read:user", "read:granary.scorer", getMethod, &v1.GetRequest{Grain: "granary.scorer/1"}},
		{"read:account", "read", "DeadLetterService/List", noFields},
		{"read:account", "read", "RepairService/ListSuspended", noFields},
		{"read:account", "read:stream/fraud.alerts", subscribeMethod, alerts},
		{"read:stream/job.finished", "read:stream/fraud.alerts", subscribeMethod, alerts},
	} {
		if f := s.admin.withToken(s.key("k", c.has)).expect(denied, c.method, c.req); f.metadata["role"] != c.lacks {
			t.Errorf("%s %v: %+v, want the missing role %s", c.has, c.req, f, c.lacks)
		}
		s.admin.withToken(s.key("k", c.has, c.lacks)).expect("", c.method, c.req)
	}
	s.expectSeq(6) // nothing of the two refused batches

	view := `{"events":[{"grain":"user/1","type":"Rated","json":{"product":"tea","halfStars":10}}]}`
	if f := s.admin.fetch(publishPath, "application/json", view); f.code != codes.OK {
		t.Fatal(f)
	}
	fanOut := &v1.QueryRequest{Grain: "user/1", Type: "Recommend"}
	s.admin.withToken(s.key("k", "read:user")).expect(denied, "GrainService/Query", fanOut)
	s.admin.withToken(s.key("k", "read:user", "read:product")).expect("", "GrainService/Query", fanOut)

	for role, want := range map[string]int{"read:user": 0, "read:account": 3} {
		var hot v1.ListHotGrainsResponse
		c := s.admin.withToken(s.key("k", "monitor", role))
		err := c.open("ClusterService/ListHotGrains", &v1.ListHotGrainsRequest{Limit: 3}).RecvMsg(&hot)
		if err != nil || len(hot.Grains) != want {
			t.Errorf("hot grains with %s: %v, %v", role, &hot, err)
		}
	}
}

func TestAnIDAloneDoesNotRevealAReply(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	first := &v1.AskRequest{Event: event("probe/1", "Question", "q", &probev1.Question{Value: 1})}
	guess := &v1.AskRequest{Event: event("probe/1", "Question", "q", &probev1.Question{Value: 2})}
	s.admin.expect("", "EventService/Ask", first)
	s.admin.withToken(s.key("k", "publish:probe")).expect("ID_CONFLICT", "EventService/Ask", guess)
	s.admin.withToken(s.key("k", "publish:user")).expect(denied, "EventService/Ask", first)
}

func TestProducersBelongToTheirCredential(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	produce := func(c caller, epoch uint64, reason string, records uint64) {
		t.Helper()
		c.expect(reason, streamPath, &v1.PublishStreamRequest{
			Producer: &v1.Producer{Id: strings.Repeat("p", 128), Epoch: epoch}, Batch: 1, FirstSequence: 1, Events: appends(1),
		})
		s.expectSeq(records)
	}
	alice := s.admin.withToken(s.key("alice", "publish"))
	produce(s.admin.withToken(s.key("bob", "publish")), 9, "", 1)
	produce(s.admin.withCertificate(s.certificate(time.Hour, "publish")), 9, "", 2) // also named alice
	produce(alice, 2, "", 3)
	produce(s.admin.withToken(s.key("alice", "publish")), 3, "", 3) // a rotated key resumes the session
	produce(alice, 1, "PRODUCER_FENCED", 3)
}

func TestRevocationAndExpiryEndStreamsOnOtherNodes(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	other := s.serve()
	key, cert := s.key("k", "admin"), s.certificate(time.Hour, "admin")
	reasons := map[grpc.ClientStream]string{}
	for c, reason := range map[caller]string{
		other.withToken(key):                        "CREDENTIAL_REVOKED",
		other.withCertificate(cert):                 "CREDENTIAL_REVOKED",
		other.withToken(s.expiringKey(time.Second)): "CREDENTIAL_EXPIRED",
	} {
		for method, req := range map[string]proto.Message{
			streamPath:      &v1.PublishStreamRequest{Batch: 1, Events: appends(1)},
			subscribeMethod: &v1.SubscribeRequest{Source: &v1.SubscribeRequest_Kind{Kind: "probe"}},
			reflectionpb.ServerReflection_ServerReflectionInfo_FullMethodName: &reflectionpb.ServerReflectionRequest{
				MessageRequest: &reflectionpb.ServerReflectionRequest_ListServices{}},
		} {
			stream := c.open(method, req)
			reasons[stream] = orPanic(reason, stream.RecvMsg(&emptypb.Empty{}))
		}
	}
	s.revokeKey(key)
	s.revokeCertificate(cert)
	s.advance(2 * time.Second)
	for stream, reason := range reasons {
		var err error
		for err == nil {
			err = stream.RecvMsg(&emptypb.Empty{})
		}
		if f := grpcFailure(err); f.reason != reason || f.code != codes.Unauthenticated {
			t.Errorf("the stream ended with %+v, want %s", f, reason)
		}
	}
}

func TestRevocationAppliesToARequestStillInTransit(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	token := s.key("k", "admin")
	// Interceptors run after admission, like the wait for a slow request.
	revoke := func(ctx context.Context, req any, _ *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
		if _, ok := req.(*v1.CreateKeyRequest); ok {
			s.revokeKey(token)
		}
		return h(ctx, req)
	}
	s.admin = s.serve(func(o *gateway.Options) { o.UnaryInterceptors = append(o.UnaryInterceptors, revoke) }).
		withCertificate(s.dir)
	successor := &v1.CreateKeyRequest{Name: "k", Roles: []string{"admin"}}
	s.admin.withToken(token).expect("CREDENTIAL_REVOKED", "AuthService/CreateKey", successor)
}

func TestRegistryOutage(t *testing.T) {
	t.Parallel()
	const unavailable, drainMethod = "AUTH_UNAVAILABLE", "ClusterService/DrainNode"
	s := startSecured(t)
	key, revoked := s.admin.withToken(s.key("k", "admin")), s.certificate(time.Hour, "admin")
	s.revokeCertificate(revoked)
	batch, drain := &v1.PublishRequest{Events: appends(1)}, &v1.DrainNodeRequest{Node: "n2"}
	s.outage.Store(true)
	key.expect("", publishPath, batch)
	restarted := s.serve().withCertificate(s.dir)
	restarted.expect("", statusMethod, noFields)
	restarted.expect(unavailable, drainMethod, drain)
	restarted.expect(unavailable, publishPath, batch)
	restarted.withToken(key.token).expect(unavailable, statusMethod, noFields)

	s.advance(2 * time.Minute)
	key.expect(unavailable, publishPath, batch)
	key.expect(unavailable, drainMethod, drain)
	key.expect("", statusMethod, noFields)
	s.admin.expect(unavailable, publishPath, batch)
	s.admin.withCertificate(revoked).expect("CREDENTIAL_REVOKED", statusMethod, noFields)
	s.admin.expect("", drainMethod, drain)
	restarted.withCertificate(revoked).expect(unavailable, drainMethod, drain)

	s.outage.Store(false)
	key.expect("", publishPath, batch)
}

func TestRateLimitPerCredential(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	c := s.serve(func(o *gateway.Options) { o.Auth.RateLimit = 100 })
	own := c.withToken(s.createKey(&v1.CreateKeyRequest{Name: "k", Roles: []string{"publish"}, RateLimit: 50}))
	batch := &v1.PublishRequest{Events: appends(149)}
	byDefault := c.withToken(s.key("k", "publish"))
	for c, wait := range map[caller]time.Duration{own: 2 * time.Second, byDefault: time.Second / 2} {
		c.expect("", publishPath, batch)
		f := c.expect("RATE_LIMITED", publishPath, batch)
		if f.code != codes.ResourceExhausted || f.retry.Round(10*time.Millisecond) != wait {
			t.Errorf("%+v, want a retry after %v", f, wait)
		}
		s.advance(f.retry)
		c.expect("", publishPath, batch)
	}
	s.advance(10 * time.Second)
	began := time.Now()
	own.expect("", streamPath, &v1.PublishStreamRequest{Batch: 1, Events: appends(61)})
	if took := time.Since(began); took < 200*time.Millisecond {
		t.Errorf("a stream exceeded its rate: 11 events over the burst took %v", took)
	}
}

func TestAnonymousCallersDuringMigration(t *testing.T) {
	t.Parallel()
	c := startSecured(t).serve(func(o *gateway.Options) { o.AllowPlaintext = true })
	c.expect("", getMethod, getProbe)
	c.expect("CREDENTIAL_MISSING", "AuthService/CreateKey", noFields)
	c.withToken("wrong").expect("CREDENTIAL_INVALID", getMethod, getProbe)
}

func TestAuditLogHasNoSecrets(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	token := s.key("shop", "publish")
	s.admin.withToken(token).expect(denied, getMethod, getProbe)
	s.admin.expect("", publishPath, &v1.PublishRequest{Events: []*v1.Event{event("job/1", "Expire", "", noFields)}})
	s.admin.fetch("GET /debug/pprof/heap", "", "")
	misplaced := &v1.CreateKeyRequest{Name: "k", Roles: []string{token}}
	told := s.admin.withToken(token+"x").expect("CREDENTIAL_INVALID", getMethod, getProbe).message +
		s.admin.expect("UNKNOWN_KEY", "AuthService/RevokeKey", &v1.RevokeKeyRequest{Id: token}).message +
		s.admin.expect("INVALID_KEY", "AuthService/CreateKey", misplaced).message
	log := s.logged()
	for _, want := range []string{
		"event=admin method=/granary.v1.AuthService/CreateKey", "principal=cert:admin", "outcome=UNKNOWN_KEY",
		"key:shop lacks the role read:probe", "Expire to job/1", "/debug/pprof/heap", "outcome=CREDENTIAL_INVALID",
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %q:\n%s", want, log)
		}
	}
	if strings.Contains(log+told, token[20:40]) {
		t.Errorf("the secret appears in:\n%s\n%s", log, told)
	}
}
