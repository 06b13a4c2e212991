package eval

import "math"

// RecommendResult is the outcome of an evaluation of recommendations.
type RecommendResult struct {
	Replay
	RecommendProtocol
	// Eligible counts the ratings that could be tested, before sampling.
	Eligible int         `json:"eligible"`
	Rankings []Retrieval `json:"rankings"`
}

func (r *RecommendResult) measure(cases []ratingCase) {
	var granary, popular, recent []int
	for _, c := range cases {
		granary, popular, recent = append(granary, c.granary), append(popular, c.popular), append(recent, c.recent)
	}
	r.Rankings = []Retrieval{retrieve("granary", granary), retrieve("most liked", popular), retrieve("last liked", recent)}
}

// Report presents the result.
func (r *RecommendResult) Report() Report {
	table := Table{Header: []string{"Ranked by", "Recall@1", "Recall@5", "Recall@10", "MRR@10"}}
	length := chart{Title: "Recall by list length", X: axis{"Products shown", listLength}, Y: axis{"Recall", 0.05}}
	learning := chart{Title: "Recall over time", X: axis{"Ratings tested (%)", 100}, Y: axis{"Recall@10 so far", 0.05}}
	add := func(c *chart, method string, points []point) {
		c.Curves = append(c.Curves, curve{method, points})
		for _, p := range points {
			c.Y.max = max(c.Y.max, math.Ceil(p.y*20)/20)
		}
	}
	for _, m := range r.Rankings {
		table.add(m.Method, metric(m.RecallAt1), metric(m.RecallAt5), metric(m.RecallAt10), metric(m.MRR))
		add(&length, m.Method, m.byLength)
		add(&learning, m.Method, m.overTime)
	}
	return Report{
		Title: "Recommendation evaluation",
		Facts: []Fact{
			{"data", r.Data},
			{"replayed", english.Sprintf("%d ratings of at least %g stars", r.Replayed, r.MinRating)},
			{"test period", r.describe()},
			{"tested", english.Sprintf("%d of %d ratings with a known user and product", r.Tested, r.Eligible)},
		},
		Tables: []Table{table},
		Charts: []chart{length, learning},
		Notes: append(r.rejections(),
			"Recall@k is how often the product that a user liked next was among the first k recommended."),
	}
}
