package plan

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxExcludedReads bounds the excluded items whose products one list reads.
const maxExcludedReads = 2000

// maxExclusionSeeds bounds the keys for which an exclusion reads its feature.
const maxExclusionSeeds = 32

func (r *Ranker) compileExclusion(v *Version, s *appv1.RankSource) rankSource {
	if s.Seeds == "" {
		return rankSource{keyColumn: r.Shown.keyColumn(s.Name)}
	}
	e := r.compileSource(v, s, nil)
	e.view.Features[0].Scores = false
	if e.view.Entity != r.each.Entity { // a ban applies as soon as one of the request's own visitor does
		e.view.MaxAge = time.Duration(e.view.StaleMicros) * time.Microsecond
	}
	return e
}

func (r *Ranker) compileProduct() {
	r.product = spec.Index(r.Shown.Columns, r.Product)
	if r.product >= 0 {
		r.products = &View{Entity: r.each.Entity, Features: []*pb.Query{r.itemQuery(r.product)}, MaxAge: r.itemAge()}
	}
}

// markExcluded must precede the sources.
func (w *ranking) markExcluded() {
	for _, keys := range w.exclude {
		if w.isUnread(keys.column) {
			note(&w.out.Failed, "exclude")
		}
		if keys.view == nil {
			w.excludeKeys(keys.valueIn(w.row))
		} else {
			w.excludeSeeded(keys)
		}
	}
	if w.products != nil {
		w.excludeProducts()
	}
}

func (w *ranking) excludeSeeded(s rankSource) {
	seeds := w.seeds(s, maxExclusionSeeds+1)
	if len(seeds) > maxExclusionSeeds {
		note(&w.out.Failed, "exclude")
		seeds = seeds[:maxExclusionSeeds]
	}
	for _, c := range w.store.Read(s.view, seeds)() {
		switch {
		case c == nil:
			note(&w.out.Unavailable, s.view.Name)
			note(&w.out.Failed, "exclude")
		case c.Values[0] == nil && c.Precisions[0] == aggregate.Cut:
			note(&w.out.Failed, "exclude")
		default:
			w.excludeKeys(c.Values[0])
		}
	}
}

func (w *ranking) excludeKeys(keys any) {
	for _, key := range elementsOf(keys) {
		w.find(keyText(key)).excluded = true
	}
}

// excludeProducts adds the products of the excluded items, so that the buyer of one size is offered no other.
func (w *ranking) excludeProducts() {
	var keys []string
	for i := range w.candidates {
		key, err := w.each.ParseKey(w.candidates[i].key)
		if err == nil {
			keys = append(keys, key)
		}
	}
	if len(keys) > maxExcludedReads {
		note(&w.out.Failed, "exclude")
		keys = keys[:maxExcludedReads]
	}
	for _, c := range w.store.Read(w.products, keys)() {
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
	isMatch := func(key any) bool { return key != "" && matches(keyText(key)) }
	return w.product >= 0 && slices.ContainsFunc(elementsOf(w.row[w.product]), isMatch)
}
