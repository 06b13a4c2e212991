package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/granary-dev/granary/internal/certs"
)

var errNoTokens = errors.New("the node cannot get tokens from the OIDC provider; see the node's log")

// Tokens is a token response of OAuth 2.0.
type Tokens struct {
	Access    string `json:"access_token"`
	ID        string `json:"id_token,omitempty"`
	Refresh   string `json:"refresh_token,omitempty"`
	ExpiresIn int64  `json:"expires_in,omitempty"`
}

// GrantError is an error response of OAuth 2.0. Repeating the request does not help.
type GrantError struct {
	Code        string `json:"error"`
	Description string `json:"error_description,omitempty"`
}

func (e *GrantError) Error() string { return e.Code + ": " + e.Description }

// ReadClientSecret reads [OIDC.ConsoleClientSecretFile]. Its error omits the path, in case that is the secret itself.
func ReadClientSecret(path string) (string, error) {
	text, err := certs.ReadSecret(path)
	if err != nil {
		return "", fmt.Errorf("cannot read the file: %w", err)
	}
	secret := strings.TrimSpace(text)
	if secret == "" {
		return "", errors.New("the file is empty")
	}
	return secret, nil
}

// Redeem sends the console's token request to the provider with the client secret. Anyone can call it, so it accepts
// only the grants that prove a user's sign-in: a code with its PKCE verifier, and a refresh token.
func (a *Authenticator) Redeem(ctx context.Context, form url.Values) (Tokens, error) {
	i := a.oidc
	if i == nil || i.ConsoleClientID == "" || i.ConsoleClientSecretFile == "" {
		return Tokens{}, &GrantError{"invalid_request", "this node has no client secret"}
	}
	grant := i.grantOf(form)
	if grant == nil {
		return Tokens{}, &GrantError{"invalid_request", "want a code with its verifier, or a refresh token"}
	}
	settings, err := a.SignIn(ctx)
	if err != nil {
		return Tokens{}, err
	}
	secret, err := ReadClientSecret(i.ConsoleClientSecretFile) // each time, so that it can be rotated
	if err != nil {
		i.tokenWarn.Do(func() { i.log.Warn("cannot read the OIDC client secret", "err", err) })
		return Tokens{}, errNoTokens
	}
	// Unlike oauth2.Config, this sends any grant with any parameters. Without a style, it would repeat each failure.
	request := clientcredentials.Config{ClientID: i.ConsoleClientID, ClientSecret: secret, TokenURL: settings.Token,
		EndpointParams: grant, AuthStyle: settings.authStyle}
	ctx = oidc.ClientContext(ctx, i.tokenClient)
	token, err := request.Token(ctx)
	if request.AuthStyle == oauth2.AuthStyleInHeader && refusesClient(err) {
		request.AuthStyle = oauth2.AuthStyleInParams // the client may be registered for this method alone
		token, err = request.Token(ctx)
	}
	if err != nil {
		return Tokens{}, i.redeemError(err, secret)
	}
	id, _ := token.Extra("id_token").(string)
	seconds, _ := strconv.ParseFloat(fmt.Sprint(token.Extra("expires_in")), 64) // some providers send a string
	return Tokens{Access: token.AccessToken, ID: id, Refresh: token.RefreshToken, ExpiresIn: int64(seconds)}, nil
}

// grantOf returns the parameters to forward, or nil. A refresh keeps only the console's own scopes.
func (i *issuer) grantOf(form url.Values) url.Values {
	grant := url.Values{"grant_type": {form.Get("grant_type")}}
	var required []string
	switch form.Get("grant_type") {
	case "authorization_code":
		required = []string{"code", "code_verifier"}
		grant.Set("redirect_uri", form.Get("redirect_uri"))
	case "refresh_token":
		required = []string{"refresh_token"}
		asked := strings.Fields(form.Get("scope"))
		scopes := slices.DeleteFunc(strings.Fields(cmp.Or(i.ConsoleScopes, DefaultConsoleScopes)),
			func(scope string) bool { return !slices.Contains(asked, scope) })
		grant.Set("scope", strings.Join(scopes, " "))
	default:
		return nil
	}
	for _, name := range required {
		if form.Get(name) == "" {
			return nil
		}
		grant.Set(name, form.Get(name))
	}
	maps.DeleteFunc(grant, func(_ string, values []string) bool { return values[0] == "" })
	return grant
}

// refusesClient reports whether the provider has not authenticated the client, and so has not spent the grant.
func refusesClient(err error) bool {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || refusal.ErrorCode == "invalid_grant" {
		return false
	}
	missesParameter := refusal.ErrorCode == "invalid_request" && strings.Contains(refusal.ErrorDescription, "client_")
	return missesParameter || refusal.ErrorCode == "invalid_client" ||
		refusal.Response.StatusCode == http.StatusUnauthorized
}

// redeemError returns the provider's refusal of a grant. Other causes go to the log, because anyone can be the caller.
func (i *issuer) redeemError(err error, secret string) error {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || refusal.ErrorCode == "" {
		i.logTokenFailure(withoutBody(err))
		return errNoTokens
	}
	redact := strings.NewReplacer(secret, "[secret]", url.QueryEscape(secret), "[secret]")
	cause := &GrantError{refusal.ErrorCode, redact.Replace(refusal.ErrorDescription)}
	switch {
	case refusal.Response.StatusCode >= http.StatusTooManyRequests:
		i.logTokenFailure(refusal.Response.Status + ": " + cause.Error())
		return errNoTokens
	case cause.Code == "invalid_client":
		i.logTokenFailure(cause.Error())
		return &GrantError{cause.Code, "check oidc.console_client_id and the node's client secret; see the node's log"}
	}
	return cause
}

func (i *issuer) logTokenFailure(cause string) {
	i.tokenWarn.Do(func() { i.log.Warn("cannot get OIDC tokens", "issuer", i.Issuer, "err", cause) })
}
