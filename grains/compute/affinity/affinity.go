// Package affinity weighs and scores pairs of products, for the kinds "user" and "product" and the aggregate together
// of apps. Its results are journaled, so a change needs new versions of all those kinds.
package affinity

import "math"

const (
	// MaxDistance is the number of preceding interests that a new one is paired with.
	MaxDistance = 8
	// MaxWeight is the weight of a pair whose second product was liked directly after the first.
	MaxWeight = 2 * (MaxDistance + 1)
	// BackwardDivisor divides the weight of a pair towards its earlier product.
	BackwardDivisor = 2
	// MaxSimilar is the length of a product's list of similar products.
	MaxSimilar = 64
	// freshPairBonus is the share of its score that a product's latest pair gains.
	freshPairBonus = 0.5
)

// Ages in the list of similar products, counted in pairs learned since an entry's last one.
const (
	// ProtectedAge lets a newcomer gather weight before it competes with established entries.
	ProtectedAge = 16
	// halvingAge is the age at which an entry's weight counts half against eviction.
	halvingAge = 64
	// freshPairAge halves the bonus of a fresh pair.
	freshPairAge = 64
)

// WeightAt returns the weight of a pair towards its later product, for a distance from 1 to [MaxDistance].
func WeightAt(distance uint32) uint64 { return uint64(MaxWeight - 2*(distance-1)) }

// Weakest returns the index of the entry to evict. pairedAt has the number of each entry's last pair, up to pairs.
func Weakest[N int64 | uint64](weights, pairedAt []N, pairs N) int {
	index, lowest := 0, math.Inf(1)
	for i, at := range pairedAt {
		age := pairs - at
		protected := at > 0 && age < ProtectedAge
		if worth := float64(weights[i]) / float64(halvingAge+age); !protected && worth <= lowest {
			index, lowest = i, worth
		}
	}
	return index
}

// Scale returns the factor of the scores that an interest in a product gives.
func Scale(recency float64, fans uint64) float64 { return recency / math.Sqrt(float64(max(fans, 1))) }

// Score returns what an interest adds to a product. The power 3/4 favours those that several interests agree on.
func Score(scale float64, weight uint64) float64 {
	root := math.Sqrt(float64(weight) / MaxWeight)
	return float64(scale * root * math.Sqrt(root))
}

// WithBonus raises the score of an entry by a share that falls with its age.
func WithBonus(score float64, age uint64) float64 {
	return score + score*freshPairBonus*freshPairAge/float64(freshPairAge+age)
}
