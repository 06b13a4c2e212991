package node

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps"
	"github.com/granary-dev/granary/apps/revise/erase"
	"github.com/granary-dev/granary/cluster/history/archiver"
	"github.com/granary-dev/granary/cluster/history/expiry"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/persistence/retention"
)

const (
	// policyTimeout keeps the shard that stores the retention policies from holding up the others.
	policyTimeout = 5 * time.Second
	// enforceTimeout limits the deletions that one pass makes or forwards. The next attempt continues them.
	enforceTimeout = 5 * time.Minute
)

// connectRetention lets the archiver reach the policies, topics and apps, which other shards may store.
func connectRetention(cfg *archiver.Config, b *broker.Broker, shards shardcall.Caller) {
	cfg.Time = func(ctx context.Context) (int64, error) {
		ctx, cancel := context.WithTimeout(ctx, policyTimeout)
		defer cancel()
		return b.RetentionTime(ctx)
	}
	services := apps.New(cfg.Catalog, shards.Router, shardcall.SystemClock{})
	cleaner := erase.Cleaner{Service: services.Erase, Time: cfg.Time}
	cfg.Policies = func(ctx context.Context) (retention.Policies, error) {
		ctx, cancel := context.WithTimeout(ctx, policyTimeout)
		defer cancel()
		registry, err := expiry.Registry(ctx, shards, cfg.Catalog)
		return registry.GetPolicies(), err
	}
	cfg.DeleteIdle = func(ctx context.Context, shard uint64, p retention.Policies, now int64) error {
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		p = slices.Concat(p, erase.CasePolicies(p, now))
		_, err := expiry.DeleteIdle(ctx, shards, shard, p, now)
		return errors.Join(err, cleaner.ExpireCases(ctx, shard, p, now), cleaner.Sweep(ctx, shard),
			services.Reviews.Expire(ctx, shard, p, now))
	}
	cfg.Preserve = func(ctx context.Context, shard uint64, r *retention.Rewrite) error {
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		return r.Preserve(ctx, app.EntityKind, func(records iter.Seq[*entry.Record]) error {
			return cleaner.CopyToCases(ctx, shard, records)
		})
	}
	cfg.Forward = func(ctx context.Context, shard uint64, due []retention.Erasure) error {
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		return expiry.Forward(ctx, shards, shard, due)
	}
	cfg.Messaging = func(
		ctx context.Context, shard uint64, p retention.Policies, now int64,
	) (retention.Policies, map[string]retention.Filter, error) {
		ctx, cancel := context.WithTimeout(ctx, enforceTimeout)
		defer cancel()
		ofApps, appsErr := cleaner.Policies(ctx)
		policies, filters, err := b.Retention(ctx, shard, p, now)
		orphansErr := expiry.DeleteOrphans(ctx, shards, shard, filters)
		return append(ofApps, policies...), filters, cmp.Or(appsErr, err, orphansErr)
	}
	cfg.Topics = func(ctx context.Context, grains []string) []string {
		ctx, cancel := context.WithTimeout(ctx, policyTimeout)
		defer cancel()
		return b.TopicsOf(ctx, grains)
	}
}

// newTimekeeper must be called before the shards start, because new records would hide a gap.
func (n *Node) newTimekeeper(b *broker.Broker) *broker.Timekeeper {
	k := &broker.Timekeeper{Broker: b}
	for _, r := range n.engine.All() {
		if m := r.Machine(); m != nil {
			k.Seen = max(k.Seen, m.LastTime())
		}
	}
	return k
}

func (n *Node) keepTime(ctx context.Context, k *broker.Timekeeper) {
	for failing := false; retry.Sleep(ctx, time.Second); {
		r := n.engine.Get(n.engine.Table().Shard("", retention.Kind.Name, retention.RegistryKey))
		err := k.Step(ctx, r != nil && r.Status().Leading)
		if err != nil && !failing && ctx.Err() == nil {
			n.opts.Logger.Warn("cannot confirm the retention time; retention pauses if this lasts for an hour", "error", err)
		}
		failing = err != nil
	}
}
