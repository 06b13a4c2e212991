package gateway_test

import (
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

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

func TestOnlyAllowedConsumersConsume(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: "app: a" + labelledApp})
	as := func(name, role string) caller { return s.admin.withToken(s.key(name, role)) }
	checkout, analyst, owner := as("checkout", "read:app/a"), as("kim", "analyst:app/a"), as("owner", "admin:app/a")
	consuming := map[string]proto.Message{
		pb.SubscriptionService_Pull_FullMethodName:    &pb.PullRequest{Subscription: "s"},
		pb.SubscriptionService_Attach_FullMethodName:  &pb.AttachRequest{Subscription: "s", Consumer: "c"},
		pb.SubscriptionService_Ack_FullMethodName:     &pb.AckRequest{Subscription: "s", Lease: 1, AckIds: []uint64{1}},
		pb.SubscriptionService_Nack_FullMethodName:    &pb.NackRequest{Subscription: "s", Lease: 1, AckIds: []uint64{1}},
		pb.SubscriptionService_Extend_FullMethodName:  &pb.ExtendRequest{Subscription: "s", Lease: 1},
		pb.SubscriptionService_Release_FullMethodName: &pb.ReleaseRequest{Subscription: "s", Consumer: "c"},
	}
	expectConsumes := func(c caller, want bool) {
		t.Helper()
		for method, req := range consuming {
			if f := c.call(method, req); (f.reason != denied) != want {
				t.Errorf("%s: got %+v, want allowed %v", method, f, want)
			}
		}
	}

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
