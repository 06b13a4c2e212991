package erase

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// eraseLabels deletes the [plan.LabelStore] of each case that is about to be closed, such as that with a payment's
// chargebacks. It comes first, so that a deletion that fails can be repeated.
func (c *closer) eraseLabels(ctx context.Context) (err error) {
	keys := slices.Sorted(maps.Keys(c.owners))
	if !c.app.State.HasAliases { // saves reading the other cases
		keys, err = c.withStores(ctx, keys)
	}
	if err == nil {
		keys, err = c.ownedCases(ctx, keys)
	}
	if err != nil {
		return err
	}
	keys, err = c.withStores(ctx, keys)
	if err != nil {
		return err
	}
	for i, key := range keys {
		keys[i] = plan.LabelStore(key)
	}
	return c.deleteStores(ctx, keys)
}

// withStores returns those of some cases that have a label store.
func (c *closer) withStores(ctx context.Context, keys []string) ([]string, error) {
	stores := map[string]*pb.Entity{}
	for _, key := range keys {
		stores[plan.LabelStore(key)] = nil
	}
	err := entities.Inspect(ctx, c.grains, stores)
	return slices.DeleteFunc(keys, func(key string) bool { return stores[plan.LabelStore(key)].GetBorn() == 0 }), err
}

// ownedCases returns those of some cases whose labels belong to the erased events, and their aliases.
func (c *closer) ownedCases(ctx context.Context, keys []string) (owned []string, _ error) {
	cases, err := entities.Cases(ctx, c.grains, keys)
	if err != nil {
		return nil, err
	}
	for i, key := range keys {
		if cases[i].Remnant != nil { // its event had another owner, or is already erased
			continue
		}
		// If several events have an id, its labels belong to the first.
		if opened := cases[i].Opened; opened == nil || slices.Contains(c.owners[key], opened.Owner) {
			owned = append(owned, key)
		}
	}
	return c.withAliases(ctx, owned, cases)
}

func (c *closer) deleteStores(ctx context.Context, keys []string) (err error) {
	if c.erasure == nil { // like their expired owner, they leave their values in other entities
		for i := 0; err == nil && i < len(keys); i++ {
			err = c.expireStore(ctx, keys[i])
		}
		return err
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return c.erasure.started[key] })
	if len(keys) > 0 {
		_, err = c.erasure.deleteGrains(ctx, keys...)
	}
	return err
}

// expireStore deletes a label store, and keeps its retractions in force.
func (c *closer) expireStore(ctx context.Context, key string) error {
	shard := c.grains.Table().Shard("", app.EntityKind, key)
	for r, err := range c.grains.Records(ctx, shard, app.EntityKind, actors.History{Key: key}) {
		if err == nil {
			err = c.addRetraction(r)
		}
		if err != nil {
			return err
		}
	}
	err := c.commitRetractions(ctx)
	if err == nil {
		_, err = c.grains.DeleteGrain(ctx, grains.Ref{Kind: app.EntityKind, Key: key})
	}
	return err
}
