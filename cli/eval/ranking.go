package eval

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
)

// listLength is the number of recommendations that count.
const listLength = 10

// ranking evaluates recommendations on views, purchases and ratings. Its exported fields are the JSON output.
type ranking struct {
	summary
	// MinRating is the lowest rating that is replayed, in stars. Views and purchases are always replayed.
	MinRating float64 `json:"minRating"`
	// IncludeSeen also tests repeats, and lets every method list the user's own products.
	IncludeSeen bool `json:"includeSeen"`
	// Eligible counts the rows that could be tested, before sampling.
	Eligible int `json:"eligible"`
	// Users counts the tested users, and Repeats the tested rows whose user had seen the product.
	Users   int `json:"users"`
	Repeats int `json:"repeats"`
	// UntestedRepeats counts the rows that only IncludeSeen would make eligible.
	UntestedRepeats int `json:"untestedRepeats"`
	// Comparison is in Recall@10.
	Comparison comparison  `json:"comparison"`
	Rankings   []retrieval `json:"rankings"`
	// App is nil for the built-in recommender.
	App *appLists `json:"app,omitempty"`

	runner *runner
	// sample limits the tested rows to an evenly spaced subset; 0 means all.
	sample int
	data   source[dataset.Rating]
	// cases are the tested rows, and fresh those whose user is known but whose product is new.
	cases, fresh []ratingCase
	// earlier has the rows that would be eligible before the test period.
	earlier []int
	// positions has the rows for which a list is requested. The replay sets their product's position in it.
	positions map[int]int
}

// ratingCase is a row with its product's position in each baseline's list.
type ratingCase struct {
	row                  int
	user                 string
	repeat               bool
	popular, recent, own int
}

// recommender is what a ranking measures.
type recommender interface {
	// start may add rows to [ranking.positions].
	start(context.Context, *ranking, *localNode) error
	// add may keep a row until the next call of another method.
	add(context.Context, dataset.Rating) error
	// position returns that of the row's product in its user's current list, counted from 1; 0 is a miss.
	position(context.Context, dataset.Rating) (int, error)
	finish(context.Context, *ranking) error
}

func (k *ranking) addFlags(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Float64Var(&k.MinRating, "min-rating", 4, "replay only ratings with at least this `number` of stars out of 5")
	f.BoolVar(&k.IncludeSeen, "include-seen", false, "also test and recommend products that the user has seen")
	f.IntVar(&k.sample, "sample", 10_000, "test at most this `number` of rows, evenly spaced; 0 for all")
}

func (k *ranking) checkFlags(cmd *cobra.Command) error {
	switch {
	case !(k.MinRating >= 0 && k.MinRating <= 5):
		return usage(cmd, "--min-rating must be from 0 to 5 stars")
	case k.sample < 0:
		return usage(cmd, "--sample must not be negative")
	}
	return nil
}

// run evaluates a recommender on the data, and writes all outputs.
func (k *ranking) run(ctx context.Context, target recommender) error {
	return k.runner.present(ctx, func(ctx context.Context) (result, error) { return k, k.evaluate(ctx, target) })
}

func (k *ranking) evaluate(ctx context.Context, target recommender) error {
	if err := k.selectCases(ctx); err != nil {
		return err
	}
	node, err := k.runner.startNode(ctx)
	if err != nil {
		return err
	}
	defer node.close()
	if err := target.start(ctx, k, node); err != nil {
		return err
	}
	err = k.each(ctx, func(row int, r dataset.Rating) (err error) {
		k.runner.progress.set("replayed", row, k.Replayed)
		if _, wanted := k.positions[row]; wanted {
			k.positions[row], err = target.position(ctx, r)
		}
		if err != nil {
			return err
		}
		return target.add(ctx, r)
	})
	if err != nil {
		return err
	}
	k.measure()
	err = target.finish(ctx, k)
	k.rejections = node.rejections
	return err
}

// each visits the replayed rows.
func (k *ranking) each(ctx context.Context, visit func(row int, r dataset.Rating) error) error {
	row := 0
	for r, err := range k.data.rows {
		if err := cmp.Or(err, ctx.Err()); err != nil || k.over(r.Time) {
			return err
		}
		if r.Action == dataset.Rated && float64(r.HalfStars) < 2*k.MinRating {
			continue
		}
		if err := visit(row, r); err != nil {
			return err
		}
		row++
	}
	return nil
}

// selectCases tests the rows whose user and product have both appeared before. Repeats need IncludeSeen.
func (k *ranking) selectCases(ctx context.Context) error {
	k.Data, k.period, k.positions = k.data.name, k.runner.period, map[int]int{}
	users, popular, recent := map[string]*favorites{}, popularity{index: map[string]int{}}, recency{}
	err := k.each(ctx, func(row int, r dataset.Rating) error {
		k.Replayed++
		if r.User == "" || r.Product == "" {
			return nil
		}
		own, knownUser := users[r.User]
		if !knownUser {
			own = &favorites{counts: map[string]int{}}
			users[r.User] = own
		}
		early, repeat := r.Time.Before(k.From), own.counts[r.Product] > 0
		if repeat && !k.IncludeSeen {
			k.UntestedRepeats += indicator(!early)
			return nil
		}
		switch _, known := popular.index[r.Product]; {
		case !knownUser, early && !known:
		case early:
			k.earlier = append(k.earlier, row)
		case !known:
			k.fresh = append(k.fresh, ratingCase{row: row, user: r.User})
		default:
			excluded := func(product string) bool { return !k.IncludeSeen && own.counts[product] > 0 }
			k.cases = append(k.cases, ratingCase{row, r.User, repeat, position(r.Product, popular.order, excluded),
				position(r.Product, recent, excluded), position(r.Product, own.top, excluded)})
		}
		if !repeat {
			popular.add(r.Product)
		}
		own.add(r.Product)
		recent.add(r.Product)
		return nil
	})
	if err == nil && len(k.cases) == 0 {
		return cli.Fail("use more data, or change --min-rating, --test-from or --test-until", "eval: nothing to test: of %d "+
			"views, purchases and ratings with at least %g stars, none in the test period has a user and a product that "+
			"appeared before", k.Replayed, k.MinRating)
	}
	k.Eligible = len(k.cases)
	k.cases = k.request(k.cases, cmp.Or(k.sample, k.Eligible))
	k.Tested = len(k.cases)
	return err
}

