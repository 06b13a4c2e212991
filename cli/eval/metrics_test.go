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
	r := retrieve("", []int{1, 5, 10, 0}, groupsOf(4, 1))
	near(t, "Recall@1", r.RecallAt1, 0.25)
	near(t, "Recall@5", r.RecallAt5, 0.5)
	near(t, "Recall@10", r.RecallAt10, 0.75)
	near(t, "MRR", r.MRR, 1.3/4)

	// Two users: one always hits, the other never.
	r = retrieve("", append(slices.Repeat([]int{7}, 50), make([]int, 50)...), groupsOf(2, 50))
	if r.RecallAt10Interval != (Interval{0, 1}) || r.RecallAt5Interval != (Interval{}) {
		t.Error(r.RecallAt10Interval, r.RecallAt5Interval)
	}
}

func TestFavorites(t *testing.T) {
	f := favorites{counts: map[string]int{}}
	for product := range strings.FieldsSeq("a b b b c d e f g h i j k l a") {
		f.add(product)
	}
	if got := strings.Join(f.top, " "); got != "b a l k j i h g f e" {
		t.Error(got)
	}
}

func TestPopularity(t *testing.T) {
	p := popularity{index: map[string]int{}}
	for product := range strings.FieldsSeq("a b c c d b c d d d") {
		p.add(product)
	}
	excluded := func(product string) bool { return product == "c" }
	if !slices.Equal(p.order, strings.Fields("d c b a")) || position("b", p.order, excluded) != 2 {
		t.Errorf("%+v", p)
	}
}
