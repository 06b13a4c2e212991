// Package itemcheck compares events with the catalogue of a ranking. It predicts what a feed would take out of the
// lists, and finds the events whose items the catalogue lacks.
//
// Invariant: it only reads, through two calls of the public API, so it runs on a node and in the CLI alike.
package itemcheck

import (
	"cmp"
	"context"
	"reflect"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	// MaxEvents applies to one request.
	MaxEvents = 1000
	// maxValues fit in one read of features.
	maxValues = 64_000
)

// Checker checks the events of one version of an app.
type Checker struct {
	Version     *plan.Version
	GetFeatures func(context.Context, *appv1.GetFeaturesRequest) (*appv1.GetFeaturesResponse, error)
	ListItems   func(context.Context, *appv1.ListItemsRequest) (*appv1.ListItemsResponse, error)
	// IsUndone reports whether an import is known to be undone. Only [Recent.Check] needs it.
	IsUndone func(ctx context.Context, importID string) bool
	// QuotesWhere lets the results have the conditions of rankings, which a publisher must not see.
	QuotesWhere bool
}

// IsLarge reports whether over a quarter of the events name unknown items. Some always do, as when a product has ended.
func IsLarge(m *appv1.ItemMatch) bool { return m.Unknown > m.Events/4 }

// Check is CatalogService.CheckItems. The events must be JSON objects.
func (k Checker) Check(ctx context.Context, req *appv1.CheckItemsRequest) (*appv1.CheckItemsResponse, error) {
	res, event := &appv1.CheckItemsResponse{}, k.Version.Event(req.Event)
	if event == nil {
		return res, nil // only the pending version has it
	}
	var rows []plan.Row
	for _, text := range req.Events {
		rows = append(rows, event.Read(text))
	}
	if c := k.open(event); c.filters != nil {
		return c.compare(ctx, rows, req.CountOffered)
	}
	for _, f := range event.ItemFields {
		var keys []string
		for n, row := range rows {
			keys = append(keys, f.Key(row, n))
		}
		match, err := k.match(ctx, f, keys)
		if err != nil {
			return nil, err
		}
		res.Matches = append(res.Matches, match)
	}
	return res, nil
}

func (k Checker) match(ctx context.Context, f plan.ItemField, keys []string) (*appv1.ItemMatch, error) {
	c, match := k.open(f.Catalog), &appv1.ItemMatch{Name: f.Name}
	items, err := c.read(ctx, keys)
	if err == nil {
		err = c.findRecords(ctx, items)
	}
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		countKey(match, key, c.isKnown(items[key]))
	}
	return match, nil
}

func countKey(m *appv1.ItemMatch, key string, known bool) {
	if key == "" {
		return
	}
	m.Events++
	if !known {
		m.Unknown++
		m.Example = cmp.Or(m.Example, key)
	}
}

// Offered returns the keys of those items of a catalogue that removing them would take out of some lists.
func (k Checker) Offered(ctx context.Context, event string, listed []*appv1.CatalogItem) ([]string, error) {
	c, keys := k.open(k.Version.Event(event)), keysOf(listed)
	items, err := c.read(ctx, keys)
	if err != nil || c.delisted < 0 {
		return nil, err
	}
	return slices.DeleteFunc(keys, func(key string) bool { return !c.isOffered(items[key]) }), nil
}

func (c *catalog) compare(ctx context.Context, rows []plan.Row, enough uint32) (*appv1.CheckItemsResponse, error) {
	var keys []string
	for _, row := range rows {
		keys = append(keys, plan.ItemKey(c.items, row))
	}
	items, err := c.read(ctx, keys)
	if err == nil {
		err = c.findRecords(ctx, items)
	}
	if err != nil {
		return nil, err
	}
	match := &appv1.ItemMatch{Name: c.event.Fields[c.items.KeyFields[0]].Name}
	res := &appv1.CheckItemsResponse{Losses: make([]string, len(rows)), Changes: &appv1.FeedChanges{},
		Matches: []*appv1.ItemMatch{match}}
	for n, key := range keys {
		if key == "" {
			continue
		}
		after := c.apply(items[key], rows[n])
		res.Losses[n] = c.causeOfLoss(items[key], after)
		c.countChange(res.Changes, items[key], after)
		countKey(match, key, c.isKnown(after) || c.event.Delists(rows[n]))
	}
	res.Offered, err = c.countOffered(ctx, enough)
	return res, err
}

func (c *catalog) countChange(changes *appv1.FeedChanges, before, after []any) {
	was, is := c.isListed(before) && c.isKnown(before), c.isListed(after) && c.isKnown(after)
	switch {
	case reflect.DeepEqual(before, after), !was && !is:
	case !was:
		changes.Added++
	default:
		changes.Changed++
		for i, a := range c.attributes {
			if !reflect.DeepEqual(before[i], after[i]) {
				featureCount(changes, a.Name).Count++
			}
		}
	}
}

func featureCount(changes *appv1.FeedChanges, name string) *appv1.NamedCount {
	if spec.Index(changes.Features, name) < 0 {
		changes.Features = append(changes.Features, &appv1.NamedCount{Name: name})
	}
	return spec.Find(changes.Features, name)
}

// Add adds the changes and matches of a response to a total.
func Add(total, res *appv1.CheckItemsResponse) {
	for _, m := range res.Matches {
		if spec.Index(total.Matches, m.Name) < 0 {
			total.Matches = append(total.Matches, &appv1.ItemMatch{Name: m.Name})
		}
		sum := spec.Find(total.Matches, m.Name)
		sum.Events += m.Events
		sum.Unknown += m.Unknown
		sum.Example = cmp.Or(sum.Example, m.Example)
	}
	if res.Changes == nil {
		return
	}
	total.Changes = cmp.Or(total.Changes, &appv1.FeedChanges{})
	total.Changes.Added += res.Changes.Added
	total.Changes.Changed += res.Changes.Changed
	for _, f := range res.Changes.Features {
		featureCount(total.Changes, f.Name).Count += f.Count
	}
}

// countOffered stops once it has found enough items.
func (c *catalog) countOffered(ctx context.Context, enough uint32) (offered uint32, _ error) {
	req := &appv1.ListItemsRequest{App: c.Version.Spec.App, Event: c.event.Name}
	for more := true; more && offered < enough; more = req.PageToken != "" {
		page, err := c.ListItems(ctx, req)
		if err != nil {
			return 0, err
		}
		items, err := c.read(ctx, keysOf(page.Items))
		if err != nil {
			return 0, err
		}
		for _, item := range items {
			if c.isOffered(item) {
				offered++
			}
		}
		req.PageToken = page.NextPageToken
	}
	return offered, nil
}

func keysOf(items []*appv1.CatalogItem) (keys []string) {
	for _, item := range items {
		keys = append(keys, item.Key)
	}
	return keys
}
