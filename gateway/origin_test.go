package gateway_test

import (
	"crypto/tls"
	"errors"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/gateway"
	"github.com/granary-dev/granary/test/testkit"
)

const untrusted = "UNTRUSTED_ORIGIN"

// browse sends a request to a route with headers given as "Name=value ...", and returns the reason of a refusal.
func browse(t *testing.T, web *http.Client, base, pattern, headers string) (string, http.Header) {
	method, path, ok := strings.Cut(pattern, " ")
	if !ok {
		method, path = http.MethodPost, pattern
	}
	req := orPanic(http.NewRequestWithContext(t.Context(), method, base+path, reader("{}")))
	req.Header.Set("Content-Type", "application/json")
	for pair := range strings.FieldsSeq(headers) {
		name, value, _ := strings.Cut(pair, "=")
		req.Header.Set(name, value)
	}
	req.Host = req.Header.Get("Host")
	res := orPanic(web.Do(req))
	defer res.Body.Close()
	if text := orPanic(io.ReadAll(res.Body)); res.StatusCode != http.StatusOK {
		return webFailure(t, text).reason, res.Header
	}
	return "", res.Header
}

func TestOriginPolicy(t *testing.T) {
	t.Parallel()
	n := start(t, func(o *gateway.Options) {
		o.TrustedOrigins = []string{"http://front.test", "https://app.test"}
		o.MetricsHandler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
		o.ProfileHandler = o.MetricsHandler
	})
	const post, get = "/granary.v1.KindService/List", "GET /metrics"
	const profile = "GET /debug/pprof/"
	const browser = "Host=10.0.0.1:7080 User-Agent=Mozilla/5.0 Accept-Language=en "
	for _, c := range []struct{ name, route, headers, want string }{
		{"curl", post, "", ""},
		{"curl through a proxy", post, "Host=other.test", ""},
		{"Prometheus by name", get, "Host=other.test:7080", ""},
		{"Node.js by name", get, "Host=other.test Accept-Language=* Sec-Fetch-Mode=cors", ""},
		{"mobile app by name", post, "Host=other.test Accept-Language=en", ""},
		{"address bar", get, "Sec-Fetch-Site=none Sec-Fetch-Mode=navigate Accept-Language=en", ""},
		{"console at an address", post, "Host=[fd00::1]:7080 Origin=http://[fd00::1]:7080", ""},
		{"console at localhost", post, "Host=localhost:1 Origin=http://localhost:1", ""},
		{"console behind an HTTPS proxy", post,
			"Host=other.test Origin=https://other.test Sec-Fetch-Site=same-origin Sec-Fetch-Mode=cors", ""},
		{"console at a trusted name", post, "Host=front.test Origin=http://front.test", ""},
		{"trusted proxy that rewrites Host", post, "Origin=http://front.test", ""},
		{"trusted site", post, "Origin=https://app.test Sec-Fetch-Site=cross-site Sec-Fetch-Mode=cors", ""},
		{"link to the console", "GET /ui/cluster", "Sec-Fetch-Site=cross-site Sec-Fetch-Mode=navigate", ""},
		{"console without the slash", "GET /ui", "Sec-Fetch-Site=cross-site Sec-Fetch-Mode=navigate", ""},
		{"own page at an address", profile, browser + "Referer=http://10.0.0.1:7080/ui/alerts", ""},
		{"own page through a trusted proxy", profile, browser + "Referer=http://front.test/ui/alerts", ""},
		{"mobile app at an address", profile, "Host=10.0.0.1:7080 Accept-Language=en", ""},
		{"address bar at an address", get, browser, ""},

		{"image at an address", profile, browser + "Referer=http://other.test/", untrusted},
		{"image without a referrer", profile, browser, untrusted},
		{"form", post, "Origin=http://other.test Content-Type=application/x-www-form-urlencoded", untrusted},
		{"text", "/v1/events", "Origin=http://other.test Content-Type=text/plain", untrusted},
		{"preflight", "OPTIONS /v1/events", "Origin=http://other.test", untrusted},
		{"sandboxed frame", post, "Origin=null", untrusted},
		{"another port", post, "Origin=http://127.0.0.1:1 Sec-Fetch-Site=same-site Sec-Fetch-Mode=cors", untrusted},
		{"image", get, "Sec-Fetch-Site=cross-site Sec-Fetch-Mode=no-cors", untrusted},
		{"rebound POST", post, "Host=other.test:7080 Origin=http://other.test:7080", untrusted},
		{"rebound GET", "GET /v1/streams/fraud.alerts", "Host=other.test:7080 Accept-Language=", untrusted},
		{"rebound lookalike", get, "Host=127.0.0.1.other.test Accept-Language=en", untrusted},
	} {
		got, h := browse(t, n.web, "http://"+n.addr, c.route, c.headers)
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
		if h.Get("X-Frame-Options") != "DENY" || h.Get("Cross-Origin-Resource-Policy") != "same-origin" ||
			h.Get("X-Content-Type-Options") != "nosniff" || h.Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s: headers %v", c.name, h)
		}
	}
}

// A browser presents its client certificate whichever page makes the request.
func TestOtherSitesCannotUseACertificate(t *testing.T) {
	t.Parallel()
	admin := startSecured(t).admin
	_, patterns := admin.gateway.Registered()
	for _, pattern := range patterns {
		want := untrusted
		if permittedFor(t, pattern)[0] == everyone {
			want = ""
		}
		if got, _ := browse(t, admin.web, "https://"+admin.addr, pattern, "Sec-Fetch-Site=cross-site"); got != want {
			t.Errorf("%s: got %q, want %q", pattern, got, want)
		}
	}
}

// Browsers connect speculatively. Such a connection must not end up at the gRPC server.
func TestIdleBrowserConnectionIsClosed(t *testing.T) {
	t.Parallel()
	n := startTLSNode(t, func(o *gateway.Options) { o.Limits.SniffTimeout = 50 * time.Millisecond })
	var c *tls.Conn
	// The same timeout applies to the client's hello, which a busy machine may send later than that.
	testkit.Eventually(t, "a handshake completes", func() bool {
		var err error
		c, err = tls.Dial("tcp", n.addr, &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}})
		return err == nil
	})
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(time.Minute))
	if sent, err := io.ReadAll(c); len(sent) > 0 || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the node sent %q: %v", sent, err)
	}
}
