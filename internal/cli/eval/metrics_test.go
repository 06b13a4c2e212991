package eval

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func near(t *testing.T, name string, got, want float64) {
	t.Helper()
	if !(math.Abs(got-want) < 1e-9) {
		t.Errorf("%s = %v, want %v", name, got, want)
	}
}

func TestRetrieve(t *testing.T) {
	r := retrieve("", []int{1, 5, 10, 0})
	near(t, "Recall@1", r.RecallAt1, 0.25)
	near(t, "Recall@5", r.RecallAt5, 0.5)
	near(t, "Recall@10", r.RecallAt10, 0.75)
	near(t, "MRR", r.MRR, 1.3/4)
}

func TestPopularity(t *testing.T) {
	p := popularity{index: map[string]int{}}
	for product := range strings.FieldsSeq("a b c c d b c d d d") {
		p.add(product)
	}
	if !slices.Equal(p.order, strings.Fields("d c b a")) || position("b", p.order, map[string]bool{"c": true}) != 2 {
		t.Errorf("%+v", p)
	}
}
