package reviews

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/review"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

const (
	// keyPage is the most keys that one read of a shard returns.
	keyPage = 1000
	// pageBudget bounds the keys that a page examines. Reading a state counts as stateCost keys.
	pageBudget = 100_000
	stateCost  = 50
)

// search is a listing in progress. Its position is a key without the source, so it orders all sources by time.
type search struct {
	Service
	sources []string
	filter  *reviewv1.ListCasesRequest
	after   string
	done    bool
	cost    int
	// loaded has the apps of the cases so far, by source.
	loaded map[string]*registry.App
}

func (s Service) newSearch(sources []string, filter *reviewv1.ListCasesRequest, after string) *search {
	return &search{Service: s, sources: sources, filter: filter, after: after, loaded: map[string]*registry.App{}}
}

// PositionOf returns the position of a case in a listing.
func PositionOf(key string) string { return key[strings.IndexByte(key, '/')+1:] }

// List returns up to limit cases of some sources after a position. next is the position to continue from, or empty at
// the end. It ignores the filter's source, order and page.
func (s Service) List(ctx context.Context, sources []string, filter *reviewv1.ListCasesRequest, after string, limit int,
) (cases []*reviewv1.Case, next string, _ error) {
	q := s.newSearch(sources, filter, after)
	for n := min(limit+1, keyPage); !q.done && len(cases) < limit && q.cost < pageBudget; n = keyPage {
		keys, err := q.nextKeys(ctx, n)
		for err == nil && len(keys) > 0 {
			batch := keys[:min(len(keys), max(limit-len(cases), 32))]
			var found []*reviewv1.Case
			found, err = q.read(ctx, batch)
			if cases, keys = append(cases, found...), keys[len(batch):]; len(cases) > limit {
				return cases[:limit], PositionOf(cases[limit-1].Name), nil
			} else if err == nil && len(keys) > 0 && (len(cases) == limit || q.cost >= pageBudget) {
				return cases, PositionOf(batch[len(batch)-1]), nil
			}
		}
		if err != nil {
			return nil, "", err
		}
	}
	return cases, q.after, nil
}

// ListNamed returns those of some cases that exist.
func (s Service) ListNamed(ctx context.Context, names []string) ([]*reviewv1.Case, error) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return grains.CheckKey(name) != nil })
	return s.newSearch(nil, &reviewv1.ListCasesRequest{}, "").read(ctx, names)
}

// nextKeys reads n keys of each source and shard. It returns those that may match, in order, and moves on.
func (q *search) nextKeys(ctx context.Context, n int) (keys []string, _ error) {
	tags := review.Terms{Outcome: q.filter.Outcome, Rule: q.filter.Rule, Keys: []string{q.filter.Key}}.Tags()
	end := "" // beyond it, some shard may have keys that it has not returned
	for _, source := range q.sources {
		want := actors.List{Kind: review.KindName, Prefix: prefixOf(source), After: prefixOf(source) + q.after, Limit: n}
		read := func(uint64) *actors.Read { return &actors.Read{List: new(want)} }
		for r, err := range q.Apps.Grains.Scatter(ctx, q.Apps.Grains.Table(), read) {
			if err != nil {
				return nil, err
			}
			listed := r.List.Grains
			if q.cost += len(listed); len(listed) == n {
				last := PositionOf(listed[n-1].Key)
				end = min(cmp.Or(end, last), last)
			}
			for _, g := range listed {
				if q.mayMatch(g, tags) {
					keys = append(keys, g.Key)
				}
			}
		}
	}
	keys = slices.DeleteFunc(keys, func(key string) bool { return end != "" && PositionOf(key) > end })
	slices.SortFunc(keys, func(a, b string) int { return strings.Compare(PositionOf(a), PositionOf(b)) })
	q.after, q.done = end, end == ""
	return keys, nil
}

func (q *search) mayMatch(g actors.ListedGrain, tags []string) bool {
	state := q.filter.State
	wantsOpen := state == reviewv1.State_STATE_OPEN
	if wantsOpen && !review.MayBeOpen(g.Seq) || !wantsOpen && state != 0 && g.Seq == review.OpenSeq {
		return false
	}
	return !slices.ContainsFunc(tags, func(tag string) bool { return !strings.Contains(g.Key, tag) })
}

// read returns the cases with some keys that match.
func (q *search) read(ctx context.Context, keys []string) (cases []*reviewv1.Case, _ error) {
	waits := make([]func() (*actors.Get, error), len(keys))
	for i, key := range keys {
		waits[i] = q.Apps.Grains.StartGet(ctx, review.Grain(key))
	}
	for i, wait := range waits {
		get, err := wait()
		if err != nil {
			return nil, err
		}
		r := &pb.Review{}
		if err := r.UnmarshalVT(get.State); err != nil {
			return nil, err
		} else if q.cost += stateCost; r.Opened == nil {
			continue
		}
		c, e := summarize(keys[i], r), r.Opened.Event
		var a *registry.App
		if e != nil {
			a, err = q.appOf(ctx, c.Source)
			if err != nil && answer.Of(err).Reason == answer.UnknownApp { // it is being deleted
				continue
			} else if err != nil {
				return nil, err
			}
			addEntities(c, a.App, e)
		}
		if !matches(q.filter, c) {
			continue
		}
		if e != nil {
			addColumns(c, a.App, e)
		}
		cases = append(cases, c)
	}
	return cases, nil
}

// appOf gives all cases of a listing the same version of their app.
func (q *search) appOf(ctx context.Context, source string) (_ *registry.App, err error) {
	if q.loaded[source] == nil {
		q.loaded[source], err = q.Apps.Load(ctx, strings.TrimPrefix(source, AppPrefix))
	}
	return q.loaded[source], err
}

func matches(f *reviewv1.ListCasesRequest, c *reviewv1.Case) bool {
	hasKey := func(e *reviewv1.Entity) bool {
		return cmp.Or(f.Key, e.Key) == e.Key && cmp.Or(f.Entity, e.Name) == e.Name
	}
	return cmp.Or(f.State, c.State) == c.State && cmp.Or(f.Outcome, c.Outcome) == c.Outcome &&
		cmp.Or(f.Rule, c.Rule) == c.Rule &&
		(f.Entity == "" && cmp.Or(f.Key, c.Id) == c.Id || slices.ContainsFunc(c.Entities, hasKey))
}
