package eval

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/grains/compute/learn/metric"
)

// cardsPerDay is the k of card precision@k.
const cardsPerDay = 100

// quality measures the decisions of one loop.
type quality struct {
	// Frauds counts the positive cases.
	Frauds     int `json:"frauds"`
	Unlabelled int `json:"unlabelled"`
	// Untrained counts the decisions made before there was a model.
	Untrained int `json:"untrained"`
	// Degraded counts the decisions for which a grain could not be read in time.
	Degraded int `json:"degraded"`
	// ModelVersion is that of the last decision.
	ModelVersion uint64 `json:"modelVersion"`
	// Comparison is in average precision.
	Comparison comparison `json:"comparison"`
	// Rankings has the models first, then the baselines.
	Rankings   []ordering `json:"rankings"`
	Detections []effect   `json:"detections"`
	// Thresholds and Calibration are empty unless the scores are probabilities.
	Thresholds  []threshold `json:"thresholds"`
	Calibration calibration `json:"calibration"`

	// declines is the effect of the strictest outcome, with the policy's lists and rules.
	declines                 effect
	tested, positiveAccounts int
}

// measure needs both positive and negative cases.
func (l *loop) measure(s subject) quality {
	q := quality{tested: len(l.cases), Thresholds: []threshold{}, Calibration: calibration{Bands: []band{}}}
	positiveAccounts, probabilities := map[string]bool{}, s.scored
	for _, c := range l.cases {
		if c.Fraud {
			q.Frauds++
			positiveAccounts[c.Account] = true
		}
		q.Unlabelled += indicator(!c.Labelled)
		q.Untrained += indicator(c.model == 0)
		q.Degraded += indicator(c.degraded)
		q.ModelVersion = c.model
		if c.probability < 0 || c.probability > 1 { // a regression
			probabilities = false
		}
	}
	q.positiveAccounts = len(positiveAccounts)

	baselines, rules := l.baselines(s)
	q.Rankings = column(slices.Concat(l.models, baselines), l.rank)
	q.Comparison = compare(column(q.Rankings, func(o ordering) method { return o.method }), len(baselines))
	declines := flagger{flags: func(i int) bool { return l.cases[i].outcome == s.strictest }}
	effects := l.effects(s, slices.Concat([]flagger{declines}, l.flaggers, rules))
	q.declines, q.Detections = effects[0], effects[1:]
	if probabilities {
		q.Thresholds, q.Calibration = l.thresholds(s), l.calibrate(share(q.Frauds, q.tested))
	}
	return q
}

func (s subject) hasTwoLineRule() bool { return s.priced && s.merchant != "" }

// baselines leaves out those that need what the events lack.
func (l *loop) baselines(s subject) (rankers []ranker, flaggers []flagger) {
	if s.hasTwoLineRule() {
		rule := flagger{"two-line rule", func(i int) bool { return l.cases[i].suspicious }}
		flaggers = append(flaggers, rule)
		rankers = append(rankers, ranker{rule.method, func(i int) float64 { return float64(indicator(rule.flags(i))) }})
	}
	if s.priced {
		rankers = append(rankers, ranker{"amount", func(i int) float64 { return float64(l.cases[i].Cents) }})
	}
	rankers = append(rankers, ranker{"chance", func(int) float64 { return 0 }})
	if s.account != "" {
		rankers = append(rankers, ranker{s.noun + " in 24 h", func(i int) float64 { return float64(l.cases[i].daily) }})
	}
	return rankers, flaggers
}

func (l *loop) accounts() grouping {
	return groupBy(l.cases, func(c testCase) string { return c.Account })
}

// selection has the indexes of some cases.
type selection struct{ positives, negatives []int }

func (s *selection) add(i int, positive bool) {
	if positive {
		s.positives = append(s.positives, i)
	} else {
		s.negatives = append(s.negatives, i)
	}
}

func (s *selection) count(weights []int) (positives, negatives int64) {
	for _, i := range s.positives {
		positives += int64(weights[i])
	}
	for _, i := range s.negatives {
		negatives += int64(weights[i])
	}
	return positives, negatives
}

func (l *loop) where(match func(i int) bool) (s selection) {
	for i, c := range l.cases {
		if match(i) {
			s.add(i, c.Fraud)
		}
	}
	return s
}

// ordering measures how well a score puts positive cases first.
type ordering struct {
	method
	AveragePrecision         float64  `json:"averagePrecision"`
	AUC                      float64  `json:"auc"`
	CardPrecision            float64  `json:"cardPrecisionAt100"`
	AveragePrecisionInterval interval `json:"averagePrecisionInterval"`
	AUCInterval              interval `json:"aucInterval"`
	CardPrecisionInterval    interval `json:"cardPrecisionAt100Interval"`
}

