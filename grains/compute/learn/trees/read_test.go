package trees

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// cases is what testdata/train.py records about a model.
type cases struct {
	Error   string
	Names   []string
	Rows    [][]any
	Scores  []float64
	Effects [][]float64
}

func readFile(t testing.TB, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func modelFiles(t testing.TB, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	files = slices.DeleteFunc(files, func(file string) bool { return filepath.Ext(file) == ".cases" })
	if err != nil || len(files) == 0 {
		t.Fatalf("no models match %s: %v", pattern, err)
	}
	return files
}

func compress(t testing.TB, data []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed)
	if _, err := w.Write(data); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

// stored returns a model as a node loads it from the journal.
func stored(t testing.TB, m *treesv1.Ensemble) *treesv1.Ensemble {
	t.Helper()
	data, err := proto.Marshal(m)
	if err != nil || len(data) > maxEncoded {
		t.Fatalf("the model encodes to %d bytes: %v", len(data), err)
	}
	m = &treesv1.Ensemble{}
	if err := proto.Unmarshal(data, m); err != nil {
		t.Fatal(err)
	}
	return m
}

func inputsOf(m *treesv1.Ensemble, row []any) []float64 {
	inputs := slices.Repeat([]float64{math.NaN()}, len(row))
	for i, value := range row {
		switch value := value.(type) {
		case float64:
			inputs[i] = value
		case string:
			if index := slices.Index(m.Inputs[i].Categories, value); index >= 0 {
				inputs[i] = float64(index)
			}
		}
	}
	return inputs
}

// compareWithLibraries checks every model that testdata/train.py wrote to a directory.
func compareWithLibraries(t *testing.T, dir string) {
	for _, file := range modelFiles(t, filepath.Join(dir, "*")) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			var want cases
			if err := json.Unmarshal(readFile(t, strings.TrimSuffix(file, filepath.Ext(file))+".cases"), &want); err != nil {
				t.Fatal(err)
			}
			m, err := Read(readFile(t, file))
			if want.Error != "" {
				wantError(t, err, want.Error)
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			compareScores(t, stored(t, m), want)
		})
	}
}

func compareScores(t *testing.T, m *treesv1.Ensemble, want cases) {
	var names []string
	for _, input := range m.Inputs {
		names = append(names, input.Name)
	}
	if !slices.Equal(names, want.Names) || len(want.Rows) == 0 {
		t.Fatalf("inputs %q and %d rows, want inputs %q", names, len(want.Rows), want.Names)
	}
	worst := 0.0
	for i, row := range want.Rows {
		effects := make([]float64, len(row))
		got := Score(m, inputsOf(m, row), effects)
		// XGBoost adds in float32, so the tolerance is relative for scores above 1.
		if worst = max(worst, math.Abs(got-want.Scores[i])/max(1, math.Abs(got))); !(worst <= 1e-5) {
			t.Fatalf("row %v scores %v, want %v", row, got, want.Scores[i])
		}
		near := func(a, b float64) bool { return math.Abs(a-b) <= 1e-4 }
		if want.Effects != nil && !slices.EqualFunc(effects, want.Effects[i], near) {
			t.Fatalf("row %v has the effects %v, want %v", row, effects, want.Effects[i])
		}
	}
	t.Logf("%d nodes in %d bytes; largest error %.1e", len(m.Values), m.SizeVT(), worst)
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Fatalf("error %v, want one with %q", err, want)
	}
}

// To regenerate the models: build/model-tools/bin/python testdata/train.py testdata/models --small
func TestRecordedPredictions(t *testing.T) { compareWithLibraries(t, "testdata/models") }

func TestEquivalentFiles(t *testing.T) {
	for _, file := range modelFiles(t, "testdata/models/*-frame.*") {
		data := readFile(t, file)
		want, err := Read(data)
		if err != nil {
			t.Fatal(err)
		}
		forms := map[string][]byte{"gzip": compress(t, data), "gzip twice": compress(t, compress(t, data))}
		if filepath.Ext(file) != ".ubj" {
			forms["Windows"] = []byte("\ufeff" + strings.ReplaceAll(string(data), "\n", "\r\n") + "\r\n")
		}
		for name, form := range forms {
			if got, err := Read(form); err != nil || !proto.Equal(got, want) {
				t.Errorf("%s, %s: another model, or error %v", file, name, err)
			}
		}
	}
}

