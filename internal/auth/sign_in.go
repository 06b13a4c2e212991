package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// DefaultConsoleScopes is the default of [OIDC.ConsoleScopes].
const DefaultConsoleScopes = "openid profile"

var errNoEndpoints = errors.New("the node cannot discover the OIDC provider's sign-in endpoints; see the node's log")

// SignIn is what a browser needs for the authorization code flow. None of it is secret.
type SignIn struct {
	Issuer   string `json:"issuer,omitempty"`
	Audience string `json:"audience,omitempty"`
	ClientID string `json:"client_id,omitempty"`
	Scope    string `json:"scope,omitempty"`
	Endpoints
	// Confidential means that the browser must get its tokens through [Authenticator.Redeem].
	Confidential bool `json:"-"`
}

// Endpoints are the URLs that a browser uses from a provider's discovery document.
type Endpoints struct {
	Authorization string `json:"authorization_endpoint,omitempty"`
	Token         string `json:"token_endpoint,omitempty"`
	EndSession    string `json:"end_session_endpoint,omitempty"`

	discovered time.Time
	authStyle  oauth2.AuthStyle
}

// SignIn returns the zero value if the console has no client id. With an error, only the endpoints are missing.
// It waits only for the first discovery.
func (a *Authenticator) SignIn(ctx context.Context) (SignIn, error) {
	i := a.oidc
	if i == nil || i.ConsoleClientID == "" {
		return SignIn{}, nil
	}
	s := SignIn{Issuer: i.Issuer, Audience: i.Audience, ClientID: i.ConsoleClientID,
		Scope: cmp.Or(i.ConsoleScopes, DefaultConsoleScopes), Confidential: i.ConsoleClientSecretFile != ""}
	if i.endpoints.Load() == nil {
		select {
		case <-i.discovery.DoChan("endpoints", i.refreshEndpoints):
		case <-ctx.Done():
		}
	}
	known := i.endpoints.Load()
	if known == nil {
		return s, errNoEndpoints
	}
	if i.now().Sub(known.discovered) > rediscoverEvery {
		i.discovery.DoChan("endpoints", i.refreshEndpoints)
	}
	s.Endpoints = *known
	return s, nil
}

func (i *issuer) refreshEndpoints() (any, error) {
	e, err := i.fetchEndpoints()
	if err != nil {
		i.warn.Do(func() { i.log.Warn("cannot discover the OIDC sign-in endpoints", "issuer", i.Issuer, "err", err) })
		return nil, err
	}
	i.endpoints.Store(e)
	return e, nil
}

func (i *issuer) fetchEndpoints() (*Endpoints, error) {
	provider, err := oidc.NewProvider(i.clientContext(), i.Issuer)
	if err != nil {
		return nil, err
	}
	e := &Endpoints{discovered: i.now(), authStyle: authStyleOf(provider)}
	if err := provider.Claims(e); err != nil {
		return nil, err
	}
	err = cmp.Or(checkEndpoint("authorization_endpoint", e.Authorization), checkEndpoint("token_endpoint", e.Token))
	if err == nil && e.EndSession != "" {
		err = checkEndpoint("end_session_endpoint", e.EndSession)
	}
	return e, err
}

// authStyleOf returns how to send the client secret. Basic authentication is the default of OpenID Connect.
func authStyleOf(provider *oidc.Provider) oauth2.AuthStyle {
	var supported struct {
		Methods []string `json:"token_endpoint_auth_methods_supported"`
	}
	_ = provider.Claims(&supported) // a malformed list counts as none
	if slices.Contains(supported.Methods, "client_secret_post") &&
		!slices.Contains(supported.Methods, "client_secret_basic") {
		return oauth2.AuthStyleInParams
	}
	return oauth2.AuthStyleInHeader
}

func checkEndpoint(name, address string) error {
	if err := CheckIssuer(address); err != nil {
		return fmt.Errorf("%s is %q: %w", name, address, err)
	}
	if strings.ContainsAny(address, ";,*") { // they would change the console's content security policy
		return fmt.Errorf("%s is %q: want no semicolon, comma or asterisk", name, address)
	}
	return nil
}
