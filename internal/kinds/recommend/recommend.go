// Package recommend holds what the kinds "user" and "product" and the aggregate together of apps share: pair weights,
// scores and the trending lists. Its results are journaled, so a change needs new versions of all those kinds.
package recommend

import (
	"time"

	"github.com/granary-dev/granary/grains"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

const (
	// MaxNameBytes is the length limit of product keys and categories.
	MaxNameBytes = 128
	// MaxDistance is the number of preceding interests that a new one is paired with.
	MaxDistance = 8
	// MaxWeight is the weight of a pair whose second product was liked directly after the first.
	MaxWeight = 2 * (MaxDistance + 1)
	// BackwardDivisor divides the weight of a pair towards its earlier product.
	BackwardDivisor = 2

	meanWeight   = 10
	maxClockSkew = 24 * time.Hour
)

// PairWeight returns how strongly a pair predicts its other product. The weight falls with the distance, and is halved
// if the other product was liked first.
func PairWeight(pair *productv1.Together) uint64 {
	if pair.Distance == 0 {
		return meanWeight
	}
	weight := WeightAt(min(pair.Distance, MaxDistance))
	if pair.Answer {
		return weight / BackwardDivisor
	}
	return weight
}

// WeightAt returns the weight of a pair towards its later product, for a distance from 1 to [MaxDistance].
func WeightAt(distance uint32) uint64 { return uint64(MaxWeight - 2*(distance-1)) }

// Weight returns the weight of a product's i-th similar product. It estimates it for a state of version 1.
func Weight(s *productv1.Product, i int) uint64 {
	if i < len(s.SimilarWeights) {
		return s.SimilarWeights[i]
	}
	return s.SimilarCounts[i] * meanWeight
}

// EventTime returns the turn's event time in Unix microseconds. It substitutes the journal time for one in the far
// future, which would otherwise outrank every later event.
func EventTime(t *grains.Turn) int64 {
	if t.EventTime().Sub(t.Now()) > maxClockSkew {
		return t.Now().UnixMicro()
	}
	return t.EventTime().UnixMicro()
}

// CheckName rejects an invalid product key or category.
func CheckName(field, name string) error {
	if name == "" {
		return grains.Rejectf("%s is empty", field)
	}
	if len(name) > MaxNameBytes {
		return grains.Rejectf("%s has %d bytes; at most %d are allowed", field, len(name), MaxNameBytes)
	}
	if err := grains.CheckKey(name); err != nil {
		return grains.Rejectf("%s: %v", field, err)
	}
	return nil
}
