package boost

import (
	"math"
	"math/rand/v2"
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains/portable"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
)

const (
	maxBins = 128
	maxStep = 3 // a Newton step overshoots where positives are rare
)

// Params configure [Fit].
type Params struct {
	// Trees is their number, and Depth the most splits from a root to a leaf.
	Trees, Depth int
	// LearningRate shrinks each tree, and L2 each leaf.
	LearningRate, L2 float64
	// MinGain is the decrease in loss that a split must exceed, and MinRows the fewest rows on each side.
	MinGain float64
	MinRows int
	// InputShare is the chance of each input to be used by a tree.
	InputShare float64
	// Drifting marks the inputs that change with time. It may be nil.
	Drifting []bool
}

// Row is one training example. A missing input is NaN, and sorts below all values.
// Regularization assumes that positive rows have a mean weight of 1.
type Row struct {
	Inputs   []float32
	Positive bool
	Weight   float64
	// Unreported is the share of positive labels that take longer than the row's age. It is 0 if the label is final.
	Unreported float64
}

// A row counts as 1 - Unreported of an event, and its label counts in full, which makes the loss unbiased for any
// delay. A young positive row thus cancels some of the unlabelled ones beside it.

// point is a row during training.
type point struct {
	bins                   []uint8
	label, weight, logOdds float64
	unreported             float64
	sums
}

func (p *point) setSums(probability float64) {
	exposure := 1 - p.unreported
	expected := float64(exposure * probability)
	p.sums = sums{gradient: float64(p.weight * (expected - p.label)), rows: 1,
		hessian: float64(p.weight * expected * (1 - probability))}
	if p.unreported > 0 {
		p.pending = float64(p.weight * probability * (exposure - p.label))
	}
}

// sums holds the gradient and Hessian of the log loss over some rows.
type sums struct {
	gradient, hessian float64
	// pending is the part of the gradient from unlabelled young rows, less what young positives cancel.
	pending float64
	rows    int
}

func (s *sums) add(o sums) {
	*s = sums{s.gradient + o.gradient, s.hessian + o.hessian, s.pending + o.pending, s.rows + o.rows}
}

func (s sums) minus(o sums) sums {
	return sums{s.gradient - o.gradient, s.hessian - o.hessian, s.pending - o.pending, s.rows - o.rows}
}

// slope is the gradient, except that positives cannot cancel rows whose negative labels are known.
func (s sums) slope() float64 {
	if s.pending < 0 {
		return s.gradient - s.pending
	}
	return s.gradient
}

// step is the change in log-odds that lowers the loss most.
func (s sums) step(l2 float64) float64 {
	return max(-maxStep, min(maxStep, -s.slope()/(s.hessian+l2)))
}

// gain is how much that step lowers the loss.
func (s sums) gain(l2 float64) float64 {
	step := s.step(l2)
	return float64(-step * (s.slope() + float64((s.hessian+l2)*step/2)))
}

// histogram holds sums by input and bin.
type histogram [][maxBins]sums

type fitter struct {
	Params
	inputs []int // that the current tree may use
	model  *fraudv1.Model
	edges  [][]float32 // by input: the lower bound of each bin but the first
	spare  []histogram // by depth
}

// Column is one input of all rows, as the number of each value's quantile.
type Column struct {
	// Edges are those of [Edges].
	Edges []float32
	Bins  []uint8
}

// Fit trains a model. The rows must include both labels.
func Fit(rows []Row, params Params) *fraudv1.Model {
	columns, values := make([]Column, len(rows[0].Inputs)), make([]float32, len(rows))
	for input := range columns {
		for i, row := range rows {
			values[i] = row.Inputs[input]
		}
		edges := Edges(values)
		columns[input] = Column{edges, Bins(values, edges)}
	}
	model := &fraudv1.Model{}
	Extend(model, rows, columns, params)
	return model
}

// Extend adds trees to a model, which may be empty, until it has the number in params. It ignores the rows' inputs.
func Extend(model *fraudv1.Model, rows []Row, columns []Column, params Params) {
	f := fitter{Params: params, model: model}
	points := f.newPoints(rows, columns)
	var weights [2]float64
	for _, p := range points {
		weights[int(p.label)] += float64(p.weight * max(p.label, 1-p.unreported))
	}
	f.model.Bias = portable.Log(weights[1] / weights[0])
	for range f.Depth + 1 {
		f.spare = append(f.spare, make(histogram, len(f.edges)))
	}
	random := rand.NewPCG(uint64(len(rows)), 0)
	for tree := range f.Trees {
		f.chooseInputs(random, tree)
		if tree < len(model.Roots) {
			f.addOutputs(model.Roots[tree], points)
			continue
		}
		for i := range points {
			p := &points[i]
			p.setSums(portable.Sigmoid(f.model.Bias + p.logOdds))
		}
		root := f.addNode()
		f.model.Roots = append(f.model.Roots, root)
		f.grow(root, points, f.count(points, 0), 0)
	}
}

// addOutputs applies a tree that an earlier call has grown.
func (f *fitter) addOutputs(root uint32, points []point) {
	m := f.model
	for i := range points {
		p, node := &points[i], root
		for m.Children[node] != 0 {
			input, next := m.Features[node], m.Children[node]
			if bin := p.bins[input]; bin > 0 && f.edges[input][bin-1] >= m.Thresholds[node] {
				next++
			}
			node = next
		}
		p.logOdds += float64(m.Values[node])
	}
}