func (l *loop) rank(r ranker) ordering {
	steps, cards := l.sortByScore(r.score), l.sortDailyCards(r.score)
	e := l.accounts().bootstrap(func(weights []int) []float64 {
		areas := steps.sum(weights)
		return []float64{areas.AveragePrecision(), areas.AUC(), cards.precision(weights, cardsPerDay)}
	})
	o := ordering{method: method{r.method, e, e[0], steps.curves(slices.Repeat([]int{1}, len(l.cases)))}}
	o.AveragePrecision, o.AveragePrecisionInterval = e[0].figure()
	o.AUC, o.AUCInterval = e[1].figure()
	o.CardPrecision, o.CardPrecisionInterval = e[2].figure()
	return o
}

// scoreSteps lists the cases by descending score. A step has the cases of one score, or a run of negative cases, whose
// order changes no metric.
type scoreSteps []selection

func (l *loop) sortByScore(score func(int) float64) (steps scoreSteps) {
	all := l.where(func(int) bool { return true })
	order := slices.Concat(all.positives, all.negatives) // so that a score with a positive case starts with one
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(score(b), score(a)) })
	for n, i := range order {
		positive := l.cases[i].Fraud
		if n == 0 || score(i) != score(order[n-1]) && (positive || len(steps[len(steps)-1].positives) > 0) {
			steps = append(steps, selection{})
		}
		steps[len(steps)-1].add(i, positive)
	}
	return steps
}

func (s scoreSteps) sum(weights []int) (r metric.Ranking) {
	for i := range s {
		r.Add(s[i].count(weights))
	}
	return r
}

// curves returns the precision-recall curve and the ROC curve.
func (s scoreSteps) curves(weights []int) [2][]point {
	all, at := s.sum(weights), metric.Ranking{}
	precisionRecall, roc := []point{}, []point{{}}
	for _, step := range s {
		above := at
		at.Add(step.count(weights))
		if at.Positives == above.Positives {
			continue
		}
		for _, r := range []metric.Ranking{above, at} {
			recall := share(r.Positives, all.Positives)
			precisionRecall = append(precisionRecall, point{recall, share(at.Positives, at.Positives+at.Negatives)})
			roc = append(roc, point{share(r.Negatives, all.Negatives), recall})
		}
	}
	return [2][]point{precisionRecall, append(roc, point{1, 1})}
}

// dailyCards lists the accounts of each UTC day, the most suspicious first.
type dailyCards [][]card

// card is an account's cases of one day.
type card struct {
	// first is the account's first case, which identifies the account and has its weight.
	first    int
	score    float64
	positive bool
	// hash breaks ties without favoring a method.
	hash uint64
}

func (l *loop) sortDailyCards(score func(int) float64) (days dailyCards) {
	first, positions := map[string]int{}, map[string]int{}
	for i, c := range l.cases {
		date := c.Time.Truncate(day)
		if i == 0 || date.After(l.cases[i-1].Time) {
			days = append(days, nil)
			clear(positions)
		}
		if _, ok := first[c.Account]; !ok {
			first[c.Account] = i
		}
		today := &days[len(days)-1]
		if at, ok := positions[c.Account]; ok {
			known := &(*today)[at]
			known.score, known.positive = max(known.score, score(i)), known.positive || c.Fraud
			continue
		}
		positions[c.Account] = len(*today)
		hash := xxhash.Sum64String(strconv.FormatInt(date.Unix(), 10) + c.Account)
		*today = append(*today, card{first[c.Account], score(i), c.Fraud, hash})
	}
	for _, cards := range days {
		slices.SortFunc(cards, func(a, b card) int {
			return cmp.Or(cmp.Compare(b.score, a.score), cmp.Compare(a.hash, b.hash))
		})
	}
	return days
}

// precision is the daily mean share of positive accounts among the k most suspicious. An account that was caught is
// left out on later days. An account of weight n counts as n accounts.
func (d dailyCards) precision(weights []int, k int) float64 {
	caught, total := map[int]int{}, 0
	for _, cards := range d {
		for i, room := 0, k; i < len(cards) && room > 0; i++ {
			c := cards[i]
			checked := min(room, weights[c.first]-caught[c.first])
			room -= checked
			if c.positive {
				caught[c.first] += checked
				total += checked
			}
		}
	}
	return share(total, k*len(d))
}

// effect is what declining the flagged cases would do.
type effect struct {
	Method  string `json:"method,omitempty"`
	Flagged int    `json:"flagged"`
	// Caught counts the flagged positive cases.
	Caught            int      `json:"caught"`
	Precision         float64  `json:"precision"`
	Recall            float64  `json:"recall"`
	PrecisionInterval interval `json:"precisionInterval"`
	RecallInterval    interval `json:"recallInterval"`
	// Refused counts the flagged negative cases, and RefusedShare is their share of all negative cases.
	Refused              int      `json:"refused"`
	RefusedShare         float64  `json:"refusedShare"`
	RefusedShareInterval interval `json:"refusedShareInterval"`
	// Money has an entry for each tested currency, the most frequent first.
	Money []money `json:"money,omitempty"`
}

// money sums the amounts of the caught and of the refused cases in one currency, in its minor unit.
type money struct {
	Currency     string `json:"currency"`
	SavedCents   int64  `json:"savedCents"`
	RefusedCents int64  `json:"refusedCents"`
}

