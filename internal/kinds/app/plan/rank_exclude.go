package plan

import (
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxExcludedReads bounds the excluded items whose products one list reads.
const maxExcludedReads = 2000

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
		w.excludeKeys(keys.valueIn(w.row))
	}
	if w.products != nil {
		w.excludeProducts()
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
