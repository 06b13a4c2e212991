// Package auth identifies callers by API key, client certificate or OIDC token, and defines their roles, rate limits
// and the audit log. The gateway decides which role a request needs.
//
// Invariant: no error or log record contains a token, its hash or the client secret.
package auth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/granary-dev/granary/internal/certs"
)

// DefaultMaxStaleness is the default of [Options.MaxStaleness].
const DefaultMaxStaleness = time.Minute

// Options configure authentication.
type Options struct {
	// RateLimit is the calls and events per second of a credential without its own limit. 0 means no limit.
	RateLimit int
	// MaxStaleness is how long cached keys and revocations are trusted while they cannot be refreshed.
	MaxStaleness time.Duration
	// OIDC enables tokens of an identity provider.
	OIDC OIDC
	// Identify reads a verified client certificate. Default: certificates are not credentials.
	Identify func(*tls.ConnectionState) (certs.Identity, bool)
	// Now is the clock for expiry, staleness and rate limits. Default: time.Now.
	Now func() time.Time
}

// Every error of an [Authenticator] wraps one of these.
var (
	ErrMissing     = errors.New("no credential: send a bearer token or present a client certificate")
	ErrInvalid     = errors.New("invalid credential")
	ErrExpired     = errors.New("the credential has expired")
	ErrRevoked     = errors.New("the credential has been revoked")
	ErrUnavailable = errors.New("the credential cannot be checked now")
)

var errStale = fmt.Errorf("%w: this node cannot read the shard that stores keys and revocations", ErrUnavailable)

// Type is a type of credential.
type Type string

// Types of credentials.
const (
	APIKey      Type = "key"
	Certificate Type = "cert"
	Node        Type = "node"
	Token       Type = "oidc"
	Source      Type = "source"
)

// Principal is an authenticated caller. It is immutable.
type Principal struct {
	Type Type
	// Name stays the same when the credential is renewed. ID is a key's id or a certificate's fingerprint.
	Name, ID string
	// DisplayName is a person's name at the OIDC provider. It may change or repeat, so nothing may depend on it.
	DisplayName string
	Roles       Roles
	// WhyNoRoles helps an administrator to correct the claims of a token. It may be empty.
	WhyNoRoles string
	Expires    time.Time // zero for never

	rateLimit int
}

// Anonymous is a caller without a credential while a cluster migrates to TLS.
var Anonymous = &Principal{Type: "none", Name: "anonymous", Roles: Roles{{Action: Admin}}}

// SourceOf returns the sender of a webhook whose signature was verified.
func SourceOf(app, source string) *Principal {
	return &Principal{Type: Source, Name: app + "/" + source, Roles: Roles{{Action: Publish, App: app}}}
}

func (p *Principal) String() string { return string(p.Type) + ":" + p.Name }

// Namespace prefixes the ids of the principal's producers. Journals store it, so it must never change.
func (p *Principal) Namespace() string {
	if p == Anonymous {
		return ""
	}
	sum := sha256.Sum256([]byte(p.String()))
	return base64.RawURLEncoding.EncodeToString(sum[:12]) + "/"
}

// Fallback says whether a call proceeds on the last known registry when the cache is stale.
type Fallback uint8

// Fallbacks.
const (
	// FailClosed refuses the call.
	FailClosed Fallback = iota
	// ForRecovery accepts certificates, unless the node has not read the revocations since it started.
	ForRecovery
	// ForDiagnosis accepts certificates and cached keys.
	ForDiagnosis
)

// Authenticator checks credentials. It is safe for concurrent use.
type Authenticator struct {
	opts Options
	log  *slog.Logger
	warn rate.Sometimes
	oidc *issuer // nil unless configured

	cache  atomic.Pointer[snapshot]
	next   atomic.Pointer[refresh]
	wanted chan struct{}

	mu      sync.Mutex
	buckets map[bucketKey]*rate.Limiter
}

// New returns an authenticator whose cache is empty until [Authenticator.Run] fills it.
func New(o Options, log *slog.Logger) *Authenticator {
	o.MaxStaleness = cmp.Or(o.MaxStaleness, DefaultMaxStaleness)
	if o.Now == nil {
		o.Now = time.Now
	}
	a := &Authenticator{opts: o, log: log, warn: rate.Sometimes{Interval: time.Minute},
		wanted: make(chan struct{}, 1), buckets: map[bucketKey]*rate.Limiter{}}
	if o.OIDC.Issuer != "" {
		a.oidc = newIssuer(o.OIDC, o.Now, log)
	}
	a.cache.Store(&snapshot{at: o.Now()})
	a.next.Store(newRefresh())
	return a
}

