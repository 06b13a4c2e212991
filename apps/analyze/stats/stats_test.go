package stats

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/tally"
	"github.com/granary-dev/granary/grains/grainstest"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const source = `
app: pay
events:
  payment: {fields: {id: string, at: time, card: string, cents: int, age: int}, id: id, time: at}
entities:
  card: {key: card, features: {n: {count: payment, over: 1s}}}
labels:
  fraud: {of: payment, otherwise: false, after: 1d}
models:
  own: {learn: fraud, inputs: [cents, age]}
decide:
  payment:
    rules:
      - {name: young, when: age < 20, then: review, shadow: true}
      - {name: large, when: cents > 900, then: decline}
      - {name: model, when: own > 0.3, then: review}
`

var start = time.Date(2025, 3, 3, 0, 0, 0, 0, time.UTC) // a Monday

// world runs the kinds of an app in memory.
type world struct {
	*grainstest.Cluster
	t       *testing.T
	random  *rand.Rand
	labels  map[string]bool
	sent    int
	decided []*pb.Routing
}

func newWorld(t *testing.T, source string) *world {
	w := &world{Cluster: grainstest.NewCluster(t, kinds.All()...), t: t, random: rand.New(rand.NewPCG(1, 2)),
		labels: map[string]bool{}}
	w.apply(source)
	return w
}

func (w *world) publish(grain string, m proto.Message) {
	w.t.Helper()
	reply, err := w.Publish(grain, grainstest.Event{Message: m})
	if err != nil {
		w.t.Fatal(err)
	}
	if routing, _ := reply.(*pb.Routing); routing.GetJudgment() != nil {
		w.decided = append(w.decided, routing)
	}
}

func (w *world) apply(source string) {
	s, err := spec.Parse(source)
	if err != nil {
		w.t.Fatal(err)
	}
	w.publish(app.RegistryGrain("pay"), &pb.Apply{Source: source, Spec: s, Bounds: []uint64{0}})
}

func (w *world) send(owner, event, format string, args ...any) {
	w.publish(app.EntityGrain("pay/"+owner), &pb.Event{Type: event, Json: fmt.Sprintf(format, args...)})
}

func (w *world) label(id string, at int64, value bool) {
	w.labels[id] = value
	w.send("card/labels", "fraud_label", `{"id":%q,"at":%d,"value":%t}`, id, at, value)
}

// pay sends 150 payments a day. Some labels precede their events, and some change.
func (w *world) pay(days, leastCents int) {
	for range days * 150 {
		w.sent++
		id, at := fmt.Sprint("p", w.sent), start.Unix()+int64(w.sent-1)*86400/150
		cents, age, card := leastCents+w.random.IntN(1000-leastCents), fmt.Sprint(w.random.IntN(80)), w.random.IntN(50)
		if w.random.IntN(10) == 0 {
			age = "null"
		}
		fraud, order := w.random.Float64() < 0.6*math.Pow(float64(cents)/1000, 4), w.random.IntN(10)
		if order == 0 {
			w.label(id, at, !fraud)
		}
		w.send(fmt.Sprint("card/", card), "payment", `{"id":%q,"at":%d,"card":"%d","cents":%d,"age":%s}`, id, at, card,
			cents, age)
		if fraud || order < 2 {
			w.label(id, at+1, fraud)
		}
	}
}

func (w *world) report(by string, now time.Time) *appv1.GetAppStatsResponse {
	p, _ := plan.Of(w.State(app.RegistryGrain("pay")).(*pb.App))
	merged := &pb.Tally{}
	for n := range app.Tallies {
		tally.Merge(merged, w.State(app.TallyKind+"/"+app.TallyKey("pay", n)).(*pb.Tally))
	}
	res := Decisions(p.Active, merged, now)
	res.Days = Days(p.Active, merged, 7, now)
	for _, m := range Models(p.Active) {
		m.Held = w.State(app.ModelGrain(m.Key)).(*pb.Models)
		m.Sample, _ = Sample(w.State(app.LearnerKind+"/"+m.Key).(*pb.Trainer), &pb.SampleRequest{Columns: m.Columns()})
		res.Models = append(res.Models, m.Report(merged, by, now))
	}
	return res
}

// counts has the decisions, and those labelled true and false, under a description.
type counts map[string][3]int64

