package eval

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func caseOf(probability float64, positive bool, group string, days int) scoredCase {
	return scoredCase{probability: probability, positive: positive, labelled: true, entities: []string{group},
		time: epoch.Add(time.Duration(days) * day), model: 1}
}

func setOf(cases ...scoredCase) *scoredSet {
	words := fraudTerms
	words.cases, words.positives, words.negatives, words.groups = "claims", "abuses", "honest claims", "members"
	return &scoredSet{cases: cases, terms: words, entities: []string{"member"},
		declining: decline, marks: []mark{{0.15, review}, {0.5, decline}},
		baselines: []ranker{{"chance", make([]float64, len(cases))}}}
}

func (s *scoredSet) probabilities() []float64 {
	return column(s.cases, func(c scoredCase) float64 { return c.probability })
}

func TestAreasMatchPairwiseDefinitions(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, distinct := range []int{1, 2, 10, 10_000} {
		s, weights := setOf(), []int{}
		var copies []scoredCase
		for i := range 200 {
			c, weight := caseOf(float64(r.IntN(distinct)), i < 40, "", 0), r.IntN(3)
			s.cases, weights = append(s.cases, c), append(weights, weight)
			copies = append(copies, slices.Repeat([]scoredCase{c}, weight)...)
		}
		frauds := slices.IndexFunc(copies, func(c scoredCase) bool { return !c.positive })
		var precision, auc float64
		for _, f := range copies[:frauds] {
			flagged, caught := 0, 0
			for _, c := range copies {
				flagged += indicator(c.probability >= f.probability)
				caught += indicator(c.probability >= f.probability && c.positive)
				if !c.positive {
					wins := indicator(f.probability > c.probability) + indicator(f.probability >= c.probability)
					auc += ratio(wins, 2*frauds*(len(copies)-frauds))
				}
			}
			precision += ratio(caught, flagged*frauds)
		}
		order := s.sortByScore(s.probabilities())
		gotPrecision, gotAUC := order.areas(weights)
		near(t, "average precision", gotPrecision, precision)
		near(t, "AUC", gotAUC, auc)
		precisionRecall, roc := order.curves(weights)
		near(t, "area under the precision-recall curve", area(precisionRecall), precision)
		near(t, "area under the ROC curve", area(roc), auc)
	}
}

func area(points []point) (sum float64) {
	for i, p := range points[1:] {
		sum += (p.x - points[i].x) * (p.y + points[i].y) / 2
	}
	return sum
}

func TestCardPrecision(t *testing.T) {
	// Day 1 catches a, by its genuine charge. Day 2 leaves a out, which makes room for c.
	s := setOf(caseOf(9, false, "a", 1), caseOf(1, true, "a", 1), caseOf(5, false, "b", 1), caseOf(4, true, "c", 1),
		caseOf(9, true, "a", 2), caseOf(5, false, "b", 2), caseOf(4, true, "c", 2), caseOf(3, true, "d", 2))
	cards := s.sortDailyCards(s.probabilities())
	near(t, "card precision", cards.precision(s.unweighted(), 2), 0.5)
	near(t, "with three copies of a", cards.precision([]int{3, 3, 1, 1, 3, 1, 1, 1}, 2), 0.75)

	s = setOf()
	for i := range 1000 {
		s.cases = append(s.cases, caseOf(0, i < 100, fmt.Sprintf("%04d", i), 0))
	}
	if got := s.sortDailyCards(s.probabilities()).precision(s.unweighted(), 100); got < 0.03 || got > 0.2 {
		t.Errorf("card precision of equal scores = %v, want about 0.1", got)
	}
}

func pricedSet() *scoredSet {
	priced := func(probability float64, positive bool, cents int64, currency string, o outcome) scoredCase {
		c := caseOf(probability, positive, fmt.Sprint(cents), 0)
		c.cents, c.currency, c.outcome = cents, currency, o
		return c
	}
	s := setOf(priced(1, true, 123456, "EUR", decline), priced(0.5, true, 700, "JPY", decline),
		priced(0.6, false, 250, "EUR", "approve"), priced(0.15, true, 30, "EUR", review),
		priced(0, false, 40, "JPY", decline))
	s.priced, s.detectors = true, []detector{{"nothing", make([]bool, 5)}}
	return s
}

