package ranking

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
)

// Events name sizes, so each size has its own popularity and pairs. This file adds them up for a product.

const (
	// pooledDepth is the number of a category's first items whose popularity counts for their products.
	pooledDepth = 1000
	maxSizes    = 32
)

// productsOf returns the product of each item, or "". It reports false if some could not be read.
func (w *ranking) productsOf(items []string) (products []string, complete bool) {
	keys := make([]string, len(items))
	for i, item := range items {
		keys[i] = w.Item.Prefix + item
	}
	products, complete = make([]string, len(items)), true
	for i, c := range w.store.Read(w.ProductView, keys)() {
		if c == nil {
			note(&w.out.Unavailable, w.Each)
			complete = false
		} else if values := wholeKeys(c.Values[0], c.Precisions[0]); len(values) > 0 {
			products[i] = plan.KeyText(values[0])
		}
	}
	return products, complete
}

func (w *ranking) isItemKey(key string) bool {
	_, err := w.Item.ParseKey(key)
	return err == nil
}

// sizesOf returns the items that some products have now.
func (w *ranking) sizesOf(products []string) map[string][]string {
	var keys, items []string
	for _, product := range products {
		key, err := w.SizesView.ParseKey(product)
		if err == nil && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	if keys == nil {
		return nil
	}
	for _, c := range w.store.Read(w.SizesView, keys)() {
		if c == nil {
			note(&w.out.Unavailable, w.SizesView.Name)
			continue
		}
		listed := wholeKeys(c.Values[0], c.Precisions[0])
		for _, size := range listed[:min(len(listed), maxSizes)] {
			if item := plan.KeyText(size); w.isItemKey(item) {
				items = append(items, item)
			}
		}
	}
	sizes := map[string][]string{}
	current, _ := w.productsOf(items) // an item may have moved to another product
	for i, product := range current {
		if product != "" && !slices.Contains(sizes[product], items[i]) {
			sizes[product] = append(sizes[product], items[i])
		}
	}
	return sizes
}

// readByProduct orders current items as if the first size of each product had the popularity of all its sizes.
// The values keep their order, which still tells the items with a total from the others.
func (w *ranking) readByProduct(source string, q ItemQuery) Items {
	limit := q.Limit
	q.Limit = max(limit, pooledDepth)
	items := w.readCurrent(source, q)
	keys := w.pooledHead(items)
	if limit > len(keys) {
		keys = slices.Concat(keys, items.Keys[len(keys):])
	}
	n := min(limit, len(keys))
	return Items{Keys: keys[:n], Values: items.Values[:n], More: items.More || len(items.Keys) > limit}
}

func (w *ranking) pooledHead(items Items) []string {
	if items.ByProduct != nil {
		if cached := items.ByProduct.Load(); cached != nil {
			return *cached
		}
	}
	keys := slices.Clone(items.Keys[:min(len(items.Keys), pooledDepth)])
	products, complete := w.productsOf(keys)
	values, firstSize := map[string]float64{}, map[string]string{}
	for i, key := range keys {
		values[key] = items.Values[i]
		if first := firstSize[products[i]]; first != "" && !math.IsInf(items.Values[i], 0) {
			values[first] += items.Values[i]
		} else if first == "" && products[i] != "" {
			firstSize[products[i]] = key
		}
	}
	slices.SortStableFunc(keys, func(a, b string) int { return cmp.Compare(values[a], values[b]) })
	if complete && items.ByProduct != nil {
		items.ByProduct.Store(&keys)
	}
	return keys
}

// addProductPairs takes the pairs of all sizes of each seed. A product weighs as much as an item without sizes.
func (w *ranking) addProductPairs(s plan.RankSource) {
	groups := w.withOtherSizes(w.seeds(s, maxSeeds))
	copies := w.store.Read(s.View, slices.Concat(groups...))()
	for i, group := range groups {
		var lists [][]any
		for _, c := range copies[:len(group)] {
			if pairs := w.seededValues(s, c); len(pairs) > 0 {
				lists = append(lists, pairs)
			}
		}
		copies = copies[len(group):]
		weight := 1 / float64((1+i)*max(1, len(lists)))
		for _, pairs := range lists {
			for pair := range slices.Chunk(pairs, 2) {
				c, score := w.find(plan.KeyText(pair[0])), float64(weight*pair[1].(float64))
				c.add(s.Name, score)
				c.paired += score
			}
		}
	}
}

// withOtherSizes returns the grain keys of each seed's product.
func (w *ranking) withOtherSizes(seeds []string) (groups [][]string) {
	for i := range seeds {
		seeds[i] = seeds[i][len(w.Item.Prefix):]
	}
	products, _ := w.productsOf(seeds)
	sizes := w.sizesOf(products)
	for i, product := range products {
		if product != "" && slices.Contains(products[:i], product) {
			continue
		}
		group := []string{w.Item.Prefix + seeds[i]}
		for _, size := range sizes[product] {
			if size != seeds[i] {
				group = append(group, w.Item.Prefix+size)
			}
		}
		groups = append(groups, group)
	}
	return groups
}

// poolPairs gives one size of each product the pairs of all. It is the best one, unless the list may not have that.
func (w *ranking) poolPairs() {
	paired := w.bestPaired()
	if len(paired) == 0 {
		return
	}
	productOf, _ := w.productsOf(paired)
	var products, best []string
	totals := map[string]float64{}
	for i, product := range productOf {
		if product == "" {
			continue
		}
		if _, known := totals[product]; !known {
			products, best = append(products, product), append(best, paired[i])
		}
		c := w.find(paired[i])
		totals[product] += c.paired
		c.sourceScore -= c.paired
	}
	for i, size := range w.offeredSizes(products, best) {
		source := w.find(best[i]).source
		w.find(size).add(source, totals[products[i]])
	}
}

// bestPaired returns the keys of the paired candidates that may be examined first.
func (w *ranking) bestPaired() (keys []string) {
	var paired []*candidate
	for i := range w.candidates {
		if c := &w.candidates[i]; c.paired > 0 && !c.excluded {
			paired = append(paired, c)
		}
	}
	slices.SortFunc(paired, bySourceScore)
	for _, c := range paired[:min(len(paired), max(int(w.Candidates), w.request.Limit))] {
		if w.isItemKey(c.key) {
			keys = append(keys, c.key)
		}
	}
	return keys
}

// offeredSizes replaces the preferred size of each product if only another passes the filter.
func (w *ranking) offeredSizes(products, preferred []string) []string {
	passes := w.passing(preferred)
	var lacking, others []string
	for i, product := range products {
		if !passes[preferred[i]] && !w.isExcluded(product) {
			lacking = append(lacking, product)
		}
	}
	sizes := w.sizesOf(lacking)
	for _, product := range lacking {
		others = append(others, sizes[product]...)
	}
	passes = w.passing(others)
	offered := slices.Clone(preferred)
	for i, product := range products {
		if n := slices.IndexFunc(sizes[product], func(size string) bool { return passes[size] }); n >= 0 {
			offered[i] = sizes[product][n]
		}
	}
	return offered
}

// passing filters some items without examining their candidates.
func (w *ranking) passing(keys []string) map[string]bool {
	batch := make([]*candidate, len(keys))
	for i, key := range keys {
		batch[i] = &candidate{key: key}
		if n, known := w.indexes[key]; known {
			*batch[i] = w.candidates[n]
		}
	}
	passes := map[string]bool{}
	for _, c := range w.readItems(batch) {
		passes[c.key] = w.filter(c) == ""
	}
	return passes
}
