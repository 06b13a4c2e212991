package eval

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/compute/learn/metric"
)

// cardsPerDay is the k of card precision@k.
const cardsPerDay = 100

// Ranking measures how well a score puts positive cases first.
type Ranking struct {
	Method                   string   `json:"method"`
	AveragePrecision         float64  `json:"averagePrecision"`
	AUC                      float64  `json:"auc"`
	CardPrecision            float64  `json:"cardPrecisionAt100"`
	AveragePrecisionInterval Interval `json:"averagePrecisionInterval"`
	AUCInterval              Interval `json:"aucInterval"`
	CardPrecisionInterval    Interval `json:"cardPrecisionAt100Interval"`

	averagePrecision     estimate
	precisionRecall, roc []point
}

func (s *scoredSet) rank(method ranker) Ranking {
	order, cards := s.sortByScore(method.scores), s.sortDailyCards(method.scores)
	e := s.groups().bootstrap(func(weights []int) []float64 {
		averagePrecision, auc := order.areas(weights)
		return []float64{averagePrecision, auc, cards.precision(weights, cardsPerDay)}
	})
	r := Ranking{
		Method: method.method, averagePrecision: e[0],
		AveragePrecision: e[0].value, AUC: e[1].value, CardPrecision: e[2].value,
		AveragePrecisionInterval: e[0].interval(), AUCInterval: e[1].interval(), CardPrecisionInterval: e[2].interval(),
	}
	r.precisionRecall, r.roc = order.curves(s.unweighted())
	return r
}

// scoreOrder lists the cases by descending score. Equal scores form one threshold, so their order does not matter.
type scoreOrder []rankedCase

type rankedCase struct {
	index                int
	positive, lastOfTies bool
}

// tally counts the cases at or above a threshold.
type tally struct{ positives, negatives int }

func (t tally) precision() float64 { return share(t.positives, t.positives+t.negatives) }

func (s *scoredSet) sortByScore(scores []float64) scoreOrder {
	order := make(scoreOrder, len(s.cases))
	for i, c := range s.cases {
		order[i] = rankedCase{index: i, positive: c.positive}
	}
	slices.SortFunc(order, func(a, b rankedCase) int { return cmp.Compare(scores[b.index], scores[a.index]) })
	for i, c := range order {
		order[i].lastOfTies = i+1 == len(order) || scores[order[i+1].index] != scores[c.index]
	}
	return order
}

// steps visits each threshold that adds positive cases, with the tallies above it and at it. It returns the totals.
func (o scoreOrder) steps(weights []int, visit func(above, at tally)) tally {
	var above, at tally
	for _, c := range o {
		if c.positive {
			at.positives += weights[c.index]
		} else {
			at.negatives += weights[c.index]
		}
		if c.lastOfTies {
			if at.positives > above.positives {
				visit(above, at)
			}
			above = at
		}
	}
	return at
}

// areas returns the average precision, as a step sum without interpolation, and the area under the ROC curve.
func (o scoreOrder) areas(weights []int) (averagePrecision, auc float64) {
	var r metric.Ranking
	advance := func(to tally) { r.Add(int64(to.positives)-r.Positives, int64(to.negatives)-r.Negatives) }
	advance(o.steps(weights, func(above, at tally) {
		advance(above)
		advance(at)
	}))
	return r.AveragePrecision(), r.AUC()
}

func (o scoreOrder) curves(weights []int) (precisionRecall, roc []point) {
	all := o.steps(weights, func(_, _ tally) {})
	roc = []point{{}}
	o.steps(weights, func(above, at tally) {
		for _, t := range []tally{above, at} {
			recall := ratio(t.positives, all.positives)
			precisionRecall = append(precisionRecall, point{recall, at.precision()})
			roc = append(roc, point{ratio(t.negatives, all.negatives), recall})
		}
	})
	return precisionRecall, append(roc, point{1, 1})
}

// dailyCards lists the groups of each UTC day, the most suspicious first.
type dailyCards [][]card

// card is a group's cases of one day.
type card struct {
	// first is the group's first case in the set, which identifies the group and has its weight.
	first    int
	score    float64
	positive bool
	// hash breaks ties without favoring a method.
	hash uint64
}

func (s *scoredSet) sortDailyCards(scores []float64) (days dailyCards) {
	first, positions := map[string]int{}, map[string]int{}
	for i, c := range s.cases {
		date, key := c.time.Truncate(day), c.entities[0]
		if i == 0 || date.After(s.cases[i-1].time) {
			days = append(days, nil)
			clear(positions)
		}
		if _, ok := first[key]; !ok {
			first[key] = i
		}
		today := &days[len(days)-1]
		if at, ok := positions[key]; ok {
			known := &(*today)[at]
			known.score, known.positive = max(known.score, scores[i]), known.positive || c.positive
			continue
		}
		positions[key] = len(*today)
		hash := xxhash.Sum64String(strconv.FormatInt(date.Unix(), 10) + key)
		*today = append(*today, card{first[key], scores[i], c.positive, hash})
	}
	for _, cards := range days {
		slices.SortFunc(cards, func(a, b card) int {
			return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.hash, b.hash))
		})
	}
	return days
}

// precision is the daily mean share of positive groups among the k most suspicious. A group that was caught is left
// out on later days. A group of weight n counts as n groups.
func (d dailyCards) precision(weights []int, k int) float64 {
	caught, total := map[int]int{}, 0
	for _, cards := range d {
		for i, room := 0, k; i < len(cards) && room > 0; i++ {
			c := cards[i]
			checked := min(room, weights[c.first]-caught[c.first])
			if room -= checked; c.positive {
				caught[c.first] += checked
				total += checked
			}
		}
	}
	return share(total, k*len(d))
}
