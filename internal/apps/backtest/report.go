package backtest

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/learn/metric"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const maxExamples, maxWarnedColumns = 3, 10

// Reporter sums up the results of a backtest.
type Reporter struct {
	query Query
	// label is an index of the event's labels, or -1.
	label  int
	report *appv1.BacktestReport
	// active is the decider of the active version, or nil.
	active *plan.Decider
	money  ledger

	first, last int64
	undecided   uint64
	incomplete  []uint64 // by column
	rankings    []ranking
	// immature is the time of the earliest event that has yet to mature. Later ones would show only their positives.
	immature int64
}

// NewReporter returns a reporter that counts by one of [plan.Event.Labels], or by none for -1.
func NewReporter(q Query, label int) *Reporter {
	d := q.Event.Decider
	r := &Reporter{query: q, label: label, immature: math.MaxInt64, incomplete: make([]uint64, len(q.Event.Columns)),
		rankings: make([]ranking, len(d.Models)), report: &appv1.BacktestReport{App: q.App.Active.Spec.App,
			Event: q.Event.Name, Otherwise: d.Otherwise, Tested: &appv1.Tally{}, Stopped: &appv1.Tally{},
			HeldOut: &appv1.Tally{}}}
	if label >= 0 {
		r.report.Label = q.Event.Labels[label].Name
	}
	if q.Active != nil {
		r.report.ActiveVersion = q.Active.Number
		r.active = deciderOf(q.Active.Event(q.Event.Name))
	}
	r.money = newLedger(q.Event)
	r.outcome(d.Otherwise)
	for _, declared := range d.Rules {
		rule := r.rule(declared.Name)
		rule.Outcome, rule.Shadow = spec.Effect(declared), declared.Shadow
		if declared.Then != "" {
			r.outcome(declared.Then)
		}
	}
	for _, m := range d.Models {
		source := "trained"
		if m.Label == "" {
			source = "file"
		} else if q.Journaled[m.Name] {
			source = "journal"
		}
		model := &appv1.BacktestModel{Name: m.Name, Source: source, Measured: &appv1.Tally{}}
		sigmoid := q.Models[m.Digest].GetTransform() == treesv1.Transform_TRANSFORM_SIGMOID
		if m.Label == "" && sigmoid || m.Label != "" && m.Label == r.report.Label {
			model.Thresholds = Thresholds(d, m.Name)
		}
		r.report.Models = append(r.report.Models, model)
	}
	return r
}

func (r *Reporter) outcome(name string) *appv1.BacktestOutcome {
	o := spec.Find(r.report.Outcomes, name)
	if o == nil {
		o = &appv1.BacktestOutcome{Name: name, Tested: &appv1.Tally{}, Actual: &appv1.Tally{}, Active: &appv1.Tally{}}
		if slices.ContainsFunc(r.query.Event.Decider.Rules, (*appv1.RuleSpec).GetShadow) {
			o.Shadow = &appv1.Tally{}
		}
		r.report.Outcomes = append(r.report.Outcomes, o)
	}
	return o
}

func (r *Reporter) rule(name string) *appv1.BacktestRule {
	rule := spec.Find(r.report.Rules, name)
	if rule == nil {
		rule = &appv1.BacktestRule{Name: name, Tested: &appv1.Tally{}, Actual: &appv1.Tally{}, Active: &appv1.Tally{}}
		r.report.Rules = append(r.report.Rules, rule)
	}
	return rule
}

// item is an event as tallies count it.
type item struct {
	label *bool
	price
}

func (e item) countIn(t *appv1.Tally) {
	t.Events++
	switch {
	case e.label == nil:
		t.Unlabelled++
	case *e.label:
		t.Positive++
	default:
		t.Negative++
	}
	e.addMoney(t)
}

// Add counts the next result. It returns nil unless the outcome differs from the active version's or that at the time.
// changed reports the latter.
func (r *Reporter) Add(result Result) (_ *appv1.ChangedDecision, changed bool) {
	e := r.addEvent(result)
	d, actual := result.Decision, result.Judgment.GetDecision()
	r.addDecision(d, e)
	r.addScores(result, e)
	r.addEarlier(result, e)
	r.money.add(result, e, r.query.Event.Decider, r.active)

	example := ""
	if actual != nil { // only a stored decision can be looked up
		example = d.Id
	}
	addDifference(&r.report.EditChanges, result.active.outcome, d.Outcome, result.editCause, e, example)
	addDifference(&r.report.OtherChanges, actual.GetOutcome(), result.active.outcome, result.otherCause, e, example)
	changed = d.Outcome != cmp.Or(actual.GetOutcome(), r.report.Otherwise)
	if !changed && result.editCause == nil {
		return nil, false
	}
	decision := &appv1.ChangedDecision{Id: d.Id, Time: timestamppb.New(time.UnixMicro(result.Time)), Json: result.JSON,
		ActualOutcome: actual.GetOutcome(), ActualRule: actual.GetRule(), Outcome: d.Outcome, Rule: d.Rule, Label: e.label,
		ActiveOutcome: result.active.outcome, ActiveRule: result.active.rule, EditCause: result.editCause,
		OtherCause: result.otherCause}
	if changed {
		r.addChange(decision, e)
	}
	return decision, changed
}

