package ranking

import (
	"math"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/plan"
)

// choice is a candidate that has passed the filter.
type choice struct {
	candidate
	groups []group
	placed bool
}

// group is the items that share a value under at_most.
type group struct{ hash, quota uint32 }

func groupHash(name, value string) uint32 { return shortHash(name + " " + value) }

func (c *choice) finiteScore() *float64 {
	if math.IsInf(c.score, 0) {
		return nil
	}
	return new(c.score)
}

// groups returns those of the loaded candidate. Items without a value have nothing in common, so they form no group.
func (w *ranking) groups() (groups []group) {
	for i, q := range w.AtMost {
		for _, value := range plan.ElementsOf(w.row[w.Quotas[i]]) {
			g := group{groupHash(q.Name, plan.KeyText(value)), q.Count}
			if value != "" && !slices.Contains(groups, g) {
				groups = append(groups, g)
			}
		}
	}
	return groups
}

func (w *ranking) fits(c *choice) bool {
	return !c.placed && !slices.ContainsFunc(c.groups, func(g group) bool { return w.counts[g.hash] >= g.quota })
}

func (w *ranking) place(c *choice) {
	c.placed = true
	for _, g := range c.unreserved() {
		w.counts[g.hash]++
	}
}

// unreserved returns the groups that count a choice only while it is placed.
func (c *choice) unreserved() []group {
	if c.pin > 0 {
		return nil
	}
	return c.groups
}

func (w *ranking) unplace(page []*choice) {
	for _, c := range page {
		c.placed, c.explored = false, false
		for _, g := range c.unreserved() {
			w.counts[g.hash]--
		}
	}
}

func (w *ranking) loadToken() {
	req := w.request
	w.earlier, w.counts = make(map[uint32]bool, req.Offset), map[uint32]uint32{}
	w.skipped = len(req.earlier.items)
	for _, item := range req.earlier.items {
		w.earlier[item] = true
	}
	for _, hash := range req.earlier.groups {
		w.counts[hash]++
	}
}

// skipOffset makes the earlier pages again one by one, because a single long list would examine more candidates than
// they did, and have another order.
func (w *ranking) skipOffset() {
	req := w.request
	for rest := req.Offset - len(req.earlier.items); rest > 0; rest -= req.Limit {
		page := w.fill(min(rest, req.Limit), nil)
		if len(page) == 0 {
			return
		}
		for _, c := range page {
			w.earlier[shortHash(c.key)] = true
		}
		w.skipped += len(page)
		w.passed = slices.DeleteFunc(w.passed, func(c *choice) bool { return !w.fits(c) })
	}
}

func (w *ranking) isOnEarlierPage(key string) bool {
	return len(w.earlier) > 0 && w.earlier[shortHash(key)]
}

// requestedPage is first filled without exploration, so that random items do not stand in for deeper, better ones.
func (w *ranking) requestedPage() []*choice {
	page, explored := w.fill(w.request.Limit, nil), w.exploredPositions()
	if len(explored) == 0 {
		return page
	}
	w.unplace(page)
	w.examine(w.exploredBatch())
	return w.fill(w.request.Limit, explored)
}

// fill returns the next page. It is short only if the sources have no more candidates.
func (w *ranking) fill(size int, explored []int) []*choice {
	for {
		page := w.choose(size, explored, false)
		if len(page) == size {
			return page
		}
		w.unplace(page)
		batch := w.nextBatch()
		if len(batch) == 0 {
			return w.choose(size, explored, true)
		}
		w.examine(batch)
	}
}

// choose places the pinned candidates, and the best others that at_most allows. If no further candidates are to come,
// the pins beyond the end of the list move up.
func (w *ranking) choose(size int, explored []int, isFinal bool) []*choice {
	page, rest := make([]*choice, 0, size), w.passed
	for len(page) < size {
		c, best := w.nextPin(int64(w.skipped+len(page)+1)), slices.IndexFunc(rest, w.fits)
		switch {
		case c != nil:
		case best >= 0 && slices.Contains(explored, len(page)):
			c = w.explore(rest[best:])
		case best >= 0:
			c, rest = rest[best], rest[best:]
		case isFinal:
			c = w.nextPin(math.MaxInt64)
		}
		if c == nil {
			break
		}
		w.place(c)
		page = append(page, c)
	}
	return page
}

// random returns a number in (0, 1] that depends only on the request's id and a subject.
func (w *ranking) random(subject string) float64 {
	return float64(xxhash.Sum64String("explore "+w.out.Id+" "+subject)>>11+1) / (1 << 53)
}

func (w *ranking) exploredPositions() (positions []int) {
	for i := 0; w.Explore > 0 && i < w.request.Limit; i++ {
		if w.random("\x00"+strconv.Itoa(i)) <= w.Explore {
			positions = append(positions, i)
		}
	}
	return positions
}

// explore returns a random item with few impressions, or else the first. Fewer give a better chance.
func (w *ranking) explore(rest []*choice) *choice {
	chosen, best := rest[0], 0.0
	for _, c := range rest {
		if c.impressions >= fewImpressions || !w.fits(c) {
			continue
		}
		if chance := w.random(c.key) / float64(1+c.impressions); chance > best {
			chosen, best = c, chance
		}
	}
	chosen.explored = best > 0
	return chosen
}
