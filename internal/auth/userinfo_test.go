package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
)

// userinfoWorld has a provider whose userinfo endpoint returns the access token, or fails with it as the status.
type userinfoWorld struct {
	t        *testing.T
	auth     *Authenticator
	key      *ecdsa.PrivateKey
	issuer   string
	now      time.Time
	log      strings.Builder
	requests atomic.Int32
}

func newUserinfoWorld(t *testing.T) *userinfoWorld {
	w := &userinfoWorld{t: t, now: time.Now()}
	w.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	mux := http.NewServeMux()
	mux.Handle("/keys", &oidctest.Server{
		PublicKeys: []oidctest.PublicKey{{PublicKey: w.key.Public(), KeyID: "1", Algorithm: oidc.ES256}}})
	mux.HandleFunc("/.well-known/openid-configuration", func(out http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(out, `{"issuer":"%[1]s","jwks_uri":"%[1]s/keys","userinfo_endpoint":"%[1]s/me",
			"id_token_signing_alg_values_supported":["ES256"]}`, "http://"+r.Host)
	})
	mux.HandleFunc("/me", func(out http.ResponseWriter, r *http.Request) {
		w.requests.Add(1)
		access, status := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "), http.StatusOK
		_, _ = fmt.Sscan(access, &status)
		out.WriteHeader(status)
		fmt.Fprint(out, access)
	})
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	w.issuer = server.URL
	config := OIDC{Issuer: w.issuer, Audience: "us", RolesClaim: "groups", SubjectRoles: "bob=monitor",
		GroupRoles: `Admins=admin "Fraud Analysts"=analyst:app/a "CN=ops,OU=it"=monitor,read`}
	w.auth = New(Options{OIDC: config, Now: func() time.Time { return w.now }}, slog.New(slog.NewTextHandler(&w.log, nil)))
	return w
}

func (w *userinfoWorld) sign(claims string) string {
	all := fmt.Sprintf(`{"iss":%q,"aud":"us","exp":%d,%s}`, w.issuer, w.now.Unix()+600, claims)
	return oidctest.SignIDToken(w.key, "1", oidc.ES256, all)
}

// describe returns "PRINCIPAL [ROLES] NAME", or the error.
func (w *userinfoWorld) describe(token, access string) string {
	p, err := w.auth.Authenticate(WithUserinfoToken(w.t.Context(), access), []string{"Bearer " + token}, nil, FailClosed)
	if err != nil {
		return err.Error()
	}
	return strings.TrimSpace(fmt.Sprint(p, " ", p.Roles, " ", p.DisplayName))
}

