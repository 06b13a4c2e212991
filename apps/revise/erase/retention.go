package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/history/expiry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence/retention"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// orphanAge is how long the model of an app that does not exist waits for its version.
	orphanAge = time.Hour
	// A time to live up to shortTTL does not wait for the retention pass. It is checked checksPerTTL times in its
	// length, so the work for each key does not depend on that length.
	shortTTL     = 2 * time.Hour
	checksPerTTL = 10
	minCheck     = time.Second
)

// Cleaner removes the data of apps that has expired or was deleted.
type Cleaner struct {
	*Service
	// Time returns the retention time, which stands still after a gap.
	Time func(context.Context) (int64, error)
}

// Policies returns the policies that apps add to a retention pass.
func (c Cleaner) Policies(ctx context.Context) (policies retention.Policies, _ error) {
	index, err := c.Apps.Index(ctx)
	if len(index) == 0 { // a policy makes each pass read the indexes of segments
		return nil, err
	}
	for _, kind := range app.BookkeepingKinds {
		policies = append(policies, &retention.Policy{Kind: kind, MaxAge: durationpb.New(retention.BookkeepingAge)})
	}
	return policies, nil
}

// CasePolicies returns the policy that deletes cases whose events have expired under some policies, if they do.
func CasePolicies(policies retention.Policies, now int64) retention.Policies {
	for _, p := range policies {
		if before := retention.ExpiredBefore(p, now); p.Kind == app.EntityKind && before > 0 && before < now {
			ttl := time.Duration(now-before) * time.Microsecond
			return retention.Policies{{Kind: app.CaseKind, IdleTtl: durationpb.New(ttl)}}
		}
	}
	return nil
}

// ExpireCases deletes the id grains and review cases of a shard that are too old for the policies of their apps.
func (c Cleaner) ExpireCases(ctx context.Context, shard uint64, policies retention.Policies, now int64) error {
	for _, p := range policies {
		before := retention.ExpiredBefore(p, now)
		if p.App == "" || before == 0 {
			continue
		}
		ttl := time.Duration(now-before) * time.Microsecond
		for _, kind := range []string{app.CaseKind, review.KindName} {
			_, err := expiry.DeleteIdleUnder(ctx, c.Grains.Caller, shard, kind, retention.AppPrefix(p), ttl, now)
			if err != nil {
				return fmt.Errorf("app %s: %w", p.App, err)
			}
		}
	}
	return nil
}

// Sweep is the part of a shard's retention pass that deletes idle entities, and what a late write or a restore has left
// of deleted apps.
func (c Cleaner) Sweep(ctx context.Context, shard uint64) error {
	if _, err := c.Grains.Kind(app.IndexKind); err != nil {
		return nil
	}
	return errors.Join(c.sweepIdle(ctx, shard), c.sweepDeleted(ctx, shard))
}

// sweepIdle can use an old list of apps, because it reads each app's time to live anew.
func (c Cleaner) sweepIdle(ctx context.Context, shard uint64) (failed error) {
	index, err := c.Apps.LoadIndex(ctx)
	if err != nil {
		return fmt.Errorf("cannot list the apps: %w", err)
	}
	for _, listing := range index {
		if listing.Ttl == 0 {
			continue
		}
		if err := c.deleteIdle(ctx, listing.Name, []uint64{shard}, nil); err != nil {
			failed = cmp.Or(failed, fmt.Errorf("app %s: %w", listing.Name, err))
		}
	}
	return failed
}