// addEvent counts what does not depend on the tested decision.
func (r *Reporter) addEvent(result Result) item {
	e, stopped := item{price: r.money.priceOf(result.Values)}, result.Stopped(r.query.Event)
	if r.label >= 0 {
		if value, known := result.Truth(r.query.Event, r.label); known {
			e.label = &value
		} else if r.query.Event.Labels[r.label].OtherwiseFalse && !stopped {
			r.immature = min(r.immature, result.Time)
		}
	}
	if stopped {
		e.countIn(r.report.Stopped)
	}
	if result.Judgment.GetDecision().GetHoldout() != nil {
		e.countIn(r.report.HeldOut)
	}
	if r.report.Tested.Events == 0 {
		r.first = result.Time
	}
	r.first, r.last = min(r.first, result.Time), max(r.last, result.Time)
	e.countIn(r.report.Tested)
	for i, precision := range result.Precisions {
		if precision == aggregate.Incomplete {
			r.incomplete[i]++
		}
	}
	return e
}

// addEarlier counts the decision at the time, and the active version's.
func (r *Reporter) addEarlier(result Result, e item) {
	actual, active := result.Judgment.GetDecision(), result.active
	if actual == nil {
		r.undecided++
	} else {
		e.countIn(r.outcome(actual.Outcome).Actual)
	}
	if actual.GetRule() != "" {
		e.countIn(r.rule(actual.Rule).Actual)
	}
	if active.outcome != "" {
		e.countIn(r.outcome(active.outcome).Active)
	}
	if active.rule != "" {
		e.countIn(r.rule(active.rule).Active)
	}
	for _, declared := range r.query.Event.Decider.Rules {
		if declared.Then == "" && slices.Contains(actual.GetMatched(), declared.Name) {
			e.countIn(r.rule(declared.Name).Actual)
		}
		if declared.Then == "" && active.matches(declared.Name) {
			e.countIn(r.rule(declared.Name).Active)
		}
	}
}

func (r *Reporter) addDecision(d *appv1.Decision, e item) {
	e.countIn(r.outcome(d.Outcome).Tested)
	if d.Rule != "" {
		rule := r.rule(d.Rule)
		e.countIn(rule.Tested)
		rule.Outcome = d.Outcome // a list's is not declared as a rule
	}
	if s := d.Shadow; s != nil {
		e.countIn(r.outcome(s.Outcome).Shadow)
		if s.Rule != d.Rule {
			e.countIn(r.rule(s.Rule).Tested)
		}
	}
	for _, name := range slices.Concat(d.Matched, d.Shadow.GetMatched()) {
		r.rule(name).Matched++
		if spec.Find(r.query.Event.Decider.Rules, name).Then == "" { // points take effect with every match
			e.countIn(r.rule(name).Tested)
		}
	}
	for _, name := range d.Failed {
		r.rule(name).Failed++
	}
}

func (r *Reporter) addScores(result Result, e item) {
	for i, score := range result.Decision.Scores {
		if score.Value == nil {
			continue
		}
		m := r.report.Models[i]
		m.Scored++
		if m.Source != "file" && !result.journaled[m.Name] {
			m.Trained++
		}
		for _, t := range m.Thresholds {
			if *score.Value >= t.Probability {
				e.countIn(t.Events)
			}
		}
		if e.label != nil && result.Time < r.immature {
			e.countIn(m.Measured)
			r.rankings[i] = append(r.rankings[i], scored{*score.Value, *e.label, result.Weight()})
		}
	}
}

func (r *Reporter) addChange(d *appv1.ChangedDecision, e item) {
	i := slices.IndexFunc(r.report.Changes, func(c *appv1.BacktestChange) bool {
		return c.ActualOutcome == d.ActualOutcome && c.Outcome == d.Outcome
	})
	if i < 0 {
		i, r.report.Changes = len(r.report.Changes), append(r.report.Changes,
			&appv1.BacktestChange{ActualOutcome: d.ActualOutcome, Outcome: d.Outcome, Events: &appv1.Tally{}})
	}
	c := r.report.Changes[i]
	e.countIn(c.Events)
	c.Examples = withExample(c.Examples, d.Id)
}

