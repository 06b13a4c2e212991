package ranking

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
)

// These bound the keys for which an exclusion reads its feature, and the excluded items whose products are read.
const maxExclusionSeeds, maxExcludedReads = 1000, 10_000

// markExcluded must precede the sources. It reports false if any item may be excluded without being marked.
func (w *ranking) markExcluded() bool {
	for _, keys := range w.Exclusions {
		switch {
		case w.isUnread(keys.Column):
			return false
		case keys.View == nil:
			w.excludeKeys(keys.ValueIn(w.row))
		case !w.excludeFeature(keys.View, w.seeds(keys, maxExclusionSeeds+1), maxExclusionSeeds):
			return false
		}
	}
	w.lacksProducts = w.ProductView != nil && !w.excludeProducts()
	return true
}

// excludeFeature excludes what a feature has for some grain keys, and reports whether it could read all of them.
func (w *ranking) excludeFeature(v *plan.View, keys []string, limit int) bool {
	if len(keys) > limit {
		return false
	}
	for _, c := range w.store.Read(v, keys)() {
		switch {
		case c == nil:
			note(&w.out.Unavailable, v.Name)
			return false
		case c.Values[0] == nil && c.Precisions[0] == aggregate.Cut:
			return false
		}
		w.excludeKeys(c.Values[0])
	}
	return true
}

func (w *ranking) excludeKeys(keys any) {
	for _, key := range plan.ElementsOf(keys) {
		w.find(plan.KeyText(key)).excluded = true
	}
}

// excludeProducts adds the products of the excluded items, so that the buyer of one size is offered no other.
func (w *ranking) excludeProducts() bool {
	var keys []string
	for i := range w.candidates {
		key, err := w.Item.ParseKey(w.candidates[i].key)
		if err == nil {
			keys = append(keys, key)
		}
	}
	return w.excludeFeature(w.ProductView, keys, maxExcludedReads)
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
