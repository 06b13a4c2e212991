// Package boost fits and evaluates gradient-boosted trees for a binary label. Results are bit-identical on every CPU,
// because training runs in turns that are replayed.
package boost

import fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"

// LogOdds returns the model's output for the inputs.
func LogOdds(m *fraudv1.Model, inputs []float32) float64 {
	sum := m.Bias
	for _, node := range m.Roots {
		for m.Children[node] != 0 {
			node = child(m, node, inputs)
		}
		sum += float64(m.Values[node])
	}
	return sum
}

// Attribute adds each input's effect to effects: every split credits its input with the change in mean output (Saabas).
// The effects sum to [LogOdds] less a constant of the model.
func Attribute(m *fraudv1.Model, inputs []float32, effects []float64) {
	for _, node := range m.Roots {
		for m.Children[node] != 0 {
			next := child(m, node, inputs)
			effects[m.Features[node]] += float64(m.Values[next]) - float64(m.Values[node])
			node = next
		}
	}
}

func child(m *fraudv1.Model, node uint32, inputs []float32) uint32 {
	if inputs[m.Features[node]] >= m.Thresholds[node] {
		return m.Children[node] + 1
	}
	return m.Children[node]
}
