package gateway_test

import (
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

func TestAnAppsPolicyNeedsItsRole(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect("", applyApp, &appv1.ApplyAppRequest{Source: "app: a" + labelledApp})
	const set = "RetentionService/SetPolicy"
	limit := func(app string) *v1.SetPolicyRequest {
		return &v1.SetPolicyRequest{Policy: &retention.Policy{App: app, MaxAge: durationpb.New(time.Hour)}}
	}
	owner, stranger := s.admin.withToken(s.key("owner", "admin:app/a")), s.admin.withToken(s.key("kim", "admin:app/b"))
	stranger.expect(denied, set, limit("a"))
	stranger.expect("UNKNOWN_APP", set, limit("b"))
	owner.expect("", set, limit("a"))
	for want, c := range []caller{stranger, owner} {
		res := &v1.ListPoliciesResponse{}
		orPanic(0, c.open("RetentionService/ListPolicies", &v1.ListPoliciesRequest{}).RecvMsg(res))
		if len(res.Policies) != want {
			t.Errorf("got %v, want %d policies", res.Policies, want)
		}
	}
}
