package trees

import (
	"math"
	"math/rand/v2"
	"testing"

	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// randomModel builds full trees of depth 6 over inputs between 0 and 1.
func randomModel(trees, inputs int) (*treesv1.Ensemble, error) {
	random := rand.New(rand.NewPCG(1, 2))
	b := builder{Ensemble: &treesv1.Ensemble{Transform: treesv1.Transform_TRANSFORM_SIGMOID, SinglePrecision: true}}
	b.setInputs(float64(inputs), nil)
	for range trees {
		nodes := make([]node, 127)
		for i := range nodes {
			nodes[i] = node{leaf: i >= 63, value: random.NormFloat64(), cover: random.Float64(),
				left: float64(2*i + 1), right: float64(2*i + 2), input: float64(random.IntN(inputs)),
				threshold: random.Float64(), flags: byte(random.IntN(2))}
		}
		b.addTree(nodes, 0.1)
	}
	return b.finish()
}

func TestTransformsStayFinite(t *testing.T) {
	for value := range treesv1.Transform_name {
		for _, sum := range []float64{-maxOutput * maxNodes, 0, maxOutput * maxNodes} {
			if got := transform(treesv1.Transform(value), sum); notFinite(got) {
				t.Errorf("%v of %v is %v", treesv1.Transform(value), sum, got)
			}
		}
	}
}

// BenchmarkScore uses 200 trees and many different rows, so that the CPU cannot learn the paths.
func TestCategoriesOfAnExportedCSVFile(t *testing.T) {
	categories := []string{"'0742", "K1A", "'+47 22", "'-1", "-1", "'s-Gravenhage", "'=A1"}
	for text, want := range map[string]float64{
		"0742": 0, "'0742": 0, "K1A": 1, "+47 22": 2, "'-1": 3, "-1": 4, "=A1": 6,
		"s-Gravenhage": math.NaN(), "742": math.NaN(), "0743": math.NaN(), "": math.NaN(),
	} {
		if got := Category(categories, text); got != want && !(math.IsNaN(got) && math.IsNaN(want)) {
			t.Errorf("%q: got %v, want %v", text, got, want)
		}
	}
}
