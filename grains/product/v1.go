package product

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/grains"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

// version1 replays old records, so its states and effects must not change. It has no weights and no trend.
var version1 = grains.Logic[*productv1.Product]{Version: 1, Handlers: grains.Handlers[*productv1.Product]{
	grains.On(ratedV1), grains.On(viewedV1), grains.On(interestedV1), grains.On(togetherV1),
}}

func ratedV1(t *grains.Turn, s *productv1.Product, e *productv1.Rated) error {
	return applyRating(s, e, t.EventTime().UnixMicro())
}

func viewedV1(t *grains.Turn, s *productv1.Product, e *productv1.Viewed) error {
	return applyView(s, e, t.EventTime().UnixMicro())
}

func interestedV1(t *grains.Turn, s *productv1.Product, e *productv1.Interested) error {
	if !e.Again && s.Fans < math.MaxUint32 {
		s.Fans++
		compareAll(s)
		for _, other := range e.Others {
			t.Send("product/"+other, &productv1.Together{Other: t.Key(), Fans: s.Fans})
		}
	}
	suggest(t, s, e.User)
	return nil
}

func togetherV1(t *grains.Turn, s *productv1.Product, e *productv1.Together) error {
	learnV1(s, e.Other, e.Fans)
	if !e.Answer {
		t.Send("product/"+e.Other, &productv1.Together{Other: t.Key(), Fans: s.Fans, Answer: true})
	}
	return nil
}

// learnV1 counts a common fan. In a full list a newcomer decrements the lowest count, and replaces it at zero.
func learnV1(s *productv1.Product, other string, fans uint64) {
	i := slices.Index(s.Similar, other)
	if i < 0 && len(s.Similar) == maxSimilar {
		least := 0
		for k, n := range s.SimilarCounts {
			if n <= s.SimilarCounts[least] {
				least = k // of several, the least similar
			}
		}
		s.SimilarCounts[least]--
		if s.SimilarCounts[least] > 0 {
			settle(s, least)
			return
		}
		removeSimilar(s, least)
	}
	if i < 0 {
		i = addSimilar(s, other)
	}
	s.SimilarCounts[i] = min(s.SimilarCounts[i]+1, math.MaxUint32)
	s.SimilarFans[i] = max(s.SimilarFans[i], fans)
	settle(s, i)
}
