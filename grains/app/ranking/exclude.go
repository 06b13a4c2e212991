package ranking

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
)

// maxExcludedReads bounds the excluded items whose products one list reads.
const maxExcludedReads = 2000

// maxExclusionSeeds bounds the keys for which an exclusion reads its feature.
const maxExclusionSeeds = 32

// markExcluded must precede the sources.
func (w *ranking) markExcluded() {
	for _, keys := range w.Exclusions {
		if w.isUnread(keys.Column) {
			note(&w.out.Failed, "exclude")
		}
		if keys.View == nil {
			w.excludeKeys(keys.ValueIn(w.row))
		} else {
			w.excludeSeeded(keys)
		}
	}
	if w.ProductView != nil {
		w.excludeProducts()
	}
}

func (w *ranking) excludeSeeded(s plan.RankSource) {
	seeds := w.seeds(s, maxExclusionSeeds+1)
	if len(seeds) > maxExclusionSeeds {
		note(&w.out.Failed, "exclude")
		seeds = seeds[:maxExclusionSeeds]
	}
	for _, c := range w.store.Read(s.View, seeds)() {
		switch {
		case c == nil:
			note(&w.out.Unavailable, s.View.Name)
			note(&w.out.Failed, "exclude")
		case c.Values[0] == nil && c.Precisions[0] == aggregate.Cut:
			note(&w.out.Failed, "exclude")
		default:
			w.excludeKeys(c.Values[0])
		}
	}
}

func (w *ranking) excludeKeys(keys any) {
	for _, key := range plan.ElementsOf(keys) {
		w.find(plan.KeyText(key)).excluded = true
	}
}

// excludeProducts adds the products of the excluded items, so that the buyer of one size is offered no other.
func (w *ranking) excludeProducts() {
	var keys []string
	for i := range w.candidates {
		key, err := w.Item.ParseKey(w.candidates[i].key)
		if err == nil {
			keys = append(keys, key)
		}
	}
	if len(keys) > maxExcludedReads {
		note(&w.out.Failed, "exclude")
		keys = keys[:maxExcludedReads]
	}
	for _, c := range w.store.Read(w.ProductView, keys)() {
		switch {
		case c == nil:
			note(&w.out.Unavailable, w.Each)
			note(&w.out.Failed, "exclude")
		case c.Precisions[0] == aggregate.Cut:
			note(&w.out.Failed, "exclude")
		default:
			w.excludeKeys(c.Values[0])
		}
	}
}

func (w *ranking) isExcluded(key string) bool {
	i, known := w.indexes[key]
	return known && w.candidates[i].excluded
}

// hasProduct reports whether the loaded candidate belongs to a matching product.
func (w *ranking) hasProduct(matches func(key string) bool) bool {
	isMatch := func(key any) bool { return key != "" && matches(plan.KeyText(key)) }
	return w.ProductColumn >= 0 && slices.ContainsFunc(plan.ElementsOf(w.row[w.ProductColumn]), isMatch)
}
