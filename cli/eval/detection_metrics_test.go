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

	"github.com/granary-dev/granary/dataset"
)

func caseOf(probability float64, positive bool, account string, days int) testCase {
	return testCase{probability: probability, model: 1, Transaction: dataset.Transaction{Fraud: positive, Labelled: true,
		Account: account, Time: epoch.Add(time.Duration(days) * day)}}
}

func loopOf(cases ...testCase) *loop {
	l := &loop{cases: cases, marks: map[float64][]string{0.15: {"review"}, 0.5: {"decline"}}}
	l.models = []ranker{{"granary", l.probability}}
	return l
}

func (l *loop) probability(i int) float64 { return l.cases[i].probability }

func (l *loop) unweighted() []int { return slices.Repeat([]int{1}, len(l.cases)) }

func (l *loop) result(priced bool) *detection {
	s := subject{actor: "The policy", noun: "claims", account: "member", priced: priced, scored: true,
		strictest: "decline"}
	d := &detection{subject: s, cases: l.cases, quality: l.measure(s)}
	d.Verdict = d.verdict(s)
	return d
}

func tableOf(r *report, firstColumn string) *table {
	return r.Tables[slices.IndexFunc(r.Tables, func(t *table) bool { return t.Header[0] == firstColumn })]
}

func TestAreasMatchPairwiseDefinitions(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, distinct := range []int{1, 2, 10, 10_000} {
		s, weights := loopOf(), []int{}
		var copies []testCase
		for i := range 200 {
			c, weight := caseOf(float64(r.IntN(distinct)), i < 40, "", 0), r.IntN(3)
			s.cases, weights = append(s.cases, c), append(weights, weight)
			copies = append(copies, slices.Repeat([]testCase{c}, weight)...)
		}
		frauds := slices.IndexFunc(copies, func(c testCase) bool { return !c.Fraud })
		var precision, auc float64
		for _, f := range copies[:frauds] {
			flagged, caught := 0, 0
			for _, c := range copies {
				flagged += indicator(c.probability >= f.probability)
				caught += indicator(c.probability >= f.probability && c.Fraud)
				if !c.Fraud {
					wins := indicator(f.probability > c.probability) + indicator(f.probability >= c.probability)
					auc += share(wins, 2*frauds*(len(copies)-frauds))
				}
			}
			precision += share(caught, flagged*frauds)
		}
		order := s.sortByScore(s.probability)
		sum, curves := order.sum(weights), order.curves(weights)
		near(t, "average precision", sum.AveragePrecision(), precision)
		near(t, "AUC", sum.AUC(), auc)
		near(t, "area under the precision-recall curve", area(curves[0]), precision)
		near(t, "area under the ROC curve", area(curves[1]), auc)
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
	s := loopOf(caseOf(9, false, "a", 1), caseOf(1, true, "a", 1), caseOf(5, false, "b", 1), caseOf(4, true, "c", 1),
		caseOf(9, true, "a", 2), caseOf(5, false, "b", 2), caseOf(4, true, "c", 2), caseOf(3, true, "d", 2))
	cards := s.sortDailyCards(s.probability)
	near(t, "card precision", cards.precision(s.unweighted(), 2), 0.5)
	near(t, "with three copies of a", cards.precision([]int{3, 3, 1, 1, 3, 1, 1, 1}, 2), 0.75)

	s = loopOf()
	for i := range 1000 {
		s.cases = append(s.cases, caseOf(0, i < 100, fmt.Sprintf("%04d", i), 0))
	}
	if got := s.sortDailyCards(s.probability).precision(s.unweighted(), 100); got < 0.03 || got > 0.2 {
		t.Errorf("card precision of equal scores = %v, want about 0.1", got)
	}
}

func pricedLoop() *loop {
	priced := func(probability float64, positive bool, cents int64, currency string, o string) testCase {
		c := caseOf(probability, positive, fmt.Sprint(cents), 0)
		c.Cents, c.Currency, c.outcome = cents, currency, o
		return c
	}
	s := loopOf(priced(1, true, 123456, "EUR", "decline"), priced(0.5, true, 700, "JPY", "decline"),
		priced(0.6, false, 250, "EUR", "approve"), priced(0.15, true, 30, "EUR", "review"),
		priced(0, false, 40, "JPY", "decline"))
	s.flaggers = []flagger{{"nothing", func(int) bool { return false }}}
	return s
}

func TestThresholdsAndCalibration(t *testing.T) {
	q := pricedLoop().result(true)
	if _, err := json.Marshal(q); err != nil {
		t.Fatal(err)
	}
	d := q.Thresholds[slices.IndexFunc(q.Thresholds, func(m threshold) bool { return m.Decline })]
	if d.Probability != 0.5 || d.Flagged != 3 || !slices.Equal(d.Money, []money{{"EUR", 123456, 250}, {"JPY", 700, 0}}) {
		t.Errorf("%+v", d)
	}
	near(t, "precision", d.Precision, 2./3)
	near(t, "precision without flags", q.Detections[0].Precision, 0)
	near(t, "Brier score", q.Calibration.Brier, (0.25+0.36+0.85*0.85)/5)
	near(t, "Brier score of a constant", q.Calibration.ConstantBrier, 0.24)
	want := []band{{0, 0.01, 1, 0, 0}, {0.05, 0.2, 1, 0.15, 1}, {0.5, 0.8, 2, 1.1, 1}, {0.8, 1, 1, 1, 1}}
	if !slices.Equal(q.Calibration.Bands, want) {
		t.Error(q.Calibration.Bands)
	}
	wantText(t, fmt.Sprintf("%q", tableOf(q.report(), "Threshold").Rows), `["0.15 review" "3 (100.0%)"`,
		`["0.5 decline" "2 (66.7%)" "1 (50.0%)" "1,234.56 EUR" "2.50 EUR"] ["" "" "" "700 JPY" "0 JPY"] ["0.7"`)
	// The verdict reports the outcomes, which lists and rules can change.
	wantText(t, q.Verdict, "The data is too small", "decline to 2 of 3 positives (66.7%, worth 1,234.56 EUR + 700 JPY) "+
		"and 1 of 2 negatives (50.0%, worth 0.00 EUR + 40 JPY).")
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
	s := loopOf(caseOf(0.35, true, "a", 0), caseOf(0.31, false, "b", 0), caseOf(0.1, false, "c", 0))
	for lowest, want := range map[float64]bool{0.62: true, 0.33: false} {
		s.marks = map[float64][]string{lowest: {"review"}, 0.8: {"decline"}}
		q := s.result(false)
		if strings.Contains(q.Verdict, "lowering one to 0.3 would flag 1 positives and 1 negatives") != want {
			t.Errorf("review from %v: %s", lowest, q.Verdict)
		}
	}
}

func TestVerdict(t *testing.T) {
	r, s := rand.New(rand.NewPCG(1, 1)), loopOf()
	for i := range 200 {
		s.cases = append(s.cases, caseOf(r.Float64()/2+0.3*float64(indicator(i%5 == 0)), i%5 == 0, fmt.Sprint(i/2), 0))
	}
	s.cases[0].model, s.cases[1].degraded, s.cases[2].Labelled = 0, true, false
	q := s.result(false)
	wantText(t, q.Verdict, "is better than the best baseline (chance)", "decline to none of the 200 tested claims",
		"with 40 positives tested", "no trained model for 1 of the 200")
	report := q.report()
	wantText(t, fmt.Sprint(report.Notes), "read in time: 1.", "1 of the tested claims have no label")
	if table := tableOf(report, "Threshold"); len(table.Header) != 3 || len(table.Rows) != len(q.Thresholds) {
		t.Errorf("cases without amounts: %v", table)
	}
	if m := q.Rankings[0]; !(m.AveragePrecisionInterval.Low < m.AveragePrecision &&
		m.AveragePrecision < m.AveragePrecisionInterval.High && m.AUCInterval.Low < m.AUC && m.AUC < m.AUCInterval.High) {
		t.Errorf("%v, %v", m.AveragePrecisionInterval, m.AUCInterval)
	}
	if again := s.result(false); !reflect.DeepEqual(again.quality, q.quality) {
		t.Error("a second measurement differs")
	}

	for i, c := range s.cases { // which makes the baseline amount a twin of the model
		s.cases[i].Cents = int64(c.probability * 1e12)
	}
	wantText(t, s.result(true).Verdict, "not clearly better or worse than the best baseline (amount)")
}

func TestWriteScores(t *testing.T) {
	d := &detection{subject: subject{account: "member", priced: true}, cases: []testCase{
		{Transaction: dataset.Transaction{Line: 7, ID: "=1+1", Time: epoch, Account: "007", Cents: 1250, Currency: "EUR",
			Labelled: true, Fraud: true}, probability: 1e-7, outcome: "decline", rule: "@a", model: 3, degraded: true},
		{Transaction: dataset.Transaction{ID: `a,"b"`, Time: epoch, Account: " -x", Cents: 1250, Currency: "JPY"},
			outcome: "review"},
	}}
	var b strings.Builder
	check(t, d.writeScores(&b))
	const want = `"line","id","time","member","amount","currency","label","probability","outcome","rule",` +
		`"model_version","degraded"
7,"'=1+1",2020-01-01T00:00:00Z,"'007",12.50,"EUR",1,0.0000001,"decline","'@a",3,true
,"a,""b""",2020-01-01T00:00:00Z,"' -x",1250,"JPY",,0,"review","",0,false
`
	if b.String() != want {
		t.Error(b.String())
	}
}
