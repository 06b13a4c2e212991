package trees

import (
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/granary-dev/granary/grains/portable"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

var xgboostObjectives = map[string]treesv1.Transform{
	"binary:hinge":         treesv1.Transform_TRANSFORM_STEP,
	"binary:logistic":      treesv1.Transform_TRANSFORM_SIGMOID,
	"binary:logitraw":      treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"count:poisson":        treesv1.Transform_TRANSFORM_EXP,
	"rank:map":             treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"rank:ndcg":            treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"rank:pairwise":        treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"reg:absoluteerror":    treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"reg:gamma":            treesv1.Transform_TRANSFORM_EXP,
	"reg:logistic":         treesv1.Transform_TRANSFORM_SIGMOID,
	"reg:pseudohubererror": treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"reg:quantileerror":    treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"reg:squarederror":     treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"reg:squaredlogerror":  treesv1.Transform_TRANSFORM_UNSPECIFIED,
	"reg:tweedie":          treesv1.Transform_TRANSFORM_EXP,
}

// xgboost reads XGBoost's JSON. With gjson, the parts of a file that are not read need no memory.
type xgboost struct{ builder }

func readXGBoost(text string) (*treesv1.Ensemble, error) {
	// XGBoost writes bare NaN and Infinity.
	if !json.Valid([]byte(strings.NewReplacer("NaN", "0", "Infinity", "0").Replace(text))) {
		return nil, corrupt("invalid or truncated JSON")
	}
	learner := gjson.Get(text, "learner")
	booster, params := learner.Get("gradient_booster"), learner.Get("learner_model_param")
	model := booster.Get("model")
	if !model.Exists() {
		model = booster.Get("gbtree.model") // DART
	}
	objective := learner.Get("objective.name").Str
	transform, supported := xgboostObjectives[objective]
	switch {
	case gjson.Get(text, "tree_info").Exists():
		return nil, errors.New("the file is the output of LightGBM's dump_model; " + saveInstead)
	case !model.Exists():
		return nil, errors.New("the JSON file is not an XGBoost model; " + saveInstead)
	case booster.Get("name").Str == "gblinear":
		return nil, errors.New("the gblinear booster is not supported; train with gbtree")
	case params.Get("num_class").Int() > 1 || params.Get("num_target").Int() > 1:
		return nil, errOutputs
	case !supported:
		return nil, unsupportedObjective(objective)
	}

	x := xgboost{builder{Ensemble: &treesv1.Ensemble{Transform: transform, SinglePrecision: true}}}
	x.setInputs(params.Get("num_feature").Float(), x.texts(learner.Get("feature_names")))
	x.readBias(params.Get("base_score").String())
	x.readCategories(model.Get("cats.enc"), gjson.Get(text, "version"))
	used := x.usedTrees(learner.Get("attributes"), model)
	weights := append(x.list(booster, "weight_drop", 32), x.list(model, "weight_drop", 32)...)
	model.Get("trees").ForEach(func(_, tree gjson.Result) bool {
		weight := 1.0
		if i := len(x.Roots); i < len(weights) {
			weight = weights[i]
		} else if len(weights) > 0 {
			x.fail(corrupt("tree %d has no weight", i))
		}
		x.readTree(tree, weight)
		return x.err == nil && len(x.Roots) != used
	})
	return x.finish()
}

// list returns the numbers in an object's member, which may be absent. It avoids gjson's iteration, which drops NaN.
func (x *xgboost) list(object gjson.Result, name string, bits int) (list []float64) {
	separator := func(r rune) bool { return r == ',' || r <= ' ' }
	for word := range strings.FieldsFuncSeq(strings.Trim(object.Get(name).Raw, "[]"), separator) {
		switch word { // default_left before XGBoost 1.6
		case "false":
			word = "0"
		case "true":
			word = "1"
		}
		if list = x.push(list, name, word, bits); x.err != nil {
			break
		}
	}
	return list
}

func (x *xgboost) texts(array gjson.Result) (texts []string) {
	array.ForEach(func(_, element gjson.Result) bool {
		texts = append(texts, strings.Clone(element.Str))
		return len(texts) <= maxInputs
	})
	return texts
}

// readBias converts the base score, which is on the scale of the predictions, with XGBoost's float32 arithmetic.
func (x *xgboost) readBias(text string) {
	base, err := strconv.ParseFloat(strings.Trim(text, "[]"), 32)
	switch x.Transform {
	case treesv1.Transform_TRANSFORM_SIGMOID:
		base = -portable.Log(float64(float32(1/base) - 1))
	case treesv1.Transform_TRANSFORM_EXP:
		base = portable.Log(base)
	}
	if x.Bias = base; err != nil || !(math.Abs(base) <= maxOutput) {
		x.fail(fmt.Errorf("the base_score %.40q is invalid for the objective; check that the training labels vary", text))
	}
}

// usedTrees returns how many trees predict uses, or -1 for all. After early stopping, the scikit-learn classes stop at
// the best iteration, and a Booster does not.
func (x *xgboost) usedTrees(attributes, model gjson.Result) int {
	wrapper, best := attributes.Get("scikit_learn"), attributes.Get("best_iteration")
	if missing := gjson.Get(wrapper.Str, "missing"); missing.Type == gjson.Number && !math.IsNaN(missing.Num) {
		x.fail(fmt.Errorf("the model treats %v as missing; train it with NaN for missing values", missing.Num))
	}
	if !wrapper.Exists() || !best.Exists() {
		return -1
	}
	used := float64((best.Float() + 1) * max(1, model.Get("gbtree_model_param.num_parallel_tree").Float()))
	if !isIndex(used-1, math.MaxInt32-1) {
		x.fail(corrupt("best_iteration is %.40q", best.String()))
	}
	return int(used)
}

// readCategories reads the encoder of XGBoost 3.1 and later, which has one element for each feature.
func (x *xgboost) readCategories(encoder, version gjson.Result) {
	// Early versions count the offsets in characters and cut the bytes short, which garbles all texts that follow.
	asciiOnly := version.Get("0").Int() == 3 && version.Get("1").Int() < 4
	input, total := 0, 0
	encoder.ForEach(func(_, column gjson.Result) bool {
		values, offsets := x.list(column, "values", 64), x.list(column, "offsets", 64)
		if total += len(values) + len(offsets); total > maxList {
			x.fail(errEncoded)
		}
		switch {
		case input >= len(x.Inputs):
			x.fail(corrupt("more lists of categories than features"))
		case asciiOnly && len(offsets) > 0 && slices.ContainsFunc(values, func(b float64) bool { return b < 0 || b > 127 }):
			x.fail(fmt.Errorf("feature %d has non-ASCII categories, which this version of XGBoost may save incorrectly; "+
				"train with XGBoost 3.4 or later", input))
		case column.Get("offsets").Exists():
			x.setTexts(input, x.splitTexts(values, offsets))
		default:
			// The unsigned types are stored as signed ones.
			wrap := map[int64]float64{12: 1 << 16, 14: 1 << 32, 16: 1 << 64}[column.Get("type").Int()]
			for i, value := range values {
				if value < 0 {
					values[i] += wrap
				}
			}
			x.setNumbers(input, values)
		}
		input++
		return x.err == nil
	})
}

// splitTexts cuts a list of signed bytes at the offsets.
func (x *xgboost) splitTexts(values, offsets []float64) (texts []string) {
	all := make([]byte, len(values))
	for i, value := range values {
		all[i] = byte(int64(value))
	}
	for i := 1; i < len(offsets); i++ {
		if !isIndex(offsets[i], len(all)+1) || !isIndex(offsets[i-1], int(offsets[i])+1) {
			x.fail(corrupt("the offset of a category is out of range"))
			return nil
		}
		texts = append(texts, string(all[int(offsets[i-1]):int(offsets[i])]))
	}
	return texts
}

func (x *xgboost) readTree(tree gjson.Result, weight float64) {
	left := x.list(tree, "left_children", 64)
	column := func(name string, bits int) []float64 { return x.sized(x.list(tree, name, bits), name, len(left)) }
	right, inputs, defaultLeft := column("right_children", 64), column("split_indices", 64), column("default_left", 64)
	conditions, covers := column("split_conditions", 32), column("sum_hessian", 32)
	if len(left) == 0 {
		x.fail(corrupt("tree %d has no nodes", len(x.Roots)))
	} else if len(left) > maxNodes {
		x.fail(errNodes)
	}
	if x.err != nil {
		return
	}
	nodes := make([]node, len(left))
	for i := range nodes {
		nodes[i] = node{leaf: left[i] == -1, value: conditions[i], cover: covers[i],
			left: left[i], right: right[i], input: inputs[i], threshold: conditions[i]}
		if defaultLeft[i] == 0 {
			nodes[i].flags = missingRight
		}
	}
	x.readSets(tree, nodes)
	x.addTree(nodes, weight)
}

// readSets marks the categorical nodes of a tree.
func (x *xgboost) readSets(tree gjson.Result, nodes []node) {
	categories, owners := x.list(tree, "categories", 64), x.list(tree, "categories_nodes", 64)
	starts := x.sized(x.list(tree, "categories_segments", 64), "categories_segments", len(owners))
	sizes := x.sized(x.list(tree, "categories_sizes", 64), "categories_sizes", len(owners))
	for i := 0; i < len(owners) && x.err == nil; i++ {
		if !isIndex(owners[i], len(nodes)) || !isIndex(starts[i], len(categories)+1) ||
			!isIndex(sizes[i], len(categories)+1-int(starts[i])) {
			x.fail(corrupt("tree %d has a set of categories that is out of range", len(x.Roots)))
			return
		}
		n := &nodes[int(owners[i])]
		n.flags, n.set = n.flags|categorical, categories[int(starts[i]):][:int(sizes[i])]
	}
}