// Now reads the clock by which credentials expire.
func (a *Authenticator) Now() time.Time { return a.opts.Now() }

// Authenticate identifies a caller by its authorization header or, without one, by its certificate. With an error it
// may also return the principal, for the audit log.
func (a *Authenticator) Authenticate(
	ctx context.Context, authorization []string, conn *tls.ConnectionState, f Fallback,
) (p *Principal, err error) {
	if len(authorization) > 0 {
		p, err = a.byToken(ctx, authorization)
	} else {
		p, err = a.byCertificate(conn)
	}
	if err != nil {
		return nil, err
	}
	if err = a.Check(p, f); errors.Is(err, ErrUnavailable) && a.Refresh(ctx) {
		err = a.Check(p, f)
	}
	return p, err
}

func (a *Authenticator) byToken(ctx context.Context, authorization []string) (*Principal, error) {
	token, ok := tokenOf(authorization[0])
	if len(authorization) > 1 || !ok {
		return nil, fmt.Errorf("%w: want one authorization header of the form Bearer TOKEN, or Basic with an API key as "+
			"the password or the user name", ErrInvalid)
	}
	id, isKey := KeyID(token)
	if !isKey {
		if a.oidc == nil || strings.Count(token, ".") != 2 {
			return nil, fmt.Errorf("%w: the token is neither an API key nor a JWT of a configured issuer", ErrInvalid)
		}
		return a.oidc.verify(ctx, token)
	}
	key, known := a.cache.Load().keys[id]
	if !known { // another node may have just created it
		if !a.Refresh(ctx) {
			return nil, errStale
		}
		key = a.cache.Load().keys[id]
	}
	if subtle.ConstantTimeCompare(key.hash, hashOf(token)) != 1 {
		return nil, fmt.Errorf("%w: unknown API key", ErrInvalid)
	}
	return key.principal, nil
}

// tokenOf accepts Basic because many senders of webhooks offer nothing else. Segment sends its key as the user.
func tokenOf(authorization string) (token string, ok bool) {
	scheme, token, _ := strings.Cut(authorization, " ")
	token = strings.TrimSpace(token)
	if !strings.EqualFold(scheme, "Basic") {
		return token, strings.EqualFold(scheme, "Bearer")
	}
	pair, err := base64.StdEncoding.DecodeString(token)
	user, password, _ := strings.Cut(string(pair), ":")
	token = cmp.Or(password, user)
	_, isKey := KeyID(token)
	return token, err == nil && isKey
}

func (a *Authenticator) byCertificate(conn *tls.ConnectionState) (*Principal, error) {
	if conn == nil || len(conn.PeerCertificates) == 0 || a.opts.Identify == nil {
		return nil, ErrMissing
	}
	id, ok := a.opts.Identify(conn)
	if !ok {
		return nil, fmt.Errorf("%w: the client certificate is not trusted", ErrInvalid)
	}
	key := Fingerprint(conn.PeerCertificates[0])
	p := &Principal{
		Type: Certificate, Name: cmp.Or(id.Name, key), ID: key, Roles: knownRoles(id.Roles), Expires: id.Expires,
	}
	if id.Node {
		p.Type, p.Roles = Node, Roles{{Action: Monitor}}
	}
	return p, nil
}

// Check reports whether an authenticated principal is still valid. It does not block.
func (a *Authenticator) Check(p *Principal, f Fallback) error {
	now, s := a.opts.Now(), a.cache.Load()
	var grace time.Duration
	if p.Type == Certificate || p.Type == Node {
		grace = time.Second // the listener closes the connection first, so the client returns with a renewed certificate
	}
	if !p.Expires.IsZero() && now.Sub(p.Expires) > grace {
		return ErrExpired
	}
	switch p.Type {
	case APIKey:
		if key, known := s.keys[p.ID]; !known || key.revoked {
			return ErrRevoked
		}
	case Certificate, Node:
		if s.revoked[p.ID] {
			return ErrRevoked
		}
	default:
		return nil
	}
	fresh := now.Sub(s.at) <= a.opts.MaxStaleness
	if f == ForDiagnosis || s.registry != nil && (fresh || f == ForRecovery && p.Type == Certificate) {
		return nil
	}
	return errStale
}
