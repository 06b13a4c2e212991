package gateway_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/grains/system/queue"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	createRestricted = pb.SubscriptionService_CreateSubscription_FullMethodName
	restrict         = pb.SubscriptionService_RestrictSubscription_FullMethodName
)

func restricted(stream string, allowed ...string) *pb.CreateSubscriptionRequest {
	return &pb.CreateSubscriptionRequest{
		Subscription: &pb.Subscription{Name: "s", Stream: stream, AllowedConsumers: allowed}}
}

func restrictTo(allowed ...string) *pb.RestrictSubscriptionRequest {
	return &pb.RestrictSubscriptionRequest{Subscription: "s", AllowedConsumers: allowed}
}

// expectConsumes tries every call that takes or delays the messages of the subscription "s".
func expectConsumes(c caller, want bool) {
	c.s.t.Helper()
	for method, req := range map[string]proto.Message{
		pb.SubscriptionService_Pull_FullMethodName:    &pb.PullRequest{Subscription: "s"},
		pb.SubscriptionService_Attach_FullMethodName:  &pb.AttachRequest{Subscription: "s", Consumer: "c"},
		pb.SubscriptionService_Ack_FullMethodName:     &pb.AckRequest{Subscription: "s", Lease: 1, AckIds: []uint64{1}},
		pb.SubscriptionService_Nack_FullMethodName:    &pb.NackRequest{Subscription: "s", Lease: 1, AckIds: []uint64{1}},
		pb.SubscriptionService_Extend_FullMethodName:  &pb.ExtendRequest{Subscription: "s", Lease: 1},
		pb.SubscriptionService_Release_FullMethodName: &pb.ReleaseRequest{Subscription: "s", Consumer: "c"},
	} {
		if f := c.call(method, req); (f.reason != denied) != want {
			c.s.t.Errorf("%s: got %+v, want allowed %v", method, f, want)
		}
	}
}

// expectAllowed makes a request to create a subscription, and checks the allowed consumers of its response.
func expectAllowed(c caller, req *pb.CreateSubscriptionRequest, want ...string) {
	c.s.t.Helper()
	res := &pb.CreateSubscriptionResponse{}
	err := c.open(createRestricted, req).RecvMsg(res)
	if err != nil || !slices.Equal(res.Subscription.AllowedConsumers, want) || res.Restricted != (len(want) > 0) {
		c.s.t.Errorf("%v: got %v, %v, want the consumers %v", req, res, err, want)
	}
}

func startWithLabels(t *testing.T) *secured {
	s := startSecured(t)
	s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: "app: a" + labelledApp})
	return s
}

func (s *secured) deleteSubscription() {
	s.admin.expect("", pb.SubscriptionService_DeleteSubscription_FullMethodName,
		&pb.DeleteSubscriptionRequest{Subscription: "s"})
}

func TestANewSubscriptionAllowsItsCreator(t *testing.T) {
	t.Parallel()
	const role = "read:app/a"
	s := startWithLabels(t)
	byKey := func(name string) caller { return s.admin.withToken(s.key(name, role)) }
	byCertificate := func() caller { return s.admin.withCertificate(s.certificate(time.Hour, role)) }
	byToken := s.startProvider("ops=" + role)
	// Each principal has a second credential, as after a rotation.
	principals := map[string][2]caller{
		"key:checkout": {byKey("checkout"), byKey("checkout")},
		"key:alice":    {byKey("alice"), byKey("alice")},
		"cert:alice":   {byCertificate(), byCertificate()},
		"oidc:u1":      {byToken("u1"), byToken("u1")},
		"oidc:u2":      {byToken("u2"), byToken("u2")},
	}
	for creator, credentials := range principals {
		expectAllowed(credentials[0], restricted("app.labels/a"), creator)
		for principal, credentials := range principals {
			expectAllowed(credentials[1], restricted("app.labels/a"), creator) // a repetition adds nobody
			expectConsumes(credentials[1], principal == creator)
		}
		expectConsumes(s.admin, true)
		s.deleteSubscription()
	}

	expectAllowed(s.admin, restricted("app.labels/a", "key:checkout"), "cert:admin", "key:checkout")
	expectConsumes(byKey("checkout"), true)
	analyst := s.admin.withToken(s.key("kim", "analyst:app/a"))
	err := analyst.open(pb.SubscriptionService_Pull_FullMethodName, &pb.PullRequest{Subscription: "s"}).
		RecvMsg(&pb.PullResponse{})
	for _, remedy := range []string{"granary tail", "add key:kim with granary subscription restrict"} {
		if !strings.Contains(fmt.Sprint(err), remedy) {
			t.Errorf("the denial lacks %q: %v", remedy, err)
		}
	}
	analyst.expect(denied, pb.SubscriptionService_Resume_FullMethodName, &pb.ResumeRequest{Subscription: "s"})
}

