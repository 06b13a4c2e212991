package boost

import (
	"math"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/grains/portable"
)

func TestFitIsCalibrated(t *testing.T) {
	r, missing := rand.New(rand.NewPCG(1, 2)), float32(math.NaN())
	rates := []struct {
		input float32
		rate  float64
	}{{missing, 0.6}, {0, 0.02}, {1, 0.3}, {2, 0.95}}
	var rows []Row
	for i := range 8000 {
		group := rates[i%len(rates)]
		row := Row{Inputs: []float32{missing, group.input, float32(r.IntN(2))}, Positive: r.Float64() < group.rate, Weight: 1}
		if !row.Positive { // half of the negatives stand for all
			row.Weight = 2
		}
		if row.Positive || r.IntN(2) == 0 {
			rows = append(rows, row)
		}
	}
	model := Fit(rows, Params{Trees: 70, Depth: 4, LearningRate: 0.15, L2: 1, MinGain: 1.5, MinRows: 15, InputShare: 0.35})
	for _, group := range rates {
		if p := portable.Sigmoid(LogOdds(model, []float32{missing, group.input, 0})); math.Abs(p-group.rate) > 0.05 {
			t.Errorf("input %v: probability %.3f, want %.2f", group.input, p, group.rate)
		}
	}
}
