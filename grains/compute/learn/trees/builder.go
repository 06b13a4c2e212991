package trees

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// maxOutput bounds the bias and the leaves, so that sums and their squares are finite.
const maxOutput = 1e100

// node is a tree's node as a file describes it. Nothing in it has been checked.
type node struct {
	leaf         bool
	value, cover float64 // of a leaf: its output, and its share of the training data

	left, right, input float64
	flags              byte
	threshold          float64
	set                []float64 // of a categorical node: the categories that go right
}

// builder assembles an ensemble, and checks everything that Score relies on. It keeps the first error, so that a
// reader can check once per tree.
type builder struct {
	*treesv1.Ensemble
	err error
}

func (b *builder) fail(err error) {
	if b.err == nil {
		b.err = err
	}
}

// isIndex reports whether x is an integer in [0, n).
func isIndex(x float64, n int) bool { return x >= 0 && x < float64(n) && x == math.Trunc(x) }

// push appends a number of the named list, which the file spells as text.
func (b *builder) push(list []float64, name, text string, bits int) []float64 {
	x, err := strconv.ParseFloat(text, bits)
	if err != nil {
		b.fail(corrupt("%s contains %.40q, which is not a number", name, text))
	} else if len(list) == maxList {
		b.fail(errEncoded)
	}
	return append(list, x)
}

// sized returns a list that must have n elements.
func (b *builder) sized(list []float64, name string, n int) []float64 {
	if len(list) != n {
		b.fail(corrupt("%s has %d elements instead of %d", name, len(list), n))
	}
	return list
}

// setInputs creates n inputs. The names are optional.
func (b *builder) setInputs(n float64, names []string) {
	switch {
	case n > maxInputs:
		b.fail(fmt.Errorf("the model has more than %d inputs; train it on fewer", maxInputs))
	case n < 1 || !isIndex(n, maxInputs+1):
		b.fail(corrupt("the number of features is missing or invalid"))
	case len(names) != 0 && len(names) != int(n):
		b.fail(corrupt("%d feature names for %v features", len(names), n))
	}
	if b.err != nil {
		return
	}
	generated := true
	for i, name := range names {
		generated = generated && (name == strconv.Itoa(i) || name == "Column_"+strconv.Itoa(i))
		if !utf8.ValidString(name) {
			b.fail(corrupt("the name of feature %d is not valid UTF-8", i))
		}
	}
	for i := range int(n) {
		b.Inputs = append(b.Inputs, &treesv1.Input{})
		if !generated {
			b.Inputs[i].Name = names[i]
		}
	}
}

// setTexts records the texts that an input's codes stand for.
func (b *builder) setTexts(input int, texts []string) {
	if slices.ContainsFunc(texts, func(text string) bool { return !utf8.ValidString(text) }) {
		b.fail(corrupt("a category of feature %d is not valid UTF-8", input))
	}
	if len(slices.Compact(slices.Sorted(slices.Values(texts)))) != len(texts) {
		b.fail(corrupt("feature %d has a category twice", input))
	}
	b.Inputs[input].Categories = texts
}

// setNumbers records the numbers that an input's codes stand for.
func (b *builder) setNumbers(input int, numbers []float64) {
	in := b.Inputs[input]
	for i := range numbers {
		in.Codes = append(in.Codes, uint32(i))
	}
	slices.SortFunc(in.Codes, func(i, j uint32) int { return cmp.Compare(numbers[i], numbers[j]) })
	in.Numbers = slices.Sorted(slices.Values(numbers))
	if slices.ContainsFunc(numbers, func(x float64) bool { return !(math.Abs(x) < 1<<53) }) {
		b.fail(fmt.Errorf("feature %d has a category of 2^53 or more, which is not exact as a double; "+
			"train on the column as text", input))
	} else if len(slices.Compact(in.Numbers)) != len(numbers) {
		b.fail(corrupt("feature %d has a category twice", input))
	}
}

// addTree appends the tree whose root is nodes[0], with its outputs multiplied by scale. It stores the nodes in
// breadth-first order, so every step of Score moves forward.
func (b *builder) addTree(nodes []node, scale float64) {
	tree, root := len(b.Roots), len(b.Children)
	b.Roots = append(b.Roots, uint32(root))
	order, seen := []*node{&nodes[0]}, make([]bool, len(nodes))
	seen[0] = true
	for i := 0; i < len(order) && b.err == nil; i++ {
		n, children := order[i], root+len(order)
		if n.leaf {
			*n, children = node{leaf: true, value: float64(n.value * scale), cover: n.cover}, 0
			if !(math.Abs(n.value) <= maxOutput) {
				b.fail(corrupt("tree %d has a leaf with the value %v", tree, n.value))
			}
		} else {
			for _, child := range []float64{n.left, n.right} {
				if !isIndex(child, len(nodes)) || seen[int(child)] {
					b.fail(corrupt("tree %d has a child that is out of range or has two parents", tree))
					return
				}
				order, seen[int(child)] = append(order, &nodes[int(child)]), true
			}
		}
		if !isIndex(n.input, len(b.Inputs)) {
			b.fail(corrupt("tree %d tests feature %v of %d", tree, n.input, len(b.Inputs)))
		}
		if n.flags&categorical != 0 {
			n.threshold = b.addSet(n.set)
		}
		b.Children, b.Tested = append(b.Children, uint32(children)), append(b.Tested, uint32(n.input))
		b.Thresholds, b.Values = append(b.Thresholds, n.threshold), append(b.Values, n.value)
		b.Flags = append(b.Flags, n.flags)
	}
	if len(b.Children) > maxNodes {
		b.fail(errNodes)
	}
	if b.err == nil {
		setMeans(order, b.Children[root:], b.Values[root:], root)
	}
}

// setMeans gives each inner node of a tree the mean of the leaves below it, weighted by their cover.
func setMeans(order []*node, children []uint32, values []float64, root int) {
	for i, n := range slices.Backward(order) {
		if n.leaf {
			continue
		}
		left := int(children[i]) - root
		n.cover = order[left].cover + order[left+1].cover
		share := order[left].cover / n.cover
		if !(share >= 0 && share <= 1) {
			share = 0.5
		}
		values[i] = float64(share*values[left]) + float64((1-share)*values[left+1])
	}
}

// addSet stores a set of categories and returns its index.
func (b *builder) addSet(set []float64) float64 {
	start := len(b.CategorySets)
	if start+len(set) > maxList {
		b.fail(errEncoded)
		return 0
	}
	b.CategorySets = append(b.CategorySets, uint32(len(set)))
	for _, category := range set {
		if !isIndex(category, math.MaxInt32) {
			b.fail(corrupt("a split has the category %v", category))
		}
		b.CategorySets = append(b.CategorySets, uint32(category))
	}
	slices.Sort(b.CategorySets[start+1:])
	return float64(start)
}

func (b *builder) finish() (*treesv1.Ensemble, error) {
	switch {
	case b.err != nil:
		return nil, b.err
	case len(b.Roots) == 0:
		return nil, fmt.Errorf("the file contains no trees; train the model, then %s", saveInstead)
	case b.SizeVT() > maxEncoded:
		return nil, errEncoded
	}
	return b.Ensemble, nil
}
