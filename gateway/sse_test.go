package gateway_test

import (
	"bufio"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/test/testkit"
)

// openTail returns a function that reads the next event, or an error's body.
func openTail(t *testing.T, web *http.Client, url string, h http.Header) func(want string) (id string) {
	req := orPanic(http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil))
	req.Header = h
	res := orPanic(web.Do(req))
	testkit.Cleanup(t, func() { res.Body.Close() })
	lines := bufio.NewScanner(res.Body)
	return func(want string) string {
		t.Helper()
		event := res.Status
		for lines.Scan() && lines.Text() != "" {
			event += "\n" + lines.Text()
		}
		if !strings.Contains(event, want) {
			t.Fatalf("%s: want %s in %q (%v)", url, want, event, lines.Err())
		}
		_, id, _ := strings.Cut(event, "\nid: ")
		return id
	}
}

func TestTailResumesAndOutlivesRequestTimeout(t *testing.T) {
	t.Parallel()
	const timeout = 100 * time.Millisecond
	n, j, _ := startJournals(t, func(o *gateway.Options) { o.Limits.BodyTimeout = timeout })
	url := "http://" + n.addr + "/v1/streams/bells"
	j.append(1, rung("a", 1, "old"))
	expect := openTail(t, n.web, url, nil)
	expect("event: position")
	time.Sleep(3 * timeout)
	j.append(1, rung("a", 2, "two\n\nlines"))
	id := expect(`"two\n\nlines"`)
	j.append(2, rung("b", 1, "x", "y"))

	expect = openTail(t, n.web, url+"?from=beginning&until_live", http.Header{"Last-Event-Id": {id}})
	expect("event: position")
	if expect(`"x"`) != "" || expect(`"y"`) == "" {
		t.Error("only the last event of a batch may have an id")
	}
	expect("event: end")
}

func TestTailErrors(t *testing.T) {
	deny := func(srv any, s grpc.ServerStream, _ *grpc.StreamServerInfo, h grpc.StreamHandler) error {
		if metadata.ValueFromIncomingContext(s.Context(), "deny") != nil {
			return status.Error(codes.PermissionDenied, "denied")
		}
		return h(srv, s)
	}
	n, _, _ := startJournals(t, func(o *gateway.Options) { o.StreamInterceptors = append(o.StreamInterceptors, deny) })
	url := "http://" + n.addr + "/v1/streams/"
	openTail(t, n.web, url+"bells", http.Header{"Deny": {"1"}})("403 Forbidden")
	openTail(t, n.web, url+"nothing", nil)("404 Not Found")
	for _, query := range []string{"form=now", "from=yesterday", "until_live=maybe"} {
		openTail(t, n.web, url+"bells?"+query, nil)("400 Bad Request")
	}
}

func TestTailEndsWithItsCredential(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	token, nobody := s.key("k", "read:stream/fraud.alerts"), s.admin.withCertificate("")
	url, h := "https://"+nobody.addr+"/v1/streams/", http.Header{"Authorization": {"Bearer " + token}}
	openTail(t, nobody.web, url+"job.finished", h)("403 Forbidden")
	expect := openTail(t, nobody.web, url+"fraud.alerts", h)
	expect("event: position")
	s.revokeKey(token)
	expect("CREDENTIAL_REVOKED")
}