func TestTruncatedFiles(t *testing.T) {
	for _, file := range modelFiles(t, "testdata/models/*-frame.*") {
		data := bytes.TrimSpace(readFile(t, file))
		for _, data := range [][]byte{data, compress(t, data)} {
			for n := len(data) - 1; n >= 0; n -= 97 {
				// LightGBM's other language bindings end the file here.
				complete := bytes.HasSuffix(bytes.TrimSpace(data[:n]), []byte("end of parameters"))
				if _, err := Read(data[:n]); err == nil && !complete {
					t.Fatalf("%s is accepted with %d of %d bytes", file, n, len(data))
				}
			}
		}
	}
}

const xgboostStump = `{"learner":{"attributes":{},"feature_names":["a"],"objective":{"name":"binary:logistic"},
"learner_model_param":{"base_score":"5E-1","num_class":"0","num_feature":"1","num_target":"1"},
"gradient_booster":{"name":"gbtree","model":{"cats":{"enc":[]},"trees":[{"left_children":[1,-1,-1],
"right_children":[2,-1,-1],"split_indices":[0,0,0],"default_left":[false,0,0],"split_conditions":[NaN,-1,3],
"sum_hessian":[4,3,1],"categories":[5,2],"categories_nodes":[0],"categories_segments":[0],"categories_sizes":[2]}]}}}}`

const lightgbmStump = `tree
num_class=1
max_feature_idx=0
objective=regression
feature_names=a
feature_infos=-1:0:1

Tree=0
num_leaves=2
split_feature=0
threshold=0
decision_type=1
left_child=-1
right_child=-2
leaf_value=3 -1
leaf_count=1 3
cat_boundaries=0 1
cat_threshold=1
is_linear=0

end of trees
end of parameters
pandas_categorical:null
`

// edit replaces each old text, which must occur, by the new text that follows it.
func edit(t *testing.T, model string, pairs ...string) string {
	t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		if !strings.Contains(model, pair[0]) {
			t.Fatalf("the model does not contain %q", pair[0])
		}
		model = strings.Replace(model, pair[0], pair[1], 1)
	}
	return model
}

// In both stumps, a quarter of the training data reaches the output 3 and the rest -1, so the mean is 0.
func TestSplits(t *testing.T) {
	x := edit(t, xgboostStump, "binary:logistic", "reg:squarederror", "5E-1", "0")
	l := func(pairs ...string) string { return edit(t, lightgbmStump, pairs...) }
	nan, inf := math.NaN(), math.Inf(1)
	for name, c := range map[string]struct {
		model     string
		high, low []float64
	}{
		"XGBoost set":   {x, []float64{2, 2.9, 5, nan}, []float64{0, 3, -2, 1<<32 + 2, inf}},
		"XGBoost zero":  {edit(t, x, "[5,2]", "[0,2]"), []float64{0, 0.5}, []float64{-0.5}},
		"LightGBM set":  {l(), []float64{0, 0.5, -0.5}, []float64{1, -1, 32, nan, inf, -inf}},
		"numbers":       {l("null", "[[7,0]]"), []float64{7}, []float64{0, 7.5, 1, nan}},
		"booleans":      {l("null", "[[true,false]]"), []float64{1}, []float64{0}},
		"NaN as zero":   {l("type=1", "type=0"), []float64{nan, 0, 1e-36, -1}, []float64{1e-34}},
		"zero missing":  {l("type=1", "type=4"), []float64{-1}, []float64{nan, 0, -1e-36, 1}},
		"only missing":  {l("type=1", "type=8", "threshold=0", "threshold=inf"), []float64{0, inf}, []float64{nan}},
		"on threshold":  {l("type=1", "type=8", "threshold=0", "threshold=0.1"), []float64{0.1}, []float64{0.1 + 2e-17}},
		"negative tiny": {l("type=1", "type=2", "threshold=0", "threshold=-1e-35"), []float64{-1}, []float64{-1e-35, nan}},
	} {
		m, err := Read([]byte(c.model))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for want, values := range map[float64][]float64{3: c.high, -1: c.low} {
			for _, value := range values {
				effects := []float64{0}
				if got := Score(m, []float64{value}, effects); got != want || effects[0] != want {
					t.Errorf("%s: %v scores %v with the effect %v, want %v", name, value, got, effects[0], want)
				}
			}
		}
	}
}