func (w *world) bruteForceCounts() counts {
	all := counts{}
	for _, routing := range w.decided {
		d := routing.Judgment.Decision
		add := func(what ...any) {
			key := fmt.Sprint(d.Version, what)
			c := all[key]
			if value, ok := w.labels[d.Id]; ok && value {
				c[1]++
			} else if ok {
				c[2]++
			}
			c[0]++
			all[key] = c
		}
		add("total")
		add("outcome", d.Outcome)
		add("shadow", d.Outcome, d.Shadow.Outcome)
		if len(d.Unavailable) > 0 {
			add("degraded")
		}
		if d.Stopped {
			add("stopped")
		}
		if d.Listed != "" {
			add("list", d.Rule, d.Listed)
		} else if d.Rule != "" {
			add("decided", d.Rule)
		}
		if d.Shadow.Rule == "young" {
			if add("decided", "young"); d.Outcome != "review" {
				add("changed", "young", d.Outcome)
			}
		}
		for _, rule := range append(d.Matched, d.Shadow.Matched...) {
			add("matched", rule)
		}
		for _, rule := range d.Failed {
			add("failed", rule)
			if rule == "model" && d.Scores[0].Value == nil && !slices.Contains(d.Unavailable, "own") {
				add("untrained", rule)
			}
		}
	}
	return all
}

func reportedCounts(res *appv1.GetAppStatsResponse) counts {
	all := counts{}
	for _, d := range res.Decisions {
		add := func(h *appv1.Hits, what ...any) {
			if c := [3]int64{h.Count, h.Labels[0].Positives, h.Labels[0].Negatives}; c != [3]int64{} {
				all[fmt.Sprint(d.Version, what)] = c
			}
		}
		add(d.Total, "total")
		add(d.Degraded, "degraded")
		add(d.Stopped, "stopped")
		for _, o := range d.Outcomes {
			add(o.Hits, "outcome", o.Outcome)
		}
		for _, s := range d.Shadow {
			add(s.Hits, "shadow", s.Live, s.Shadow)
		}
		for _, l := range d.Lists {
			add(l.Hits, "list", l.Rule, l.Listed)
		}
		for _, r := range d.Rules {
			add(r.Decided, "decided", r.Rule)
			add(r.Matched, "matched", r.Rule)
			add(r.Failed, "failed", r.Rule)
			add(r.Untrained, "untrained", r.Rule)
			for _, o := range r.Changed {
				add(o.Hits, "changed", r.Rule, o.Outcome)
			}
		}
	}
	return all
}

func TestCountsMatchBruteForce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, source)
	w.publish(app.ListsGrain("pay"), &pb.ChangeLists{Name: "card", Keys: []string{"1"}, Blocked: true})
	w.publish(app.ListsGrain("pay"), &pb.ChangeLists{Name: "card", Keys: []string{"2"}})
	w.pay(4, 0)
	w.apply(strings.Replace(source, "900", "800", 1))
	w.pay(1, 0)
	w.SetUnavailable(app.ListsGrain("pay"))
	w.pay(1, 0)
	w.SetUnavailable()
	for i := range 50 {
		w.label(fmt.Sprint("p", 1+i), start.AddDate(0, 1, 0).Unix(), i%2 == 0)
	}
	for _, id := range []string{"typo", "typo", "other"} {
		w.label(id, start.Unix(), true)
	}
	w.send("card/x", "payment", `{"id":"twice","card":"x"}`)
	w.send("card/y", "payment", `{"id":"twice","card":"y"}`)

	res := w.report("", start)
	got, want := reportedCounts(res), w.bruteForceCounts()
	if !maps.Equal(got, want) || want["2 [degraded]"][0] == 0 || want["1 [list block_list card]"][0] == 0 ||
		want["1 [untrained model]"][0] == 0 {
		t.Errorf("\n got %v\nwant %v", got, want)
	}
	var plain struct {
		UnmatchedLabels, RepeatedIds []struct{ Name, Count any }
	}
	if err := json.Unmarshal(JSON(res), &plain); err != nil || fmt.Sprint(plain) != "{[{fraud 2}] [{payment 1}]}" {
		t.Errorf("got the unmatched labels and repeated ids %v, %v", plain, err)
	}
}

