package eval

import (
	"cmp"
	"maps"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"
)

// sample is one method's score for a tested transaction.
type sample struct {
	score   float64
	fraud   bool
	account string
	day     int64
}

// Ranking measures how well a score puts frauds first.
type Ranking struct {
	Method           string  `json:"method"`
	AveragePrecision float64 `json:"averagePrecision"`
	AUC              float64 `json:"auc"`
	CardPrecision    float64 `json:"cardPrecisionAt100"`

	precisionRecall, roc []point
}

// rank treats equal scores as one threshold, so the order of the samples does not matter. Average precision is the
// step sum without interpolation. It reorders the samples.
func rank(method string, samples []sample) Ranking {
	r := Ranking{Method: method, CardPrecision: cardPrecision(samples, 100), roc: []point{{}}}
	slices.SortFunc(samples, func(a, b sample) int { return cmp.Compare(b.score, a.score) })
	frauds, found := 0, 0
	for _, s := range samples {
		frauds += indicator(s.fraud)
	}
	for i, s := range samples {
		found += indicator(s.fraud)
		if i+1 < len(samples) && samples[i+1].score == s.score {
			continue
		}
		last := r.roc[len(r.roc)-1]
		precision, recall, falseRate := ratio(found, i+1), ratio(found, frauds), ratio(i+1-found, len(samples)-frauds)
		r.AUC += (falseRate - last.x) * (recall + last.y) / 2
		r.roc = append(r.roc, point{falseRate, recall})
		if recall > last.y {
			r.AveragePrecision += (recall - last.y) * precision
			r.precisionRecall = append(r.precisionRecall, point{last.y, precision}, point{recall, precision})
		}
	}
	return r
}

// cardPrecision is the daily mean share of defrauded accounts among the k most suspicious. An account that was caught
// is left out on later days. Ties are broken by a hash, which favors no method.
func cardPrecision(samples []sample, k int) float64 {
	days := map[int64][]sample{}
	for _, s := range samples {
		days[s.day] = append(days[s.day], s)
	}
	caught := map[string]bool{}
	for _, day := range slices.Sorted(maps.Keys(days)) {
		accounts := map[string]sample{}
		for _, s := range days[day] {
			if earlier, ok := accounts[s.account]; ok {
				s.score, s.fraud = max(s.score, earlier.score), s.fraud || earlier.fraud
			}
			if !caught[s.account] {
				accounts[s.account] = s
			}
		}
		salt := strconv.FormatInt(day, 10)
		ranked := slices.SortedFunc(maps.Values(accounts), func(a, b sample) int {
			return cmp.Or(cmp.Compare(b.score, a.score),
				cmp.Compare(xxhash.Sum64String(salt+a.account), xxhash.Sum64String(salt+b.account)))
		})
		for _, s := range ranked[:min(k, len(ranked))] {
			if s.fraud {
				caught[s.account] = true
			}
		}
	}
	return ratio(len(caught), k*len(days))
}

// Detection measures a yes-or-no verdict.
type Detection struct {
	Method    string  `json:"method"`
	Flagged   int     `json:"flagged"`
	Caught    int     `json:"caught"`
	Precision float64 `json:"precision"`
	Recall    float64 `json:"recall"`
}

// detect takes a positive score as a verdict of fraud.
func detect(method string, samples []sample) Detection {
	d, frauds := Detection{Method: method}, 0
	for _, s := range samples {
		frauds += indicator(s.fraud)
		d.Flagged += indicator(s.score > 0)
		d.Caught += indicator(s.score > 0 && s.fraud)
	}
	d.Precision, d.Recall = ratio(d.Caught, d.Flagged), ratio(d.Caught, frauds)
	return d
}

// listLength is the number of recommendations that count.
const listLength = 10

// Retrieval measures how often a list held the product that the user liked next.
type Retrieval struct {
	Method     string  `json:"method"`
	RecallAt1  float64 `json:"recallAt1"`
	RecallAt5  float64 `json:"recallAt5"`
	RecallAt10 float64 `json:"recallAt10"`
	MRR        float64 `json:"mrrAt10"`

	byLength, overTime []point
}

// retrieve takes the product's position in each list, counted from 1; 0 is a miss.
func retrieve(method string, positions []int) Retrieval {
	r := Retrieval{Method: method, RecallAt1: recallAt(positions, 1), RecallAt5: recallAt(positions, 5),
		RecallAt10: recallAt(positions, 10)}
	n := len(positions)
	for _, position := range positions {
		r.MRR += ratio(1, position*n)
	}
	for k := 1; k <= listLength; k++ {
		r.byLength = append(r.byLength, point{float64(k), recallAt(positions, k)})
	}
	for percent := 5; percent <= 100; percent += 5 {
		r.overTime = append(r.overTime, point{float64(percent), recallAt(positions[:n*percent/100], listLength)})
	}
	return r
}

func recallAt(positions []int, k int) float64 {
	hits := 0
	for _, position := range positions {
		hits += indicator(position >= 1 && position <= k)
	}
	return ratio(hits, len(positions))
}

// ratio is 0 for an empty denominator, because JSON has no NaN.
func ratio(a, b int) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

func indicator(b bool) int {
	if b {
		return 1
	}
	return 0
}
