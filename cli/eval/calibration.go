package eval

import "slices"

// Calibration compares the probabilities with what happened.
type Calibration struct {
	// Brier is the mean squared error of the probabilities.
	Brier         float64  `json:"brier"`
	BrierInterval Interval `json:"brierInterval"`
	// ConstantBrier is the Brier score of always predicting the tested share of positive cases.
	ConstantBrier float64 `json:"constantBrier"`
	// Bands omits the bands without cases.
	Bands []Band `json:"bands"`
}

// Band counts the cases with a probability of at least From and below To. The last band includes 1.
type Band struct {
	From  float64 `json:"from"`
	To    float64 `json:"to"`
	Cases int     `json:"cases"`
	// Expected is the sum of the probabilities, and Observed the number of positive cases.
	Expected float64 `json:"expected"`
	Observed int     `json:"observed"`
}

// hasProbabilities is false without a model, and for a regression.
func (s *scoredSet) hasProbabilities() bool {
	outside := func(c scoredCase) bool { return c.probability < 0 || c.probability > 1 }
	return !s.unscored && !slices.ContainsFunc(s.cases, outside)
}

func (s *scoredSet) calibrate() Calibration {
	if !s.hasProbabilities() {
		return Calibration{Bands: []Band{}}
	}
	bands := []Band{{To: 0.01}, {From: 0.01, To: 0.05}, {From: 0.05, To: 0.2}, {From: 0.2, To: 0.5},
		{From: 0.5, To: 0.8}, {From: 0.8, To: 1}}
	squares, positives := make([]float64, len(s.cases)), 0
	for i, c := range s.cases {
		observed := indicator(c.positive)
		b := &bands[slices.IndexFunc(bands, func(b Band) bool { return c.probability < b.To || b.To == 1 })]
		b.Cases, b.Expected, b.Observed = b.Cases+1, b.Expected+c.probability, b.Observed+observed
		miss := c.probability - float64(observed)
		squares[i], positives = miss*miss, positives+observed
	}
	brier := s.groups().bootstrap(func(weights []int) []float64 {
		sum, count := 0.0, 0
		for i, w := range weights {
			sum, count = sum+float64(w)*squares[i], count+w
		}
		return []float64{sum / float64(count)}
	})[0]
	rate := ratio(positives, len(s.cases))
	bands = slices.DeleteFunc(bands, func(b Band) bool { return b.Cases == 0 })
	return Calibration{brier.value, brier.interval(), rate * (1 - rate), bands}
}