// effects measures all flaggers in one bootstrap, because drawing the samples is most of the work.
func (l *loop) effects(s subject, flaggers []flagger) []effect {
	all := l.where(func(int) bool { return true })
	selections := column(flaggers, func(f flagger) selection { return l.where(f.flags) })
	estimates := l.accounts().bootstrap(func(weights []int) (figures []float64) {
		positives, negatives := all.count(weights)
		for _, flagged := range selections {
			caught, refused := flagged.count(weights)
			figures = append(figures, share(caught, caught+refused), share(caught, positives), share(refused, negatives))
		}
		return figures
	})
	effects, currencies := make([]effect, len(flaggers)), l.currencies()
	for i, flagged := range selections {
		e := effect{Method: flaggers[i].method, Caught: len(flagged.positives), Refused: len(flagged.negatives)}
		e.Flagged = e.Caught + e.Refused
		e.Precision, e.PrecisionInterval = estimates[3*i].figure()
		e.Recall, e.RecallInterval = estimates[3*i+1].figure()
		e.RefusedShare, e.RefusedShareInterval = estimates[3*i+2].figure()
		if s.priced {
			saved, lost := l.sumByCurrency(flagged.positives), l.sumByCurrency(flagged.negatives)
			e.Money = column(currencies, func(c string) money { return money{c, saved[c], lost[c]} })
		}
		effects[i] = e
	}
	return effects
}

// currencies returns the tested currencies, the most frequent first.
func (l *loop) currencies() []string {
	counts := map[string]int{}
	for _, c := range l.cases {
		counts[c.Currency]++
	}
	return slices.SortedFunc(maps.Keys(counts), func(a, b string) int {
		return cmp.Or(counts[b]-counts[a], cmp.Compare(a, b))
	})
}

func (l *loop) sumByCurrency(indexes []int) map[string]int64 {
	sums := map[string]int64{}
	for _, i := range indexes {
		sums[l.cases[i].Currency] += l.cases[i].Cents
	}
	return sums
}

// threshold is the effect of flagging every case from a probability on, without lists or rules.
type threshold struct {
	Probability float64 `json:"probability"`
	// Review and Decline mark the policy's thresholds.
	Review  bool `json:"review"`
	Decline bool `json:"decline"`
	effect

	outcomes []string
}

// thresholds measures the round thresholds and the policy's, in ascending order.
func (l *loop) thresholds(s subject) (thresholds []threshold) {
	probabilities := slices.AppendSeq(slices.Clone(backtest.RoundThresholds), maps.Keys(l.marks))
	slices.Sort(probabilities)
	probabilities = slices.Compact(probabilities)
	effects := l.effects(s, column(probabilities, func(p float64) flagger {
		return flagger{flags: func(i int) bool { return l.cases[i].probability >= p }}
	}))
	for i, p := range probabilities {
		outcomes := l.marks[p]
		thresholds = append(thresholds,
			threshold{p, slices.Contains(outcomes, "review"), slices.Contains(outcomes, s.strictest), effects[i], outcomes})
	}
	return thresholds
}

// calibration compares the probabilities with what happened.
type calibration struct {
	// Brier is the mean squared error of the probabilities.
	Brier         float64  `json:"brier"`
	BrierInterval interval `json:"brierInterval"`
	// ConstantBrier is the Brier score of always predicting the tested share of positive cases.
	ConstantBrier float64 `json:"constantBrier"`
	// Bands omits the bands without cases.
	Bands []band `json:"bands"`
}

// band counts the cases with a probability of at least From and below To. The last band includes 1.
type band struct {
	From  float64 `json:"from"`
	To    float64 `json:"to"`
	Cases int     `json:"cases"`
	// Expected is the sum of the probabilities, and Observed the number of positive cases.
	Expected float64 `json:"expected"`
	Observed int     `json:"observed"`
}

// calibrate takes the share of positive cases.
func (l *loop) calibrate(rate float64) calibration {
	bands := []band{{To: 0.01}, {From: 0.01, To: 0.05}, {From: 0.05, To: 0.2}, {From: 0.2, To: 0.5},
		{From: 0.5, To: 0.8}, {From: 0.8, To: 1}}
	squares := make([]float64, len(l.cases))
	for i, c := range l.cases {
		b := &bands[slices.IndexFunc(bands, func(b band) bool { return c.probability < b.To || b.To == 1 })]
		b.Cases, b.Expected, b.Observed = b.Cases+1, b.Expected+c.probability, b.Observed+indicator(c.Fraud)
		miss := c.probability - float64(indicator(c.Fraud))
		squares[i] = miss * miss
	}
	brier := l.accounts().bootstrap(func(weights []int) []float64 {
		sum, count := 0.0, 0
		for i, w := range weights {
			sum, count = sum+float64(w)*squares[i], count+w
		}
		return []float64{sum / float64(count)}
	})[0]
	bands = slices.DeleteFunc(bands, func(b band) bool { return b.Cases == 0 })
	return calibration{brier.value, brier.interval(), rate * (1 - rate), bands}
}
