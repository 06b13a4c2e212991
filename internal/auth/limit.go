package auth

import (
	"maps"
	"time"

	"golang.org/x/time/rate"
)

type bucketKey struct {
	typ      Type
	name, id string
}

// RateLimit returns the principal's calls and events per second, or 0 for no limit. The default limit spares nodes
// and administrators, who must be able to act during an overload.
func (a *Authenticator) RateLimit(p *Principal) int {
	if p.rateLimit > 0 || p.Type == Node || p.Roles.Allow(Role{Action: Admin}) {
		return p.rateLimit
	}
	return a.opts.RateLimit
}

// Admit takes one token from the principal's bucket. If there is none, it returns the time until there is.
func (a *Authenticator) Admit(p *Principal) (wait time.Duration) {
	a.withBucket(p, func(b *rate.Limiter, now time.Time) {
		r := b.ReserveN(now, 1)
		if wait = r.DelayFrom(now); wait > 0 {
			r.CancelAt(now)
		}
	})
	return wait
}

// Charge takes n tokens and returns the time until any debt is repaid. Debt lets a batch exceed the bucket's size.
func (a *Authenticator) Charge(p *Principal, n int) (wait time.Duration) {
	a.withBucket(p, func(b *rate.Limiter, now time.Time) {
		for ; n > 0; n -= b.Burst() {
			wait = b.ReserveN(now, min(n, b.Burst())).DelayFrom(now)
		}
	})
	return wait
}

func (a *Authenticator) withBucket(p *Principal, use func(*rate.Limiter, time.Time)) {
	limit := a.RateLimit(p)
	if limit <= 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	key := bucketKey{p.Type, p.Name, p.ID}
	if a.buckets[key] == nil {
		a.buckets[key] = rate.NewLimiter(rate.Limit(limit), limit)
	}
	use(a.buckets[key], a.opts.Now())
}

// forgetIdleBuckets drops full buckets, which are the same as new ones.
func (a *Authenticator) forgetIdleBuckets() {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.opts.Now()
	maps.DeleteFunc(a.buckets, func(_ bucketKey, b *rate.Limiter) bool { return b.TokensAt(now) >= float64(b.Burst()) })
}
