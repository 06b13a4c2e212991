package console

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/granary-dev/granary/internal/auth"
)

func TestClientSecretStaysOnTheNode(t *testing.T) {
	const secret = "hunter2"
	var forwarded atomic.Value
	mux := http.NewServeMux()
	mux.HandleFunc("/.well-known/openid-configuration", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/a","token_endpoint":"%[1]s/t"}`, "http://"+r.Host)
	})
	mux.HandleFunc("/elsewhere", func(http.ResponseWriter, *http.Request) { t.Error("a redirect was followed") })
	mux.HandleFunc("/t", func(w http.ResponseWriter, r *http.Request) {
		_ = r.ParseForm()
		forwarded.Store(r.PostForm.Encode())
		_, password, _ := r.BasicAuth()
		switch code := r.PostForm.Get("code"); {
		case code == "moved":
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
		case code == "crash":
			http.Error(w, secret, http.StatusInternalServerError)
		case code == "used":
			writeJSON(w, http.StatusBadRequest, auth.GrantError{Code: "invalid_grant", Description: "not for " + secret})
		case password != secret:
			writeJSON(w, http.StatusUnauthorized, auth.GrantError{Code: "invalid_client", Description: "not " + password})
		default:
			writeJSON(w, http.StatusOK, map[string]any{
				"access_token": "a", "id_token": "i", "refresh_token": "r", "expires_in": 60, "echo": password})
		}
	})
	provider := httptest.NewServer(mux)
	defer provider.Close()

	file := filepath.Join(t.TempDir(), "secret")
	setSecret := func(text string) {
		if err := os.WriteFile(file, []byte("\ufeff"+text+"\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var log strings.Builder
	config := auth.OIDC{Issuer: provider.URL, Audience: "us", ConsoleClientID: "console", ConsoleClientSecretFile: file}
	a := auth.New(auth.Options{OIDC: config}, slog.New(slog.NewTextHandler(&log, nil)))
	handler := Handler{SignIn: a.SignIn, Redeem: a.Redeem}
	expect := func(form string, status int, body string) (sent string) {
		t.Helper()
		forwarded.Store("")
		w := httptest.NewRecorder()
		r := httptest.NewRequestWithContext(t.Context(), "POST", TokenPath, strings.NewReader(form))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		handler.ServeToken(w, r)
		got := w.Body.String()
		if w.Code != status || !strings.Contains(got, body) || strings.Contains(got+log.String(), secret) {
			t.Errorf("%.80s: status %d, body %s, log %s; want %d with %s", form, w.Code, got, &log, status, body)
		}
		return forwarded.Load().(string)
	}

	const code, refresh = "grant_type=authorization_code&code_verifier=v&code=", "grant_type=refresh_token&refresh_token=r"
	const tokens = `{"access_token":"a","id_token":"i","refresh_token":"r","expires_in":60}`
	setSecret(secret + "-previous")
	expect(code+"c", http.StatusBadRequest, "invalid_client")
	setSecret(secret)
	expect(code+"crash", http.StatusServiceUnavailable, "see the node's log")
	expect(code+"moved", http.StatusServiceUnavailable, "see the node's log")
	expect(code+"used", http.StatusBadRequest, "invalid_grant")
	expect(code+"c", http.StatusOK, tokens)
	if sent := expect(refresh+"&scope=admin&client_id=other", http.StatusOK, tokens); sent != refresh {
		t.Errorf("the provider got %s", sent)
	}
	if sent := expect(refresh+"&scope=admin+openid", http.StatusOK, tokens); sent != refresh+"&scope=openid" {
		t.Errorf("the provider got %s", sent)
	}
	for _, form := range []string{
		"", "grant_type=client_credentials", "grant_type=password&username=a&password=b&code=c&code_verifier=v",
		"grant_type=authorization_code&code=c", refresh + strings.Repeat("r", maxTokenRequest),
	} {
		if sent := expect(form, http.StatusBadRequest, "invalid_request"); sent != "" {
			t.Errorf("the provider got %s", sent)
		}
	}

	w := httptest.NewRecorder()
	handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, Path+signInFile, nil))
	if got := w.Body.String(); !strings.Contains(got, `"token_endpoint":"token"`) || strings.Contains(got, secret) {
		t.Errorf("the settings are %s", got)
	}

	handler.Redeem = auth.New(auth.Options{}, slog.New(slog.DiscardHandler)).Redeem
	expect(refresh, http.StatusBadRequest, "no client secret")
}
