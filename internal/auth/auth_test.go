package auth

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"github.com/granary-dev/granary/internal/excerpt"
	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

var discard = slog.New(slog.DiscardHandler)

func bearer(t *testing.T, a *Authenticator, token string) (*Principal, error) {
	return a.Authenticate(t.Context(), []string{"Bearer " + token}, nil, FailClosed)
}

func TestOIDC(t *testing.T) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	stranger, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	provider := &oidctest.Server{Algorithms: []string{oidc.ES256},
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "1", Algorithm: oidc.ES256}}}
	var down atomic.Bool
	var keys atomic.Pointer[string] // replaces the key set
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		if text := keys.Load(); text != nil && r.URL.Path == "/keys" {
			fmt.Fprint(w, *text)
			return
		}
		provider.ServeHTTP(w, r)
	}))
	defer server.Close()
	provider.SetIssuer(server.URL)
	now := time.Now()
	config := OIDC{Issuer: server.URL, Audience: "granary", RolesClaim: "realm.roles"}
	a := New(Options{OIDC: config, Now: func() time.Time { return now }}, discard)
	a.oidc.requests.SetLimit(1000)
	type claims = map[string]any
	sign := func(key *ecdsa.PrivateKey, changes claims) string {
		all := claims{"iss": server.URL, "aud": "granary", "sub": "ann", "exp": now.Unix() + 60,
			"realm": claims{"roles": []any{"admin", 7, "granary:read:user", "granary:root"}}}
		maps.Copy(all, changes)
		text, _ := json.Marshal(all)
		return oidctest.SignIDToken(key, "1", oidc.ES256, string(text))
	}
	expect := func(token string, want error) *Principal {
		t.Helper()
		p, err := bearer(t, a, token)
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
		return p
	}
	good := sign(key, nil)
	down.Store(true)
	expect(good, ErrUnavailable)
	down.Store(false)
	p := expect(good, nil)
	scoped := expect(sign(key, claims{"realm.roles": "openid granary:monitor"}), nil)
	if got := fmt.Sprint(p, p.Roles, scoped.Roles); got != "oidc:ann [read:user] [monitor]" {
		t.Error(got)
	}
	expect(sign(stranger, nil), ErrInvalid)
	expect(base64.RawURLEncoding.EncodeToString([]byte(`{"alg":"none"}`))+"."+strings.Split(good, ".")[1]+".", ErrInvalid)
	for _, wrong := range []claims{{"aud": "other"}, {"iss": "other"}, {"sub": ""}, {"nbf": now.Unix() + 3600}} {
		expect(sign(key, wrong), ErrInvalid)
	}
	expect(sign(key, claims{"exp": now.Unix() - 1}), ErrExpired)
	down.Store(true)
	expect(good, nil)
	now = now.Add(2 * time.Minute)
	if err := a.Check(p, FailClosed); !errors.Is(err, ErrExpired) {
		t.Errorf("an open stream outlives its token: %v", err)
	}

	down.Store(false)
	now = now.Add(rediscoverEvery)
	good = sign(key, claims{"exp": now.Unix() + 3600})
	awaitDiscovery := func() { _, _, _ = a.oidc.discovery.Do("true", func() (any, error) { return nil, nil }) }
	refresh := func() {
		awaitDiscovery() // one that is in flight may have read the previous keys
		_, _ = bearer(t, a, good)
		awaitDiscovery()
	}
	keys.Store(new("unavailable"))
	refresh()
	expect(good, nil)
	expect(sign(stranger, nil), ErrUnavailable)
	keys.Store(new(`{"keys":[]}`))
	refresh()
	expect(good, ErrInvalid)
}

func TestUnknownKeysShareReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, reads := New(Options{}, discard), 0
		ctx, cancel := context.WithCancel(t.Context())
		var running, callers sync.WaitGroup
		running.Go(func() {
			a.Run(ctx, func(context.Context) (*authv1.Registry, error) { reads++; return &authv1.Registry{}, nil })
		})
		for range 1000 {
			time.Sleep(time.Millisecond)
			callers.Go(func() {
				_, token, _ := NewToken()
				if _, err := bearer(t, a, token); !errors.Is(err, ErrInvalid) {
					t.Error(err)
				}
			})
		}
		callers.Wait()
		cancel()
		if running.Wait(); reads > 22 {
			t.Errorf("%d reads of the registry in one second", reads)
		}
	})
}

func TestAuditIsBoundedUnderAFlood(t *testing.T) {
	var log strings.Builder
	now := time.Now()
	a := NewAudit(slog.New(slog.NewTextHandler(&log, nil)), nil, func() time.Time { return now })
	for range 1000 {
		a.Denial(Call{Principal: Anonymous, Method: strings.Repeat("x", 5000) + "\n"}, "RATE_LIMITED", "")
	}
	a.Denial(Call{Principal: Anonymous}, "DENIED", "")
	a.Action(Call{Principal: Anonymous}, false, "OK", "")
	now = now.Add(time.Second)
	a.Denial(Call{}, "RATE_LIMITED", "")
	text := log.String()
	if lines := strings.Count(text, "\n"); lines != 103 || len(text) > 150_000 || !strings.Contains(text, "dropped=900") {
		t.Errorf("%d lines, %d bytes, ending in %s", lines, len(text), text[len(text)-200:])
	}
}

func TestNamespaceIsStable(t *testing.T) {
	if got := (&Principal{Type: APIKey, Name: "shop", ID: "1"}).Namespace(); got != "kIXsSAVy_ShEgdIO/" {
		t.Errorf("%s: stored producer sessions would lose their owner", got)
	}
}

func FuzzParsers(f *testing.F) {
	for _, seed := range []string{
		"admin", "read:stream/a.b", "admin:app/a", "read:app/", "publish:", ":x", "monitor:x", `{"a":{"b":1}}`,
		"analyst:app/a",
	} {
		f.Add(seed)
	}
	f.Add(strings.Repeat("aB", 32))
	f.Fuzz(func(t *testing.T, text string) {
		if role, err := ParseRole(text); err == nil {
			if role.String() != text || role.covers(Role{}) || role.covers(Role{Action: Admin}) != (text == "admin") {
				t.Errorf("%q became %#v", text, role)
			}
		}
		if fingerprint, err := ParseFingerprint(text); err == nil {
			if again, _ := ParseFingerprint(strings.ToUpper(fingerprint)); again != fingerprint {
				t.Errorf("%q is not canonical", fingerprint)
			}
		}
		if subjects, err := ParseRoleMap(text); err == nil && len(subjects) > strings.Count(text, "=") {
			t.Errorf("%q names the subjects %v", text, subjects)
		}
		var claims map[string]any
		_ = json.Unmarshal([]byte(text), &claims)
		if len(claimedRoles(claimAt(claims, "a.b"))) > 0 && !strings.Contains(fmt.Sprint(claims), claimPrefix) {
			t.Errorf("%s grants a role", text)
		}
	})
}

func FuzzAuthorization(f *testing.F) {
	token := "gry_0123456789ab_" + strings.Repeat("5e", secretBytes)
	a := New(Options{}, discard)
	a.cache.Store(new(index(&authv1.Registry{
		Keys: []*authv1.StoredKey{{Key: &granaryv1.ApiKey{Id: "0123456789ab"}, Hash: hashOf(token)}}})))
	for _, seed := range []string{"bearer " + token, token, "Basic " + token, "Bearer " + token + "0", "Bearer gry__"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, header string) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // nothing refreshes the cache
		_, err := a.Authenticate(ctx, []string{header}, nil, ForDiagnosis)
		words := strings.Fields(header)
		valid := len(words) == 2 && words[1] == token && strings.HasPrefix(strings.ToLower(header), "bearer ")
		if valid != (err == nil) || strings.Contains(fmt.Sprint(err, excerpt.Redact(header)), token) {
			t.Errorf("%q: %v", header, err)
		}
	})
}