func TestThresholdsAndCalibration(t *testing.T) {
	q := pricedSet().measure()
	if _, err := json.Marshal(q); err != nil {
		t.Fatal(err)
	}
	d := q.Thresholds[slices.IndexFunc(q.Thresholds, func(m Threshold) bool { return m.Decline })]
	if d.Probability != 0.5 || d.Flagged != 3 || !slices.Equal(d.Money, []Money{{"EUR", 123456, 250}, {"JPY", 700, 0}}) {
		t.Errorf("%+v", d)
	}
	near(t, "precision", d.Precision, 2./3)
	near(t, "precision without flags", q.Detections[0].Precision, 0)
	near(t, "Brier score", q.Calibration.Brier, (0.25+0.36+0.85*0.85)/5)
	near(t, "Brier score of a constant", q.Calibration.ConstantBrier, 0.24)
	want := []Band{{0, 0.01, 1, 0, 0}, {0.05, 0.2, 1, 0.15, 1}, {0.5, 0.8, 2, 1.1, 1}, {0.8, 1, 1, 1, 1}}
	if !slices.Equal(q.Calibration.Bands, want) {
		t.Error(q.Calibration.Bands)
	}
	wantText(t, fmt.Sprintf("%q", q.thresholdTable().Rows), `["0.15 review" "3 (100.0%)"`,
		`["0.5 decline" "2 (66.7%)" "1 (50.0%)" "1,234.56 EUR" "2.50 EUR"] ["" "" "" "700 JPY" "0 JPY"] ["0.7"`)
	// The verdict reports the outcomes, which lists and rules can change.
	wantText(t, q.verdict(), "The data is too small", "declined 2 of 3 abuses (66.7%, worth 1,234.56 EUR + 700 JPY) "+
		"and 1 of 2 honest claims (50.0%, worth 0.00 EUR + 40 JPY).")
}

func wantText(t *testing.T, got string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(got, part) {
			t.Errorf("want %s in:\n%s", part, got)
		}
	}
}

func TestVerdictReportsUnreachedThresholds(t *testing.T) {
	s := setOf(caseOf(0.35, true, "a", 0), caseOf(0.31, false, "b", 0), caseOf(0.1, false, "c", 0))
	for lowest, want := range map[float64]bool{0.62: true, 0.33: false} {
		s.marks = []mark{{lowest, review}, {0.8, s.declining}}
		q := s.measure()
		if strings.Contains(q.verdict(), "lowering one to 0.3 would flag 1 abuses and 1 honest") != want {
			t.Errorf("review from %v: %s", lowest, q.verdict())
		}
	}
}

func TestVerdict(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 1)), setOf()
	for i := range 200 {
		s.cases = append(s.cases, caseOf(r.Float64()/2+0.3*float64(indicator(i%5 == 0)), i%5 == 0, fmt.Sprint(i/2), 0))
	}
	s.cases[0].model, s.cases[1].degraded, s.cases[2].labelled = 0, true, false
	s = setOf(s.cases...)
	q := s.measure()
	wantText(t, q.verdict(), "is better than the best baseline (chance)", "declined none of the 200 tested claims",
		"with 40 abuses tested", "decided 1 of the 200")
	var report Report
	q.addTo(&report)
	wantText(t, fmt.Sprint(report.Notes), "read in time: 1.", "count as honest claims: 1.")
	if strings.Contains(fmt.Sprint(report.Tables), "Money") || len(q.thresholdTable().Rows) != len(q.Thresholds) {
		t.Errorf("cases without amounts: %v", report.Tables)
	}
	if m := q.Rankings[0]; !(m.AveragePrecisionInterval.Low < m.AveragePrecision &&
		m.AveragePrecision < m.AveragePrecisionInterval.High && m.AUCInterval.Low < m.AUC && m.AUC < m.AUCInterval.High) {
		t.Errorf("%v, %v", m.AveragePrecisionInterval, m.AUCInterval)
	}
	if again := s.measure(); !reflect.DeepEqual(again.Thresholds, q.Thresholds) || again.Comparison != q.Comparison {
		t.Error("a second measurement differs")
	}

	s.baselines = append(s.baselines, ranker{"twin", s.probabilities()})
	q = s.measure()
	wantText(t, q.verdict(), "not clearly better or worse than the best baseline (twin)")
}

func TestWriteScores(t *testing.T) {
	s := setOf(
		scoredCase{line: 7, id: "=1+1", time: epoch, entities: []string{"007"}, cents: 1250, currency: "EUR",
			labelled: true, positive: true, probability: 1e-7, outcome: decline, rule: "@a", model: 3, degraded: true},
		scoredCase{id: `a,"b"`, time: epoch, entities: []string{" -x"}, cents: 1250, currency: "JPY", outcome: review})
	s.priced = true
	var b strings.Builder
	check(t, (&Quality{set: s}).WriteScores(&b))
	const want = `"line","id","time","member","amount","currency","label","probability","outcome","rule",` +
		`"model_version","degraded"
7,"'=1+1",2020-01-01T00:00:00Z,"'007",12.50,"EUR",1,0.0000001,"decline","'@a",3,true
,"a,""b""",2020-01-01T00:00:00Z,"' -x",1250,"JPY",,0,"review","",0,false
`
	if b.String() != want {
		t.Error(b.String())
	}
}
