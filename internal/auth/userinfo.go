package auth

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"
	"unicode"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

const (
	// UserinfoHeader carries the access token with which a node may ask the provider about a bearer token's subject.
	UserinfoHeader = "Granary-Userinfo-Token"

	maxCachedProfiles = 10_000
	// userinfoRetry keeps every request from waiting for a provider that is down.
	userinfoRetry = 5 * time.Second
	maxNameRunes  = 100
)

var (
	errUserinfoRefused = fmt.Errorf("%w: the token has no roles, and the OIDC provider's userinfo endpoint refused "+
		"the access token", ErrInvalid)
	errUserinfoDown = fmt.Errorf("%w: the OIDC provider's userinfo cannot be read; see the node's log", ErrUnavailable)
	errOtherSubject = fmt.Errorf("%w: the OIDC provider's userinfo is of another subject than the token", ErrInvalid)
	errOtherGrant   = fmt.Errorf("%w: the access token was not issued with this ID token", ErrInvalid)
)

type userinfoTokenKey struct{}

// WithUserinfoToken passes the value of [UserinfoHeader] to [Authenticator.Authenticate].
func WithUserinfoToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return context.WithValue(ctx, userinfoTokenKey{}, token)
}

// profile is what the claims of a token or of userinfo say about a subject.
type profile struct {
	name  string
	roles Roles
	// hasClaim is true even if the roles claim grants nothing.
	hasClaim bool
	// overflows is set if the provider has left that claim out for its size, as Entra ID does beyond 200 groups.
	overflows bool
	// values has the start of that claim.
	values string
}

func (i *issuer) profileOf(claims map[string]any) profile {
	claim := claimAt(claims, i.RolesClaim)
	p := profile{name: displayName(claims), roles: knownRoles(claimedRoles(claim)), hasClaim: claim != nil,
		values: fmt.Sprintf("%.200s", fmt.Sprintf("%q", claimValues(claim)))}
	elsewhere, _ := claims["_claim_names"].(map[string]any)
	p.overflows = elsewhere[i.RolesClaim] != nil || i.RolesClaim == "groups" && claims["hasgroups"] != nil
	for _, group := range claimValues(claim) {
		p.roles = append(p.roles, i.groups[group]...)
	}
	return p
}

func (i *issuer) whyNoRoles(p profile) string {
	if !p.hasClaim && p.overflows {
		return fmt.Sprintf("the user has too many groups for the provider to send the claim %q; "+
			"have it send only the groups that are assigned to this application, or use app roles", i.RolesClaim)
	}
	if !p.hasClaim {
		return fmt.Sprintf("the provider has sent no claim %q", i.RolesClaim)
	}
	return fmt.Sprintf("its claim %q is %s, which grants none", i.RolesClaim, p.values)
}

// displayName returns one short line, because users can often choose their names.
func displayName(claims map[string]any) string {
	for _, claim := range []string{"name", "preferred_username", "email"} {
		text, _ := claims[claim].(string)
		words := strings.FieldsFunc(text, func(r rune) bool {
			return unicode.In(r, unicode.Space, unicode.Cc, unicode.Bidi_Control)
		})
		if len(words) > 0 {
			return fmt.Sprintf("%.*s", maxNameRunes, strings.Join(words, " "))
		}
	}
	return ""
}

// cachedProfile is the outcome of one request to the userinfo endpoint.
type cachedProfile struct {
	profile
	err   error
	until time.Time
}

// userinfo asks the provider once for each pair of tokens, so its answer lasts as long as a claim in the token would.
// Without an access token in the context, it returns the zero profile.
func (i *issuer) userinfo(ctx context.Context, provider *oidc.Provider, raw string, token *oidc.IDToken,
) (profile, error) {
	access, _ := ctx.Value(userinfoTokenKey{}).(string)
	if access == "" || provider.UserInfoEndpoint() == "" {
		return profile{}, nil
	}
	if access != raw && token.AccessTokenHash != "" && token.VerifyAccessToken(access) != nil {
		return profile{}, errOtherGrant
	}
	key := fmt.Sprintf("%x", sha256.Sum256([]byte(raw+" "+access)))
	if cached := i.profiles.Get(key); i.now().Before(cached.until) {
		return cached.profile, cached.err
	}
	return i.refreshProfile(key, provider, access, token)
}

func (i *issuer) refreshProfile(key string, provider *oidc.Provider, access string, token *oidc.IDToken,
) (profile, error) {
	result, err, _ := i.lookups.Do(key, func() (any, error) {
		p, err := i.fetchProfile(provider, access, token.Subject)
		until := token.Expiry
		if err != nil {
			until = i.now().Add(userinfoRetry)
		}
		i.profiles.Put(key, cachedProfile{p, err, until}, 1)
		return p, err
	})
	return result.(profile), err
}

func (i *issuer) fetchProfile(provider *oidc.Provider, access, subject string) (profile, error) {
	ctx := oidc.ClientContext(context.Background(), i.userinfoClient)
	info, err := provider.UserInfo(ctx, oauth2.StaticTokenSource(&oauth2.Token{AccessToken: access}))
	var claims map[string]any
	if err == nil {
		err = info.Claims(&claims)
	}
	switch {
	case failedWith(err, "400 "), failedWith(err, "401 "), failedWith(err, "403 "):
		return profile{}, errUserinfoRefused
	case err != nil:
		i.warn.Do(func() { i.log.Warn("cannot read OIDC userinfo", "issuer", i.Issuer, "err", withoutBody(err)) })
		return profile{}, errUserinfoDown
	case info.Subject != subject:
		return profile{}, errOtherSubject
	}
	return i.profileOf(claims), nil
}

// withoutBody drops the provider's response from an error of go-oidc or oauth2, because it may quote a credential.
func withoutBody(err error) string {
	if _, isTransport := errors.AsType[*url.Error](err); isTransport {
		return err.Error()
	}
	if refusal, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return refusal.Response.Status
	}
	summary, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(err.Error(), "oidc: "), "oauth2: "), ":")
	return summary
}