func TestDaysOutliveTheirVersions(t *testing.T) {
	t.Parallel()
	w := newWorld(t, source)
	for i := range tally.MaxVersions + 3 {
		w.apply(strings.Replace(source, "900", fmt.Sprint(900-50*i), 1))
		w.pay(1, 0)
	}
	got, want := counts{}, counts{}
	for _, r := range w.decided[150:] { // the first day is not requested
		d := r.Judgment.Decision
		key := time.UnixMicro(r.Time).UTC().Format(time.DateOnly) + " " + d.Outcome
		n := want[key]
		n[0]++
		if fraud, labelled := w.labels[d.Id]; fraud {
			n[1]++
		} else if labelled {
			n[2]++
		}
		want[key] = n
	}
	for _, day := range w.report("", start).Days {
		for _, o := range day.Outcomes {
			got[day.Day+" "+o.Outcome] = [3]int64{o.Hits.Count, o.Hits.Labels[0].Positives, o.Hits.Labels[0].Negatives}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("\n got %v\nwant %v", got, want)
	}
}

type example struct{ score, weight float64 }

// rank returns the sums behind average precision and AUC, for the order of a key.
func rank(examples [2][]example, key func(score float64) float64) (precision, auc float64) {
	for _, threshold := range examples[1] {
		var flagged [2]float64
		for class, all := range examples {
			for _, e := range all {
				order := cmp.Compare(key(e.score), key(threshold.score))
				if order >= 0 {
					flagged[class] += e.weight
				}
				if class == 0 {
					auc += threshold.weight * e.weight * float64(1-order) / 2
				}
			}
		}
		precision += threshold.weight * flagged[1] / (flagged[0] + flagged[1])
	}
	return precision, auc
}

func (w *world) checkPeriod(p *appv1.Period, onlyLabelled bool) {
	var examples [2][]example // the negatives and the positives
	var weights [2]float64
	var decisions, leftOut, heldOut, sum float64
	for _, routing := range w.decided {
		d, day := routing.Judgment.Decision, time.UnixMicro(routing.Time).UTC().Format(time.DateOnly)
		if d.Scores[0].Value == nil || day < p.FirstDay || day > p.LastDay {
			continue
		}
		decisions++
		e, class := example{*d.Scores[0].Value, 1}, 0
		if d.Holdout != nil {
			e.weight = d.Holdout.Weight
			heldOut++
		}
		value, labelled := w.labels[d.Id]
		switch {
		case value:
			class = 1
		case !labelled && d.Stopped:
			leftOut++
			continue
		case !labelled && onlyLabelled:
			continue
		}
		examples[class] = append(examples[class], e)
		weights[class] += e.weight
		sum += e.weight * e.score
	}
	negatives, positives := weights[0], weights[1]
	precision, auc := rank(examples, func(score float64) float64 { return score })
	bucketPrecision, bucketAUC := rank(examples, func(score float64) float64 { return float64(tally.Bucket(score)) })
	if p.Immature {
		if p.ObservedRate != nil || p.AveragePrecision != nil || p.Auc != nil || p.Positives != int64(len(examples[1])) {
			w.t.Errorf("got %v, want %d positives and no figures from young labels", p, len(examples[1]))
		}
		return
	}
	for name, c := range map[string][3]float64{ // got, want, tolerance
		"decisions":  {float64(p.Decisions), decisions},
		"left out":   {float64(p.LeftOut), leftOut},
		"held out":   {float64(p.HeldOut), heldOut},
		"positives":  {float64(p.Positives), float64(len(examples[1]))},
		"negatives":  {float64(p.Negatives), float64(len(examples[0]))},
		"mean":       {p.MeanScore, sum / (positives + negatives), 1e-9},
		"rate":       {p.GetObservedRate(), positives / (positives + negatives), 1e-9},
		"AP":         {p.GetAveragePrecision(), precision / positives, 0.02},
		"bucket AP":  {p.GetAveragePrecision(), bucketPrecision / positives, 1e-9},
		"bucket AUC": {p.GetAuc(), bucketAUC / positives / negatives, 1e-9},
		"AUC":        {p.GetAuc(), auc / positives / negatives, 0.003},
	} {
		if !(math.Abs(c[0]-c[1]) <= c[2]) {
			w.t.Errorf("%s to %s: got the %s %v, want %v", p.FirstDay, p.LastDay, name, c[0], c[1])
		}
	}
}

func TestQualityMatchesBruteForce(t *testing.T) {
	t.Parallel()
	w := newWorld(t, source)
	if m := w.report("", start).Models[0]; m.Overall != nil || m.Trainer.MinPositives == 0 || m.Trainer.Trainings != 0 {
		t.Errorf("got %v before any event", m)
	}
	w.pay(14, 0)
	m := w.report("week", start.AddDate(0, 0, 14).Add(time.Hour)).Models[0]
	if p := m.Periods; len(p) != 2 || p[1].FirstDay != "2025-03-10" || p[0].Immature || !p[1].Immature ||
		m.Overall.LastDay != "2025-03-14" || m.Overall.Immature || !m.Overall.PassedOnly {
		t.Fatalf("got %v", m)
	}
	for _, p := range append(m.Periods, m.Overall, m.Recent) {
		w.checkPeriod(p, false)
	}
	w.apply(strings.Replace(source, ", otherwise: false, after: 1d", "", 1))
	w.checkPeriod(w.report("", start).Models[0].Overall, true)
}

func TestQualityWeightsHeldOutEvents(t *testing.T) {
	t.Parallel()
	w := newWorld(t, strings.NewReplacer("    rules:", "    holdout: 0.25\n    rules:", "> 900", "> 980",
		"0.3, then: review", "0.3, then: decline").Replace(source))
	w.pay(10, 0)
	w.label("p1", start.AddDate(0, 1, 0).Unix(), !w.labels["p1"]) // all days are mature by then
	res := w.report("", start.AddDate(0, 1, 0))
	p := res.Models[0].Overall
	if p.HeldOut < 10 || p.LeftOut < 10 || p.PassedOnly || res.Decisions[0].HeldOut.Count != p.HeldOut {
		t.Errorf("got %v with %v held out", p, res.Decisions[0].HeldOut)
	}
	w.checkPeriod(p, false)
}

func TestOnlyAShiftRaisesTheDrift(t *testing.T) {
	t.Parallel()
	for leastCents, want := range map[int]string{0: Stable, 600: "major"} {
		// These inputs fill or settle during the whole test.
		w := newWorld(t, strings.NewReplacer("{n: {", "{all: {count: payment}, month: {sum: payment.cents, over: 30d}, "+
			"usual: {last: payment.age}, n: {", "age]", "age, card.all, card.month, card.usual]").Replace(source))
		w.pay(16, 0)
		w.pay(4, leastCents)
		m := w.report("", start).Models[0]
		levels := map[string]string{"scores": m.Recent.Drift.GetLevel()}
		for _, in := range m.Inputs {
			levels[in.Input] = in.Drift.GetLevel()
		}
		if !maps.Equal(levels, map[string]string{"scores": want, "cents": want, "age": Stable, "card.usual": Stable,
			"card.all": "", "card.month": ""}) {
			t.Errorf("from %d cents: got %v", leastCents, levels)
		}
		for _, p := range m.Periods {
			if shifted := leastCents > 0 && p.FirstDay == "2025-03-19"; shifted && p.Drift.GetLevel() != want ||
				p.FirstDay < "2025-03-19" && p.Drift != nil && p.Drift.Level != Stable {
				t.Errorf("from %d cents: got %v", leastCents, p)
			}
		}
	}
}

func TestDriftOfImportedModels(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range []struct {
		shift  float64
		perDay int
		want   string
	}{{0, 1000, Stable}, {0, 15, Stable}, {0.4, 1000, "moderate"}, {1, 1000, "major"}} {
		counted := &pb.Tally{}
		for day := range int64(100) {
			for range c.perDay {
				logOdds := random.NormFloat64() - 6
				if day >= 100-recentDays {
					logOdds += c.shift
				}
				score := &appv1.Score{Model: "m", Value: new(1 / (1 + math.Exp(-logOdds)))}
				tally.Add(counted, &pb.Count{Event: "e", Day: day, Decision: &appv1.Decision{Scores: []*appv1.Score{score}}})
			}
		}
		input := &pb.Query{Aggregate: appv1.Aggregate_AGGREGATE_COUNT, Window: tally.DayMicros}
		model := Model{Model: &plan.Model{ModelSpec: &appv1.ModelSpec{Name: "m", Inputs: []string{"n"}}},
			Event: &plan.Event{EventSpec: &appv1.EventSpec{Name: "e"}, Columns: []plan.Column{{Name: "n"}},
				Targets: []*plan.Target{{Entity: &plan.Entity{Queries: []*pb.Query{input}}}}}}
		// The index of two normal distributions is the square of their distance.
		m := model.Report(counted, "", start)
		if d := m.Recent.Drift; d.Level != c.want || c.perDay > 100 && math.Abs(d.Psi-c.shift*c.shift) > 0.01+c.shift/8 {
			t.Errorf("%+v: got %v", c, d)
		} else if m.By != "week" || m.Probability || m.Overall.ObservedRate != nil {
			t.Errorf("got %v by %s for a model without a label", m.Overall, m.By)
		}
		if input.Window *= 95; model.Report(counted, "", start).Recent.Drift != nil {
			t.Errorf("%+v: the drift is measured while a window fills", c)
		}
	}
}
