package eval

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
