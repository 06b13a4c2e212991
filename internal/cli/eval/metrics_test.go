package eval

import (
	"fmt"
	"math"
	"math/rand/v2"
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

func TestRankMatchesPairwiseDefinitions(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, distinct := range []int{1, 2, 10, 10_000} {
		var samples, frauds []sample
		for i := range 200 {
			samples = append(samples, sample{score: float64(r.IntN(distinct)), fraud: i < 40})
		}
		frauds = samples[:40]
		var precision, auc float64
		for _, f := range frauds {
			flagged, caught := 0, 0
			for _, s := range samples {
				flagged += indicator(s.score >= f.score)
				caught += indicator(s.score >= f.score && s.fraud)
				if !s.fraud {
					auc += ratio(indicator(f.score > s.score)+indicator(f.score >= s.score), 2*40*160)
				}
			}
			precision += ratio(caught, flagged*40)
		}
		got := rank("", samples)
		near(t, "average precision", got.AveragePrecision, precision)
		near(t, "AUC", got.AUC, auc)
	}
}

func TestCardPrecision(t *testing.T) {
	// Day 1 catches a, by its genuine charge. Day 2 leaves a out, which makes room for c.
	near(t, "card precision", cardPrecision([]sample{
		{9, false, "a", 1}, {1, true, "a", 1}, {5, false, "b", 1}, {4, true, "c", 1},
		{9, true, "a", 2}, {5, false, "b", 2}, {4, true, "c", 2}, {3, true, "d", 2},
	}, 2), 0.5)

	var tied []sample
	for i := range 1000 {
		tied = append(tied, sample{fraud: i < 100, account: fmt.Sprintf("%04d", i)})
	}
	if got := cardPrecision(tied, 100); got < 0.03 || got > 0.2 {
		t.Errorf("card precision of equal scores = %v, want about 0.1", got)
	}
}

func TestDetectAndRetrieve(t *testing.T) {
	d := detect("", []sample{{score: 1, fraud: true}, {score: 1}, {fraud: true}, {fraud: true}, {}})
	near(t, "precision", d.Precision, 1./2)
	near(t, "recall", d.Recall, 1./3)
	near(t, "precision without alerts", detect("", []sample{{fraud: true}}).Precision, 0)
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
