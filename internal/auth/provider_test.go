package auth

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
)

func TestProviderTokens(t *testing.T) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	provider := &oidctest.Server{Algorithms: []string{oidc.ES256},
		PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "1", Algorithm: oidc.ES256}}}
	server := httptest.NewServer(provider)
	defer server.Close()
	provider.SetIssuer(server.URL)
	const (
		refused = "refused"
		zitadel = "urn:zitadel:iam:org:project:roles"
		groups  = `"sub":"u","cognito:groups":["granary:read"],`
	)
	for name, c := range map[string]struct{ claim, claims, want string }{
		"Google":        {"", `"aud":"us","sub":"1082","email":"a@example.com"`, "[monitor]"},
		"Kubernetes":    {"", `"aud":["us"],"sub":"system:serviceaccount:shop:web"`, "[publish:account read:user]"},
		"other subject": {"", `"aud":["us"],"sub":"system:serviceaccount:shop:web2"`, "[]"},
		"both sources":  {"", `"aud":"us","sub":"1082","roles":["granary:read"]`, "[read monitor]"},
		"API server":    {"", `"aud":["https://kubernetes.default.svc"],"sub":"system:serviceaccount:shop:web"`, refused},

		"Zitadel": {zitadel, `"aud":["app","us"],"sub":"u","` + zitadel +
			`":{"admin":{"1":"a.test"},"granary:read":{"1":"a.test"},"granary:admin":false}`, "[read]"},
		"Keycloak": {"resource_access.granary.example.com.roles", `"aud":"us","sub":"u","resource_access":{
			"granary":{"roles":["granary:admin"]},"granary.example.com":{"roles":["granary:read"]}}`, "[read]"},
		"Keycloak, other client": {"resource_access.granary.example.com.roles",
			`"aud":"us","sub":"u","resource_access":{"granary":{"roles":["granary:admin"]}}`, "[]"},

		"Cognito":               {"cognito:groups", groups + `"token_use":"access","client_id":"us"`, "[read]"},
		"Cognito, listed":       {"cognito:groups", groups + `"token_use":"access","client_id":"batch"`, "[read]"},
		"Cognito, other client": {"cognito:groups", groups + `"token_use":"access","client_id":"them"`, refused},
		"Cognito, other aud":    {"cognito:groups", groups + `"token_use":"access","client_id":"us","aud":"them"`, refused},
		"Cognito, empty aud":    {"cognito:groups", groups + `"token_use":"access","client_id":"us","aud":[]`, refused},
		"client as aud":         {"cognito:groups", groups + `"token_use":"id","aud":"batch"`, refused},
		"no token_use":          {"cognito:groups", groups + `"client_id":"us"`, refused},
		"no client_id":          {"cognito:groups", groups + `"token_use":"access"`, refused},
	} {
		a := New(Options{OIDC: OIDC{Issuer: server.URL, Audience: "us", RolesClaim: c.claim, ClientIDs: "web, batch",
			SubjectRoles: "1082=monitor\n system:serviceaccount:shop:web=publish:account,read:user"}}, discard)
		claims := fmt.Sprintf(`{"iss":%q,"exp":%d,%s}`, server.URL, time.Now().Add(time.Hour).Unix(), c.claims)
		p, err := bearer(t, a, oidctest.SignIDToken(key, "1", oidc.ES256, claims))
		got := fmt.Sprint(err)
		if errors.Is(err, ErrInvalid) {
			got = refused
		} else if err == nil {
			got = fmt.Sprint(p.Roles)
		}
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
