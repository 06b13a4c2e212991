package backtest

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/learn/metric"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const maxExamples, maxWarnedColumns = 3, 10

// Reporter sums up the results of a backtest.
type Reporter struct {
	query Query
	// label is an index of the event's labels, or -1.
	label  int
	report *appv1.BacktestReport

	first, last int64
	undecided   uint64
	incomplete  []uint64 // by column
	rankings    []ranking
	// immature is set from the first event that has yet to mature. Later ones would show only their positives.
	immature bool
}

// NewReporter returns a reporter that counts by one of [plan.Event.Labels], or by none for -1.
func NewReporter(q Query, label int) *Reporter {
	d := q.Event.Decider
	r := &Reporter{query: q, label: label, incomplete: make([]uint64, len(q.Event.Columns)),
		rankings: make([]ranking, len(d.Models)), report: &appv1.BacktestReport{App: q.App.Active.Spec.App,
			Event: q.Event.Name, Otherwise: d.Otherwise, Tested: &appv1.Tally{}, Stopped: &appv1.Tally{},
			HeldOut: &appv1.Tally{}}}
	if label >= 0 {
		r.report.Label = q.Event.Labels[label].Name
	}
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
		r.report.Models = append(r.report.Models,
			&appv1.BacktestModel{Name: m.Name, Source: source, Measured: &appv1.Tally{}})
	}
	return r
}

func (r *Reporter) outcome(name string) *appv1.BacktestOutcome {
	o := spec.Find(r.report.Outcomes, name)
	if o == nil {
		o = &appv1.BacktestOutcome{Name: name, Tested: &appv1.Tally{}, Actual: &appv1.Tally{}}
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
		rule = &appv1.BacktestRule{Name: name, Tested: &appv1.Tally{}, Actual: &appv1.Tally{}}
		r.report.Rules = append(r.report.Rules, rule)
	}
	return rule
}

func count(t *appv1.Tally, label *bool) {
	switch t.Events++; {
	case label == nil:
		t.Unlabelled++
	case *label:
		t.Positive++
	default:
		t.Negative++
	}
}

// Add counts the next result. It returns nil unless the outcome has changed.
func (r *Reporter) Add(result Result) *appv1.ChangedDecision {
	stopped := result.Stopped(r.query.Event)
	var label *bool
	if r.label >= 0 {
		if value, known := result.Truth(r.query.Event, r.label); known {
			label = &value
		} else if r.query.Event.Labels[r.label].OtherwiseFalse && !stopped {
			r.immature = true
		}
	}
	if stopped {
		count(r.report.Stopped, label)
	}
	if result.Judgment.GetDecision().GetHoldout() != nil {
		count(r.report.HeldOut, label)
	}
	if r.last = result.Time; r.report.Tested.Events == 0 {
		r.first = result.Time
	}
	count(r.report.Tested, label)
	for i, precision := range result.Precisions {
		if precision == aggregate.Incomplete {
			r.incomplete[i]++
		}
	}
	d, actual := result.Decision, result.Judgment.GetDecision()
	r.addDecision(d, label)
	r.addScores(d.Scores, label, result.Weight())
	if actual == nil {
		r.undecided++
	} else if count(r.outcome(actual.Outcome).Actual, label); actual.Rule != "" {
		count(r.rule(actual.Rule).Actual, label)
	}
	for _, declared := range r.query.Event.Decider.Rules {
		if declared.Then == "" && slices.Contains(actual.GetMatched(), declared.Name) {
			count(r.rule(declared.Name).Actual, label)
		}
	}
	if d.Outcome == cmp.Or(actual.GetOutcome(), r.report.Otherwise) {
		return nil
	}
	changed := &appv1.ChangedDecision{Id: d.Id, Time: timestamppb.New(time.UnixMicro(result.Time)), Json: result.JSON,
		ActualOutcome: actual.GetOutcome(), ActualRule: actual.GetRule(), Outcome: d.Outcome, Rule: d.Rule, Label: label}
	r.addChange(changed)
	return changed
}

func (r *Reporter) addDecision(d *appv1.Decision, label *bool) {
	if count(r.outcome(d.Outcome).Tested, label); d.Rule != "" {
		rule := r.rule(d.Rule)
		count(rule.Tested, label)
		rule.Outcome = d.Outcome // a list's is not declared as a rule
	}
	if s := d.Shadow; s != nil {
		if count(r.outcome(s.Outcome).Shadow, label); s.Rule != d.Rule {
			count(r.rule(s.Rule).Tested, label)
		}
	}
	for _, name := range slices.Concat(d.Matched, d.Shadow.GetMatched()) {
		r.rule(name).Matched++
		if spec.Find(r.query.Event.Decider.Rules, name).Then == "" { // points take effect with every match
			count(r.rule(name).Tested, label)
		}
	}
	for _, name := range d.Failed {
		r.rule(name).Failed++
	}
}

func (r *Reporter) addScores(scores []*appv1.Score, label *bool, weight float64) {
	for i, score := range scores {
		if score.Value == nil {
			continue
		}
		m := r.report.Models[i]
		if m.Scored++; label != nil && !r.immature {
			count(m.Measured, label)
			r.rankings[i] = append(r.rankings[i], scored{*score.Value, *label, weight})
		}
	}
}

func (r *Reporter) addChange(d *appv1.ChangedDecision) {
	i := slices.IndexFunc(r.report.Changes, func(c *appv1.BacktestChange) bool {
		return c.ActualOutcome == d.ActualOutcome && c.Outcome == d.Outcome
	})
	if i < 0 {
		i, r.report.Changes = len(r.report.Changes), append(r.report.Changes,
			&appv1.BacktestChange{ActualOutcome: d.ActualOutcome, Outcome: d.Outcome, Events: &appv1.Tally{}})
	}
	c := r.report.Changes[i]
	if count(c.Events, d.Label); d.Id != "" && len(c.Examples) < maxExamples {
		c.Examples = append(c.Examples, d.Id)
	}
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
		if m.AveragePrecision = r.rankings[i].averagePrecision(); m.Scored == 0 {
			warn("%s scored no event, because it had too few labels to learn from", m.Name)
		}
	}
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
