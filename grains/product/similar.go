package product

import (
	"math/bits"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/compute/affinity"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

// maxSimilar is part of what [productv1.Product] promises.
const maxSimilar = affinity.MaxSimilar

// doubt is how many common fans it takes to be believed by half, so that two products with one fan, the same, are not
// taken for twins.
const doubt = 5

func addSimilar(s *productv1.Product, other string) (index int) {
	s.Similar = append(s.Similar, other)
	s.SimilarCounts = append(s.SimilarCounts, 0)
	s.SimilarFans = append(s.SimilarFans, 0)
	s.Similarities = append(s.Similarities, 0)
	return len(s.Similar) - 1
}

func removeSimilar(s *productv1.Product, i int) {
	s.Similar = slices.Delete(s.Similar, i, i+1)
	s.SimilarCounts = slices.Delete(s.SimilarCounts, i, i+1)
	s.SimilarFans = slices.Delete(s.SimilarFans, i, i+1)
	s.Similarities = slices.Delete(s.Similarities, i, i+1)
	if len(s.SimilarWeights) > 0 { // version 1 has none
		s.SimilarWeights = slices.Delete(s.SimilarWeights, i, i+1)
		s.SimilarPairedAt = slices.Delete(s.SimilarPairedAt, i, i+1)
	}
}

// settle computes the similarity of the i-th of the list anew and moves it to where it belongs: behind those that are as
// similar.
func settle(s *productv1.Product, i int) {
	s.Similarities[i] = similarity(s.SimilarCounts[i], s.Fans, s.SimilarFans[i])
	for ; i > 0 && s.Similarities[i-1] < s.Similarities[i]; i-- {
		swap(s, i-1, i)
	}
	for ; i+1 < len(s.Similar) && s.Similarities[i+1] > s.Similarities[i]; i++ {
		swap(s, i, i+1)
	}
}

func swap(s *productv1.Product, i, k int) {
	s.Similar[i], s.Similar[k] = s.Similar[k], s.Similar[i]
	s.SimilarCounts[i], s.SimilarCounts[k] = s.SimilarCounts[k], s.SimilarCounts[i]
	s.SimilarFans[i], s.SimilarFans[k] = s.SimilarFans[k], s.SimilarFans[i]
	s.Similarities[i], s.Similarities[k] = s.Similarities[k], s.Similarities[i]
	if len(s.SimilarWeights) > 0 { // version 1 has none
		s.SimilarWeights[i], s.SimilarWeights[k] = s.SimilarWeights[k], s.SimilarWeights[i]
		s.SimilarPairedAt[i], s.SimilarPairedAt[k] = s.SimilarPairedAt[k], s.SimilarPairedAt[i]
	}
}

// compareAll computes all similarities anew, after the number of fans has changed. It is an insertion sort: the order
// hardly changes.
func compareAll(s *productv1.Product) {
	for i := range s.Similar {
		s.Similarities[i] = similarity(s.SimilarCounts[i], s.Fans, s.SimilarFans[i])
		for k := i; k > 0 && s.Similarities[k-1] < s.Similarities[k]; k-- {
			swap(s, k-1, k)
		}
	}
}

// similarity of two products with so many fans, of whom both have so many in common: the cosine of their columns in the
// table of who likes what, common / √(a·b) (Deshpande and Karypis, Item-Based Top-N Recommendation Algorithms, 2004),
// shrunk by common / (common + doubt) (Koren, Factorization Meets the Neighborhood, KDD 2008, section 2.2), in
// thousandths rounded down. Fans in common may be heard of before they are counted.
func similarity(common, a, b uint64) uint32 {
	a, b = max(a, common), max(b, common)
	// common² ≤ a·b, and all three are below 2^32, so the quotient is at most 10^6.
	high, low := bits.Mul64(common*common, 1_000_000)
	square, _ := bits.Div64(high, low, a*b)
	return uint32(root(square) * common / (common + doubt))
}

// root is the square root of n, at most 10^6, rounded down.
func root(n uint64) uint64 {
	low, high := uint64(0), uint64(1000)
	for low < high {
		if mid := (low + high + 1) / 2; mid*mid <= n {
			low = mid
		} else {
			high = mid - 1
		}
	}
	return low
}

// visibleSimilar is similar without the products that are hidden or have no fans. A deleted product has none, even
// after a later pair has created its grain again.
func visibleSimilar(v *grains.View, s *productv1.Product, q *productv1.Similar) (*productv1.SimilarProducts, error) {
	others, err := grains.Read[*productv1.Product](v, "product", s.Similar...)
	if err != nil {
		return nil, err
	}
	visible := proto.CloneOf(s)
	for i, other := range slices.Backward(others) {
		if other.Hidden || other.Fans == 0 {
			removeSimilar(visible, i)
		}
	}
	return similar(v, visible, q)
}

// similar answers a query with what goes with the product.
func similar(_ *grains.View, s *productv1.Product, q *productv1.Similar) (*productv1.SimilarProducts, error) {
	if q.Limit > maxSimilar {
		return nil, grains.Rejectf("limit is %d; it must be at most %d", q.Limit, maxSimilar)
	}
	out := &productv1.SimilarProducts{}
	for i, other := range s.Similar {
		if s.Similarities[i] == 0 || q.Limit > 0 && i == int(q.Limit) {
			break
		}
		out.Products = append(out.Products, &productv1.SimilarProduct{Product: other, Similarity: s.Similarities[i], Users: s.SimilarCounts[i]})
	}
	return out, nil
}
