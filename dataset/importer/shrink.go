package importer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/serve/itemcheck"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// minLost lets a few items of a small catalogue sell out at once, though not all of them.
const minLost = 10

// checkShrinking refuses files that would take over half of the items out of the lists. It runs before any row is sent.
func checkShrinking(ctx context.Context, parts []*part, r *removal) error {
	checked := map[string]bool{}
	for _, p := range parts {
		if !p.isOfRankingApp() || !p.event.Replaces || checked[p.event.Name] {
			continue
		}
		checked[p.event.Name] = true
		err := checkCatalog(ctx, p, parts, r)
		if err != nil {
			return err
		}
	}
	return nil
}

func checkCatalog(ctx context.Context, first *part, parts []*part, r *removal) error {
	c, err := newComparison(first)
	if err != nil {
		return err
	}
	for _, p := range parts {
		if err == nil && p.event.Name == first.event.Name {
			err = c.addFile(ctx, p, 1)
		}
	}
	if err != nil || c.total.Changes == nil {
		return err
	}
	first.changes = c.total.Changes
	if m := c.total.Matches[0]; itemcheck.IsLarge(m) {
		first.Warn(fmt.Sprintf("%d of the %d rows of %s only update an item that is not in the catalogue, such as %q; "+
			"use the catalogue's keys, or import whole records", m.Unknown, m.Events, first.fileName(), excerpt.Of(m.Example)))
	}
	if first.Shrink {
		return nil
	}
	if r.event == first.event.Name {
		err = r.visitMissing(func(items []*appv1.CatalogItem) error { return c.addRemovals(ctx, items) })
	}
	if err != nil {
		return err
	}
	return c.checkLosses(ctx)
}

func (c *comparison) addRemovals(ctx context.Context, missing []*appv1.CatalogItem) error {
	keys, err := c.local.Offered(ctx, c.first.event.Name, missing)
	for _, key := range keys {
		c.lost[key] = "it lacks them"
	}
	return err
}

func (c *comparison) checkLosses(ctx context.Context) error {
	lost := uint32(len(c.lost))
	if lost < 2 {
		return nil
	}
	res, err := c.check(ctx, &appv1.CheckItemsRequest{CountOffered: 2 * lost})
	if err != nil || 2*lost <= res.Offered || lost < min(minLost, res.Offered) {
		return err
	}
	return &IncompleteError{fmt.Sprintf("%s would take %d of the %d items out of the lists, mostly because %s; "+
		"nothing was changed", c.first.fileName(), lost, res.Offered, mainCause(c.lost)),
		"check the file for blank or shifted columns; if it is right, pass --shrink"}
}

func mainCause(lost map[string]string) string {
	counts := map[string]int{}
	for _, cause := range lost {
		counts[cause]++
	}
	return slices.MaxFunc(slices.Sorted(maps.Keys(counts)), func(a, b string) int {
		return cmp.Compare(counts[a], counts[b])
	})
}
