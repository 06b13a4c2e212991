package gateway_test

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/review"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

func TestReviewRoles(t *testing.T) {
	t.Parallel()
	const list, get, mark = reviewv1.ReviewService_ListCases_FullMethodName, reviewv1.ReviewService_GetCase_FullMethodName,
		reviewv1.ReviewService_MarkCase_FullMethodName
	s := startSecured(t)
	for _, name := range []string{"a", "account"} {
		file, batch := appFile(name), visits(0, 1)
		file.Source += "decide: {visit: {rules: [{name: first, when: user.visits == 0, then: review}]}}"
		batch.App = name
		s.admin.expect("", applyApp, file)
		s.admin.expect("", sendEvents, batch)
	}
	listed := func(c caller) *reviewv1.ListCasesResponse {
		res := &reviewv1.ListCasesResponse{}
		return orPanic(res, c.open(list, &reviewv1.ListCasesRequest{}).RecvMsg(res))
	}
	testkit.Eventually(t, "both cases", func() bool { return len(listed(s.admin).Cases) == 2 })
	as := func(role string) caller { return s.admin.withToken(s.key("kim", role)) }

	if res := listed(as("read:account")); fmt.Sprint(res.Sources, res.Cases) != "[account] []" {
		t.Errorf("a reader of accounts gets %v", res)
	}
	as("read:account").expect(denied, v1.DeadLetterService_List_FullMethodName,
		&v1.DeadLetterServiceListRequest{Kind: review.KindName, Prefix: "a/"})
	reader := as("read:app/a")
	own := listed(reader).Cases
	if len(own) != 1 || own[0].Source != "app/a" {
		t.Fatalf("a reader of one app gets %v", own)
	}
	reading, marking := &reviewv1.GetCaseRequest{Name: own[0].Name},
		&reviewv1.MarkCaseRequest{Name: own[0].Name, State: reviewv1.State_STATE_FRAUD}
	for _, source := range []string{"account", "app/account", "app/absent"} {
		reader.expect(denied, list, &reviewv1.ListCasesRequest{Source: source})
	}
	reader.expect("", get, reading)
	reader.expect(denied, get, &reviewv1.GetCaseRequest{Name: "_account/1"})
	reader.expect("", list, &reviewv1.ListCasesRequest{Names: []string{own[0].Name}})
	reader.expect(denied, list, &reviewv1.ListCasesRequest{Names: []string{own[0].Name, "_account/1"}})
	reader.expect(denied, mark, marking)
	as("read:app/account").expect(denied, get, reading)
	as("publish:account").expect(denied, mark, marking)
	as("publish:account").expect("UNKNOWN_CASE", mark, &reviewv1.MarkCaseRequest{Name: "_account/1", State: marking.State})
	as("analyst:app/account").expect(denied, mark, marking)
	as("analyst:app/account").expect(denied, mark, &reviewv1.MarkCaseRequest{Name: "_account/1", State: marking.State})
	as("analyst:app/a").expect("", mark, marking)
	as("publish:app/a").expect(denied, get, reading)
	as("publish:app/a").expect("", mark, marking)
	if c := listed(reader).Cases[0]; c.Reviewer != "key:kim" {
		t.Errorf("the case is %v", c)
	}
	s.admin.expectSQL("SELECT source, state FROM system_cases ORDER BY 1", "app/a STATE_FRAUD; app/account STATE_OPEN")
	reader.expectSQL("SELECT source, rule, reviewer FROM system_cases", "app/a first key:kim")
	as("read:account").expectSQL("SELECT count(*) FROM system_cases", "0")
	as("publish:app/a").expectSQL("SELECT count(*) FROM system_cases", denied+"*")
	decision := &appv1.ExplainDecisionRequest{App: "a", Id: own[0].Id}
	reading = &reviewv1.GetCaseRequest{Name: "account/1", Decision: decision}
	marking = &reviewv1.MarkCaseRequest{Name: "account/1", Decision: decision, State: marking.State}
	reader.expect("", get, reading)
	if f := reader.expect(denied, mark, marking); f.metadata["role"] != "analyst:app/a" {
		t.Errorf("a refused verdict: %+v", f)
	}
	as("analyst:app/account").expect(denied, get, reading)
	as("analyst:app/account").expect(denied, mark, marking)
	as("analyst:app/a").expect("", mark, marking)

	const subscriptions = "/granary.messaging.v1.SubscriptionService/"
	create := func(stream string) *pb.CreateSubscriptionRequest {
		return &pb.CreateSubscriptionRequest{Start: &pb.Start{Beginning: true}, Subscription: &pb.Subscription{
			Name: "verdicts", Stream: stream, Filter: `data.value && data.reviewer == "key:kim" && data.note == ""`}}
	}
	reader.expect(denied, subscriptions+"CreateSubscription", create(app.LabelStream))
	reader.expect(denied, subscriptions+"CreateSubscription", create(app.LabelStream+"/account"))
	reader.expect("", subscriptions+"CreateSubscription", create(app.LabelStream+"/a"))
	pull, pulled := &pb.PullRequest{Subscription: "verdicts", Wait: durationpb.New(testkit.Timeout)}, &pb.PullResponse{}
	as("read:app/account").expect(denied, subscriptions+"Pull", pull)
	orPanic(0, reader.open(subscriptions+"Pull", pull).RecvMsg(pulled))
	if m := pulled.Messages; len(m) != 1 || m[0].Type != "granary.app.v1.Labelled" {
		t.Errorf("the reader pulls %v", m)
	}

	s.admin.withToken(s.key("lee", "analyst:app/a")).
		expect("", mark, &reviewv1.MarkCaseRequest{Decision: decision, State: marking.State, Note: "private"})
	_, record, _ := strings.Cut(s.logged(), "key:lee")
	if !strings.Contains(record, `id:\"0\" state:STATE_FRAUD`) || strings.Contains(record, "private") {
		t.Errorf("audit log: %s", s.logged())
	}
}
