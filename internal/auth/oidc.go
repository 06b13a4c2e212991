package auth

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/sync/singleflight"
	"golang.org/x/time/rate"

	"github.com/granary-dev/granary/internal/lru"
)

const (
	// DefaultRolesClaim is the default of [OIDC.RolesClaim].
	DefaultRolesClaim = "roles"
	// claimPrefix keeps another application's "admin" from being ours.
	claimPrefix = "granary:"
	// rediscoverEvery bounds how long a withdrawn signing key is trusted: go-oidc caches keys until one is missing.
	rediscoverEvery = 15 * time.Minute
	issuerTimeout   = 5 * time.Second
)

// Prefixes of go-oidc's errors, which have no types.
const (
	badSignature    = "failed to verify signature"
	keysUnavailable = badSignature + ": fetching keys"
)

// OIDC names an OpenID Connect provider. The zero value disables it.
type OIDC struct {
	// Issuer is the provider's URL, and Audience what a token's "aud" must contain.
	Issuer, Audience string
	// RolesClaim names the claim that lists roles as "granary:ROLE". Dots lead into nested objects.
	RolesClaim string
	// SubjectRoles grants roles by subject, and GroupRoles by a value of the roles claim. See [ParseRoleMap].
	SubjectRoles, GroupRoles string
	// ClientIDs, separated by commas or spaces, are accepted besides Audience in access tokens without "aud".
	ClientIDs string
	// ConsoleClientID is the client with which the console signs in, and ConsoleScopes what it requests.
	ConsoleClientID, ConsoleScopes string
	// ConsoleClientSecretFile is empty for a public client.
	ConsoleClientSecretFile string
}

var roleMapEntry = regexp.MustCompile(`"[^"]+"=[^\s\v\x85\pZ]*|[^\s\v\x85\pZ]+`)

// RoleMapEntries splits the text of [ParseRoleMap].
func RoleMapEntries(text string) []string { return roleMapEntry.FindAllString(text, -1) }

// ParseRoleMap reads entries of the form NAME=ROLE[,ROLE...], separated by white space. A name in double quotes may
// contain spaces and commas.
func ParseRoleMap(text string) (map[string]Roles, error) {
	all := map[string]Roles{}
	for _, entry := range RoleMapEntries(text) {
		i := strings.LastIndex(entry, "=")
		name := entry[:max(i, 0)]
		switch {
		case len(name) > 2 && name[0] == '"' && strings.IndexByte(name[1:], '"') == i-2:
			name = name[1 : i-1]
		case name == "" || strings.Contains(name, ","): // "a=read,b=admin" must not pass for one name
			return nil, errors.New("want NAME=ROLE[,ROLE...] entries, separated by spaces or line breaks; " +
				"put a name with spaces or commas in double quotes")
		}
		roles, err := ParseRoles(strings.Split(entry[i+1:], ","))
		if err != nil {
			return nil, err
		}
		all[name] = append(all[name], roles...)
	}
	return all, nil
}

// CheckIssuer reports whether signing keys can be fetched safely from a URL.
func CheckIssuer(text string) error {
	if u, err := url.Parse(text); err == nil && u.Host != "" && u.User == nil {
		loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
		if u.Scheme == "https" || u.Scheme == "http" && loopback {
			return nil
		}
	}
	return errors.New("want an https URL without a user or password; http is allowed only on loopback")
}

// issuer verifies tokens. It contacts the provider on demand, so a node starts without it.
type issuer struct {
	OIDC
	subjects  map[string]Roles
	groups    map[string]Roles
	clientIDs []string
	now       func() time.Time
	log       *slog.Logger
	warn      rate.Sometimes
	tokenWarn rate.Sometimes // for failed token requests, whose responses refer to the log
	requests  *rate.Limiter
	discovery singleflight.Group
	current   atomic.Pointer[verifier]
	endpoints atomic.Pointer[Endpoints]

	userinfoClient, tokenClient *http.Client
	profiles                    lru.Cache[string, cachedProfile]
	lookups                     singleflight.Group
}

