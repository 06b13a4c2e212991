package gateway_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"github.com/granary-dev/granary/gateway"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	setSecrets = appv1.SourceService_SetSourceSecrets_FullMethodName
	hookPath   = "/apps/a/sources/hook"
	sitePath   = "/apps/a/sources/site"
	oldSecret  = "whsec_b2xkIHNlY3JldCBvZiB0aGUgZ2F0ZXdheSB0ZXN0"
	newSecret  = "whsec_bmV3IHNlY3JldCBvZiB0aGUgZ2F0ZXdheSB0ZXN0"
)

func sourcesFile() *appv1.ApplyAppRequest {
	file := appFile("a")
	file.Source += `decide: {visit: {rules: [{name: many, when: user.visits > 100, then: review}]}}
sources:
  hook: {verify: standard, events: {visited: visit}}
  site: {each: batch, by: event, events: {Visited: visit}}
`
	return file
}

// startSources returns a caller without a credential. The source hook has oldSecret.
func startSources(t *testing.T) (*secured, caller) {
	t.Parallel()
	s := startSecured(t)
	s.admin.expect("", applyApp, sourcesFile())
	s.setSecrets(oldSecret)
	return s, s.admin.withCertificate("")
}

func (s *secured) setSecrets(secrets ...string) {
	s.t.Helper()
	s.admin.expect("", setSecrets, &appv1.SetSourceSecretsRequest{App: "a", Source: "hook", Secrets: secrets})
}

func visited(id int) string { return fmt.Sprintf(`{"type":"visited","id":%d,"user":"u"}`, id) }

func signed(secret, body string, at time.Time) http.Header {
	signature := orPanic(orPanic(standard.NewWebhook(secret)).Sign("msg", at, []byte(body)))
	return http.Header{"Webhook-Id": {"msg"}, "Webhook-Timestamp": {strconv.FormatInt(at.Unix(), 10)},
		"Webhook-Signature": {signature}}
}

