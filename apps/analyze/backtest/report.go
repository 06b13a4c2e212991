package backtest

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/warning"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const maxWarnedColumns = 10

// reporter sums up the results of a backtest in bounded memory.
type reporter struct {
	query Query
	out   Output
	// streamed says that the results come in any order.
	streamed bool
	report   *appv1.BacktestReport
	// active is the decider of the active version, or else the file's.
	active   *plan.Decider
	money    ledger
	evidence *evidence
	// costs is nil unless the report has any.
	costs  *appv1.Costs
	curves []curve

	first, last int64
	// lastRetrained is the latest time of an event without the journaled score of a learnt model, or 0.
	lastRetrained int64
	undecided     uint64
	corrected     uint64
	overtaken     overtaken
	// incomplete has a count for each column, but only the tested columns get any.
	incomplete []uint64
	columns    []int
	rankings   []ranking
	immature   maturity
	// deferred has the scores that may be too new to measure, and changed the decisions for [Output.Changed].
	deferred, changed *sorter
	// order sorts the entries that follow the file's own outcomes and rules.
	order                 firstUses
	ownOutcomes, ownRules int

	// share is set for a reporter that passes its results on, and merging for the one that takes them.
	share   *shareWriter
	merging merging
}

func newReporter(ctx context.Context, q Query, p pass, out Output) *reporter {
	d := q.Event.Decider
	r := &reporter{query: q, out: out, streamed: p == streamed, incomplete: make([]uint64, len(q.Event.Columns)),
		immature: maturity{math.MaxInt64, position{math.MaxInt64}}, deferred: newSorter(ctx, q), changed: newSorter(ctx, q)}
	r.order = firstUses{entries: map[any]use{}, examples: map[*[]string][]position{}}
	r.report = &appv1.BacktestReport{App: q.App.Active.Spec.App, Event: q.Event.Name, Otherwise: d.Otherwise,
		Tested: &appv1.Tally{}, Stopped: &appv1.Tally{}, HeldOut: &appv1.Tally{}}
	if out.Label >= 0 {
		r.report.Label = q.Event.Labels[out.Label].Name
	}
	r.active = d
	if q.Active != nil {
		r.report.ActiveVersion = q.Active.Number
		r.active = cmp.Or(deciderOf(q.Active.Event(q.Event.Name)), d)
	}
	for i := range q.Event.Columns {
		r.columns = append(r.columns, i)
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
	r.ownOutcomes, r.ownRules = len(r.report.Outcomes), len(r.report.Rules)
	for _, m := range d.Models {
		r.rankings = append(r.rankings, ranking{newSorter(ctx, q)})
		source := "trained"
		if m.Label == "" {
			source = "file"
		} else if q.Journaled[m.Name] {
			source = "journal"
		}
		model := &appv1.BacktestModel{Name: m.Name, Source: source, Measured: &appv1.Tally{}}
		sigmoid := q.Models[m.Digest].GetTransform() == treesv1.Transform_TRANSFORM_SIGMOID
		if m.Label == "" && sigmoid || m.Label != "" && m.Label == r.report.Label {
			model.Thresholds = withTotal(Thresholds(d, m.Name))
		}
		r.report.Models = append(r.report.Models, model)
	}
	r.evidence = newEvidence(q.Event, out)
	if d.Costs != nil && out.Label >= 0 && !q.Event.Labels[out.Label].Fact {
		r.costs, r.curves = d.Costs, curvesOf(d, r.report.Models)
	}
	return r
}

func (r *reporter) close() {
	r.deferred.close()
	r.changed.close()
	for _, scores := range r.rankings {
		scores.close()
	}
}

func (r *reporter) outcome(name string) *appv1.BacktestOutcome {
	o := spec.Find(r.report.Outcomes, name)
	if o == nil {
		o = &appv1.BacktestOutcome{Name: name, Tested: &appv1.Tally{}, Actual: &appv1.Tally{}, Active: &appv1.Tally{}}
		if slices.ContainsFunc(r.query.Event.Decider.Rules, (*appv1.RuleSpec).GetShadow) {
			o.Shadow = &appv1.Tally{}
		}
		r.report.Outcomes = append(r.report.Outcomes, o)
	}
	if !slices.Contains(r.report.Outcomes[:r.ownOutcomes], o) {
		r.order.note(o)
	}
	return o
}

func (r *reporter) rule(name string) *appv1.BacktestRule {
	rule := spec.Find(r.report.Rules, name)
	if rule == nil {
		rule = &appv1.BacktestRule{Name: name, Tested: &appv1.Tally{}, Actual: &appv1.Tally{}, Active: &appv1.Tally{}}
		r.report.Rules = append(r.report.Rules, rule)
	}
	if !slices.Contains(r.report.Rules[:r.ownRules], rule) {
		r.order.note(rule)
	}
	return rule
}

// item is an event as tallies count it.
type item struct {
	label   *bool
	truth   truth
	fate    fate
	stratum stratum
	price
}

func (r *reporter) count(e item, t *appv1.Tally) {
	t.Events++
	switch {
	case e.label == nil:
		t.Unlabelled++
	case *e.label:
		t.Positive++
	default:
		t.Negative++
	}
	r.money.tally(e, t)
	r.evidence.tally(e, t)
}

// add counts the next result.
func (r *reporter) add(result Result) error {
	result.position = position{int64(r.report.Tested.Events)}
	if r.streamed {
		result.position = result.SortKey()
	}
	r.order.current = use{row: result.position}
	e := r.addEvent(result)
	r.addDecision(result.Decision, e)
	r.addEarlier(result, e)
	r.money.add(result, e, r.query.Event.Decider, r.active)
	r.addStakes(result, e)
	if r.streamed && len(r.money.sums) == maxCurrencies { // the report has the first ones
		return errNeedsOrder
	}
	err := cmp.Or(r.addScores(result, e), r.addChanges(result, e))
	if err == nil && r.share != nil {
		return r.share.count()
	}
	r.query.Progress.setTested(r.report.Tested.Events)
	return err
}

// addChanges counts an outcome that differs from the active version's or from that at the time.
func (r *reporter) addChanges(result Result, e item) error {
	d, actual := result.Decision, result.Judgment.GetDecision()
	example := ""
	if actual != nil { // only a stored decision can be looked up
		example = d.Id
	}
	r.addDifference(&r.report.EditChanges, result.active.outcome, d.Outcome, result.editCause, e, example)
	r.addDifference(&r.report.OtherChanges, actual.GetOutcome(), result.active.outcome, result.otherCause, e, example)
	changed := d.Outcome != cmp.Or(actual.GetOutcome(), r.report.Otherwise)
	if changed {
		r.addChange(actual.GetOutcome(), d, e)
	}
	wanted := changed || r.out.WithEdited && result.editCause != nil
	if !wanted || r.out.Changed == nil {
		return nil
	}
	decision := &appv1.ChangedDecision{Id: d.Id, Time: timestamppb.New(time.UnixMicro(result.Time)), Json: result.JSON,
		ActualOutcome: actual.GetOutcome(), ActualRule: actual.GetRule(), Outcome: d.Outcome, Rule: d.Rule, Label: e.label,
		ActiveOutcome: result.active.outcome, ActiveRule: result.active.rule, EditCause: result.editCause,
		OtherCause: result.otherCause}
	encoded, _ := decision.MarshalVT() // it cannot fail
	return r.changed.add(append(result.position.appendTo(extsort.Record{}.Int(result.Time)), encoded...))
}

// sendChanged reads what [reporter.addChanges] has written.
func (r *reporter) sendChanged(record extsort.Record) error {
	_, _ = record.NextInt(), nextPosition(&record)
	decision := &appv1.ChangedDecision{}
	err := decision.UnmarshalVT(record)
	if err != nil {
		return err
	}
	return r.out.Changed(decision)
}

// addEvent counts what does not depend on the tested decision.
func (r *reporter) addEvent(result Result) item {
	e := item{price: r.money.priceOf(result.Values), fate: r.fateOf(result)}
	e.truth, e.label = r.truthOf(result)
	if e.truth == young {
		r.immature.note(result)
	}
	e.stratum = r.observe(result, e)
	r.overtaken.note(result.Row)
	if hasHindsight(result) {
		r.evidence.Hindsight++
	}
	if result.Corrected {
		r.corrected++
	}
	if result.Stopped(r.query.Event) {
		r.count(e, r.report.Stopped)
	}
	if result.Judgment.GetDecision().GetHoldout() != nil {
		r.count(e, r.report.HeldOut)
	}
	if r.report.Tested.Events == 0 {
		r.first = result.Time
	}
	r.first, r.last = min(r.first, result.Time), max(r.last, result.Time)
	r.count(e, r.report.Tested)
	for _, i := range r.columns {
		if result.Precisions[i] == aggregate.Incomplete {
			r.incomplete[i]++
		}
	}
	return e
}

// addEarlier counts the decision at the time, and the active version's.
func (r *reporter) addEarlier(result Result, e item) {
	actual, active := result.Judgment.GetDecision(), result.active
	if actual == nil {
		r.undecided++
	} else {
		r.count(e, r.outcome(actual.Outcome).Actual)
	}
	if actual.GetRule() != "" {
		r.count(e, r.rule(actual.Rule).Actual)
	}
	if active.outcome != "" {
		r.count(e, r.outcome(active.outcome).Active)
	}
	if active.rule != "" {
		r.count(e, r.rule(active.rule).Active)
	}
	for _, declared := range r.query.Event.Decider.Rules {
		if declared.Then == "" && slices.Contains(actual.GetMatched(), declared.Name) {
			r.count(e, r.rule(declared.Name).Actual)
		}
		if declared.Then == "" && active.matches(declared.Name) {
			r.count(e, r.rule(declared.Name).Active)
		}
	}
}

func (r *reporter) addDecision(d *appv1.Decision, e item) {
	r.count(e, r.outcome(d.Outcome).Tested)
	if d.Rule != "" {
		rule := r.rule(d.Rule)
		r.count(e, rule.Tested)
		rule.Outcome = d.Outcome // a list's is not declared as a rule
	}
	if s := d.Shadow; s != nil {
		r.count(e, r.outcome(s.Outcome).Shadow)
		if s.Rule != d.Rule {
			r.count(e, r.rule(s.Rule).Tested)
		}
	}
	for _, name := range slices.Concat(d.Matched, d.Shadow.GetMatched()) {
		r.rule(name).Matched++
		if spec.Find(r.query.Event.Decider.Rules, name).Then == "" { // points take effect with every match
			r.count(e, r.rule(name).Tested)
		}
	}
	for _, name := range d.Failed {
		r.rule(name).Failed++
	}
	for _, name := range d.Untrained {
		r.rule(name).Untrained++
	}
}

func (r *reporter) addScores(result Result, e item) (err error) {
	for i, score := range result.Decision.Scores {
		m := r.report.Models[i]
		retrained := m.Source != "file" && !result.journaled[m.Name]
		if retrained {
			r.lastRetrained = max(r.lastRetrained, result.Time)
		}
		if score.Value == nil {
			continue
		}
		m.Scored++
		if retrained {
			m.Trained++
		}
		for _, t := range m.Thresholds {
			if *score.Value >= t.Probability {
				r.count(e, t.Events)
			}
		}
		if e.label != nil {
			err = cmp.Or(err, r.measureIfMature(result, scored{i, *score.Value, result.Weight(), e}))
		}
	}
	return err
}

func (r *reporter) addChange(actual string, d *appv1.Decision, e item) {
	c := r.change(actual, d.Outcome)
	r.count(e, c.Events)
	r.order.offer(&c.Examples, d.Id)
}

func (r *reporter) change(actual, outcome string) *appv1.BacktestChange {
	i := slices.IndexFunc(r.report.Changes, func(c *appv1.BacktestChange) bool {
		return c.ActualOutcome == actual && c.Outcome == outcome
	})
	if i < 0 {
		i, r.report.Changes = len(r.report.Changes), append(r.report.Changes,
			&appv1.BacktestChange{ActualOutcome: actual, Outcome: outcome, Events: &appv1.Tally{}})
	}
	r.order.note(r.report.Changes[i])
	return r.report.Changes[i]
}

// addDifference does nothing without a cause.
func (r *reporter) addDifference(all *[]*appv1.BacktestDifference, from, to string, cause *appv1.Cause, e item,
	id string,
) {
	if cause == nil {
		return
	}
	d := r.difference(all, from, to, cause)
	r.count(e, d.Events)
	r.order.offer(&d.Examples, id)
}

func (r *reporter) difference(all *[]*appv1.BacktestDifference, from, to string, cause *appv1.Cause,
) *appv1.BacktestDifference {
	i := slices.IndexFunc(*all, func(d *appv1.BacktestDifference) bool {
		return d.FromOutcome == from && d.ToOutcome == to && d.Cause.Reason == cause.Reason
	})
	if i < 0 {
		i = len(*all)
		*all = append(*all,
			&appv1.BacktestDifference{FromOutcome: from, ToOutcome: to, Cause: cause, Events: &appv1.Tally{}})
	}
	r.order.note((*all)[i])
	return (*all)[i]
}

// finish sends the changed decisions and returns the report. Call it once, after the last result.
func (r *reporter) finish(ctx context.Context) (*appv1.BacktestReport, error) {
	err := r.finishPrecisions(ctx)
	if err == nil {
		err = r.changed.each(ctx, r.sendChanged)
	}
	if err != nil {
		return nil, err
	}
	sortByFirstUse(&r.order, r.report.Outcomes[r.ownOutcomes:])
	sortByFirstUse(&r.order, r.report.Rules[r.ownRules:])
	sortByFirstUse(&r.order, r.report.Changes)
	sortByFirstUse(&r.order, r.report.EditChanges)
	sortByFirstUse(&r.order, r.report.OtherChanges)
	return r.summarize(), nil
}

func (r *reporter) warn(format string, args ...any) {
	r.report.Warnings = append(r.report.Warnings, fmt.Sprintf(format, args...))
}

func (r *reporter) summarize() *appv1.BacktestReport {
	out := r.report
	warn := r.warn
	for _, name := range r.query.editedTimers() {
		warn("the timer %s is new or changed, but a backtest fires no timers: it has only the stored %[1]s events", name)
	}
	if out.Tested.Events == 0 {
		warn("no stored %s event is in the range", out.Event)
		return out
	}
	out.FirstTime, out.LastTime = timestamppb.New(time.UnixMicro(r.first)), timestamppb.New(time.UnixMicro(r.last))
	for _, m := range r.query.Event.Decider.Models {
		if m.Pin != 0 {
			warn("the pin of %s is not tested; granary app models shows what each training would stop", m.Name)
		}
	}
	for _, m := range out.Models {
		if m.Scored == 0 {
			m.Thresholds = nil
			warn("%s scored no event, because it had too few labels to learn from", m.Name)
		} else if m.Trained == m.Scored {
			m.Source = "trained"
		}
	}
	r.money.finish(out)
	r.price(r.estimate())
	for _, text := range warning.OfLines(r.query.App.Active.Version) {
		warn("%s", text)
	}
	if active := r.query.Active; active != nil {
		for _, text := range warning.OfNewFields(active.Spec, r.query.App.Active.Spec) {
			warn("%s", text)
		}
	}
	if names := r.incompleteColumns(); names != "" {
		warn("some values are incomplete, because their windows reach events that are not available: %s", names)
	}
	if r.corrected > 0 {
		warn("features of %d of the events were computed again, because their decisions may have counted retracted events "+
			"or missed those that were loaded later or that a backfill skipped; an unchanged learnt model keeps its "+
			"journaled scores", r.corrected)
	}
	if names := r.query.replacedNames(); names != "" && len(out.OtherChanges) > 0 {
		warn("the file replaces %s, so both versions were tested with values from today's lists and history; applying it "+
			"computes the new values in the same way, so changes that are listed without the edit may follow from it", names)
	}
	if r.overtaken.count > 0 && r.query.ByArrival() {
		warn("%d of the live events arrived late; if their outcomes change, the report misses the effect of that on "+
			"later events from imports and batches", r.overtaken.count)
	}
	if r.undecided > 0 {
		warn("%d of the events got no decision at the time; they count as changed unless the outcome is %s", r.undecided,
			out.Otherwise)
	}
	out.Warnings = append(out.Warnings, r.evidence.hindsightWarning()...)
	return out
}

func (r *reporter) incompleteColumns() string {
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
