package auth

import (
	"context"
	"time"

	authv1 "github.com/granary-dev/granary/proto/granary/auth/v1"
)

const (
	refreshEvery   = time.Second
	refreshPause   = 50 * time.Millisecond // bounds the reads that a flood of unknown keys causes
	refreshTimeout = 2 * time.Second
)

// Loader reads the registry linearizably. It may return the same message again if nothing changed.
type Loader func(context.Context) (*authv1.Registry, error)

// snapshot is an immutable copy of the registry.
type snapshot struct {
	registry *authv1.Registry // nil before the first read
	at       time.Time        // when the read began; before that, when the node started
	keys     map[string]cachedKey
	revoked  map[string]bool // by fingerprint
}

type cachedKey struct {
	principal *Principal
	hash      []byte
	revoked   bool
}

func index(r *authv1.Registry) snapshot {
	s := snapshot{registry: r, keys: map[string]cachedKey{}, revoked: map[string]bool{}}
	for _, stored := range r.GetKeys() {
		k := stored.GetKey()
		p := &Principal{Type: APIKey, Name: k.GetName(), ID: k.GetId(), Roles: knownRoles(k.GetRoles()),
			rateLimit: int(k.GetRateLimit())}
		if k.GetExpireTime() != nil {
			p.Expires = k.GetExpireTime().AsTime()
		}
		s.keys[p.ID] = cachedKey{p, stored.GetHash(), k.GetRevokeTime() != nil}
	}
	for _, c := range r.GetRevokedCertificates() {
		s.revoked[c.GetFingerprint()] = true
	}
	return s
}

// refresh is one read of the registry, shared by everyone who asked before it began.
type refresh struct {
	done chan struct{}
	ok   bool
}

func newRefresh() *refresh { return &refresh{done: make(chan struct{})} }

// Run keeps the cache current until ctx is done.
func (a *Authenticator) Run(ctx context.Context, load Loader) {
	for ctx.Err() == nil {
		r := a.next.Swap(newRefresh())
		err := a.reload(ctx, load)
		r.ok = err == nil
		close(r.done)
		if err != nil && ctx.Err() == nil && a.CacheAge() > a.opts.MaxStaleness/2 {
			a.warn.Do(func() { a.log.Warn("cannot read API keys and revocations", "for", a.CacheAge(), "err", err) })
		}
		a.forgetIdleBuckets()
		time.Sleep(refreshPause)
		select {
		case <-ctx.Done():
		case <-a.wanted:
		case <-time.After(refreshEvery - refreshPause):
		}
	}
}

func (a *Authenticator) reload(ctx context.Context, load Loader) error {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	began := a.opts.Now()
	registry, err := load(ctx)
	if err != nil {
		return err
	}
	s := *a.cache.Load()
	if registry != s.registry {
		s = index(registry)
	}
	s.at = began
	a.cache.Store(&s)
	return nil
}

// Refresh waits for a read of the registry that begins after this call, and reports whether it succeeded.
func (a *Authenticator) Refresh(ctx context.Context) bool {
	r := a.next.Load()
	select {
	case a.wanted <- struct{}{}:
	default:
	}
	select {
	case <-r.done:
		return r.ok
	case <-ctx.Done():
	case <-time.After(refreshTimeout):
	}
	return false
}

// CacheAge is the time since the registry was last read, or since the node started.
func (a *Authenticator) CacheAge() time.Duration { return a.opts.Now().Sub(a.cache.Load().at) }
