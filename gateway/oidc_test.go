package gateway_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/internal/auth"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// startProvider starts an identity provider and a gateway that trusts it. It returns the way to sign in as a subject
// with the name Ada L. in the group ops.
func (s *secured) startProvider(groupRoles string) func(subject string) caller {
	key := orPanic(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	provider := &oidctest.Server{Algorithms: []string{oidc.ES256},
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "1", Algorithm: oidc.ES256}}}
	server := httptest.NewServer(provider)
	testkit.Cleanup(s.t, server.Close)
	provider.SetIssuer(server.URL)
	c := s.serve(func(o *gateway.Options) {
		o.Auth.OIDC = auth.OIDC{Issuer: server.URL, Audience: "us", GroupRoles: groupRoles}
	})
	return func(subject string) caller {
		claims := fmt.Sprintf(`{"iss":%q,"aud":"us","exp":%d,"sub":%q,"name":"Ada L.","roles":["ops"]}`,
			server.URL, time.Now().Add(time.Hour).Unix(), subject)
		return c.withToken(oidctest.SignIDToken(key, "1", oidc.ES256, claims))
	}
}

func TestNamesAreShownAndSubjectsIdentify(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	ada := s.startProvider("ops=admin")("u1")
	ask := func(path string, req, res proto.Message) {
		orPanic(0, ada.open(path, req).RecvMsg(res))
	}

	file, batch := appFile("a"), visits(0, 1)
	file.Source += "decide: {visit: {rules: [{name: first, when: user.visits == 0, then: review}]}}"
	batch.App = "a"
	ada.expect("", applyApp, file)
	ada.expect("", sendEvents, batch)
	me, version, queue := &v1.WhoAmIResponse{}, &appv1.GetAppVersionResponse{}, &reviewv1.ListCasesResponse{}
	testkit.Eventually(t, "the case", func() bool {
		ask(reviewv1.ReviewService_ListCases_FullMethodName, &reviewv1.ListCasesRequest{Source: "app/a"}, queue)
		return len(queue.Cases) == 1
	})
	ada.expect("", reviewv1.ReviewService_MarkCase_FullMethodName,
		&reviewv1.MarkCaseRequest{Name: queue.Cases[0].Name, State: reviewv1.State_STATE_FRAUD})

	marked := &reviewv1.GetCaseResponse{}
	ask(reviewv1.ReviewService_GetCase_FullMethodName, &reviewv1.GetCaseRequest{Name: queue.Cases[0].Name}, marked)
	ask(v1.AuthService_WhoAmI_FullMethodName, &v1.WhoAmIRequest{}, me)
	ask(appv1.AppService_GetAppVersion_FullMethodName, &appv1.GetAppVersionRequest{App: "a", Version: 1}, version)
	for what, got := range map[string][2]string{
		"caller":   {me.Principal, me.DisplayName},
		"reviewer": {marked.Case.Reviewer, marked.Case.ReviewerName},
		"author":   {version.Version.Author, version.Version.AuthorName},
	} {
		if got != [2]string{"oidc:u1", "Ada L."} {
			t.Errorf("the %s is %q", what, got)
		}
	}
	if log := s.logged(); !strings.Contains(log, "oidc:u1") || strings.Contains(log, "Ada L.") {
		t.Errorf("audit log: %s", log)
	}
}