func basic(user, password string) http.Header {
	return http.Header{"Authorization": {"Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))}}
}

// deliver checks the status and a part of the response, and returns all of that but its date.
func (c caller) deliver(path string, h http.Header, body string, status int, part string) string {
	c.s.t.Helper()
	req := orPanic(http.NewRequestWithContext(c.s.t.Context(), http.MethodPost, "https://"+c.addr+path, reader(body)))
	req.Header = h
	res := orPanic(c.web.Do(req))
	defer res.Body.Close()
	text := string(orPanic(io.ReadAll(res.Body)))
	if res.StatusCode != status || !strings.Contains(text, part) {
		c.s.t.Errorf("%s %.200s: got %d %s, want %d with %s", path, body, res.StatusCode, text, status, part)
	}
	res.Header.Del("Date")
	return fmt.Sprint(res.Header, text)
}

func (c caller) deliverSigned(secret, body string, status int, part string) string {
	c.s.t.Helper()
	return c.deliver(hookPath, signed(secret, body, time.Now()), body, status, part)
}

func TestSignedSourceNeedsNoCredential(t *testing.T) {
	s, stranger := startSources(t)
	stranger.deliverSigned(oldSecret, visited(1), 200, `{"accepted":1,"duplicates":0,"ignored":0}`)
	stranger.deliverSigned(oldSecret, visited(1), 200, `{"accepted":0,"duplicates":1,"ignored":0}`)
	stranger.deliverSigned(oldSecret, `{"type":"payout","id":2,"user":"u"}`, 200, `"ignored":1`)

	h := signed(oldSecret, visited(3), time.Now())
	h.Set("Authorization", basic("provider", "its own password").Get("Authorization"))
	stranger.deliver(hookPath, h, visited(3), 200, `"accepted":1`)
	stranger.deliver("/apps/a/events/visit", h, visited(3), 401, "")
	svix := http.Header{}
	for name, values := range h {
		svix[strings.Replace(name, "Webhook-", "Svix-", 1)] = values
	}
	stranger.deliver(hookPath, svix, visited(3), 200, `"duplicates":1`)
	s.expectVisits(2)
}

func TestStrangersLearnNothingFromSources(t *testing.T) {
	s, stranger := startSources(t)
	body, now := visited(1), time.Now()
	good := signed(oldSecret, body, now)
	compressed := good.Clone()
	compressed.Set("Content-Encoding", "gzip")
	want := stranger.deliver("/apps/none/sources/hook", good, body, 401, "granary app secret")
	for name, got := range map[string]string{
		"unknown source":  stranger.deliver("/apps/a/sources/none", good, body, 401, ""),
		"unsigned source": stranger.deliver(sitePath, good, body, 401, ""),
		"no signature":    stranger.deliver(hookPath, nil, body, 401, ""),
		"other secret":    stranger.deliverSigned(newSecret, body, 401, ""),
		"other body":      stranger.deliver(hookPath, good, visited(2), 401, ""),
		"replay":          stranger.deliver(hookPath, signed(oldSecret, body, now.Add(-6*time.Minute)), body, 401, ""),
		"compressed":      stranger.deliver(hookPath, compressed, body, 401, ""),
	} {
		if got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
	for _, cause := range []string{"SIGNATURE_INVALID", "is a replay", "UNKNOWN_SOURCE"} {
		if log := s.logged(); !strings.Contains(log, cause) {
			t.Errorf("the audit log lacks %s: %s", cause, log)
		}
	}

	// A credential does not replace the signature, but a publisher gets the cause.
	s.admin.deliverSigned(newSecret, body, 401, "no signature matches")
	stranger.deliver(hookPath, basic("", s.key("k", "publish:app/b")), body, 403, "lacks the role")
	s.admin.deliver("/apps/a/sources/hok", nil, body, 404, `did you mean \"hook\"`)
	s.setSecrets()
	s.admin.deliverSigned(oldSecret, body, 401, "granary app secret a hook")
	if got := stranger.deliverSigned(oldSecret, body, 401, ""); got != want {
		t.Errorf("no secret: got %s, want %s", got, want)
	}
	s.expectVisits(0)
}

func TestSecretRotation(t *testing.T) {
	s, _ := startSources(t)
	other := s.serve()
	other.deliverSigned(oldSecret, visited(1), 200, "")
	rotate := &appv1.SetSourceSecretsRequest{App: "a", Source: "hook", Secrets: []string{newSecret}, KeepPrevious: true}
	s.admin.expect("", setSecrets, rotate)
	s.admin.expect("", setSecrets, rotate) // a retry must not push out the previous one
	other.deliverSigned(oldSecret, visited(2), 200, "")
	other.deliverSigned(newSecret, visited(3), 200, "")
	s.setSecrets(newSecret)
	other.deliverSigned(oldSecret, visited(4), 401, "")
	other.deliverSigned(newSecret, visited(5), 200, "")

	for _, req := range []*appv1.SetSourceSecretsRequest{
		{Source: "hook", Secrets: []string{oldSecret + "!"}},
		{Source: "hook", Secrets: []string{oldSecret, newSecret, oldSecret}},
		{Source: "hook", KeepPrevious: true},
		{Source: "site", Secrets: []string{oldSecret}},
	} {
		req.App = "a"
		if f := s.admin.expect("INVALID_SECRET", setSecrets, req); strings.Contains(fmt.Sprint(f), oldSecret[6:]) {
			t.Errorf("the error has the secret: %+v", f)
		}
	}
	s.admin.withToken(s.key("k", "publish:app/a", "analyst:app/a")).expect(denied, setSecrets, rotate)
	log := s.logged()
	if !strings.Contains(log, "SetSourceSecrets") || strings.Contains(log, oldSecret[6:]) ||
		strings.Contains(log, newSecret[6:]) {
		t.Errorf("audit log: %s", log)
	}
}

func TestKeyAsBasicCredential(t *testing.T) {
	s, stranger := startSources(t)
	key, batch := s.key("k", "publish:app/a"), `{"batch":[{"event":"Visited","id":1,"user":"u"},{"type":"identify"}]}`
	stranger.deliver(sitePath, basic("anyone", key), batch, 200, `{"accepted":1,"duplicates":0,"ignored":1}`)
	stranger.deliver(sitePath+"/v1/batch", basic(key, ""), batch, 200, `"duplicates":1`)
	stranger.deliver("/apps/a/events/visit", basic("anyone", key), visited(2), 200, `"outcome"`)
	stranger.deliver(sitePath, nil, strings.Replace(batch, "]}", `],"writeKey":"`+key+`"}`, 1), 200, `"duplicates":1`)
	stranger.deliver(sitePath, nil, strings.Replace(batch, "]}", `],"writeKey":"other"}`, 1), 401, "")
	stranger.deliver(sitePath, basic(key, "wrong"), batch, 401, "")
	stranger.deliver(sitePath, basic("anyone", key[:len(key)-1]+"x"), batch, 401, "unknown API key")
	if got := stranger.deliver(sitePath, nil, batch, 401, ""); !strings.Contains(got, "Basic realm") {
		t.Errorf("no challenge in %s", got)
	}
	fromPage := basic("anyone", key)
	fromPage.Set("Sec-Fetch-Site", "cross-site")
	stranger.deliver(sitePath, fromPage, batch, 403, "another origin")
	s.revokeKey(key)
	stranger.deliver(sitePath, basic("anyone", key), batch, 401, "revoked")
	s.expectVisits(2)
}

func TestSourceSharesTheRateLimit(t *testing.T) {
	s, _ := startSources(t)
	limited := s.serve(func(o *gateway.Options) { o.Auth.RateLimit = 1 })
	limited.deliverSigned(newSecret, visited(1), 401, "") // a stranger cannot use up the sender's allowance
	limited.deliverSigned(oldSecret, visited(1), 200, "")
	limited.deliverSigned(oldSecret, visited(2), 429, "source:a/hook exceeded")
}

func TestSourceDuringAnOutage(t *testing.T) {
	s, stranger := startSources(t)
	stranger.deliverSigned(oldSecret, visited(1), 200, "")
	cold := s.serve()
	s.outage.Store(true)
	cold.deliverSigned(oldSecret, visited(2), 503, "try again")
	time.Sleep(time.Second) // the copies expire
	stranger.deliverSigned(oldSecret, visited(2), 200, `"accepted":1`)
	s.outage.Store(false)
	s.expectVisits(2)
}

func TestPublisherNeedsTheSignatureOverHTTP(t *testing.T) {
	s, stranger := startSources(t)
	const method = appv1.SourceService_SendToSource_FullMethodName
	publisher := stranger.withToken(s.key("k", "publish:app/a"))
	post := func(req *appv1.SendToSourceRequest, reason string) {
		t.Helper()
		if f := publisher.fetch(method, "application/json", body(t, req)); f.reason != reason {
			t.Errorf("%v: got %+v, want %q", req, f, reason)
		}
	}
	req := &appv1.SendToSourceRequest{App: "a", Source: "hook", Body: []byte(visited(1)), Headers: map[string]string{}}
	post(req, "SIGNATURE_INVALID")
	for name, values := range signed(oldSecret, visited(2), time.Now()) {
		req.Headers[name] = values[0]
	}
	post(req, "SIGNATURE_INVALID")
	req.Body = []byte(visited(2))
	post(req, "")
	post(&appv1.SendToSourceRequest{App: "a", Source: "site", Body: []byte(`{"batch":[]}`)}, "")
	publisher.expect("", method, &appv1.SendToSourceRequest{App: "a", Source: "hook", Body: []byte(visited(3))})
	s.expectVisits(2)
}
