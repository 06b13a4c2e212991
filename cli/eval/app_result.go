package eval

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// outcomes returns the outcomes of the live rules, and then that of no rule.
func (a *App) outcomes() (names []string) {
	d := a.Event.Decider
	for _, r := range d.Rules {
		if !r.Shadow && r.Then != "" && r.Then != d.Otherwise && !slices.Contains(names, r.Then) {
			names = append(names, r.Then)
		}
	}
	return append(names, d.Otherwise)
}

// strictest returns the outcome of the block list if a rule gives it too, and otherwise that of the first rule.
func (a *App) strictest() string {
	d, outcomes := a.Event.Decider, a.outcomes()
	if len(outcomes) > 1 && !slices.Contains(outcomes, d.Blocked) {
		return outcomes[0]
	}
	return d.Blocked
}

func (p *AppPlan) terms() terms {
	t := terms{title: "Evaluation of " + p.plan.Active.Spec.App, rows: "events", cases: "events", positive: "positive",
		positives: "positives", negatives: "negatives", groups: p.view.Account + " keys", group: "Key",
		declined: "The app would have given the outcome " + p.strictest() + " to", declining: "Flagging", refused: "flagged",
		untrained: "The model had no score for", merchants: p.view.Merchant + " keys", account: p.view.Account}
	if p.view.Account == "" {
		t.groups, t.account = "events", "event"
	}
	return t
}

// measure takes the decisions of the open and of the closed loop.
func (p *AppPlan) measure(open, closed []*appv1.Decision) {
	r := &p.selection.result
	r.Quality = p.quality(open)
	r.ClosedLoop = &ClosedLoop{Quality: p.quality(closed)}
	for _, d := range closed {
		r.ClosedLoop.Stopped += indicator(d.Stopped)
		r.ClosedLoop.HeldOut += indicator(d.Holdout != nil)
	}
	r.setVerdict()
	r.notes = append(r.notes, "The positives are the events whose label "+p.Labels[0]+" is true. A rule flags every "+
		"event that meets its condition, even if an earlier rule decides.")
	r.notes = append(r.notes, p.moneyNote())
	if lists := p.plan.Active.Spec.Lists; len(lists) > 0 {
		r.notes = append(r.notes, "These lists are empty in the evaluation: "+strings.Join(spec.Names(lists), ", ")+
			". To use their rows, import the file and run granary app backtest.")
	}
	if label := spec.Find(p.Event.Labels, p.Labels[0]); label != nil && label.Unless != "" {
		r.notes = append(r.notes, "Events whose label "+label.Unless+" is true are tested only if they are positives.")
	}
	if n := p.selection.unlabelled; n > 0 {
		r.notes = append(r.notes, "Events that are not tested because they have no label: "+strconv.Itoa(n)+
			". With \"otherwise: false\", they count as negatives.")
	}
}

func (p *AppPlan) moneyNote() string {
	amount := p.Event.FieldAmount()
	switch currency := amount.CurrencyField; {
	case p.view.Amount == "":
		return "To see money, name its field in decide." + p.Event.Name + ".amount."
	case amount.FixedCurrency != "":
		return "Money comes from the field " + p.view.Amount + "."
	case currency == "":
		return "Money comes from the field " + p.view.Amount + ", taken as one currency because there is no field currency."
	default:
		return "Money comes from the field " + p.view.Amount + ", summed for each value of " + currency + "."
	}
}

func (p *AppPlan) quality(decisions []*appv1.Decision) Quality {
	r, cases := &p.selection.result, p.selection.cases
	s := &scoredSet{terms: r.terms, entities: []string{r.terms.account}, priced: p.view.Amount != "",
		declining: outcome(p.strictest()), models: p.rankers(decisions), detectors: p.detectors(decisions), marks: p.marks()}
	if p.view.Merchant != "" {
		s.entities = append(s.entities, p.view.Merchant)
	}
	s.unscored = len(p.ranked) == 0
	for i, c := range cases {
		d := decisions[i]
		c.entities, c.outcome, c.rule = c.entities[:len(s.entities)], outcome(d.Outcome), d.Rule
		if !s.unscored && d.Scores[p.ranked[0]].Value != nil {
			score := d.Scores[p.ranked[0]]
			c.probability, c.model = *score.Value, max(1, score.Training)
		}
		s.cases = append(s.cases, c.scoredCase)
	}
	s.addBaselines(cases, s.priced && p.view.Merchant != "", p.view.Account != "")
	return s.measure()
}

// rankers ranks an app without a model by its outcomes.
func (p *AppPlan) rankers(decisions []*appv1.Decision) (models []ranker) {
	for _, i := range p.ranked {
		models = append(models, ranker{p.Event.Decider.Models[i].Name, column(decisions, func(d *appv1.Decision) float64 {
			if d.Scores[i].Value == nil {
				return math.Inf(-1)
			}
			return *d.Scores[i].Value
		})})
	}
	if models != nil {
		return models
	}
	strictest, otherwise := p.strictest(), p.Event.Decider.Otherwise
	return []ranker{{"rules", column(decisions, func(d *appv1.Decision) float64 {
		return float64(indicator(d.Outcome != otherwise) + indicator(d.Outcome == strictest))
	})}}
}

func (p *AppPlan) detectors(decisions []*appv1.Decision) (detectors []detector) {
	for _, name := range p.outcomes() {
		detectors = append(detectors,
			detector{"outcome " + name, column(decisions, func(d *appv1.Decision) bool { return d.Outcome == name })})
	}
	for _, r := range p.Event.Decider.Rules {
		method := "rule " + r.Name
		if r.Shadow {
			method = "shadow " + method
		}
		detectors = append(detectors, detector{method, column(decisions, func(d *appv1.Decision) bool {
			return slices.Contains(d.Matched, r.Name) || slices.Contains(d.Shadow.GetMatched(), r.Name)
		})})
	}
	return detectors
}

// marks returns the thresholds that the live rules set on the first model.
func (p *AppPlan) marks() (marks []mark) {
	if len(p.ranked) == 0 {
		return nil
	}
	d := p.Event.Decider
	for _, t := range backtest.Thresholds(d, d.Models[p.ranked[0]].Name) {
		for _, name := range t.Outcomes {
			marks = append(marks, mark{t.Probability, outcome(name)})
		}
	}
	return marks
}
