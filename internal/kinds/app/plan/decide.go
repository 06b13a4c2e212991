package plan

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/learn/trees"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const maxContributions = 5

// Decider decides on one type of event. Live turns, previews and backtests all use it.
type Decider struct {
	*appv1.DecideSpec
	// Models score the event, in the order of the file.
	Models []*Model

	event      *Event
	version    uint32
	conditions []*rule.Expression // one for each rule
	shadowed   bool
}

// Model is a model as one type of event feeds it.
type Model struct {
	*appv1.ModelSpec
	// Key is that of the grain that holds it.
	Key string
	// LabelID is 0 for an imported model.
	LabelID uint32
	columns []int
}

// ModelKey returns the key of the grain that holds an imported model.
func ModelKey(app, digest string) string { return app + "/" + digest }

func (v *Version) compileDecider(e *Event, variables []rule.Variable) *rule.Fault {
	declared := spec.Find(v.Spec.Decide, e.Name)
	if declared == nil {
		return nil
	}
	d := &Decider{DecideSpec: declared, event: e, version: v.Number}
	for _, m := range v.Spec.Models {
		if !slices.Contains(m.Events, e.Name) {
			continue
		}
		model := &Model{ModelSpec: m, Key: ModelKey(e.app, m.Digest)}
		if m.Label != "" {
			model.LabelID = v.Label(m.Label).Id
			model.Key = LabelKey(e.app, model.LabelID)
		}
		for _, name := range m.Inputs {
			model.columns = append(model.columns, spec.Index(e.Columns, name))
		}
		d.Models = append(d.Models, model)
	}
	variables = slices.Concat(variables, spec.ModelVariables(v.Spec, e.Name))
	for _, r := range declared.Rules {
		condition, fault := rule.NewExpression(r.When, variables)
		if fault != nil {
			return fault
		}
		d.conditions, d.shadowed = append(d.conditions, condition), d.shadowed || r.Shadow
	}
	e.Decider = d
	return nil
}

// In returns the model from the state of its grain, or nil if it has not been trained.
func (m *Model) In(state *pb.Models) *pb.Model {
	for _, trained := range state.GetModels() {
		if m.Label == "" || trained.Name == m.Name {
			return trained
		}
	}
	return nil
}

// Decide takes a row of all columns, and for each model what [Model.In] returns. The lists may be nil; now is the
// journal time by which their entries end. The decision has no features, and only the event's own id.
func (d *Decider) Decide(row Row, models []*pb.Model, lists *pb.Lists, now int64) *appv1.Decision {
	out := &appv1.Decision{Id: d.event.ID(row), Version: d.version}
	values := append(make(Row, 0, len(row)+len(models)), row...)
	for i, m := range d.Models {
		values = append(values, d.score(out, m, models[i], row))
	}
	d.applyLists(out, row, lists, now)
	shadow := appv1.Shadow{Outcome: out.Outcome, Rule: out.Rule}
	for i, r := range d.Rules {
		switch d.conditions[i].Evaluate(values) {
		case nil:
			out.Failed = append(out.Failed, r.Name)
		case true:
			if shadow.Rule == "" {
				shadow.Outcome, shadow.Rule = r.Then, r.Name
			}
			if r.Shadow {
				shadow.Matched = append(shadow.Matched, r.Name)
			} else if out.Matched = append(out.Matched, r.Name); out.Rule == "" {
				out.Outcome, out.Rule = r.Then, r.Name
			}
		}
	}
	if out.Rule == "" {
		out.Outcome = d.Otherwise
	}
	if shadow.Rule == "" {
		shadow.Outcome = d.Otherwise
	}
	if d.shadowed {
		out.Shadow = &appv1.Shadow{Outcome: shadow.Outcome, Rule: shadow.Rule, Matched: shadow.Matched}
	}
	return out
}

// applyLists lets a blocked key win over an allowed one.
func (d *Decider) applyLists(out *appv1.Decision, row Row, lists *pb.Lists, now int64) {
	for _, list := range lists.GetLists() {
		i, found := slices.BinarySearch(list.Keys, d.event.ListKey(row, list.Name))
		switch {
		case !found || list.Until[i] != 0 && list.Until[i] <= now:
		case list.Blocked[i]:
			out.Outcome, out.Rule, out.Listed = d.Blocked, spec.BlockList, list.Name
			return
		case out.Rule == "":
			out.Outcome, out.Rule, out.Listed = d.Allowed, spec.AllowList, list.Name
		}
	}
}

// ListKey returns the event's key for an entity, as clients write it, or else the text of a field, or "".
func (e *Event) ListKey(row Row, name string) string {
	if t := spec.Find(e.Targets, name); t != nil {
		_, _, key := SplitKey(t.GrainKey(row))
		return key
	} else if i, ok := e.fields[name]; ok && row[i] != nil {
		return keyText(row[i])
	}
	return ""
}

// score adds a model's score and contributions to a decision, and returns the score as rules see it.
func (d *Decider) score(out *appv1.Decision, m *Model, trained *pb.Model, row Row) any {
	score := &appv1.Score{Model: m.Name, Shadow: m.Shadow, Training: trained.GetTraining()}
	if out.Scores = append(out.Scores, score); trained == nil {
		return nil
	}
	columns := m.columns
	if m.Label != "" { // it may have been trained for an earlier version
		columns = make([]int, len(trained.Columns))
		for i, id := range trained.Columns {
			columns[i] = d.event.ColumnByID(id)
		}
	}
	both := make([]float64, 2*len(columns))
	inputs, effects := both[:len(columns)], both[len(columns):]
	for i, column := range columns {
		if inputs[i] = math.NaN(); column >= 0 {
			inputs[i] = inputOf(row[column], trained.Trees.Inputs[i].Categories)
		}
	}
	value := trees.Score(trained.Trees, inputs, effects)
	if math.IsNaN(value) || math.IsInf(value, 0) {
		return nil
	}
	for n := 0; !m.Shadow && n < maxContributions; n++ {
		best := -1
		for i, effect := range effects {
			if columns[i] >= 0 && effect != 0 && (best < 0 || math.Abs(effect) > math.Abs(effects[best])) {
				best = i
			}
		}
		if best < 0 {
			break
		}
		input := row[columns[best]]
		if text, ok := input.(string); ok { // it may be as long as the event
			input = aggregate.Truncate(text)
		}
		out.Contributions = append(out.Contributions, &appv1.Contribution{Model: m.Name, Effect: float32(effects[best]),
			Feature: d.event.Columns[columns[best]].Name, Value: ToProto(input)})
		effects[best] = 0
	}
	score.Value = &value
	return value
}

// inputOf returns NaN for a null, and for a text that is not among the categories.
func inputOf(value any, categories []string) float64 {
	switch v := value.(type) {
	case int64:
		return float64(v)
	case float64:
		return v
	case bool:
		if v {
			return 1
		}
		return 0
	case string:
		if i := slices.Index(categories, v); i >= 0 {
			return float64(i)
		}
	}
	return math.NaN()
}

// Probability returns a decision's score from the first trained model of a label, or 0. It steers what the label's
// models learn from, so shadow models count only if there is no live one.
func (d *Decider) Probability(decision *appv1.Decision, label uint32) float32 {
	live := slices.ContainsFunc(d.Models, func(m *Model) bool { return m.LabelID == label && !m.Shadow })
	for i, m := range d.Models {
		if score := decision.Scores[i]; m.LabelID == label && m.Shadow != live && score.Value != nil {
			return float32(*score.Value)
		}
	}
	return 0
}
