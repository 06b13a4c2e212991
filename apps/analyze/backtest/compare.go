package backtest

import (
	"cmp"
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Output selects what [Compare] reports.
type Output struct {
	// Label is the index in [plan.Event.Labels] by which the report counts, or -1.
	Label int
	// Changed, if set, is called after the last event with each decision whose outcome differs from that at the time, in
	// order of event time. WithEdited adds those that differ only from the active version's.
	Changed    func(*appv1.ChangedDecision) error
	WithEdited bool
	// NoEstimate leaves young events unlabelled.
	NoEstimate bool
}

// DefaultLabel returns an [Output.Label]. Costs refer to the label that reviews give.
func DefaultLabel(e *plan.Event) int {
	if e.Decider.Costs != nil {
		return slices.Index(e.Labels, casekind.ReviewLabel(e))
	}
	return slices.IndexFunc(e.Labels, func(l *plan.Label) bool { return !l.Fact })
}

// Compare tests an edit of [Query.Active]. It tests both versions on the same events in the same way, so they differ
// only by the edit. It finds the causes of those differences, and of those from the decisions at the time.
func Compare(ctx context.Context, q Query, source training.Source, out Output) (*appv1.BacktestReport, error) {
	return compareFrom(ctx, streamed, q, source, out)
}

// compareFrom uses no pass that is cheaper than least.
func compareFrom(ctx context.Context, least pass, q Query, source training.Source, out Output,
) (report *appv1.BacktestReport, err error) {
	c, err := newComparison(q, source, out)
	defer c.verdicts.close()
	if err == nil && c.separate != nil {
		err = c.testSeparately(ctx, least)
	}
	if err != nil {
		return nil, err
	}
	err = escalate(max(least, q.cheapestPass()), func(p pass) (err error) {
		report, err = c.testFile(ctx, p)
		return err
	})
	return report, err
}

type comparison struct {
	Query
	source training.Source
	out    Output
	// active is the tested type of event in the active version, and earlier in each version that has decided, or nil.
	active  *plan.Event
	earlier map[uint32]*plan.Event
	edited  bool
	// alongside tests the active version on the rows of the file. If their rows differ, separate does instead, and
	// verdicts has those of the active version that differ from the decision at the time.
	alongside, separate *Query
	verdicts            spillMap[verdict]
}

func newComparison(q Query, source training.Source, out Output) (*comparison, error) {
	c := &comparison{Query: q, source: source, out: out, active: q.Active.Event(q.Event.Name),
		earlier: map[uint32]*plan.Event{}, edited: !proto.Equal(q.Active.Spec, q.App.Active.Spec),
		verdicts: spillMap[verdict]{query: &q, encode: (*verdict).encode, decode: decodeVerdict}}
	if !c.edited || deciderOf(c.active) == nil {
		return c, nil
	}
	return c, c.prepareActive()
}

func deciderOf(e *plan.Event) *plan.Decider {
	if e == nil {
		return nil
	}
	return e.Decider
}

func identify(row *training.Row) string {
	return string(extsort.Record(row.Owner).Int(int64(row.Seq)).Int(row.Arrived))
}

// prepareActive sets alongside or separate.
func (c *comparison) prepareActive() (err error) {
	c.recomputed = replacedColumns(c.Active, c.App.Active, c.Event.Name)
	q := c.Query
	q.App, err = c.Active.Redraft()
	if err != nil {
		return err
	}
	q.Event, q.Journaled, q.WithJSON = q.App.Event(c.Event.Name), Unchanged(c.Active, q.App.Active), false
	isRetrained := func(m *plan.Model) bool { return m.Label != "" && !m.Shadow && !c.Journaled[m.Name] }
	if slices.ContainsFunc(c.Event.Decider.Models, isRetrained) { // both must then learn from today's history
		q.Journaled = c.Journaled
	}
	q.Active = c.App.Active // for the same order
	if c.ExpiredBeforeIn != nil {
		q.ExpiredBefore = c.ExpiredBeforeIn(q.App.Active.Version)
	}
	if sameRows(q.App.Active, c.App.Active) {
		c.alongside = &q
	} else {
		c.separate = &q
	}
	return nil
}

func (c *comparison) testSeparately(ctx context.Context, least pass) error {
	if c.Freeze != nil {
		c.Freeze()
	}
	q := *c.separate
	return escalate(max(least, q.cheapestPass()), func(p pass) error { return c.testActive(ctx, q, p) })
}

// testActive fills verdicts.
func (c *comparison) testActive(ctx context.Context, q Query, p pass) error {
	c.verdicts.close()
	r := newRun(q, p)
	defer r.close()
	for row, err := range r.rows().RowsOf(ctx, c.source) {
		if err != nil {
			return err
		}
		decision, err := r.test(row)
		if err != nil {
			return err
		}
		if v := verdictOf(decision); q.covers(row) && v != verdictOf(row.Judgment.GetDecision()) {
			c.verdicts.put(identify(row), new(v), len(v.matched))
		}
		err = c.verdicts.trim()
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) testFile(ctx context.Context, p pass) (*appv1.BacktestReport, error) {
	c.Progress.setTested(0)
	t := c.newTester(ctx, p)
	defer t.close()
	var err error
	if p == streamed && c.separate == nil && c.Spread != nil {
		err = c.Spread(ctx, t.reporter.merge)
	} else {
		err = t.addAll(ctx)
	}
	if err != nil {
		return nil, err
	}
	if c.referenceFor != nil {
		c.referenceFor.addReference(t.reporter.evidence)
		return nil, nil
	}
	err = c.testReference(ctx, t.reporter)
	if err != nil {
		return nil, err
	}
	return t.reporter.finish(ctx)
}

// referenceEvents is roughly how many events before its range a backtest may test.
const referenceEvents = 200_000

// testReference tests the latest mature events before a young range, for the delays and the rates of their labels.
func (c *comparison) testReference(ctx context.Context, r *reporter) error {
	v := r.evidence
	if !v.awaits(false) && !v.awaits(true) {
		return nil
	}
	perEvent := float64(r.last-c.From+1) / float64(r.report.Tested.Events)
	span := int64(min(perEvent*referenceEvents, 2*float64(v.maturity)))
	from := max(1, v.Now-v.maturity-min(span, v.maturity))
	if from >= c.From {
		return nil
	}
	q := c.Query
	q.From, q.To, q.EditTime = from, min(c.From, from+span), from
	q.Spread, q.Progress, q.WithJSON = nil, nil, false
	q.referenceFor, q.anyScores = v, r.lastRetrained == 0
	_, err := Compare(ctx, q, c.source, Output{Label: c.out.Label})
	return err
}

// tester tests rows in both versions, and counts the results.
type tester struct {
	*comparison
	rows training.Query
	// activeRun is nil unless the active version is tested alongside.
	fileRun, activeRun *run
	reporter           *reporter
}

func (c *comparison) newTester(ctx context.Context, p pass) *tester {
	t := &tester{comparison: c, fileRun: newRun(c.Query, p), reporter: newReporter(ctx, c.Query, p, c.out)}
	t.rows = t.fileRun.rows()
	t.rows.WithAges = t.reporter.evidence.maturity > 0
	t.reporter.columns = t.rows.Columns
	if c.alongside != nil {
		t.activeRun = newRun(*c.alongside, p)
		t.rows.From = min(t.rows.From, t.activeRun.firstNeeded())
		t.rows.Columns = slices.Concat(t.rows.Columns, t.activeRun.rows().Columns)
		slices.Sort(t.rows.Columns)
		t.rows.Columns = slices.Compact(t.rows.Columns)
	}
	return t
}

func (t *tester) close() {
	t.fileRun.close()
	t.reporter.close()
	if t.activeRun != nil {
		t.activeRun.close()
	}
}

func (t *tester) addAll(ctx context.Context) error {
	for row, err := range t.rows.RowsOf(ctx, t.source) {
		if err == nil {
			err = t.add(row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *tester) add(row *training.Row) error {
	result, err := t.test(row, t.fileRun, t.activeRun)
	if err != nil || !t.covers(row) {
		return err
	}
	return t.reporter.add(result)
}

// test decides on a row in both versions. The active one may have no run.
func (c *comparison) test(row *training.Row, file, active *run) (r Result, err error) {
	r.Row = row
	r.active, err = c.activeVerdict(row, active)
	if err != nil {
		return r, err
	}
	r.Decision, err = file.test(row)
	if err != nil || !c.covers(row) {
		return r, err
	}
	r.journaled = file.unchanged[row.Judgment.GetDecision().GetVersion()]
	if !c.edited {
		r.active = verdictOf(r.Decision)
	}
	err = c.findCauses(&r)
	return r, err
}

func (c *comparison) activeVerdict(row *training.Row, active *run) (verdict, error) {
	if !c.edited || deciderOf(c.active) == nil {
		return verdict{}, nil
	}
	if active == nil {
		v, _ := c.verdicts.peek(identify(row))
		if v == nil {
			v = new(verdictOf(row.Judgment.GetDecision()))
		}
		return *v, c.verdicts.trim()
	}
	if len(active.outcomes.series) > 0 { // each version counts its own outcomes
		row = new(*row)
		row.Row = row.Clone()
	}
	decision, err := active.test(row)
	return verdictOf(decision), err
}

func (c *comparison) findCauses(r *Result) error {
	decided := r.Judgment.GetDecision()
	if r.active.outcome == r.Decision.Outcome && r.active.outcome == decided.GetOutcome() {
		return nil
	}
	actual, tested := side{verdict: verdictOf(decided)}, side{verdictOf(r.Decision), c.Event}
	active := side{r.active, c.active}
	if c.differ(active, tested) {
		r.editCause = causeOf(active, tested)
	}
	if !c.differ(actual, active) {
		return nil
	}
	var err error
	actual.event, err = c.eventIn(decided.GetVersion())
	r.otherCause = orDegraded(causeOf(actual, active), decided.GetUnavailable())
	return err
}

// differ takes the lack of a decision for the later side's outcome without a rule.
func (c *comparison) differ(before, after side) bool {
	otherwise := cmp.Or(deciderOf(after.event), c.Event.Decider).Otherwise
	return cmp.Or(before.outcome, otherwise) != cmp.Or(after.outcome, otherwise)
}

func (c *comparison) eventIn(version uint32) (*plan.Event, error) {
	if e, known := c.earlier[version]; known || version == 0 {
		return e, nil
	}
	c.earlier[version] = nil
	s, err := c.SpecOf(version)
	if s == nil || err != nil {
		return nil, err
	}
	draft, err := plan.Draft(s)
	if err == nil {
		c.earlier[version] = draft.Event(c.Event.Name)
	}
	return c.earlier[version], err
}
