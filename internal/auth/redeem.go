package auth

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/granary-dev/granary/internal/base/certs"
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
	isCode := form.Get("grant_type") == "authorization_code" && form.Get("code") != "" && form.Get("code_verifier") != ""
	isRefresh := form.Get("grant_type") == "refresh_token" && form.Get("refresh_token") != ""
	if !isCode && !isRefresh {
		return Tokens{}, &GrantError{"invalid_request", "want a code with its verifier, or a refresh token"}
	}
	settings, err := a.SignIn(ctx)
	if err != nil {
		return Tokens{}, err
	}
	secret, err := ReadClientSecret(i.ConsoleClientSecretFile) // each time, so that it can be rotated
	if err != nil {
		i.warn.Do(func() { i.log.Warn("cannot read the OIDC client secret", "err", err) })
		return Tokens{}, errNoTokens
	}
	client := oauth2.Config{ClientID: i.ConsoleClientID, ClientSecret: secret, RedirectURL: form.Get("redirect_uri"),
		Endpoint: oauth2.Endpoint{TokenURL: settings.Token}}
	ctx = oidc.ClientContext(ctx, i.tokenClient)
	var token *oauth2.Token
	if isCode {
		token, err = client.Exchange(ctx, form.Get("code"), oauth2.VerifierOption(form.Get("code_verifier")))
	} else {
		token, err = client.TokenSource(ctx, &oauth2.Token{RefreshToken: form.Get("refresh_token")}).Token()
	}
	if err != nil {
		return Tokens{}, i.redeemError(err, secret)
	}
	id, _ := token.Extra("id_token").(string)
	return Tokens{Access: token.AccessToken, ID: id, Refresh: token.RefreshToken, ExpiresIn: token.ExpiresIn}, nil
}

func (i *issuer) redeemError(err error, secret string) error {
	refusal, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || refusal.ErrorCode == "" || refusal.Response.StatusCode >= http.StatusTooManyRequests {
		i.warn.Do(func() { i.log.Warn("cannot get OIDC tokens", "issuer", i.Issuer, "err", withoutBody(err)) })
		return errNoTokens
	}
	if refusal.ErrorCode == "invalid_client" { // its description is about the secret
		return &GrantError{refusal.ErrorCode, "check oidc.console_client_id and the node's client secret"}
	}
	redact := strings.NewReplacer(secret, "[secret]", url.QueryEscape(secret), "[secret]")
	return &GrantError{refusal.ErrorCode, redact.Replace(refusal.ErrorDescription)}
}