// addDifference does nothing without a cause.
func addDifference(all *[]*appv1.BacktestDifference, from, to string, cause *appv1.Cause, e item, id string) {
	if cause == nil {
		return
	}
	i := slices.IndexFunc(*all, func(d *appv1.BacktestDifference) bool {
		return d.FromOutcome == from && d.ToOutcome == to && d.Cause.Reason == cause.Reason
	})
	if i < 0 {
		i = len(*all)
		*all = append(*all,
			&appv1.BacktestDifference{FromOutcome: from, ToOutcome: to, Cause: cause, Events: &appv1.Tally{}})
	}
	d := (*all)[i]
	e.countIn(d.Events)
	d.Examples = withExample(d.Examples, id)
}

func withExample(examples []string, id string) []string {
	if id == "" || len(examples) == maxExamples {
		return examples
	}
	return append(examples, id)
}

// Report returns the report. Call it once, after the last result.
func (r *Reporter) Report() *appv1.BacktestReport {
	out := r.report
	warn := func(format string, args ...any) { out.Warnings = append(out.Warnings, fmt.Sprintf(format, args...)) }
	if out.Tested.Events == 0 {
		warn("no stored %s event is in the range", out.Event)
		return out
	}
	out.FirstTime, out.LastTime = timestamppb.New(time.UnixMicro(r.first)), timestamppb.New(time.UnixMicro(r.last))
	for i, m := range out.Models {
		m.AveragePrecision = r.rankings[i].averagePrecision()
		if m.Scored == 0 {
			m.Thresholds = nil
			warn("%s scored no event, because it had too few labels to learn from", m.Name)
		} else if m.Trained == m.Scored {
			m.Source = "trained"
		}
	}
	r.money.finish(out)
	if names := r.incompleteColumns(); names != "" {
		warn("some values are incomplete, because their windows reach events that are not available: %s", names)
	}
	if r.undecided > 0 {
		warn("%d of the events got no decision at the time; they count as changed unless the outcome is %s", r.undecided,
			out.Otherwise)
	}
	if len(r.query.App.Active.Spec.Rank) > 0 {
		warn("rank is not tested; features of shown items count the items that were returned at the time")
	}
	if !r.query.Lists.Empty() {
		warn("the lists are today's, so they may know of what happened after an event")
	}
	return out
}

func (r *Reporter) incompleteColumns() string {
	var names []string
	for i, n := range r.incomplete {
		if n > 0 {
			names = append(names, fmt.Sprintf("%s in %d events", r.query.Event.Columns[i].Name, n))
		}
	}
	if more := len(names) - maxWarnedColumns; more > 0 {
		names = append(names[:maxWarnedColumns], fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// ranking has the measured scores of a model.
type ranking []scored

type scored struct {
	score float64
	label bool
	// weight is the number of events that it stands for.
	weight float64
}

// averagePrecision returns nil unless there are both labels. Equal scores form one threshold.
func (r ranking) averagePrecision() *float64 {
	slices.SortFunc(r, func(a, b scored) int { return cmp.Compare(b.score, a.score) })
	const unit = 1000 // of a weight, because the metric takes whole numbers
	var all metric.Ranking
	var positives, negatives int64
	for i, s := range r {
		if s.label {
			positives += int64(unit * s.weight)
		} else {
			negatives += int64(unit * s.weight)
		}
		if i+1 == len(r) || r[i+1].score != s.score {
			all.Add(positives-all.Positives, negatives-all.Negatives)
		}
	}
	if positives == 0 || negatives == 0 {
		return nil
	}
	return new(all.AveragePrecision())
}

// Unchanged returns the learnt models of a draft that the active version trains in the same way, for [Query.Journaled].
func Unchanged(active, draft *plan.Version) map[string]bool {
	unchanged := map[string]bool{}
	for _, label := range draft.Labels {
		for _, old := range active.Labels {
			if old.Id != label.Id || old.OtherwiseFalse != label.OtherwiseFalse || old.AfterMicros != label.AfterMicros {
				continue
			}
			before := plan.Training(active.Spec, old.LabelSpec).Models
			for _, m := range plan.Training(draft.Spec, label.LabelSpec).Models {
				if slices.Equal(spec.Find(before, m.Name).GetColumns(), m.Columns) {
					unchanged[m.Name] = true
				}
			}
		}
	}
	return unchanged
}
