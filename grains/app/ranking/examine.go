package ranking

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/compute/rule"
)

// waiting returns the candidates that remain to be examined, best first. It reads deeper until it has a number of them.
func (w *ranking) waiting(want int) (all []*candidate) {
	for {
		all = all[:0]
		for i := range w.candidates {
			if c := &w.candidates[i]; !c.excluded && !c.examined && !w.isOnEarlierPage(c.key) {
				all = append(all, c)
			}
		}
		if len(all) >= want || !w.deepen() {
			slices.SortFunc(all, bySourceScore)
			return all
		}
	}
}

// firstBatch has the best candidates, and all of the caller's.
func (w *ranking) firstBatch() []*candidate {
	w.batchSize = max(int(w.Candidates), w.request.Limit)
	all := w.waiting(w.batchSize)
	batch := all[:min(w.batchSize, len(all))]
	for _, c := range all[len(batch):] {
		if c.requested {
			batch = append(batch, c)
		}
	}
	return batch
}

// exploredBatch has the remaining listed candidates, because new items score too low for the other batches.
func (w *ranking) exploredBatch() []*candidate {
	w.sample()
	return slices.DeleteFunc(w.waiting(0), func(c *candidate) bool { return !c.listed })
}

// nextBatch doubles the size, so that a strict filter takes few rounds of reads.
func (w *ranking) nextBatch() []*candidate {
	all := w.waiting(2 * w.batchSize)
	w.batchSize = max(1, min(2*w.batchSize, len(all)))
	return all[:min(w.batchSize, len(all))]
}

// readItems gives some candidates their copies. It drops those whose key is not valid.
func (w *ranking) readItems(batch []*candidate) (valid []*candidate) {
	copies := slices.Repeat([]*Copy{noKey}, len(batch)*len(w.ItemViews))
	for _, c := range batch {
		c.examined = true
		if len(c.key) > aggregate.MaxTextBytes && w.isExcluded(aggregate.Truncate(c.key)) {
			continue // a feature of exclude has only its start
		}
		values, err := w.Item.KeyValues(c.key)
		if err == nil && plan.KeyText(values[0]) == c.key && grains.CheckKey(w.Item.Prefix+c.key) == nil {
			c.value, c.copies = values[0], copies[len(valid)*len(w.ItemViews):][:len(w.ItemViews)]
			valid = append(valid, c)
		}
	}
	for i, v := range w.ItemViews {
		keys, readers := make([]string, 0, len(valid)), make([]*candidate, 0, len(valid))
		for _, c := range valid {
			w.row[w.key], w.row[w.sourceName] = c.value, c.source
			if key := v.Target.GrainKey(w.row); key != "" {
				keys = append(keys, key)
				readers = append(readers, c)
			}
		}
		for n, read := range w.store.Read(v, keys)() {
			readers[n].copies[i] = read
		}
	}
	return valid
}

// load puts a candidate into the row.
func (w *ranking) load(c *candidate) {
	w.row[w.key], w.row[w.sourceScore], w.row[w.sourceName] = c.value, c.sourceScore, c.source
	for i, v := range w.ItemViews {
		w.set(v, c.copies[i])
	}
	w.Shown.DeriveWith(w.row, w.precisions, w.lists)
}

// examine adds those of some candidates that pass the filter to passed.
func (w *ranking) examine(batch []*candidate) {
	choices := make([]choice, 0, len(batch))
	for _, c := range w.readItems(batch) {
		reason := w.filter(c)
		if reason == reasonUnavailable {
			continue
		}
		w.out.Candidates++
		if reason != "" {
			w.out.Filtered++
			continue
		}
		choices = append(choices, w.choiceOf(c))
	}
	for i := range choices {
		w.passed = append(w.passed, &choices[i])
	}
	slices.SortFunc(w.passed, func(a, b *choice) int {
		return cmp.Or(cmp.Compare(b.score, a.score), bySourceScore(&a.candidate, &b.candidate))
	})
}

// filter loads a candidate, and returns why no list may have it, or "".
func (w *ranking) filter(c *candidate) (reason string) {
	w.load(c)
	if slices.Contains(c.copies, nil) {
		return reasonUnavailable
	}
	for i, value := range w.row {
		w.values[i] = plan.UsableValue(value, w.precisions[i])
	}
	switch {
	case slices.ContainsFunc(c.copies, func(c *Copy) bool { return c.Deleted }):
		return reasonDeleted
	case w.isDelisted():
		return reasonDelisted
	case w.isBlocked(c.key), w.hasProduct(w.isBlocked):
		return reasonBlocked
	case w.hasProduct(w.isExcluded):
		return reasonExcluded
	case w.lacksExclusions, w.lacksProducts && w.hasProduct(func(string) bool { return true }):
		note(&w.out.Failed, "exclude")
		return reasonUnavailable
	case w.ProductColumn >= 0 && w.precisions[w.ProductColumn] == aggregate.Cut: // it may be blocked
		note(&w.out.Failed, "product")
		return reasonUnavailable
	case w.Condition != nil && w.evaluate(w.Condition, c.failsAs()) != true:
		return reasonWhere
	case slices.ContainsFunc(w.Quotas, w.isUnread):
		note(&w.out.Failed, "at_most")
		return reasonAtMost
	}
	return ""
}

func (w *ranking) isDelisted() bool {
	i := w.Item.Delisting()
	return i >= 0 && w.row[w.Item.FirstColumn+i] == true
}

// choiceOf scores the candidate that has just passed the filter.
func (w *ranking) choiceOf(c *candidate) choice {
	c.score = w.scoreOf(c)
	if w.ImpressionsColumn >= 0 {
		c.impressions, _ = w.row[w.ImpressionsColumn].(int64)
	}
	return choice{candidate: *c, groups: w.groups()}
}

func (w *ranking) evaluate(e *rule.Expression, name string) any {
	budget := rule.NewBudget(w.request.Fields)
	value, _ := e.EvaluateChecked(w.values, &budget)
	if value == nil || budget.BadKey {
		note(&w.out.Failed, name)
	}
	return value
}

func (w *ranking) scoreOf(c *candidate) float64 {
	if w.out.Fallback {
		return c.sourceScore
	}
	for _, s := range w.scorers {
		w.values[s.variable] = s.score(w.row)
	}
	value := w.evaluate(w.score, "score")
	if value == nil {
		return math.Inf(-1)
	}
	return plan.InputOf(value, nil)
}