type verifier struct {
	*oidc.IDTokenVerifier
	provider   *oidc.Provider
	discovered time.Time
}

func newIssuer(o OIDC, now func() time.Time, log *slog.Logger) *issuer {
	roleMap := func(text string) map[string]Roles {
		roles, err := ParseRoleMap(text)
		if err != nil { // only a program that embeds the gateway gets here
			log.Error("the OIDC subject or group roles are invalid and grant nothing", "err", err)
		}
		return roles
	}
	o.RolesClaim = cmp.Or(o.RolesClaim, DefaultRolesClaim)
	return &issuer{OIDC: o, now: now, log: log, warn: rate.Sometimes{Interval: time.Minute},
		requests: rate.NewLimiter(1, 10), subjects: roleMap(o.SubjectRoles), groups: roleMap(o.GroupRoles),
		userinfoClient: credentialClient(), tokenClient: credentialClient(),
		tokenWarn: rate.Sometimes{Interval: time.Second},
		profiles:  lru.New[string, cachedProfile](maxCachedProfiles),
		clientIDs: append(strings.Fields(strings.ReplaceAll(o.ClientIDs, ",", " ")), o.Audience)}
}

// paced limits the requests that callers can cause: go-oidc fetches the keys again for every bad signature.
type paced struct{ requests *rate.Limiter }

// RoundTrip also refuses plaintext outside loopback.
func (p paced) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := cmp.Or(CheckIssuer(r.URL.String()), p.requests.Wait(r.Context())); err != nil {
		return nil, err
	}
	return http.DefaultTransport.RoundTrip(r)
}

