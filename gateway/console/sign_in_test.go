package console

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/granary-dev/granary/internal/auth"
)

func TestSignInSettingsAndPolicy(t *testing.T) {
	var requests atomic.Int32
	var endpoints atomic.Value
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		_, _ = fmt.Fprintf(w, `{"issuer":"http://%s",%s}`, r.Host, endpoints.Load())
	}))
	defer provider.Close()
	o := auth.Options{OIDC: auth.OIDC{Issuer: provider.URL, Audience: "granary", ConsoleClientID: "console"}}
	handler := Handler{SignIn: auth.New(o, slog.New(slog.DiscardHandler)).SignIn}
	fetch := func(name string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, Path+name, nil))
		return w
	}
	expectPage := func(sources string) (etag string) {
		t.Helper()
		w := fetch("review")
		policy := w.Header().Get("Content-Security-Policy")
		if w.Code != http.StatusOK || !strings.Contains(policy, "connect-src "+sources+";") {
			t.Errorf("status %d, policy %q; want the sources %s", w.Code, policy, sources)
		}
		return w.Header().Get("ETag")
	}

	// The node only passes these addresses on.
	const authorize, token = `"authorization_endpoint":"https://a.test/a"`, `"token_endpoint":"https://b.test/t"`
	for _, unusable := range []string{
		token,
		authorize + `,"token_endpoint":"http://b.test/t"`,
		authorize + `,"token_endpoint":"https://b.test;sandbox/t"`,
		authorize + "," + token + `,"end_session_endpoint":"javascript:0"`,
	} {
		endpoints.Store(unusable)
		if w := fetch(signInFile); w.Code != http.StatusServiceUnavailable {
			t.Errorf("%s: status %d, body %s", unusable, w.Code, w.Body)
		}
	}
	before := expectPage("'self' " + provider.URL)

	endpoints.Store(authorize + "," + token)
	requests.Store(0)
	want := `"client_id":"console","scope":"openid profile",` + authorize + "," + token
	if got := fetch(signInFile).Body.String(); !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
	if expectPage("'self' https://b.test") == before {
		t.Error("the ETag did not change with the policy")
	}

	o.OIDC.ConsoleClientID = ""
	handler.SignIn = auth.New(o, slog.New(slog.DiscardHandler)).SignIn
	expectPage("'self'")
	if got := fetch(signInFile).Body.String(); got != "{}\n" || requests.Load() != 1 {
		t.Errorf("without a client id: %s; %d requests to the provider, want 1", got, requests.Load())
	}
}
