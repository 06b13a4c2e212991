// Package trees evaluates the tree models of apps, and reads those of XGBoost and LightGBM.
//
// Invariant: a model that this package returns can be evaluated on any inputs, in time bounded by its size.
package trees

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/portable"
	"github.com/granary-dev/granary/internal/spreadsheet"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// The flags of a node. They are stored.
const (
	missingRight = 1 << iota // a missing value goes right
	zeroMissing              // zero counts as missing
	categorical              // the node tests whether the value's integer part is in a set
	truncating               // values between -1 and 0 are category 0
)

// nearZero is the largest magnitude that LightGBM treats as zero.
const nearZero = float64(float32(1e-35))

// treesPerPass trees are walked level by level, so that their cache misses overlap.
const treesPerPass = 16

// Score returns a model's prediction. A missing input is NaN, and the inputs may be overwritten. It adds each input's
// effect on the sum of the trees to effects: every split credits its input with the change in mean output (Saabas).
// Both slices have one element for each of the model's inputs.
func Score(m *treesv1.Ensemble, inputs, effects []float64) float64 {
	for i, input := range m.Inputs {
		if len(input.Numbers) > 0 {
			inputs[i] = code(input, inputs[i])
		}
		if m.SinglePrecision {
			inputs[i] = float64(float32(inputs[i]))
		}
	}
	sum := m.Bias
	var buffer [treesPerPass]uint32
	for roots := range slices.Chunk(m.Roots, treesPerPass) {
		nodes := append(buffer[:0], roots...)
		for descend(m, nodes, inputs, effects) {
		}
		for _, leaf := range nodes {
			sum += m.Values[leaf]
		}
	}
	return transform(m.Transform, sum)
}

// descend moves each of the nodes to its child, and reports whether any had one.
func descend(m *treesv1.Ensemble, nodes []uint32, inputs, effects []float64) (moved bool) {
	// Equal lengths let the compiler drop most bounds checks.
	children, n := m.Children, len(m.Children)
	tested, thresholds, values, flags := m.Tested[:n], m.Thresholds[:n], m.Values[:n], m.Flags[:n]
	for i, node := range nodes {
		next := children[node]
		if next == 0 {
			continue
		}
		input := tested[node]
		if x := inputs[input]; flags[node] > missingRight || math.IsNaN(x) {
			next += bit(goesRight(m, node, x))
		} else {
			next += bit(x >= thresholds[node])
		}
		effects[input] += values[next] - values[node]
		nodes[i], moved = next, true
	}
	return moved
}

// bit compiles to code without a branch, which the CPU would mispredict at every other node.
func bit(b bool) uint32 {
	if b {
		return 1
	}
	return 0
}

// Category returns the input that stands for a text, or NaN if the model does not know it. A model that was trained on
// an exported CSV file knows some texts only with their guard for spreadsheets.
func Category(categories []string, text string) float64 {
	guarded := -1
	for i, category := range categories {
		if category == text {
			return float64(i)
		} else if len(category) == 1+len(text) && category[0] == '\'' && category[1:] == text {
			guarded = i
		}
	}
	if guarded < 0 || spreadsheet.Guard(text) == text {
		return math.NaN()
	}
	return float64(guarded)
}

func code(input *treesv1.Input, x float64) float64 {
	if i, ok := slices.BinarySearch(input.Numbers, x); ok {
		return float64(input.Codes[i])
	}
	return math.NaN()
}

func goesRight(m *treesv1.Ensemble, node uint32, x float64) bool {
	flags := m.Flags[node]
	if math.IsNaN(x) || flags&zeroMissing != 0 && math.Abs(x) <= nearZero {
		return flags&missingRight != 0
	}
	if flags&categorical == 0 {
		return x >= m.Thresholds[node]
	}
	if flags&truncating != 0 {
		x = math.Trunc(x)
	}
	if x < 0 || x > math.MaxInt32 {
		return false
	}
	set := m.CategorySets[int(m.Thresholds[node]):]
	_, member := slices.BinarySearch(set[1:1+set[0]], uint32(x))
	return member
}

func transform(t treesv1.Transform, sum float64) float64 {
	switch t {
	case treesv1.Transform_TRANSFORM_SIGMOID:
		return portable.Sigmoid(sum)
	case treesv1.Transform_TRANSFORM_EXP:
		return min(portable.Exp(sum), math.MaxFloat64) // JSON has no infinity
	case treesv1.Transform_TRANSFORM_SOFTPLUS:
		return max(sum, 0) + portable.Log(1+portable.Exp(-math.Abs(sum)))
	case treesv1.Transform_TRANSFORM_SQUARE:
		return sum * math.Abs(sum)
	case treesv1.Transform_TRANSFORM_STEP:
		return float64(bit(sum > 0))
	}
	return sum
}

// FromBoost converts a model that package boost has fitted on a number of inputs.
func FromBoost(m *fraudv1.Model, inputs int) *treesv1.Ensemble {
	e := &treesv1.Ensemble{Transform: treesv1.Transform_TRANSFORM_SIGMOID, SinglePrecision: true, Bias: m.Bias,
		Roots: m.Roots, Children: m.Children, Tested: m.Features, Flags: make([]byte, len(m.Values))}
	for range inputs {
		e.Inputs = append(e.Inputs, &treesv1.Input{})
	}
	for i := range m.Values {
		e.Thresholds, e.Values = append(e.Thresholds, float64(m.Thresholds[i])), append(e.Values, float64(m.Values[i]))
	}
	return e
}

// ToBoost reverses [FromBoost]. The result shares no memory with the ensemble.
func ToBoost(e *treesv1.Ensemble) *fraudv1.Model {
	m := &fraudv1.Model{Bias: e.Bias, Roots: slices.Clone(e.Roots), Children: slices.Clone(e.Children),
		Features: slices.Clone(e.Tested)}
	for i := range e.Values {
		m.Thresholds = append(m.Thresholds, float32(e.Thresholds[i]))
		m.Values = append(m.Values, float32(e.Values[i]))
	}
	return m
}
