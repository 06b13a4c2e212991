package trees

import (
	"encoding/json"
	"errors"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

var lightgbmObjectives = map[string]treesv1.Transform{
	"binary":               treesv1.Transform_TRANSFORM_SIGMOID,
	"cross_entropy":        treesv1.Transform_TRANSFORM_SIGMOID,
	"cross_entropy_lambda": treesv1.Transform_TRANSFORM_SOFTPLUS,
	"custom":               treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"fair":                 treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"gamma":                treesv1.Transform_TRANSFORM_EXP,
	"huber":                treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"lambdarank":           treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"mape":                 treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"poisson":              treesv1.Transform_TRANSFORM_EXP,
	"quantile":             treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"rank_xendcg":          treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"regression":           treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"regression_l1":        treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"tweedie":              treesv1.Transform_TRANSFORM_EXP,
}

// The bits of a node's decision_type.
const (
	decisionCategorical = 1
	decisionDefaultLeft = 2
	decisionZeroMissing = 4
	decisionNaNMissing  = 8
)

var errPandasColumns = errors.New("the file does not show which features its pandas categories belong to; " +
	"train with unordered category columns and leave categorical_feature at its default")

var errNumberColumns = errors.New("the file does not show which features its numeric pandas categories belong to; " +
	"convert those columns to text categories, or to plain integers that categorical_feature names")

// lightgbm reads LightGBM's text format.
type lightgbm struct{ builder }

// section is a part of the file with a title line, followed by lines of the form key=value.
type section string

func (s section) get(key string) string {
	_, rest, _ := strings.Cut(string(s), "\n"+key+"=")
	value, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSuffix(value, "\r")
}

// words splits a value at its spaces, up to a limit that shows that there are too many.
func (s section) words(key string) (words []string) {
	for word := range strings.SplitSeq(s.get(key), " ") {
		if word != "" && len(words) <= maxInputs {
			words = append(words, strings.Clone(word))
		}
	}
	return words
}

func readLightGBM(text string) (*treesv1.Ensemble, error) {
	text, rest, _ := strings.Cut(text, "\nend of trees")
	parameters, trailer, complete := strings.Cut(rest, "\nend of parameters")
	if !complete {
		return nil, corrupt("truncated before the line \"end of parameters\"")
	}
	const treeStart = "\nTree="
	count := strings.Count(text, treeStart)
	first, trees, _ := strings.Cut(text, treeStart)
	header := section(first)
	if header.get("num_class") != "1" {
		return nil, errOutputs
	}

	l := lightgbm{builder{Ensemble: &treesv1.Ensemble{}}}
	scale := l.readObjective(header.words("objective"))
	if strings.Contains(first, "\naverage_output") {
		scale /= float64(count)
	}
	l.setInputs(l.number(header, "max_feature_idx")+1, header.words("feature_names"))
	l.readCategories(strings.TrimSpace(trailer), header.words("feature_infos"), parameters)
	for tree := range strings.SplitSeq(trees, treeStart) {
		if l.err != nil || count == 0 {
			break
		}
		l.readTree(section(tree), scale)
	}
	return l.finish()
}

// list returns the numbers of a line. The line may be absent.
func (l *lightgbm) list(s section, key string) (list []float64) {
	for word := range strings.FieldsSeq(s.get(key)) {
		if list = l.push(list, key, word, 64); l.err != nil {
			break
		}
	}
	return list
}

func (l *lightgbm) number(s section, key string) float64 { return l.push(nil, key, s.get(key), 64)[0] }

// readObjective sets the transform, and returns the factor that the objective applies to the sum.
func (l *lightgbm) readObjective(words []string) (scale float64) {
	if len(words) == 0 {
		return 1
	}
	transform, supported := lightgbmObjectives[words[0]]
	if !supported {
		l.fail(unsupportedObjective(words[0]))
	}
	l.Transform, scale = transform, 1
	for _, option := range words[1:] {
		if value, ok := strings.CutPrefix(option, "sigmoid:"); ok {
			scale = l.push(nil, "sigmoid", value, 64)[0]
		} else if option == "sqrt" && transform == treesv1.Transform_TRANSFORM_UNSPECIFIED {
			l.Transform = treesv1.Transform_TRANSFORM_SQUARE
		} else {
			l.fail(unsupportedObjective(strings.Join(words, " ")))
		}
	}
	return scale
}

// readCategories reads the last line that the Python package writes. It lists the values of each category column of
// the training data, in order but without naming the columns.
func (l *lightgbm) readCategories(trailer string, infos []string, parameters string) {
	lists, ok := strings.CutPrefix(trailer, "pandas_categorical:")
	switch {
	case l.err != nil || trailer == "" || lists == "null" || lists == "[]":
		return
	case !ok || !json.Valid([]byte(lists)):
		l.fail(corrupt("invalid or truncated pandas_categorical"))
		return
	case len(infos) != len(l.Inputs):
		l.fail(corrupt("%d feature_infos for %d features", len(infos), len(l.Inputs)))
		return
	}
	inputs, read, total := categoricalInputs(infos, parameters), 0, 0
	gjson.Parse(lists).ForEach(func(_, list gjson.Result) bool {
		if read == len(inputs) {
			l.fail(errPandasColumns)
			return false
		}
		size := l.readColumn(inputs[read], list)
		if total += size; total > maxList {
			l.fail(errEncoded)
		}
		// A code beyond the list shows that the list belongs to another column.
		for word := range strings.SplitSeq(infos[inputs[read]], ":") {
			if code, err := strconv.Atoi(word); err == nil && code >= size {
				l.fail(errPandasColumns)
			}
		}
		read++
		return l.err == nil
	})
	if read < len(inputs) {
		l.fail(errPandasColumns)
	} else if l.err == nil && l.ambiguous(inputs, infos) {
		l.fail(errNumberColumns)
	}
}

// ambiguous reports whether a list of numbers also fits a feature that is not categorical. That is so if the feature
// was an ordered category column, and categorical_feature named a plain one. Misplaced texts need no such test, because
// the types of the app's inputs do not fit them.
func (l *lightgbm) ambiguous(inputs []int, infos []string) bool {
	recoded, movable := false, false
	bounds := slices.Concat([]int{-1}, inputs, []int{len(infos)})
	for n, input := range inputs {
		in := l.Inputs[input]
		for i, number := range in.Numbers {
			recoded = recoded || number != float64(in.Codes[i])
		}
		fits := func(info string) bool { return len(in.Numbers) > 0 && mayBeCodes(info, len(in.Numbers)) }
		movable = movable || slices.ContainsFunc(infos[bounds[n]+1:input], fits) ||
			slices.ContainsFunc(infos[input+1:bounds[n+2]], fits)
	}
	return recoded && movable
}

// mayBeCodes reports whether the info of a numeric feature allows it to be the codes of n categories.
func mayBeCodes(info string, n int) bool {
	isCode := func(word string) bool {
		code, err := strconv.Atoi(word)
		return err == nil && code >= 0 && code < n
	}
	least, most, _ := strings.Cut(strings.Trim(info, "[]"), ":")
	return info == "none" || isCode(least) && isCode(most)
}

// categoricalInputs returns the indexes of the categorical features. A feature's info is a range in brackets, a list
// of codes, or "none" if training ignored the feature. In that case only the parameters show its type.
func categoricalInputs(infos []string, parameters string) (inputs []int) {
	_, declared, _ := strings.Cut(parameters, "\n[categorical_feature: ")
	declared, _, _ = strings.Cut(declared, "]")
	isDeclared := make([]bool, len(infos))
	for word := range strings.SplitSeq(declared, ",") {
		if i, err := strconv.Atoi(word); err == nil && i >= 0 && i < len(infos) {
			isDeclared[i] = true
		}
	}
	for i, info := range infos {
		if info[0] != '[' && (info != "none" || isDeclared[i]) {
			inputs = append(inputs, i)
		}
	}
	return inputs
}

// readColumn reads the categories of one input and returns their number.
func (l *lightgbm) readColumn(input int, list gjson.Result) int {
	var texts []string
	var numbers []float64
	list.ForEach(func(_, category gjson.Result) bool {
		if category.Type == gjson.String {
			texts = append(texts, strings.Clone(category.Str))
		} else {
			numbers = append(numbers, category.Float())
		}
		if len(texts) > 0 && len(numbers) > 0 || category.Type == gjson.JSON || category.Type == gjson.Null {
			l.fail(errors.New("a category column has values of mixed or unsupported types; train on it as text"))
		}
		return l.err == nil && len(texts)+len(numbers) <= maxList
	})
	l.setTexts(input, texts)
	l.setNumbers(input, numbers)
	return len(texts) + len(numbers)
}

// readTree numbers the inner nodes as the file does, and the leaves after them.
func (l *lightgbm) readTree(tree section, scale float64) {
	if tree.get("is_linear") == "1" {
		l.fail(errors.New("linear trees are not supported; train without linear_tree"))
	}
	values := l.list(tree, "leaf_value")
	if len(values) == 0 || float64(len(values)) != l.number(tree, "num_leaves") {
		l.fail(corrupt("leaf_value of tree %d does not match num_leaves", len(l.Roots)))
	} else if len(values) > maxNodes/2 {
		l.fail(errNodes)
	}
	inner := len(values) - 1
	column := func(key string) []float64 { return l.sized(l.list(tree, key), key, inner) }
	left, right, inputs := column("left_child"), column("right_child"), column("split_feature")
	thresholds, decisions, sets := column("threshold"), column("decision_type"), l.readSets(tree)
	covers := []float64{1}
	if inner > 0 {
		covers = l.sized(l.list(tree, "leaf_count"), "leaf_count", len(values))
	}
	if l.err != nil {
		return
	}
	child := func(i float64) float64 {
		if i < 0 {
			return float64(inner) - i - 1
		}
		return i
	}
	nodes := make([]node, inner, inner+len(values))
	for i := range nodes {
		nodes[i] = node{left: child(left[i]), right: child(right[i]), input: inputs[i]}
		if !isIndex(decisions[i], decisionNaNMissing+decisionZeroMissing) ||
			!nodes[i].setDecision(int(decisions[i]), thresholds[i], sets) {
			l.fail(corrupt("tree %d has an invalid decision_type or threshold", len(l.Roots)))
		}
	}
	for i, value := range values {
		nodes = append(nodes, node{leaf: true, value: value, cover: covers[i]})
	}
	l.addTree(nodes, scale)
}

// setDecision translates a test of LightGBM, which sends values up to the threshold and members of a set left. It
// reports whether the test is valid.
func (n *node) setDecision(decision int, threshold float64, sets [][]float64) bool {
	if decision&decisionCategorical != 0 {
		if !isIndex(threshold, len(sets)) {
			return false
		}
		n.left, n.right, n.flags, n.set = n.right, n.left, categorical|truncating, sets[int(threshold)]
		return true
	}
	// Values within nearZero are tested as zero.
	switch {
	case threshold >= -nearZero && threshold < 0:
		n.threshold = -nearZero
	case threshold >= 0 && threshold < nearZero:
		n.threshold = math.Nextafter(nearZero, 1)
	case math.IsInf(threshold, 1):
		n.threshold = math.NaN() // no value goes right
	default:
		n.threshold = math.Nextafter(threshold, math.Inf(1))
	}
	right := decision&decisionDefaultLeft == 0
	if decision&decisionZeroMissing != 0 {
		n.flags = zeroMissing
	} else if decision&decisionNaNMissing == 0 {
		right = threshold < 0 // NaN counts as zero
	}
	if right {
		n.flags |= missingRight
	}
	return !math.IsNaN(threshold)
}

// readSets expands the bit sets of a tree.
func (l *lightgbm) readSets(tree section) (sets [][]float64) {
	bounds, words, total := l.list(tree, "cat_boundaries"), l.list(tree, "cat_threshold"), 0
	if slices.ContainsFunc(words, func(w float64) bool { return w < 0 || w > math.MaxUint32 || w != math.Trunc(w) }) {
		l.fail(corrupt("tree %d has an invalid cat_threshold", len(l.Roots)))
	}
	for i := 1; i < len(bounds) && l.err == nil; i++ {
		if !isIndex(bounds[i], len(words)+1) || !isIndex(bounds[i-1], int(bounds[i])+1) {
			l.fail(corrupt("tree %d has invalid cat_boundaries", len(l.Roots)))
			return nil
		}
		var set []float64
		for j, word := range words[int(bounds[i-1]):int(bounds[i])] {
			if total += bits.OnesCount32(uint32(word)); total > maxList {
				l.fail(errEncoded)
				return nil
			}
			for w := uint32(word); w != 0; w &= w - 1 {
				set = append(set, float64(32*j+bits.TrailingZeros32(w)))
			}
		}
		sets = append(sets, set)
	}
	return sets
}
