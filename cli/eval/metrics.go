package eval

// listLength is the number of recommendations that count.
const listLength = 10

// Retrieval measures how often a list held the product that the user liked next.
type Retrieval struct {
	Method             string   `json:"method"`
	RecallAt1          float64  `json:"recallAt1"`
	RecallAt1Interval  Interval `json:"recallAt1Interval"`
	RecallAt5          float64  `json:"recallAt5"`
	RecallAt5Interval  Interval `json:"recallAt5Interval"`
	RecallAt10         float64  `json:"recallAt10"`
	RecallAt10Interval Interval `json:"recallAt10Interval"`
	MRR                float64  `json:"mrrAt10"`
	MRRInterval        Interval `json:"mrrAt10Interval"`

	recallAt10         estimate
	byLength, overTime []point
}

// retrieve takes the product's position in each list, counted from 1; 0 is a miss.
func retrieve(method string, positions []int, users grouping) Retrieval {
	n := len(positions)
	e := users.bootstrap(func(weights []int) []float64 {
		var hits [listLength + 1]int // by position
		total := 0
		for i, w := range weights {
			hits[positions[i]] += w
			total += w
		}
		var recall [listLength + 1]float64
		found, mrr := 0, 0.0
		for k := 1; k <= listLength; k++ {
			found += hits[k]
			recall[k], mrr = ratio(found, total), mrr+ratio(hits[k], k*total)
		}
		return []float64{recall[1], recall[5], recall[10], mrr}
	})
	r := Retrieval{
		Method: method, recallAt10: e[2],
		RecallAt1: e[0].value, RecallAt1Interval: e[0].interval(),
		RecallAt5: e[1].value, RecallAt5Interval: e[1].interval(),
		RecallAt10: e[2].value, RecallAt10Interval: e[2].interval(),
		MRR: e[3].value, MRRInterval: e[3].interval(),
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
