package broker

import (
	"cmp"
	"context"
	"time"

	"github.com/granary-dev/granary/persistence/retention"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

const (
	// limitsTTL is how long readers use the limits that they have read.
	limitsTTL = time.Second
	// limitsTimeout keeps an unavailable registry from holding up readers.
	limitsTimeout = 2 * time.Second
)

// cachedLimits is immutable. Its times are the cluster's, in Unix microseconds.
type cachedLimits struct {
	limits   Limits
	policies policyIndex
	// It is used between from and until, so that a clock jump in either direction causes a reload.
	from, until int64
}

// ExpiredBefore returns the journal time before which readers must skip the messages of a source, or 0. It stands still
// while the limits cannot be read.
func (b *Broker) ExpiredBefore(ctx context.Context, s Source) int64 {
	if s.topic != nil && s.topic.MaxAge == nil || !b.hasClock() {
		return 0
	}
	c, now := b.limits.Load(), b.Now().UnixMicro()
	if c == nil || now < c.from || now >= c.until {
		c = b.reloadLimits(ctx, c, now)
	}
	l := c.limits
	l.clock.Now = min(now, l.clock.Now+limitsTTL.Microseconds())
	return c.policies.expiredBefore(s, l.Time())
}

// StartUnexpired moves a starting point past the messages that have expired, so that they do not count as missed.
func (b *Broker) StartUnexpired(ctx context.Context, s Source, start *brokerv1.Seek) {
	if before := b.ExpiredBefore(ctx, s); before > 0 {
		start.NotBefore = max(start.NotBefore, before)
	}
}

func (b *Broker) reloadLimits(ctx context.Context, old *cachedLimits, now int64) *cachedLimits {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limitsTimeout)
	defer cancel()
	c, ttl, start := *cmp.Or(old, &cachedLimits{}), limitsTTL, b.clock.Now()
	if l, err := b.Limits(ctx); err == nil {
		c.limits, c.policies = *l, messagePolicies(l)
	} else {
		ttl += 5 * b.clock.Now().Sub(start)
	}
	c.from, c.until = now, now+ttl.Microseconds()
	b.limits.CompareAndSwap(old, &c) // fails after ForgetLimits
	return &c
}

// policyIndex holds the limits of messages by stream name, or by key prefix for a topic or an app.
type policyIndex map[string]*retention.Policy

func (x policyIndex) expiredBefore(s Source, now int64) int64 {
	return max(retention.ExpiredBefore(x[s.Stream], now), retention.ExpiredBefore(x[s.Prefix], now))
}

func messagePolicies(l *Limits) policyIndex {
	all := policyIndex{}
	for _, p := range l.Policies {
		if p.Stream != "" {
			all[p.Stream] = p
		} else if p.App != "" {
			all[retention.AppPrefix(p)] = p
		}
	}
	for _, t := range l.topics {
		if t.MaxAge != nil {
			all[KeyPrefix(t)] = &retention.Policy{MaxAge: t.MaxAge}
		}
	}
	return all
}

// ForgetLimits makes this node's readers see a change of the limits at once.
func (b *Broker) ForgetLimits() {
	c := *cmp.Or(b.limits.Load(), &cachedLimits{})
	c.until = 0
	b.limits.Store(&c)
}
