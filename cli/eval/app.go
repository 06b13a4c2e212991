package eval

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/analyze/backtest"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// rowID is the id field of an event that declares none. It stands for the id that a node would generate.
const rowID = "generated_id"

// App is an app under evaluation.
type App struct {
	// Event is the type of the tested events.
	Event *plan.Event
	// Labels are those to read from the file. The first is the truth to measure against.
	Labels []string

	plan   *plan.App
	models map[string]*treesv1.Ensemble
}

// NewApp selects a decided type of event, by default the only one. The imported models are given by digest.
func NewApp(s *appv1.Spec, models map[string]*treesv1.Ensemble, event string) (*App, error) {
	isMade := func(name string) bool { return spec.Find(s.Events, name).GetParent() != "" }
	switch decided := slices.DeleteFunc(spec.Names(s.Decide), isMade); {
	case isMade(event), len(decided) == 0 && len(s.Decide) > 0:
		return nil, fmt.Errorf("%s is a timer or a line, so no file has its rows; test it with granary app test or "+
			"granary app backtest", cmp.Or(event, strings.Join(spec.Names(s.Decide), " or ")))
	case len(decided) == 0:
		return nil, fmt.Errorf("the app %s decides on no event; add a section decide", s.App)
	case event == "" && len(decided) > 1:
		return nil, fmt.Errorf("the app decides on %s; choose one with --event", strings.Join(decided, ", "))
	case event == "":
		event = decided[0]
	case !slices.Contains(decided, event):
		return nil, fmt.Errorf("--event: %s", spelling.Unknown("decided event", event, decided))
	}
	s = proto.CloneOf(s)
	if e := spec.Find(s.Events, event); e.Id == "" {
		e.Id, e.Fields = rowID, append(e.Fields, &appv1.Field{Name: rowID, Type: appv1.Type_TYPE_STRING})
	}
	p, err := plan.Draft(s)
	if err != nil {
		return nil, err
	}
	a := &App{Event: p.Active.Event(event), plan: p, models: models}
	if a.Labels = dataset.LabelsOf(a.Event); len(a.Labels) == 0 {
		a.Labels = []string{"fraud"}
	}
	return a, nil
}

// AppPlan is the evaluation of an app, ready to run once.
type AppPlan struct {
	*App
	selection *FraudPlan
	view      *dataset.PaymentView
	steps     iter.Seq2[dataset.AppStep, error]
	// ranked has the indexes of the models to rank.
	ranked []int
}

// Plan selects the tested rows as [PlanFraud] does. The schema has read the rows.
func (a *App) Plan(ctx context.Context, name string, schema *dataset.AppSchema, rows *dataset.Set[dataset.AppEvent],
	protocol FraudProtocol,
) (_ *AppPlan, err error) {
	labels := dataset.LabelProtocol{Delay: protocol.LabelDelay, PositivesOnly: protocol.FraudsOnly}
	p := &AppPlan{App: a, view: dataset.NewPaymentView(a.plan.Active, a.Event), ranked: a.rankedModels(),
		steps: schema.Timeline(rows, labels, rows.Last.Add(labels.Delay))}
	transactions := func(yield func(dataset.Transaction, error) bool) {
		for e, err := range rows.All() {
			var t dataset.Transaction
			if err == nil {
				t = p.view.Transaction(e)
			}
			if t.Account == "" {
				t.Account = ungrouped + strconv.Itoa(t.Line)
			}
			if !yield(t, err) {
				return
			}
		}
	}
	if label := spec.Find(a.Event.Labels, a.Labels[0]); label != nil {
		protocol.onlyLabelled = !label.OtherwiseFalse
	}
	p.selection, err = planCases(ctx, Data[dataset.Transaction]{name, transactions}, protocol, p.terms())
	return p, err
}

// rankedModels puts the live models first, and leaves out those that learn another label.
func (a *App) rankedModels() (indexes []int) {
	for _, shadow := range []bool{false, true} {
		for i, m := range a.Event.Decider.Models {
			if m.Shadow == shadow && (m.Label == "" || m.Label == a.Labels[0]) {
				indexes = append(indexes, i)
			}
		}
	}
	return indexes
}

// Run decides on the rows, and trains the models as their labels arrive. It reports each phase with its share done.
func (p *AppPlan) Run(ctx context.Context, progress func(phase string, done, total int)) (*FraudResult, error) {
	r, cases := &p.selection.result, p.selection.cases
	var open, closed []*appv1.Decision // one for each case
	for result, err := range p.backtest(ctx, progress) {
		if err != nil {
			return nil, err
		}
		progress("decided", int(result.Seq)+1, r.Replayed)
		if n := len(open); n < len(cases) && cases[n].row == int(result.Seq) {
			result.Decision.Contributions, result.Obeyed.Contributions = nil, nil // to save memory
			open, closed = append(open, result.Decision), append(closed, result.Obeyed)
		}
	}
	if len(open) != len(cases) {
		return nil, fmt.Errorf("the backtest decided on %d of the %d tested rows", len(open), len(cases))
	}
	progress("measuring", 0, 0)
	p.measure(open, closed)
	return r, nil
}

func (p *AppPlan) backtest(ctx context.Context, progress func(string, int, int)) iter.Seq2[backtest.Result, error] {
	r := &p.selection.result
	// Each row arrives at its own time, and its number orders the rows of equal times as in the file.
	events := func(yield func(training.Event, error) bool) {
		defer progress("computing features", 0, 0)
		row := 0
		for s, err := range p.steps {
			e := training.Event{Type: p.Event.Name, JSON: s.JSON, Arrived: s.At.UnixMicro(), Seq: uint64(row),
				History: true}
			if row == r.Replayed {
				return
			} else if s.Label != "" {
				e.Type, e.JSON = spec.LabelEvent(s.Label), s.LabelJSON()
				r.Labels++
			} else {
				row++
				progress("prepared", row, r.Replayed)
			}
			if !yield(e, err) || !p.yieldLines(e, yield) {
				return
			}
		}
	}
	q := backtest.Query{App: p.plan, Event: p.Event, From: r.From.UnixMicro(), Models: p.models, ClosedLoop: true}
	return backtest.Run(ctx, q, events)
}

// yieldLines makes the lines of an event, which follow it in order. It reports whether to go on.
func (p *AppPlan) yieldLines(e training.Event, yield func(training.Event, error) bool) bool {
	if p.plan.LinesOf(e.Type) == nil {
		return true
	}
	parent := p.plan.Read(&entityv1.Event{Type: e.Type, Json: e.JSON}, e.Arrived)
	for i, line := range plan.ExpandLines(parent.LineGroups(e.Seq)...) {
		e.Type, e.JSON, e.GivenTime, e.Position = line.Type, line.Json, line.Time, i+1
		if !yield(e, nil) {
			return false
		}
	}
	return true
}
