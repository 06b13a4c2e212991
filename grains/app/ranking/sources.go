package ranking

import (
	"cmp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
)

const (
	// maxSeeds keys are read for a source. Their weights are 1, 1/2, 1/3 and so on.
	maxSeeds = 8
	// listWeight is the score of the first key in a list of the request's entities, which is less personal than a
	// seed's. The score has halved after halfRank keys.
	listWeight, halfRank = 0.1, 10
)

// candidate is an item that a source has named.
type candidate struct {
	key string
	// sourceScore is the sum over the sources, of which source has added the most, best.
	sourceScore, best float64
	source            string
	// paired is the part of sourceScore that it shares with the other sizes of its product.
	paired float64
	// requested ones are the caller's, and listed ones are in a list of the request's entities.
	requested, listed, excluded bool
	// list is the number of the last list that has named it.
	list int
	// pin is its position, from 1, or 0 if it is not pinned.
	pin int64
	// cursors has a bit for each cursor that has named it.
	cursors uint64

	// These are set when it is examined. The score is -Inf if its expression has failed.
	value       any
	copies      []*Copy
	score       float64
	impressions int64
	examined    bool
	explored    bool
}

func scoreAt(rank int) float64 { return halfRank / float64(halfRank+rank) }

// find returns the candidate with a key, which is valid until the next call.
func (w *ranking) find(key string) *candidate {
	i, known := w.indexes[key]
	if !known {
		i = len(w.candidates)
		w.indexes[key] = i
		w.candidates = append(w.candidates, candidate{key: key})
	}
	return &w.candidates[i]
}

func (c *candidate) add(source string, score float64) {
	c.sourceScore += score
	if score > c.best && c.pin == 0 {
		c.best, c.source = score, source
	}
}

// gather asks all sources for their candidates.
func (w *ranking) gather() {
	for _, s := range w.From {
		switch {
		case s.Index != nil:
			w.addCurrent(s)
		case s.Column < 0:
			w.addRequested()
		case w.isUnread(s.Column):
			note(&w.out.Failed, "from")
		case s.ByProduct:
			w.addProductPairs(s)
		case s.View != nil:
			w.addSeeded(s)
		default:
			w.addList(s, wholeKeys(s.ValueIn(w.row), w.precisions[s.Column]), 1)
		}
	}
	w.poolPairs()
}

// addList counts a key once. A repeat, such as an update of an item, adds nothing and takes no place.
func (w *ranking) addList(s plan.RankSource, keys []any, weight float64) {
	w.lastList++
	rank := 0
	for _, key := range keys {
		c := w.find(plan.KeyText(key))
		if c.list != w.lastList {
			c.add(s.Name, float64(weight*listWeight*scoreAt(rank)))
			rank++
		}
		c.listed, c.list = c.listed || s.View == nil, w.lastList
	}
}

// wholeKeys leaves out the texts of which a feature has kept only the start.
func wholeKeys(value any, precision aggregate.Precision) []any {
	if precision != aggregate.Cut {
		return plan.ElementsOf(value)
	}
	mayBeCut := func(key any) bool { return aggregate.MayBeCut(plan.KeyText(key)) }
	return slices.DeleteFunc(slices.Clone(plan.ElementsOf(value)), mayBeCut)
}

func (w *ranking) addRequested() {
	for rank, key := range w.request.Items {
		c := w.find(key)
		if !c.requested {
			c.add(spec.RequestSource, scoreAt(rank))
			c.requested = true
		}
	}
}

// seeds returns the first grain keys for which a source's view is read.
func (w *ranking) seeds(s plan.RankSource, limit int) (seeds []string) {
	for _, seed := range plan.ElementsOf(s.ValueIn(w.row)) {
		key, err := s.View.ParseKey(plan.KeyText(seed))
		if err == nil && !slices.Contains(seeds, key) {
			seeds = append(seeds, key)
		}
		if len(seeds) == limit {
			break
		}
	}
	return seeds
}

func (w *ranking) addSeeded(s plan.RankSource) {
	for i, c := range w.store.Read(s.View, w.seeds(s, maxSeeds))() {
		weight, values := 1/float64(1+i), w.seededValues(s, c)
		switch {
		case len(values) == 0:
		case s.View.Features[0].Scores:
			for pair := range slices.Chunk(values, 2) {
				w.find(plan.KeyText(pair[0])).add(s.Name, float64(weight*pair[1].(float64)))
			}
		default:
			w.addList(s, wholeKeys(c.Values[0], c.Precisions[0]), weight)
		}
	}
}

// seededValues returns the elements of a seed's feature, and reports a seed that could not be read.
func (w *ranking) seededValues(s plan.RankSource, c *Copy) []any {
	switch {
	case c == nil:
		note(&w.out.Unavailable, s.View.Name)
		return nil
	case c.Values[0] == nil && c.Precisions[0] == aggregate.Cut:
		note(&w.out.Failed, "from")
	}
	return plan.ElementsOf(c.Values[0])
}

func bySourceScore(a, b *candidate) int {
	if a.sourceScore != b.sourceScore {
		return cmp.Compare(b.sourceScore, a.sourceScore)
	}
	return strings.Compare(a.key, b.key)
}