// The second feature may have been an ordered category column, and the first one plain integers.
func TestAmbiguousNumberCategories(t *testing.T) {
	for _, c := range []struct {
		other, categories string
		refused           bool
	}{
		{"[0:1]", "[7,0]", true}, {"none", "[7,0]", true}, {"[0:2]", "[7,0]", false}, {"[-1:1]", "[7,0]", false},
		{"[0:0.5]", "[7,0]", false}, {"[0:1]", "[0,1]", false}, {"[0:1]", `["x","y"]`, false},
	} {
		_, err := Read([]byte(edit(t, lightgbmStump, "idx=0", "idx=1", "names=a", "names=a b", "-1:0:1", "-1:0:1 "+c.other,
			"null", "["+c.categories+"]")))
		if c.refused != (err != nil) || c.refused && !errors.Is(err, errNumberColumns) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestRefusals(t *testing.T) {
	x := func(pairs ...string) string { return edit(t, xgboostStump, pairs...) }
	l := func(pairs ...string) string { return edit(t, lightgbmStump, pairs...) }
	encoder := func(column string) string { return x(`"enc":[]`, `"enc":[`+column+`]`) }
	for i, c := range []struct{ file, want string }{
		{"", "is empty"},
		{"id,amount\n", "not in a known model format"},
		{"\x80\x04\x95", "pickle"},
		{"binf\x00", "old binary format"},
		{`[{"nodeid":0}]`, "dump of trees"},
		{`{"tree_info":[]}`, "dump_model"},
		{`{"a":1}`, "not an XGBoost model"},
		{`{"a":` + strings.Repeat("[", 1<<16), "invalid or truncated JSON"},
		{"{i\x01a" + strings.Repeat("[", 1<<16), "nested too deeply"},
		{"{i\x01a[$Z#l\x01\x00\x00\x00}", "does not hold numbers"},
		{"{i\x01a[$d#l\x01\x00\x00\x00}", "truncated"},
		{"{i\xffa", "length out of range"},
		{"{i\x01aZ}Z", "data follows"},
		{x("gbtree", "gblinear"), "gblinear"},
		{x(`class":"0`, `class":"3`), "multiclass"},
		{x(`target":"1`, `target":"2`), "multi-target"},
		{x("binary:logistic", `rank:\u001b`), `"rank:\x1b" is not supported`},
		{x("5E-1", "2"), "base_score"},
		{x(`feature":"1`, `feature":"1e9`), "more than 10000 inputs"},
		{x(`["a"]`, `["a","b"]`), "2 feature names"},
		{x(`["a"]`, "[\"\xff\"]"), "UTF-8"},
		{x("[1,-1,-1]", "[0,-1,-1]"), "two parents"},
		{x("[2,-1,-1]", "[3,-1,-1]"), "out of range"},
		{x("[2,-1,-1]", "[2,-1]"), "right_children has 2 elements"},
		{x("[0,0,0]", "[1,0,0]"), "tests feature 1 of 1"},
		{x("-1,3]", "-1,Infinity]"), "leaf with the value +Inf"},
		{x("[5,2]", "[5]"), "set of categories"},
		{x("[5,2]", "[5,-2]"), "the category -2"},
		{x(`"trees":`, `"trees":[],"other":`), "no trees"},
		{x(`{}`, `{"scikit_learn":"{\"missing\": -999}"}`), "treats -999 as missing"},
		{x(`{}`, `{"scikit_learn":"{}","best_iteration":"-1"}`), "best_iteration"},
		{encoder(`{"offsets":[0,2],"values":[65]}`), "offset"},
		{encoder(`{"offsets":[0,1],"values":[-1]}`), "UTF-8"},
		{edit(t, encoder(`{"offsets":[0,2],"values":[-61,-87]}`), "{", `{"version":[3,1,3],`), "non-ASCII"},
		{encoder(`{"values":[1,1]}`), "category twice"},
		{encoder(`{"values":[9007199254740993]}`), "2^53"},
		{encoder(`{},{}`), "more lists of categories"},
		{l("class=1", "class=3"), "multiclass"},
		{l("regression", "unknown"), `"unknown" is not supported`},
		{l("regression", "regression other"), `"regression other" is not supported`},
		{l("linear=0", "linear=1"), "linear trees"},
		{l("left_child=-1", "left_child=0"), "two parents"},
		{l("leaves=2", "leaves=2000000000"), "num_leaves"},
		{l("3 -1", "3 x"), `"x", which is not a number`},
		{l("threshold=0", "threshold=1"), "invalid decision_type or threshold"},
		{l("boundaries=0 1", "boundaries=0 2"), "cat_boundaries"},
		{l("null", `[["a"]]`), "which features"},
		{l("null", `[["a","b"],["c"]]`), "which features"},
		{l("null", `[["a",1]]`), "mixed"},
		{l("null", `[["a","a"]]`), "category twice"},
	} {
		t.Run(fmt.Sprint(i, " ", c.want), func(t *testing.T) {
			_, err := Read([]byte(c.file))
			wantError(t, err, c.want)
		})
	}
}

func TestSizeLimits(t *testing.T) {
	_, err := Read(compress(t, make([]byte, maxFile+1)))
	wantError(t, err, "larger than 32 MiB")

	_, err = Read([]byte(edit(t, lightgbmStump, "null", `[["a","`+strings.Repeat("b", maxEncoded)+`"]]`)))
	wantError(t, err, "too large to store")

	words := maxList/32 + 1
	_, err = Read([]byte(edit(t, lightgbmStump, "boundaries=0 1", fmt.Sprint("boundaries=0 ", words),
		"cat_threshold=1", "cat_threshold="+strings.Repeat("4294967295 ", words))))
	wantError(t, err, "too large to store")

	// The largest number of nodes fits in the encoded size, even with the largest number of inputs.
	if _, err := randomModel(maxNodes/127, maxInputs); err != nil {
		t.Fatal(err)
	}
	_, err = randomModel(maxNodes/127+1, 1)
	wantError(t, err, "more than 160000 nodes")
}

func fuzzRead(f *testing.F, pattern string, seeds ...string) {
	for _, file := range modelFiles(f, pattern) {
		f.Add(readFile(f, file), 0.5)
	}
	for _, seed := range seeds {
		f.Add([]byte(seed), 2.0)
	}
	f.Fuzz(func(t *testing.T, data []byte, x float64) {
		m, err := Read(data)
		if err != nil {
			return
		}
		m = stored(t, m)
		for _, x := range []float64{x, 0, 1, -1, math.NaN(), math.Inf(1)} {
			effects := make([]float64, len(m.Inputs))
			score := Score(m, slices.Repeat([]float64{x}, len(m.Inputs)), effects)
			if slices.ContainsFunc(append(effects, score), notFinite) {
				t.Fatalf("inputs of %v score %v with the effects %v", x, score, effects)
			}
		}
	})
}

func FuzzXGBoostJSON(f *testing.F) { fuzzRead(f, "testdata/models/*.json", xgboostStump) }

func FuzzXGBoostUBJSON(f *testing.F) { fuzzRead(f, "testdata/models/*.ubj") }

func FuzzLightGBM(f *testing.F) {
	fuzzRead(f, "testdata/models/*.txt", lightgbmStump, string(compress(f, []byte(lightgbmStump))))
}

func notFinite(x float64) bool { return math.IsNaN(x) || math.IsInf(x, 0) }