func (c Cleaner) sweepDeleted(ctx context.Context, shard uint64) error {
	index, err := c.Apps.Index(ctx)
	if err != nil {
		return fmt.Errorf("cannot list the apps: %w", err)
	}
	listed := spec.Names(index)
	for _, kind := range kinds.Owned() {
		err := expiry.EachOwner(ctx, c.Grains.Caller, shard, kind, func(name, _ string) (err error) {
			if slices.Contains(listed, name) || !spec.ValidApp(name) {
				return nil
			} else if kind == app.ModelKind {
				return c.deleteOrphanedModels(ctx, name, shard)
			}
			_, err = c.purgeShard(ctx, name, shard)
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot delete the grains of deleted apps: %w", err)
		}
	}
	return nil
}

// deleteOrphanedModels deletes what a failed first apply has stored.
func (c Cleaner) deleteOrphanedModels(ctx context.Context, name string, shard uint64) error {
	now := c.Apps.Now().UnixMicro()
	a, err := c.Apps.Read(ctx, name)
	if err == nil && a.App == nil {
		_, err = expiry.DeleteIdleUnder(ctx, c.Grains.Caller, shard, app.ModelKind, name+"/", orphanAge, now)
	}
	return err
}

// deleteIdle deletes the idle grains of some entities and actors, or of all if names is nil.
func (c Cleaner) deleteIdle(ctx context.Context, name string, shards []uint64, names []string) (failed error) {
	now, err := c.Time(ctx) // first, because an operator may raise a limit and then resume
	if err != nil {
		return err
	}
	a, err := c.Apps.Read(ctx, name)
	if err != nil {
		return err
	}
	for _, e := range registrykind.Expiring(a.State) {
		if names != nil && !slices.Contains(names, e.Name) {
			continue
		}
		// Another generation gets no events, so it looks idle while its events still count for active keys.
		prefix := a.ByGrainName(plan.GrainName(e)).Prefix
		for _, shard := range shards {
			failed = cmp.Or(failed, c.DeleteIdleUnder(ctx, a, e, shard, prefix, now))
		}
	}
	for _, declared := range registrykind.ExpiringActors(a.State) {
		for i := 0; i < len(shards) && (names == nil || slices.Contains(names, declared.Name)); i++ {
			failed = cmp.Or(failed, c.Actors.Expire(ctx, name, declared, shards[i], now))
		}
	}
	return failed
}

// DeleteIdleUnder deletes the grains of an entity that have a prefix, and whose time to live has ended by now.
func (s *Service) DeleteIdleUnder(ctx context.Context, a *registry.App, e *appv1.EntitySpec, shard uint64,
	prefix string, now int64,
) error {
	if casekind.OwnsCases(a.State, e.Name) {
		return s.deleteIdleOwners(ctx, a.Active.Spec.App, shard, prefix, now-e.TtlMicros)
	}
	_, err := expiry.DeleteIdleUnder(ctx, s.Grains.Caller, shard, app.EntityKind, prefix,
		time.Duration(e.TtlMicros)*time.Microsecond, now)
	return err
}

// Workers returns the work that must not wait for a retention pass, by a name that changes with the work. Each runs
// until its context ends or it fails.
func (c Cleaner) Workers(ctx context.Context) (map[string]func(context.Context) error, error) {
	index, err := c.Apps.Index(ctx)
	workers := map[string]func(context.Context) error{}
	for _, l := range index {
		if l.Deleting {
			workers["deletion of "+l.Name] = func(ctx context.Context) error { return c.Purge(ctx, l.Name) }
		} else if l.Ttl != 0 && l.Ttl <= shortTTL.Microseconds() {
			workers["TTL of "+l.Name] = func(ctx context.Context) error { return c.ExpireSoon(ctx, l.Name) }
		}
	}
	if err == nil {
		err = c.addInterrupted(ctx, workers)
	}
	return workers, err
}

// ExpireSoon keeps deleting the idle entities of an app whose time to live is short.
func (c Cleaner) ExpireSoon(ctx context.Context, name string) error {
	clock, checked := c.Grains.Clock, map[string]time.Time{}
	for ; ctx.Err() == nil; clock.Wait(ctx, nil, minCheck) {
		pace.Resume(ctx)
		a, err := c.Apps.Read(ctx, name)
		if err != nil {
			return err
		}
		var due []string
		check := func(name string, micros int64) {
			ttl := time.Duration(micros) * time.Microsecond
			if now := clock.Now(); ttl <= shortTTL && now.Sub(checked[name]) >= ttl/checksPerTTL {
				due, checked[name] = append(due, name), now
			}
		}
		for _, e := range registrykind.Expiring(a.State) {
			check(e.Name, e.TtlMicros)
		}
		for _, declared := range registrykind.ExpiringActors(a.State) {
			check(declared.Name, declared.TtlMicros)
		}
		if len(due) > 0 {
			if err := c.deleteIdle(ctx, name, c.Grains.AllShards(), due); err != nil {
				return err
			}
		}
	}
	return ctx.Err()
}
