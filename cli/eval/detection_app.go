package eval

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

const (
	// rowID is the id field of an event that declares none. It stands for the id that a node would generate.
	rowID = "generated_id"
	// ungrouped starts the account of a row that has no key, and so is a group of its own.
	ungrouped = "\x00"
)

// appDetector decides with a backtest, which runs both loops at once and needs no node.
type appDetector struct {
	plan  *plan.App
	event *plan.Event
	view  *dataset.PaymentView
	// labels are those to read from the file. The first is the truth to measure against.
	labels []string
	// imported has the imported models by digest.
	imported map[string]*treesv1.Ensemble
	// ranked has the indexes of the models of the first label, the live ones first.
	ranked []int
	// steps are the rows and their labels, in order of arrival.
	steps iter.Seq2[dataset.AppStep, error]
}

func runAppDetection(ctx context.Context, d *detection, file *appcli.File, flags *appFlags, path string) error {
	a, err := newAppDetector(file, flags.event)
	if err != nil {
		return err
	}
	flags.Schema.UseDraft(a.event)
	flags.Schema.Required = []string{a.event.EventSpec.Time, a.labels[0]}
	if err := flags.UseLabels(&d.runner.input, a.labels); err != nil {
		return err
	}
	rows, err := flags.Read(ctx, d.runner.app, path, &d.runner.input)
	if err != nil {
		return err
	}
	defer rows.Close()
	a.load(d, path, &flags.Schema, rows)
	return d.run(ctx, a)
}

// newAppDetector selects a decided type of event, by default the only one.
func newAppDetector(file *appcli.File, event string) (*appDetector, error) {
	s := proto.CloneOf(file.Spec)
	isMade := func(name string) bool { return spec.Find(s.Events, name).GetParent() != "" }
	decided := slices.DeleteFunc(spec.Names(s.Decide), isMade)
	if isMade(event) || len(decided) == 0 && len(s.Decide) > 0 {
		return nil, fmt.Errorf("%s is a timer or a line, so no file has its rows; test it with granary app test or "+
			"granary app backtest", cmp.Or(event, strings.Join(spec.Names(s.Decide), " or ")))
	}
	event, err := choose("decided event", "--event", event, decided)
	if err != nil {
		return nil, err
	}
	e := spec.Find(s.Events, event)
	if err := requireTime(e); err != nil {
		return nil, err
	}
	if e.Id == "" {
		e.Id, e.Fields = rowID, append(e.Fields, &appv1.Field{Name: rowID, Type: appv1.Type_TYPE_STRING})
	}
	p, err := plan.Draft(s)
	if err != nil {
		return nil, err
	}
	a := &appDetector{plan: p, event: p.Active.Event(event), imported: file.Models}
	a.view, a.labels = dataset.NewPaymentView(p.Active, a.event), dataset.LabelsOf(a.event)
	if len(a.labels) == 0 {
		a.labels = []string{"fraud"}
	}
	for _, shadow := range []bool{false, true} {
		for i, m := range a.event.Decider.Models {
			if m.Shadow == shadow && (m.Label == "" || m.Label == a.labels[0]) {
				a.ranked = append(a.ranked, i)
			}
		}
	}
	return a, nil
}

func requireTime(e *appv1.EventSpec) error {
	if e.Time == "" {
		return cli.Fail("add time: FIELD to the event", "eval app: the event %s has no time", e.Name)
	}
	return nil
}

// load gives a detection the rows that the schema has read.
func (a *appDetector) load(d *detection, path string, schema *dataset.AppSchema, rows *dataset.Set[dataset.AppEvent]) {
	a.steps = schema.Timeline(rows, dataset.LabelProtocol{Delay: d.delay, PositivesOnly: d.FraudsOnly},
		rows.Last.Add(d.delay))
	d.data = fileSource(path, rows, func(e dataset.AppEvent) (dataset.Transaction, error) {
		t := a.view.Transaction(e)
		if t.Account == "" {
			t.Account = ungrouped + strconv.Itoa(t.Line)
		}
		return t, nil
	})
}

func (a *appDetector) describe() subject {
	app, label := a.plan.Active.Spec, spec.Find(a.event.Labels, a.labels[0])
	s := subject{title: "Evaluation of " + app.App, actor: "The app", noun: "events", account: a.view.Account,
		merchant: a.view.Merchant, priced: a.view.Amount != "", scored: len(a.ranked) > 0,
		onlyLabelled: label != nil && !label.OtherwiseFalse, strictest: a.strictest()}
	s.notes = []string{"The positives are the events whose label " + a.labels[0] + " is true. A rule flags every " +
		"event that meets its condition, even if an earlier rule decides.", a.moneyNote()}
	if len(app.Lists) > 0 {
		s.notes = append(s.notes, "These lists are empty in the evaluation: "+strings.Join(spec.Names(app.Lists), ", ")+
			". To use their rows, import the file and run granary app backtest.")
	}
	if label != nil && label.Unless != "" {
		s.notes = append(s.notes, "Events whose label "+label.Unless+" is true are tested only if they are positives.")
	}
	return s
}

func (a *appDetector) moneyNote() string {
	switch amount := a.event.FieldAmount(); {
	case amount.Field == "":
		return "To see money, name its field in decide." + a.event.Name + ".amount."
	case amount.FixedCurrency != "":
		return "Money comes from the field " + amount.Field + "."
	case amount.CurrencyField == "":
		return "Money comes from the field " + amount.Field + ", taken as one currency because there is no field currency."
	default:
		return "Money comes from the field " + amount.Field + ", summed for each value of " + amount.CurrencyField + "."
	}
}