func TestADeadLetterSubscriptionAllowsItsCreator(t *testing.T) {
	t.Parallel()
	s := startWithLabels(t)
	s.admin.expect("", createRestricted, &pb.CreateSubscriptionRequest{
		Subscription: &pb.Subscription{Name: "verdicts", Stream: "app.labels/a", MaxAttempts: 1}})
	expectAllowed(s.admin, restricted("verdicts.dead"), "cert:admin")
	expectConsumes(s.admin.withToken(s.key("kim", "read")), false)
}

func TestTheCreatorDoesNotCountAgainstTheLimit(t *testing.T) {
	t.Parallel()
	var named []string
	for i := range 32 {
		named = append(named, fmt.Sprintf("key:%02d", i))
	}
	expectAllowed(startWithLabels(t).admin, restricted("app.labels/a", named...),
		append([]string{"cert:admin"}, named...)...)
}

func TestRepeatedCreationKeepsTheConsumers(t *testing.T) {
	t.Parallel()
	const stream = "app.labels/a"
	s := startWithLabels(t)
	as := func(name string) caller { return s.admin.withToken(s.key(name, "read:app/a")) }
	checkout, kim := as("checkout"), as("kim")

	expectAllowed(s.admin, restricted(stream, "key:checkout"), "cert:admin", "key:checkout")
	expectAllowed(kim, restricted(stream, "key:checkout"), "cert:admin", "key:checkout")
	expectAllowed(checkout, restricted(stream), "cert:admin", "key:checkout")
	kim.expect(queue.NameTaken, createRestricted, restricted(stream))
	kim.expect(queue.NameTaken, createRestricted, restricted(stream, "key:checkout", "key:kim"))
	checkout.expect(queue.NameTaken, createRestricted, restricted("app.decisions/a"))
	expectConsumes(kim, false)

	s.admin.expect("", restrict, restrictTo())
	expectAllowed(checkout, restricted(stream))
	checkout.expect(queue.NameTaken, createRestricted, restricted(stream, "key:checkout"))
	expectConsumes(kim, true)
}

func TestSubscriptionsWithoutACreatorKeepTheirAccess(t *testing.T) {
	t.Parallel()
	s := startWithLabels(t)
	checkout, kim := s.key("checkout", "read:app/a"), s.key("kim", "read:app/a")
	anonymous := s.serve(func(o *gateway.Options) { o.AllowPlaintext = true })
	expectAllowed(anonymous, restricted("app.labels/a"))
	expectAllowed(s.admin.withToken(checkout), restricted("app.labels/a"))
	expectConsumes(s.admin.withToken(kim), true)
}

func TestOnlyAllowedConsumersConsume(t *testing.T) {
	t.Parallel()
	s := startWithLabels(t)
	as := func(name, role string) caller { return s.admin.withToken(s.key(name, role)) }
	checkout, analyst, owner := as("checkout", "read:app/a"), as("kim", "analyst:app/a"), as("owner", "admin:app/a")

	checkout.expect("", createRestricted, restricted("app.labels/a", "key:checkout", "key:roleless"))
	checkout.expect("", createRestricted, restricted("app.labels/a", "key:roleless", "key:checkout"))
	expectConsumes(checkout, true)
	expectConsumes(s.admin, true)
	expectConsumes(analyst, false)
	expectConsumes(owner, false)
	expectConsumes(as("roleless", "read:app/b"), false)

	analyst.expect(queue.NameTaken, createRestricted, restricted("app.labels/a"))
	analyst.expect(denied, restrict, restrictTo())
	analyst.expect(denied, pb.SubscriptionService_Seek_FullMethodName, &pb.SeekRequest{Subscription: "s"})
	analyst.expect(denied, pb.SubscriptionService_DeleteSubscription_FullMethodName,
		&pb.DeleteSubscriptionRequest{Subscription: "s"})

	owner.expect("INVALID_SUBSCRIPTION", restrict, restrictTo("kim"))
	owner.expect("", restrict, restrictTo("key:kim"))
	expectConsumes(checkout, false)
	expectConsumes(analyst, true)
	shown := &pb.GetSubscriptionResponse{}
	get := checkout.open(pb.SubscriptionService_GetSubscription_FullMethodName,
		&pb.GetSubscriptionRequest{Subscription: "s"})
	orPanic(0, get.RecvMsg(shown))
	if got := shown.Status.Subscription.AllowedConsumers; !slices.Equal(got, []string{"key:kim"}) {
		t.Errorf("the allowed consumers are %v", got)
	}
	owner.expect("", restrict, restrictTo())
	expectConsumes(checkout, true)
}
