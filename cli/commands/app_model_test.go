package commands

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testapp"
	"github.com/granary-dev/granary/test/testkit/testnode"
)

// largestModel returns a LightGBM file at the limit of nodes, which predicts about 79 and compresses badly.
func largestModel(seed uint64) []byte {
	const trees, leaves = 79, 1000
	random := rand.New(rand.NewPCG(seed, 0))
	out := []byte("tree\nnum_class=1\nmax_feature_idx=0\nobjective=regression\nfeature_names=k\nfeature_infos=[0:1]\n")
	line := func(name string, n int, value func(i int) any) {
		out = append(out, name+"="...)
		for i := range n {
			out = append(fmt.Append(out, value(i)), ' ')
		}
		out[len(out)-1] = '\n'
	}
	child := func(side int) func(int) any {
		return func(i int) any {
			if n := 2*i + side; n >= leaves-1 {
				return leaves - 2 - n
			}
			return 2*i + side
		}
	}
	noise := func(int) any { return random.Float64() }
	for tree := range trees {
		out = fmt.Appendf(out, "\nTree=%d\nnum_leaves=%d\n", tree, leaves)
		line("split_feature", leaves-1, func(int) any { return 0 })
		line("decision_type", leaves-1, func(int) any { return 2 })
		line("threshold", leaves-1, noise)
		line("split_gain", leaves-1, noise)
		line("left_child", leaves-1, child(1))
		line("right_child", leaves-1, child(2))
		line("leaf_value", leaves, func(int) any { return 1 + random.Float64()/1000 })
		line("leaf_weight", leaves, noise)
		line("leaf_count", leaves, func(int) any { return 1 })
	}
	return append(out, "\nend of trees\nend of parameters\npandas_categorical:null\n"...)
}

func TestLargeModelsAreAppliedInTurn(t *testing.T) {
	t.Parallel()
	server := testnode.Serve(t, node.ProcessOptions{Options: node.Options{Catalog: testapp.Catalog(), Shards: 2}})
	s := &session{t: t, dir: t.TempDir(), target: server.Addr()}
	for seed, name := range []string{"a.txt", "b.txt"} {
		if err := os.WriteFile(filepath.Join(s.dir, name), largestModel(uint64(seed)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	withModels := func(models string) string {
		return strings.TrimSuffix(tinyApp, "}") + ", decide: {e: {}}, models: {" +
			strings.ReplaceAll(models, "DIR", s.dir) + "}}"
	}
	const apply, a, b = "app apply - --timeout 5m", "a: {file: DIR/a.txt}", ", b: {file: DIR/b.txt}"
	s.expect(apply, withModels(a+b), "add the models in separate applies")
	s.expect(apply, withModels(a), "applied version 1")
	s.expect(apply, withModels(a+b), "applied version 2")
	s.expect("app preview a e - --timeout 5m", `{"k":0}`, ", b 79.0")
}