func TestClaimsOfTokenAndUserinfo(t *testing.T) {
	const ann, admin = `"sub":"ann"`, `{"sub":"ann","name":"Ann","groups":["Admins"]}`
	longest := strings.Repeat("é", maxNameRunes)
	sum := sha256.Sum256([]byte(admin))
	bound := ann + `,"at_hash":"` + base64.RawURLEncoding.EncodeToString(sum[:16]) + `"`
	w := newUserinfoWorld(t)
	for name, c := range map[string]struct{ claims, userinfo, want string }{
		"userinfo":            {ann, admin, "oidc:ann [admin] Ann"},
		"no access token":     {ann, "", "oidc:ann []"},
		"the token's claim":   {ann + `,"groups":[]`, admin, "oidc:ann [] Ann"},
		"other subject":       {`"sub":"eve"`, admin, errOtherSubject.Error()},
		"no subject":          {ann, `{"groups":["Admins"]}`, errOtherSubject.Error()},
		"other subject's own": {`"sub":"bob"`, admin, "oidc:bob [monitor]"},
		"matching at_hash":    {bound, admin, "oidc:ann [admin] Ann"},
		"other at_hash":       {bound, `{"sub":"ann","groups":["Admins"]}`, errOtherGrant.Error()},
		"refused":             {ann, "401", errUserinfoRefused.Error()},
		"down":                {ann, "502", errUserinfoDown.Error()},
		"down, with a claim":  {ann + `,"groups":["granary:read"]`, "502", "oidc:ann [read]"},

		"groups": {ann + `,"groups":["Fraud Analysts","CN=ops,OU=it","admins","granary:publish"]`, "",
			"oidc:ann [publish analyst:app/a monitor read]"},
		"one group":       {ann + `,"groups":"Fraud Analysts"`, "", "oidc:ann [analyst:app/a]"},
		"part of a group": {ann + `,"groups":"Former Admins"`, "", "oidc:ann []"},

		"name of another": {ann + `,"name":"bob"`, "", "oidc:ann [] bob"},
		"blank name":      {ann + `,"name":" ","email":"a@example.com"`, "", "oidc:ann [] a@example.com"},
		"controls":        {ann + `,"name":"A\n\u202e\u001bB"`, "", "oidc:ann [] A B"},
		"long name":       {ann + `,"name":"` + longest + `s"`, "", "oidc:ann [] " + longest},
	} {
		if got := w.describe(w.sign(c.claims), c.userinfo); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestOverflowOfGroupsIsExplained(t *testing.T) {
	w := newUserinfoWorld(t)
	distributed := `"_claim_names":{"groups":"src1"},"_claim_sources":{"src1":{"endpoint":"` + w.issuer + `/groups"}}`
	for _, marker := range []string{distributed, `"hasgroups":true`} {
		bearer := []string{"Bearer " + w.sign(`"sub":"ann",`+marker)}
		for _, userinfo := range []string{"", "401", `{"sub":"ann"}`} {
			p, err := w.auth.Authenticate(WithUserinfoToken(t.Context(), userinfo), bearer, nil, FailClosed)
			if err != nil || len(p.Roles) > 0 || !strings.Contains(p.WhyNoRoles, "too many groups") {
				t.Errorf("%s with userinfo %q: got %#v, error %v", marker, userinfo, p, err)
			}
		}
	}
}

func TestUserinfoIsReadOncePerToken(t *testing.T) {
	const admin = `{"sub":"ann","groups":["Admins"]}`
	w := newUserinfoWorld(t)
	expect := func(token, access, want string, requests int32) {
		t.Helper()
		if got := w.describe(token, access); !strings.Contains(got, want) || w.requests.Load() != requests {
			t.Errorf("got %q after %d requests, want %q after %d", got, w.requests.Load(), want, requests)
		}
	}
	expect(w.sign(`"sub":"ann","name":"Ann","groups":[]`), admin, "[]", 0)
	token := w.sign(`"sub":"ann"`)
	expect(token+"A", admin, ErrInvalid.Error(), 0)
	expect(token, admin, "[admin]", 1)
	expect(token, admin, "[admin]", 1)
	expect(token, "", "[]", 1)
	expect(w.sign(`"sub":"eve"`), admin, errOtherSubject.Error(), 2)

	expect(token, "502 hunter2", ErrUnavailable.Error(), 3)
	expect(token, "502 hunter2", ErrUnavailable.Error(), 3)
	w.now = w.now.Add(userinfoRetry)
	expect(token, "502 hunter2", ErrUnavailable.Error(), 4)
	if log := w.log.String(); !strings.Contains(log, "502 Bad Gateway") || strings.Contains(log, "hunter2") {
		t.Errorf("the log is %s", log)
	}

	w.now = w.now.Add(601 * time.Second)
	expect(token, admin, ErrExpired.Error(), 4)
}

func TestInvalidRoleMaps(t *testing.T) {
	for _, text := range []string{
		`a`, `=read`, `a b=read`, `"a b=read`, `a=read,b=admin`, `"a"=read,"b"=admin`, `"a b"=`,
	} {
		if roles, err := ParseRoleMap(text); err == nil {
			t.Errorf("%s gives %v", text, roles)
		}
	}
}