// request returns at most n evenly spaced cases, for which the replay will ask for a list.
func (k *ranking) request(cases []ratingCase, n int) []ratingCase {
	cases = spaced(cases, n)
	for _, c := range cases {
		k.positions[c.row] = 0
	}
	return cases
}

// spaced returns at most n evenly spaced rows.
func spaced[T any](rows []T, n int) []T {
	sample := make([]T, min(n, len(rows)))
	for i := range sample {
		sample[i] = rows[i*len(rows)/len(sample)]
	}
	return sample
}

func (k *ranking) granary(c ratingCase) int { return k.positions[c.row] }

func (k *ranking) measure() {
	k.Rankings = []retrieval{
		retrieve("granary", k.cases, k.granary),
		retrieve("most liked", k.cases, func(c ratingCase) int { return c.popular }),
		retrieve("last liked", k.cases, func(c ratingCase) int { return c.recent }),
	}
	if k.IncludeSeen {
		k.Rankings = append(k.Rankings, retrieve("own top ten", k.cases, func(c ratingCase) int { return c.own }))
	}
	for _, c := range k.cases {
		k.Repeats += indicator(c.repeat)
	}
	k.Users = groupByUser(k.cases).count
	k.Comparison = compare(column(k.Rankings, func(r retrieval) method { return r.method }), len(k.Rankings)-1)
	k.Verdict = fmt.Sprintf("%s A user's next product was among the ten recommended in %s of the tests.",
		k.Comparison.sentence("Recall@10", k.Users, "users"), percent(k.Rankings[0].RecallAt10))
}

func groupByUser(cases []ratingCase) grouping {
	return groupBy(cases, func(c ratingCase) string { return c.user })
}

// retrieval measures how often a list held the product that the user liked next.
type retrieval struct {
	method
	RecallAt1          float64  `json:"recallAt1"`
	RecallAt1Interval  interval `json:"recallAt1Interval"`
	RecallAt5          float64  `json:"recallAt5"`
	RecallAt5Interval  interval `json:"recallAt5Interval"`
	RecallAt10         float64  `json:"recallAt10"`
	RecallAt10Interval interval `json:"recallAt10Interval"`
	MRR                float64  `json:"mrrAt10"`
	MRRInterval        interval `json:"mrrAt10Interval"`
}

func retrieve(name string, cases []ratingCase, position func(ratingCase) int) retrieval {
	positions := column(cases, position)
	e := groupByUser(cases).bootstrap(func(weights []int) []float64 {
		recall, mrr := recalls(positions, weights)
		return []float64{recall[1], recall[5], recall[listLength], mrr}
	})
	r := retrieval{method: method{Method: name, figures: e, main: e[2]}}
	r.RecallAt1, r.RecallAt1Interval = e[0].figure()
	r.RecallAt5, r.RecallAt5Interval = e[1].figure()
	r.RecallAt10, r.RecallAt10Interval = e[2].figure()
	r.MRR, r.MRRInterval = e[3].figure()

	ones := slices.Repeat([]int{1}, len(cases))
	byLength, _ := recalls(positions, ones)
	for length := 1; length <= listLength; length++ {
		r.curves[0] = append(r.curves[0], point{float64(length), byLength[length]})
	}
	for percent := 5; percent <= 100; percent += 5 {
		soFar, _ := recalls(positions[:len(cases)*percent/100], ones)
		r.curves[1] = append(r.curves[1], point{float64(percent), soFar[listLength]})
	}
	return r
}

// recalls returns the recall of each length of the lists, and their mean reciprocal rank.
func recalls(positions, weights []int) (recall [listLength + 1]float64, mrr float64) {
	var hits [listLength + 1]int // by position
	total, found := 0, 0
	for i, position := range positions {
		hits[position] += weights[i]
		total += weights[i]
	}
	for length := 1; length <= listLength && total > 0; length++ {
		found += hits[length]
		recall[length], mrr = share(found, total), mrr+share(hits[length], length*total)
	}
	return recall, mrr
}

func (k *ranking) report() *report {
	r := k.newReport("Recommendation evaluation", fmt.Sprintf("rows, without ratings below %g stars", k.MinRating),
		english.Sprintf("of %d rows with a known user and product", k.Eligible))
	if k.IncludeSeen {
		r.fact("repeats", "%d of the tested rows", k.Repeats)
	} else {
		r.fact("repeats", "%d not tested, and left out of the lists; --include-seen tests them", k.UntestedRepeats)
	}
	r.compare(k.Comparison.methods, []string{"Recall@1", "Recall@5", "Recall@10", "MRR@10"},
		chart{Title: "Recall by list length", X: axis{"Products shown", listLength}, Y: axis{"Recall", 0.05}},
		chart{Title: "Recall over time", X: axis{"Rows tested (%)", 100}, Y: axis{"Recall@10 so far", 0.05}})
	r.note("Ranges are 95%% intervals from resampling users.")
	r.note("Recall@k is how often a user's next product was among the first k recommended.")
	if k.App != nil {
		k.App.addTo(r)
	}
	return r
}