// outcomes returns the outcomes of the live rules, and then that of no rule.
func (a *appDetector) outcomes() (names []string) {
	d := a.event.Decider
	for _, r := range d.Rules {
		if !r.Shadow && r.Then != "" && r.Then != d.Otherwise && !slices.Contains(names, r.Then) {
			names = append(names, r.Then)
		}
	}
	return append(names, d.Otherwise)
}

// strictest returns the outcome of the block list if a rule gives it too, and otherwise that of the first rule.
func (a *appDetector) strictest() string {
	d, outcomes := a.event.Decider, a.outcomes()
	if len(outcomes) > 1 && !slices.Contains(outcomes, d.Blocked) {
		return outcomes[0]
	}
	return d.Blocked
}

func (a *appDetector) decide(ctx context.Context, d *detection) (_, _ *loop, _ error) {
	var open, closed []*appv1.Decision // one for each case
	for result, err := range a.backtest(ctx, d) {
		if err != nil {
			return nil, nil, err
		}
		d.runner.progress.set("decided", int(result.Seq)+1, d.Replayed)
		if n := len(open); n < len(d.cases) && d.cases[n].row == int(result.Seq) {
			result.Decision.Contributions, result.Obeyed.Contributions = nil, nil // to save memory
			open, closed = append(open, result.Decision), append(closed, result.Obeyed)
		}
	}
	if len(open) != len(d.cases) {
		return nil, nil, fmt.Errorf("the backtest decided on %d of the %d tested rows", len(open), len(d.cases))
	}
	return a.newLoop(d.cases, open), a.newLoop(slices.Clone(d.cases), closed), nil
}

func (a *appDetector) backtest(ctx context.Context, d *detection) iter.Seq2[backtest.Result, error] {
	// Each row arrives at its own time, and its number orders the rows of equal times as in the file.
	events := func(yield func(training.Event, error) bool) {
		defer d.runner.progress.set("computing features", 0, 0)
		row := 0
		for s, err := range a.steps {
			e := training.Event{Type: a.event.Name, JSON: s.JSON, Arrived: s.At.UnixMicro(), Seq: uint64(row),
				History: true}
			if row == d.Replayed {
				return
			} else if s.Label != "" {
				e.Type, e.JSON = spec.LabelEvent(s.Label), s.LabelJSON()
				d.Labels++
			} else {
				row++
				d.runner.progress.set("prepared", row, d.Replayed)
			}
			if !yield(e, err) || !a.yieldLines(e, yield) {
				return
			}
		}
	}
	q := backtest.Query{App: a.plan, Event: a.event, From: d.From.UnixMicro(), Models: a.imported, ClosedLoop: true}
	return backtest.Run(ctx, q, events)
}

// yieldLines makes the lines of an event, which follow it in order. It reports whether to go on.
func (a *appDetector) yieldLines(e training.Event, yield func(training.Event, error) bool) bool {
	if a.plan.LinesOf(e.Type) == nil {
		return true
	}
	parent := a.plan.Read(&entityv1.Event{Type: e.Type, Json: e.JSON}, e.Arrived)
	for i, line := range plan.ExpandLines(parent.LineGroups(e.Seq)...) {
		e.Type, e.JSON, e.GivenTime, e.Position = line.Type, line.Json, line.Time, i+1
		if !yield(e, nil) {
			return false
		}
	}
	return true
}

// newLoop sets the decisions of the cases.
func (a *appDetector) newLoop(cases []testCase, decisions []*appv1.Decision) *loop {
	l := &loop{cases: cases, models: a.rankers(decisions), flaggers: a.flaggers(decisions), marks: map[float64][]string{}}
	for i, d := range decisions {
		cases[i].outcome, cases[i].rule = d.Outcome, d.Rule
		l.stopped += indicator(d.Stopped)
		l.heldOut += indicator(d.Holdout != nil)
	}
	if len(a.ranked) == 0 {
		return l
	}
	main := a.ranked[0]
	for i, d := range decisions {
		if score := d.Scores[main]; score.Value != nil {
			cases[i].probability, cases[i].model = *score.Value, max(1, score.Training)
		}
	}
	for _, t := range backtest.Thresholds(a.event.Decider, a.event.Decider.Models[main].Name) {
		l.marks[t.Probability] = t.Outcomes
	}
	return l
}

// rankers ranks an app without a model by its outcomes.
func (a *appDetector) rankers(decisions []*appv1.Decision) []ranker {
	if len(a.ranked) == 0 {
		strictest, otherwise := a.strictest(), a.event.Decider.Otherwise
		return []ranker{{"rules", func(i int) float64 {
			return float64(indicator(decisions[i].Outcome != otherwise) + indicator(decisions[i].Outcome == strictest))
		}}}
	}
	return column(a.ranked, func(model int) ranker {
		return ranker{a.event.Decider.Models[model].Name, func(i int) float64 {
			if score := decisions[i].Scores[model].Value; score != nil {
				return *score
			}
			return math.Inf(-1)
		}}
	})
}

func (a *appDetector) flaggers(decisions []*appv1.Decision) (flaggers []flagger) {
	for _, name := range a.outcomes() {
		flaggers = append(flaggers, flagger{"outcome " + name, func(i int) bool { return decisions[i].Outcome == name }})
	}
	for _, r := range a.event.Decider.Rules {
		method := "rule " + r.Name
		if r.Shadow {
			method = "shadow " + method
		}
		flaggers = append(flaggers, flagger{method, func(i int) bool {
			return slices.Contains(decisions[i].Matched, r.Name) || slices.Contains(decisions[i].Shadow.GetMatched(), r.Name)
		}})
	}
	return flaggers
}
