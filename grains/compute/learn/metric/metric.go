// Package metric measures the quality and drift of scores. Turns must journal its results, because they may differ
// between CPUs.
package metric

import "math"

// Ranking measures how well a score puts positives first.
type Ranking struct {
	// Positives and Negatives count the cases so far.
	Positives, Negatives   int64
	precisions, misordered float64
}

// Add takes the cases of the next lower score.
func (r *Ranking) Add(positives, negatives int64) {
	above := r.Negatives
	r.Positives, r.Negatives = r.Positives+positives, r.Negatives+negatives
	if positives > 0 {
		r.precisions += float64(positives) * (float64(r.Positives) / float64(r.Positives+r.Negatives))
		r.misordered += float64(positives) * float64(above+r.Negatives) / 2
	}
}

// AveragePrecision is a step sum without interpolation. It is NaN without positives.
func (r *Ranking) AveragePrecision() float64 { return r.precisions / float64(r.Positives) }

// AUC is the area under the ROC curve. It is NaN without both positives and negatives.
func (r *Ranking) AUC() float64 { return 1 - r.misordered/float64(r.Positives)/float64(r.Negatives) }

// Pair is the weight of one value in an earlier sample and in a later one.
type Pair [2]float64

// PSI returns the population stability index over the earlier sample's deciles. The pairs are in order of their values,
// and sizes has the effective size of each sample. Two samples of one distribution exceed noise once in 1,000 times.
func PSI(pairs []Pair, sizes Pair) (psi, noise float64) {
	var total Pair
	for _, p := range pairs {
		total[0], total[1] = total[0]+p[0], total[1]+p[1]
	}
	var bin Pair
	var bins float64
	closeBin := func() {
		if bin != (Pair{}) {
			const smoothing = 0.5 // keeps the logarithm of an empty bin finite
			earlier := max(bin[0]/total[0], smoothing/min(sizes[0], sizes[1]))
			later := max(bin[1]/total[1], smoothing/min(sizes[0], sizes[1]))
			psi, bins, bin = psi+(later-earlier)*math.Log(later/earlier), bins+1, Pair{}
		}
	}
	for _, p := range pairs {
		if p[0] >= total[0]/10 { // a frequent value gets its own bin, which suits counts and bools
			closeBin()
		}
		if bin[0], bin[1] = bin[0]+p[0], bin[1]+p[1]; bin[0] >= total[0]/10 {
			closeBin()
		}
	}
	closeBin()
	// Scaled by the sizes, the index has a chi-squared distribution. Its quantile is that of Wilson and Hilferty.
	const z = 3.09
	degrees := max(1, bins-1)
	v := 2 / (9 * degrees)
	return psi, degrees * math.Pow(1-v+z*math.Sqrt(v), 3) * (1/sizes[0] + 1/sizes[1])
}