// credentialClient follows no redirect, which could take a credential elsewhere. Each client has its own limit, so a
// flood of sign-ins does not delay the keys.
func credentialClient() *http.Client {
	return &http.Client{Transport: paced{rate.NewLimiter(20, 100)}, Timeout: issuerTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

func (i *issuer) clientContext() context.Context {
	return oidc.ClientContext(context.Background(), &http.Client{Transport: paced{i.requests}, Timeout: issuerTimeout})
}

// discover replaces the verifier, but only with one that has its keys. go-oidc fetches them only to verify a token.
func (i *issuer) discover(token string) error {
	ctx := i.clientContext()
	provider, err := oidc.NewProvider(ctx, i.Issuer)
	if err != nil {
		return i.unreachable(err)
	}
	next := &verifier{provider.Verifier(&oidc.Config{SkipClientIDCheck: true, Now: i.now}), provider, i.now()}
	if i.current.Load() != nil {
		switch _, err := next.Verify(ctx, token); {
		case failedWith(err, keysUnavailable):
			return i.unreachable(err)
		case err != nil && !failedWith(err, badSignature): // the keys may not have been needed
			return err
		}
	}
	i.current.Store(next)
	return nil
}

func failedWith(err error, prefix string) bool {
	return err != nil && strings.HasPrefix(err.Error(), prefix)
}

// check waits only for the first discovery. While the provider is down, the previous keys stay in use.
func (i *issuer) check(ctx context.Context, raw string) (*oidc.IDToken, error) {
	discover := func() (any, error) { return nil, i.discover(raw) }
	if i.current.Load() == nil {
		if _, err, _ := i.discovery.Do("first", discover); i.current.Load() == nil {
			return nil, err
		}
	}
	v := i.current.Load()
	token, err := v.Verify(ctx, raw)
	if i.now().Sub(v.discovered) > rediscoverEvery {
		// Valid tokens have their own flight, so that malformed ones cannot hold up the refresh.
		i.discovery.DoChan(strconv.FormatBool(err == nil), discover)
	}
	return token, err
}

func (i *issuer) unreachable(cause error) error {
	i.warn.Do(func() { i.log.Warn("cannot fetch the OIDC provider's keys", "issuer", i.Issuer, "err", cause) })
	return fmt.Errorf("%w: the OIDC provider's keys cannot be fetched; see the node's log", ErrUnavailable)
}

func (i *issuer) verify(ctx context.Context, raw string) (*Principal, error) {
	token, err := i.check(ctx, raw)
	var claims map[string]any
	switch _, expired := errors.AsType[*oidc.TokenExpiredError](err); {
	case errors.Is(err, ErrUnavailable):
		return nil, err
	case expired:
		return nil, ErrExpired
	case failedWith(err, keysUnavailable):
		return nil, i.unreachable(err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	case token.Subject == "" || token.Claims(&claims) != nil:
		return nil, fmt.Errorf("%w: the token has no subject", ErrInvalid)
	case !i.isAudience(token, claims):
		return nil, fmt.Errorf("%w: the token was issued for another audience than %q", ErrInvalid, i.Audience)
	}
	return i.principal(ctx, raw, token, i.profileOf(claims))
}

// principal completes a token's own claims from userinfo. If that fails, the subject keeps its other roles.
func (i *issuer) principal(ctx context.Context, raw string, token *oidc.IDToken, own profile) (*Principal, error) {
	var fetched profile
	var err error
	if !own.hasClaim || own.name == "" {
		fetched, err = i.userinfo(ctx, i.current.Load().provider, raw, token)
	}
	claimed := own
	if !own.hasClaim && fetched.hasClaim {
		claimed = fetched
	}
	roles := slices.Concat(claimed.roles, i.subjects[token.Subject])
	explained := own.overflows && !errors.Is(err, ErrUnavailable)
	if err != nil && !own.hasClaim && !explained && len(roles) == 0 {
		return nil, err
	}
	p := &Principal{Type: Token, Name: token.Subject, DisplayName: cmp.Or(own.name, fetched.name), Roles: roles,
		Expires: token.Expiry}
	if len(roles) == 0 {
		p.WhyNoRoles = i.whyNoRoles(claimed)
	}
	return p, nil
}

// isAudience reports whether a token is meant for this cluster. Cognito's access tokens name only their client. A token
// that has "aud" is meant for that audience, whichever client requested it.
func (i *issuer) isAudience(token *oidc.IDToken, claims map[string]any) bool {
	if i.Audience == "" {
		return false
	}
	if _, named := claims["aud"]; named {
		return slices.Contains(token.Audience, i.Audience)
	}
	client, _ := claims["client_id"].(string)
	return claims["token_use"] == "access" && slices.Contains(i.clientIDs, client)
}

// claimAt returns nil if the claim is missing. Dots lead into objects, whose keys may contain dots too.
func claimAt(claims map[string]any, name string) any {
	if claim := claims[name]; claim != nil {
		return claim
	}
	// The longest key wins.
	for i := strings.LastIndex(name, "."); i >= 0; i = strings.LastIndex(name[:i], ".") {
		if nested, ok := claims[name[:i]].(map[string]any); ok {
			return claimAt(nested, name[i+1:])
		}
	}
	return nil
}

// claimValues reads a list of strings or the keys of an object. A string is one value, so that the group
// "Former Admins" is not taken for "Admins".
func claimValues(claim any) (values []string) {
	switch claim := claim.(type) {
	case string:
		values = []string{claim}
	case []any:
		for _, element := range claim {
			text, _ := element.(string)
			values = append(values, text)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(claim)) {
			if _, isObject := claim[key].(map[string]any); isObject || claim[key] == true {
				values = append(values, key)
			}
		}
	}
	return values
}

// claimedRoles returns the values with our prefix. A string such as "scope" has several, separated by spaces.
func claimedRoles(claim any) (roles []string) {
	values := claimValues(claim)
	if text, ok := claim.(string); ok {
		values = strings.Fields(text)
	}
	for _, value := range values {
		if role, ok := strings.CutPrefix(value, claimPrefix); ok {
			roles = append(roles, role)
		}
	}
	return roles
}
