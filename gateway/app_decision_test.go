package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// startDecidingApps starts the apps a and ab, which have each decided on one event.
func startDecidingApps(t *testing.T) *secured {
	t.Parallel()
	s := startSecured(t)
	for _, name := range []string{"a", "ab"} {
		file, batch := appFile(name), visits(0, 1)
		file.Source += "decide: {visit: {rules: [{name: secret, when: user.visits > 4711, then: decline}]}}"
		batch.App, batch.WaitAll = name, true
		s.admin.expect("", applyApp, file)
		s.admin.expect("", sendEvents, batch)
	}
	return s
}

func TestDecisionStreamRoles(t *testing.T) {
	s := startDecidingApps(t)
	subscribe := func(stream, prefix string) *v1.SubscribeRequest {
		return &v1.SubscribeRequest{Source: &v1.SubscribeRequest_Stream{Stream: stream}, KeyPrefix: prefix, UntilLive: true,
			From: &v1.SubscribeRequest_Start{Start: v1.SubscribeStart_SUBSCRIBE_START_BEGINNING}}
	}
	expectApps := func(c caller, prefix, want string) {
		t.Helper()
		got, stream := "", c.open("StreamService/Subscribe", subscribe(app.DecisionStream, prefix))
		for res := new(v1.SubscribeResponse); stream.RecvMsg(res) == nil; {
			for _, item := range res.Items {
				got += strings.Split(item.Grain, "/")[1] + " "
			}
		}
		if got != want {
			t.Errorf("the prefix %q has the decisions of %q, want %q", prefix, got, want)
		}
	}
	reader := s.admin.withToken(s.key("k", "read:app/a"))
	expectApps(reader, "a/", "a ")
	expectApps(s.admin.withToken(s.key("k", "read:stream/"+app.DecisionStream)), "ab/", "ab ")
	for _, prefix := range []string{"", "a", "ab/", "/"} {
		reader.expect(denied, "StreamService/Subscribe", subscribe(app.DecisionStream, prefix))
	}
	reader.expect(denied, "StreamService/Subscribe", subscribe("fraud.alerts", "a/"))
	s.admin.withToken(s.key("k", "publish:app/a")).
		expect(denied, "StreamService/Subscribe", subscribe(app.DecisionStream, "a/"))
}

func TestSubscriptionToOneApp(t *testing.T) {
	const service, one = "/granary.messaging.v1.SubscriptionService/", app.DecisionStream + "/a"
	s := startDecidingApps(t)
	create := func(c caller, reason string, sub *pb.Subscription) {
		t.Helper()
		c.expect(reason, service+"CreateSubscription",
			&pb.CreateSubscriptionRequest{Subscription: sub, Start: &pb.Start{Beginning: true}})
	}
	reader := s.admin.withToken(s.key("k", "read:app/a"))
	create(reader, "", &pb.Subscription{Name: "own", Stream: one + "/",
		Filter: `data.decision.outcome == "approve" && data.decision.rule == "" && has(data.fields.user)`})
	create(s.admin, "", &pb.Subscription{Name: "all", Stream: app.DecisionStream})
	create(s.admin, "UNKNOWN_APP", &pb.Subscription{Name: "typo", Stream: one + "x"})
	create(s.admin.withToken(s.key("k", "read:stream/"+app.DecisionStream)), denied,
		&pb.Subscription{Name: "x", Stream: one})
	for _, sub := range []*pb.Subscription{{Stream: app.DecisionStream}, {Stream: one + "b"},
		{Stream: one, MaxAttempts: 1}, {Stream: one, Push: &pb.Subscription_Webhook{Webhook: &pb.Webhook{}}}} {
		sub.Name = "other"
		create(reader, denied, sub)
	}
	reader.expect(denied, service+"Pull", &pb.PullRequest{Subscription: "all"})
	s.admin.withToken(s.key("k", "read:app/ab")).expect(denied, service+"Pull", &pb.PullRequest{Subscription: "own"})

	listed, pulled := &pb.ListSubscriptionsResponse{}, &pb.PullResponse{}
	orPanic(0, reader.open(service+"ListSubscriptions", &pb.ListSubscriptionsRequest{Stream: one}).RecvMsg(listed))
	orPanic(0, reader.open(service+"Pull",
		&pb.PullRequest{Subscription: "own", Wait: durationpb.New(testkit.Timeout)}).RecvMsg(pulled))
	if all := listed.Subscriptions; len(all) != 1 || all[0].Lag != 1 {
		t.Errorf("the reader lists %v", all)
	} else if m := pulled.Messages; len(m) != 1 || !strings.HasPrefix(m[0].Key, "a/") {
		t.Errorf("the reader pulls %v", m)
	} else if log := s.logged(); !strings.Contains(log, "CreateSubscription") {
		t.Errorf("audit log: %s", log)
	}
	s.admin.withToken(s.key("k", "admin:app/a")).
		expect("", service+"DeleteSubscription", &pb.DeleteSubscriptionRequest{Subscription: "own"})
}

func TestPublishersSeeNoRules(t *testing.T) {
	s := startDecidingApps(t)
	for role, reveals := range map[string]bool{"publish:app/a": false, "read:app/a": true} {
		c, one, all := s.admin.withToken(s.key("k", role)), &appv1.GetAppResponse{}, &appv1.ListAppsResponse{}
		orPanic(0, c.open(appv1.AppService_GetApp_FullMethodName, &appv1.GetAppRequest{App: "a"}).RecvMsg(one))
		orPanic(0, c.open(appv1.AppService_ListApps_FullMethodName, noFields).RecvMsg(all))
		for _, status := range []*appv1.App{one.App, all.Apps[0]} {
			text := fmt.Sprint(status)
			if strings.Contains(text, "> 4711") != reveals || strings.Contains(text, "visits") != reveals ||
				len(status.Active.Spec.Events[0].Fields) != 2 {
				t.Errorf("%s gets %s", role, text)
			}
		}
	}
}

func TestListChangesAreAudited(t *testing.T) {
	s := startDecidingApps(t)
	s.admin.expect("", appv1.AppService_ChangeLists_FullMethodName, &appv1.ChangeListsRequest{App: "a", Name: "user",
		Keys: []string{"mallory"}, Action: appv1.ListAction_LIST_ACTION_BLOCK})
	if log := s.logged(); !strings.Contains(log, "LIST_ACTION_BLOCK") || !strings.Contains(log, "mallory") {
		t.Errorf("audit log: %s", log)
	}
}

func TestNoMethodReachesTheHelpersOfApps(t *testing.T) {
	s := startDecidingApps(t)
	for _, kind := range kinds.All() {
		for path := range apiMethods() {
			req := requestAbout(path, kind.Name+"/a/visit/0")
			if !app.HoldsUserData(kind.Name) && strings.Contains(fmt.Sprint(req), kind.Name) && path != streamPath &&
				path != v1.RetentionService_SetPolicy_FullMethodName { // cases take a retention policy
				s.admin.expect("UNKNOWN_KIND", path, req)
			}
		}
	}
}
