// Package recommend holds what the kinds "user" and "product" share: pair weights and the trending lists. Its results
// are journaled, so a change needs new versions of both kinds.
package recommend

import (
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/affinity"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

const (
	// MaxNameBytes is the length limit of product keys and categories.
	MaxNameBytes = 128

	meanWeight   = 10
	maxClockSkew = 24 * time.Hour
)

// PairWeight returns how strongly a pair predicts its other product. The weight falls with the distance, and is halved
// if the other product was liked first.
func PairWeight(pair *productv1.Together) uint64 {
	if pair.Distance == 0 {
		return meanWeight
	}
	weight := affinity.WeightAt(min(pair.Distance, affinity.MaxDistance))
	if pair.Answer {
		return weight / affinity.BackwardDivisor
	}
	return weight
}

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
