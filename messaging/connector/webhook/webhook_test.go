package webhook

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	standard "github.com/standard-webhooks/standard-webhooks/libraries/go"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

var oldSecret, newSecret = secretPrefix + strings.Repeat("a", 32), secretPrefix + strings.Repeat("b", 32)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newSender(t testing.TB, allow ...string) *Sender {
	dir := t.TempDir()
	for name, text := range map[string]string{"default": oldSecret + "\r\n" + newSecret, "weak": "aaaa", "empty": ""} {
		must(0, os.WriteFile(dir+"/"+name, []byte(text), 0o600))
	}
	return must(New(Config{Allow: allow, SecretsDir: dir}))
}

// Check only compares text, so these URLs are never dialled.
func TestAllowList(t *testing.T) {
	s := newSender(t, "https://a.test/in")
	for url := range strings.FieldsSeq("https://a.test/in https://A.test:443/in/ https://a.test/in/v1.2/x") {
		if err := s.Check(&pb.Webhook{Url: url}); err != nil {
			t.Errorf("%s: %v", url, err)
		}
		if newSender(t).Check(&pb.Webhook{Url: url}) == nil {
			t.Errorf("an empty list allows %s", url)
		}
	}
	for url := range strings.FieldsSeq(`http://a.test:443/in https://a.test:444/in https://a.test.b.test/in
		https://b.a.test/in https://a.test/ https://a.test/inner https://a.test/in/.. https://a.test/in/%2e%2e/x
		https://a.test/in/..;/x https://a.test/in/..\x https://u:token@a.test/in https://a.test/in?token a.test/in`) {
		if err := s.Check(&pb.Webhook{Url: url}); err == nil || strings.Contains(err.Error(), "token") {
			t.Errorf("%s: %v", url, err)
		}
	}
}

func FuzzAllowList(f *testing.F) {
	s := newSender(f, "https://a.test/in")
	f.Add("https://a.test/in/.a/b")
	f.Fuzz(func(t *testing.T, text string) {
		if s.Check(&pb.Webhook{Url: text}) != nil {
			return
		}
		u := must(url.Parse(text))
		if !strings.EqualFold(u.Hostname(), "a.test") || !strings.HasPrefix(path.Clean(u.Path)+"/", "/in/") {
			t.Errorf("%q is allowed", text)
		}
	})
}

func TestSecrets(t *testing.T) {
	dir, h := newSender(t).config.SecretsDir, http.Header{}
	must(0, sign(h, must(readSecrets(dir, "")), "id", []byte("body")))
	for _, secret := range []string{oldSecret, newSecret} {
		if err := must(standard.NewWebhook(secret)).Verify([]byte("body"), h); err != nil {
			t.Error(err)
		}
	}
	for _, name := range []string{"weak", "empty", "aaaa", oldSecret, "../" + path.Base(dir) + "/default"} {
		if _, err := readSecrets(dir, name); err == nil || strings.Contains(err.Error(), "aaaa") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPostStaysWithinThePolicy(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		http.Redirect(w, r, "/other", http.StatusTemporaryRedirect)
	}))
	defer server.Close()
	s := newSender(t, server.URL+"/in")
	for path, want := range map[string]string{"/in": "redirects are not followed", "/other": "not on the allow list"} {
		sub := &pb.Subscription{Push: &pb.Subscription_Webhook{Webhook: &pb.Webhook{Url: server.URL + path}}}
		if _, err := s.post(t.Context(), sub, &pb.Message{Id: "1"}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", path, err)
		}
	}
	if n := requests.Load(); n != 1 {
		t.Errorf("%d requests, want 1", n)
	}
}

func TestRetryAfter(t *testing.T) {
	for header, seconds := range map[string]time.Duration{"": 0, "soon": 0, "-1": 0, "7": 7, "99999999999": 1<<32 - 1,
		"Thu, 01 Jan 1970 00:01:30 GMT": 30, "Thu, 01 Jan 1970 00:00:30 GMT": 0} {
		if got := retryAfter(header, time.Unix(60, 0)); got != seconds*time.Second {
			t.Errorf("%q: %v", header, got)
		}
	}
}

func TestEventData(t *testing.T) {
	for want, m := range map[string]*pb.Message{
		`"data":{"n":9007199254740993}`: {Data: []byte(` {"n": 9007199254740993}`)},
		`"data":"1.50"`:                 {Data: []byte("1.50")},
		`"data":""`:                     {},
		`"data_base64":"/w=="`:          {Data: []byte{0xff}},
		`"type":"granary.tombstone"`:    {Tombstone: true},
		`"headers":"id=a+b"`:            {Headers: map[string]string{"id": "a b"}},
	} {
		if got := string(must(encodeEvent("s", m))); !strings.Contains(got, want) {
			t.Errorf("want %s in %s", want, got)
		}
	}
}