func (f *fitter) chooseInputs(random *rand.PCG, tree int) {
	stable, drifting := f.inputShares(tree)
	for f.inputs = f.inputs[:0]; len(f.inputs) == 0; {
		for input := range f.edges {
			share := stable
			if f.drifts(input) {
				share = drifting
			}
			if float64(random.Uint64()>>11) < share*(1<<53) {
				f.inputs = append(f.inputs, input)
			}
		}
	}
}

// inputsAt returns the inputs to count at a depth. A leaf needs only the total, which any input gives.
func (f *fitter) inputsAt(depth int) []int {
	if depth == f.Depth {
		return f.inputs[:1]
	}
	return f.inputs
}

// Edges returns the lower bound of each bin but the first. Missing values have the first bin to themselves.
func Edges(column []float32) []float32 {
	sorted := slices.Clone(column)
	slices.Sort(sorted)
	values := sorted[sort.Search(len(sorted), func(i int) bool { return !math.IsNaN(float64(sorted[i])) }):]
	if len(values) == 0 {
		return nil
	}
	edges := make([]float32, maxBins)
	for i := range edges {
		edges[i] = values[i*(len(values)-1)/(maxBins-1)]
	}
	if edges = slices.Compact(edges); len(values) < len(sorted) {
		return edges[:min(len(edges), maxBins-1)]
	}
	return edges[1:]
}

// Bins returns the bin of each value.
func Bins(column, edges []float32) []uint8 {
	bins := make([]uint8, len(column))
	for i, value := range column {
		bin, onEdge := slices.BinarySearch(edges, value)
		if onEdge {
			bin++
		}
		bins[i] = uint8(bin)
	}
	return bins
}

func (f *fitter) newPoints(rows []Row, columns []Column) []point {
	for _, c := range columns {
		f.edges = append(f.edges, c.Edges)
	}
	points := make([]point, len(rows))
	for i, row := range rows {
		points[i] = point{bins: make([]uint8, len(columns)), weight: row.Weight, unreported: row.Unreported}
		if row.Positive {
			points[i].label = 1
		}
		for input, c := range columns {
			points[i].bins[input] = c.Bins[i]
		}
	}
	return points
}

func (f *fitter) addNode() uint32 {
	m := f.model
	m.Children, m.Features = append(m.Children, 0), append(m.Features, 0)
	m.Thresholds, m.Values = append(m.Thresholds, 0), append(m.Values, 0)
	return uint32(len(m.Values) - 1)
}

func (f *fitter) count(points []point, depth int) histogram {
	h, inputs := f.spare[depth], f.inputsAt(depth)
	for _, input := range inputs {
		clear(h[input][:len(f.edges[input])+1])
	}
	for i := range points {
		p := &points[i]
		for _, input := range inputs {
			h[input][p.bins[input]%maxBins].add(p.sums)
		}
	}
	return h
}

// grow builds the subtree at a node and returns the weight of its points. It overwrites their histogram.
func (f *fitter) grow(node uint32, points []point, h histogram, depth int) (weight float64) {
	m := f.model
	var total sums
	for _, bin := range h[f.inputs[0]][:len(f.edges[f.inputs[0]])+1] {
		total.add(bin)
	}
	input, bin, ok := f.bestSplit(h, total, depth)
	if !ok {
		m.Values[node] = float32(f.LearningRate * total.step(f.L2))
		for i := range points {
			points[i].logOdds += float64(m.Values[node])
			weight += points[i].weight
		}
		return weight
	}

	a, b := f.addNode(), f.addNode()
	m.Children[node], m.Features[node], m.Thresholds[node] = a, uint32(input), f.edges[input][bin]
	pointsA, pointsB := partition(points, input, bin)
	if len(pointsA) > len(pointsB) { // count the smaller side, and get the other by subtraction
		a, b, pointsA, pointsB = b, a, pointsB, pointsA
	}
	smaller := f.count(pointsA, depth+1)
	for _, input := range f.inputsAt(depth + 1) {
		for bin := range len(f.edges[input]) + 1 {
			h[input][bin] = h[input][bin].minus(smaller[input][bin])
		}
	}
	weightA, weightB := f.grow(a, pointsA, smaller, depth+1), f.grow(b, pointsB, h, depth+1)
	weight = weightA + weightB
	m.Values[node] = float32((float64(weightA*float64(m.Values[a])) + float64(weightB*float64(m.Values[b]))) / weight)
	return weight
}

// bestSplit returns the input, and the last bin of its left side, that lower the loss most.
func (f *fitter) bestSplit(h histogram, total sums, depth int) (input, bin int, ok bool) {
	if depth == f.Depth {
		return 0, 0, false
	}
	best := total.gain(f.L2) + f.MinGain
	for _, i := range f.inputs {
		var left sums
		for b := range f.edges[i] {
			left.add(h[i][b])
			right := total.minus(left)
			gain := left.gain(f.L2) + right.gain(f.L2)
			if gain > best && min(left.rows, right.rows) >= f.MinRows && !f.restsOnSilence(i, left, right, total) {
				best, input, bin, ok = gain, i, b, true
			}
		}
	}
	return input, bin, ok
}

func partition(points []point, input, lastBin int) (left, right []point) {
	n := len(points)
	for i := 0; i < n; {
		if int(points[i].bins[input]) <= lastBin {
			i++
			continue
		}
		n--
		points[i], points[n] = points[n], points[i]
	}
	return points[:n], points[n:]
}
