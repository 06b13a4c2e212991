package product

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/affinity"
	"github.com/granary-dev/granary/grains/product/recommend"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

// together learns a pair, and answers so that the other product learns it too.
func together(t *grains.Turn, s *productv1.Product, e *productv1.Together) error {
	if err := checkPair(t, e); err != nil {
		return err
	}
	i := slices.Index(s.Similar, e.Other)
	if i < 0 {
		if len(s.Similar) == maxSimilar {
			fillWeights(s)
			removeSimilar(s, affinity.Weakest(s.SimilarWeights, s.SimilarPairedAt, s.PairCount))
		}
		i = addSimilar(s, e.Other)
	}
	fillWeights(s)
	s.PairCount++
	s.SimilarCounts[i] = min(s.SimilarCounts[i]+1, math.MaxUint32)
	s.SimilarWeights[i] += recommend.PairWeight(e)
	s.SimilarFans[i], s.SimilarPairedAt[i] = e.Fans, s.PairCount
	settle(s, i)
	reportTrend(t, s) // lists a product of version 1 before its next fan does
	if !e.Answer {
		t.Send("product/"+e.Other, answerPair(t, s, e))
	}
	return nil
}

// apart reverses together.
func apart(t *grains.Turn, s *productv1.Product, e *productv1.Apart) error {
	pair := e.Pair
	if err := checkPair(t, pair); err != nil {
		return err
	}
	fillWeights(s)
	switch i := slices.Index(s.Similar, pair.Other); {
	case i < 0: // evicted
	case s.SimilarCounts[i] <= 1:
		removeSimilar(s, i)
	default:
		s.SimilarCounts[i]--
		s.SimilarWeights[i] -= min(recommend.PairWeight(pair), s.SimilarWeights[i]-1)
		s.SimilarFans[i] = pair.Fans
		settle(s, i)
	}
	if !pair.Answer {
		t.Send("product/"+pair.Other, &productv1.Apart{Pair: answerPair(t, s, pair)})
	}
	return nil
}

func answerPair(t *grains.Turn, s *productv1.Product, pair *productv1.Together) *productv1.Together {
	return &productv1.Together{Other: t.Key(), Fans: s.Fans, Answer: true, Distance: pair.Distance}
}

// fillWeights gives a weight to the entries that lack one: new ones and those of version 1.
func fillWeights(s *productv1.Product) {
	for i := len(s.SimilarWeights); i < len(s.Similar); i++ {
		s.SimilarWeights = append(s.SimilarWeights, recommend.Weight(s, i))
		s.SimilarPairedAt = append(s.SimilarPairedAt, 0)
	}
}

func checkPair(t *grains.Turn, pair *productv1.Together) error {
	if err := checkOther(t, "other", pair.GetOther()); err != nil {
		return err
	}
	if pair.Fans > math.MaxUint32 {
		return grains.Rejectf("fans is %d; at most %d are allowed", pair.Fans, uint32(math.MaxUint32))
	}
	return nil
}
