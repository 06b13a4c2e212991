package eval

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// RecommendResult is the outcome of an evaluation of recommendations.
type RecommendResult struct {
	Replay
	RecommendProtocol
	// Eligible counts the rows that could be tested, before sampling.
	Eligible int `json:"eligible"`
	// Users counts the tested users, and Repeats the tested rows whose user had seen the product.
	Users   int `json:"users"`
	Repeats int `json:"repeats"`
	// UntestedRepeats counts the rows that only IncludeSeen would make eligible.
	UntestedRepeats int `json:"untestedRepeats"`
	// Comparison is in Recall@10.
	Comparison Comparison  `json:"comparison"`
	Rankings   []Retrieval `json:"rankings"`
	// App is nil for the built-in recommender.
	App *RankResult `json:"app,omitempty"`
}

func (r *RecommendResult) measure(cases []ratingCase) {
	var granary, popular, recent, own []int
	for _, c := range cases {
		granary, popular, recent = append(granary, c.granary), append(popular, c.popular), append(recent, c.recent)
		own = append(own, c.own)
		r.Repeats += indicator(c.repeat)
	}
	users := groupByUser(cases)
	r.Rankings = []Retrieval{
		retrieve("granary", granary, users), retrieve("most liked", popular, users), retrieve("last liked", recent, users),
	}
	if r.IncludeSeen {
		r.Rankings = append(r.Rankings, retrieve("own top ten", own, users))
	}
	best := slices.MaxFunc(r.Rankings[1:], func(a, b Retrieval) int { return cmp.Compare(a.RecallAt10, b.RecallAt10) })
	r.Users, r.Comparison = users.count, compare(r.Rankings[0].recallAt10, best.Method, best.recallAt10)
	r.Verdict = r.verdict()
}

func (r *RecommendResult) verdict() string {
	recall := r.Rankings[0].RecallAt10
	finding := r.Comparison.sentence("Recall@10", recall)
	if r.Users < minPositiveGroups {
		finding = fmt.Sprintf("The data is too small to compare Granary with the baselines: that needs at least %d "+
			"tested users, not %d.", minPositiveGroups, r.Users)
	}
	return fmt.Sprintf("%s A user's next product was among the ten recommended in %s of the tests.", finding,
		percent(recall))
}

// Report presents the result.
func (r *RecommendResult) Report() Report {
	table := Table{Header: []string{"Ranked by", "Recall@1", "Recall@5", "Recall@10", "MRR@10"}}
	length := chart{Title: "Recall by list length", X: axis{"Products shown", listLength}, Y: axis{"Recall", 0.05}}
	learning := chart{Title: "Recall over time", X: axis{"Rows tested (%)", 100}, Y: axis{"Recall@10 so far", 0.05}}
	add := func(c *chart, method string, points []point) {
		c.Curves = append(c.Curves, curve{method, points})
		for _, p := range points {
			c.Y.max = max(c.Y.max, math.Ceil(p.y*20)/20)
		}
	}
	for _, m := range r.Rankings {
		table.add(m.cells()...)
		add(&length, m.Method, m.byLength)
		add(&learning, m.Method, m.overTime)
	}
	repeats := english.Sprintf("%d not tested, and left out of the lists; --include-seen tests them", r.UntestedRepeats)
	if r.IncludeSeen {
		repeats = english.Sprintf("%d of the tested rows", r.Repeats)
	}
	report := Report{
		Title:   "Recommendation evaluation",
		Verdict: r.Verdict,
		Facts: []Fact{
			{"data", r.Data},
			{"replayed", english.Sprintf("%d rows, without ratings below %g stars", r.Replayed, r.MinRating)},
			{"test period", r.describe()},
			{"tested", english.Sprintf("%d of %d rows with a known user and product", r.Tested, r.Eligible)},
			{"repeats", repeats},
		},
		Tables: []Table{table},
		Charts: []chart{length, learning},
		Notes: append(r.rejections(), "Ranges are 95% intervals from resampling users.",
			"Recall@k is how often a user's next product was among the first k recommended."),
	}
	if r.App != nil {
		r.App.addTo(&report)
	}
	return report
}

func (m *Retrieval) cells() []string {
	return []string{m.Method,
		withInterval(m.RecallAt1, m.RecallAt1Interval), withInterval(m.RecallAt5, m.RecallAt5Interval),
		withInterval(m.RecallAt10, m.RecallAt10Interval), withInterval(m.MRR, m.MRRInterval)}
}

func groupByUser(cases []ratingCase) grouping {
	return groupBy(cases, func(c ratingCase) string { return c.user })
}
