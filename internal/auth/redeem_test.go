package auth

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
)

// The provider spends a code for an authenticated client, and then refuses the user.
func TestCodeIsSpentOnce(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	err := os.WriteFile(file, []byte("hunter2"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		methods  string
		basic    bool
		requests int32
	}{
		"the default":          {`null`, true, 1},
		"the provider's style": {`["client_secret_post"]`, false, 1},
		"the client's style":   {`["client_secret_basic","client_secret_post"]`, false, 2},
	} {
		var requests atomic.Int32
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodGet {
				fmt.Fprintf(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/a","token_endpoint":"%[1]s/t",
					"token_endpoint_auth_methods_supported":%[2]s}`, "http://"+r.Host, c.methods)
				return
			}
			requests.Add(1)
			code := "invalid_client"
			if _, _, basic := r.BasicAuth(); basic == c.basic {
				code = "not_allowed"
			}
			w.WriteHeader(http.StatusBadRequest)
			fmt.Fprintf(w, `{"error":%q}`, code)
		}))
		t.Cleanup(provider.Close)
		config := OIDC{Issuer: provider.URL, Audience: "us", ConsoleClientID: "console", ConsoleClientSecretFile: file}
		_, err := New(Options{OIDC: config}, slog.New(slog.DiscardHandler)).
			Redeem(t.Context(), url.Values{"grant_type": {"authorization_code"}, "code": {"c"}, "code_verifier": {"v"}})
		if !strings.Contains(fmt.Sprint(err), "not_allowed") || requests.Load() != c.requests {
			t.Errorf("%s: got %v after %d requests, want not_allowed after %d", name, err, requests.Load(), c.requests)
		}
	}
}

func TestCauseOfATokenFailureIsShownOrLogged(t *testing.T) {
	file := filepath.Join(t.TempDir(), "secret")
	err := os.WriteFile(file, []byte("hunter2"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	const cause = "[secret] has expired"
	for _, c := range []struct {
		status   int
		code     string
		logged   bool
		requests int32
	}{
		{http.StatusUnauthorized, "invalid_grant", false, 1},
		{http.StatusUnauthorized, "invalid_client", true, 2},
		{http.StatusServiceUnavailable, "temporarily_unavailable", true, 1},
	} {
		var requests atomic.Int32
		provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodGet {
				fmt.Fprintf(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/a","token_endpoint":"%[1]s/t"}`,
					"http://"+r.Host)
				return
			}
			requests.Add(1)
			w.WriteHeader(c.status)
			fmt.Fprintf(w, `{"error":%q,"error_description":"hunter2 has expired"}`, c.code)
		}))
		t.Cleanup(provider.Close)
		var log strings.Builder
		config := OIDC{Issuer: provider.URL, Audience: "us", ConsoleClientID: "console", ConsoleClientSecretFile: file}
		a := New(Options{OIDC: config}, slog.New(slog.NewTextHandler(&log, nil)))
		a.oidc.warn.Do(func() {}) // another warning does not suppress this one
		_, err := a.Redeem(t.Context(), url.Values{"grant_type": {"refresh_token"}, "refresh_token": {"r"}})
		shown, logged := strings.Contains(fmt.Sprint(err), cause), strings.Contains(log.String(), cause)
		if shown == c.logged || logged != c.logged || requests.Load() != c.requests {
			t.Errorf("%s: got %v after %d requests, and logged %q", c.code, err, requests.Load(), &log)
		}
	}
}
