package ranking

import (
	"math"
	"slices"
	"sync/atomic"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
)

const (
	// maxDepth is the number of items that one list reads from a category.
	maxDepth = 10_000
	// An exploration examines at least minSample of a pool of new items. The lists of a node share the pool.
	minSample, samplePool = 8, 256
	// idleWeight scales the score of an item for which a source has no value. Such items tie, and come in the order of
	// their keys, so they must not outweigh what another source knows.
	idleWeight = 1e-6
)

// ItemQuery asks for the first items of a category. Its fields are as in ItemsRequest.
type ItemQuery struct {
	Index    *plan.ItemIndex
	Category string
	Limit    int
	// With Sample, a store may return a recent result for another seed.
	Sample bool
	Seed   uint32
}

// Items answers an [ItemQuery]. The keys are shared, and must not be modified.
type Items struct {
	Keys []string
	// Values has the [IndexEntry.Value] of each key.
	Values []float64
	// ByProduct, if set, caches another order of the keys for as long as they are current.
	ByProduct *atomic.Pointer[[]string]
	// More says that the category has further items, and Degraded that some may be missing.
	More, Degraded bool
}

// cursor is how far a ranking has read one category of a source.
type cursor struct {
	ItemQuery
	source string
	weight float64
	more   bool
	// byProduct and byTotal are as in [plan.RankSource].
	byProduct, byTotal bool
}

// categories returns those that the request names for a source, or "" for the whole catalogue.
func (w *ranking) categories(s plan.RankSource) (names []string) {
	if s.Column < 0 {
		return []string{""}
	}
	usable := !w.isUnread(s.Column)
	for _, value := range plan.ElementsOf(s.ValueIn(w.row)) {
		switch name := plan.KeyText(value); {
		case len(name) > aggregate.MaxTextBytes, w.precisions[s.Column] == aggregate.Cut && aggregate.MayBeCut(name):
			usable = false
		case name == "", slices.Contains(names, name):
		case len(names) == maxSeeds:
			usable = false
		default:
			names = append(names, name)
		}
	}
	if !usable {
		note(&w.out.Failed, "from")
	} else if names == nil {
		return []string{""}
	}
	return names
}

func (w *ranking) addCurrent(s plan.RankSource) {
	for i, category := range w.categories(s) {
		q := ItemQuery{Index: s.Index, Category: category}
		w.cursors = append(w.cursors, cursor{ItemQuery: q, source: s.Name, weight: listWeight / float64(1+i),
			byProduct: s.ByProduct, byTotal: s.ByTotal})
		w.advance(len(w.cursors)-1, max(int(w.Candidates), w.request.Limit))
	}
}

func (w *ranking) readCurrent(source string, q ItemQuery) Items {
	items := w.store.Current(q)
	if items.Degraded {
		note(&w.out.Unavailable, source)
	}
	return items
}

// advance reads from the start again, so that it misses no item that has moved up since the last read.
func (w *ranking) advance(i, depth int) {
	from := &w.cursors[i]
	from.Limit = depth
	var items Items
	if from.byProduct {
		items = w.readByProduct(from.source, from.ItemQuery)
	} else {
		items = w.readCurrent(from.source, from.ItemQuery)
	}
	from.more = items.More
	for rank, key := range items.Keys {
		c := w.find(key)
		if c.cursors&(1<<i) == 0 {
			c.add(from.source, float64(from.weightOf(items.Values[rank])*scoreAt(rank)))
			c.cursors |= 1 << i
		}
	}
}

// weightOf takes an [IndexEntry.Value], which is negative for a total above 0.
func (c *cursor) weightOf(value float64) float64 {
	if math.IsInf(value, 1) || c.byTotal && value >= 0 {
		return c.weight * idleWeight
	}
	return c.weight
}

// deepen adds further current items. It returns false once every source has ended or reached maxDepth.
func (w *ranking) deepen() (advanced bool) {
	for i, from := range w.cursors {
		if from.more && from.Limit < maxDepth {
			w.advance(i, min(2*from.Limit, maxDepth))
			advanced = true
		}
	}
	return advanced
}

// reportDepth marks a list that is short although a source has further items.
func (w *ranking) reportDepth() {
	if len(w.out.Items) < w.request.Limit && slices.ContainsFunc(w.cursors, func(c cursor) bool { return c.more }) {
		note(&w.out.Failed, "from")
	}
}

// sample adds random current items with few impressions, however far down in their source they are.
func (w *ranking) sample() {
	size := max(minSample, int(2*w.Explore*float64(w.request.Limit)))
	seed := uint32(w.random("\x00pool") * math.MaxUint32)
	start := int(w.random("\x00start") * (1 << 30))
	for _, from := range w.cursors {
		q := ItemQuery{Index: from.Index, Category: from.Category, Limit: samplePool, Sample: true, Seed: seed}
		pool := w.readCurrent(from.source, q).Keys
		for i, added := 0, 0; i < len(pool) && added < size; i++ {
			c := w.find(pool[(start+i)%len(pool)])
			if c.excluded || c.examined || w.isOnEarlierPage(c.key) {
				continue
			}
			added++
			c.listed = true
			if c.source == "" {
				c.source = from.source
			}
		}
	}
}
