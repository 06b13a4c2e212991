package plan

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/learn/trees"
	"github.com/granary-dev/granary/grains/compute/rule"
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
	salt       *pb.Salt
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
	event   *Event
	columns []int
}

// ModelKey returns the key of the grain that holds an imported model.
func ModelKey(app, digest string) string { return app + "/" + digest }

func (v *Version) compileDecider(e *Event, variables []rule.Variable) *rule.Fault {
	declared := spec.Find(v.Spec.Decide, e.Name)
	if declared == nil {
		return nil
	}
	d := &Decider{DecideSpec: declared, event: e, version: v.Number, salt: v.Salt, Models: v.modelsOf(e)}
	variables = slices.Concat(variables, spec.RuleVariables(v.Spec, declared))
	for _, r := range declared.Rules {
		condition, fault := e.compile(r.When, variables)
		if fault != nil {
			return fault
		}
		d.conditions, d.shadowed = append(d.conditions, condition), d.shadowed || r.Shadow
	}
	e.Decider = d
	d.findContested()
	return nil
}

// Reads is what the condition of a rule reads.
type Reads struct {
	Columns       []Column
	Models        []*Model
	Lists, Points bool
}

// Reads takes the index of a rule.
func (d *Decider) Reads(index int) (reads Reads) {
	columns := d.event.Columns
	for _, variable := range d.conditions[index].Uses {
		switch model := variable - len(columns); {
		case model < 0:
			reads.Columns = append(reads.Columns, columns[variable])
		case model < len(d.Models):
			reads.Models = append(reads.Models, d.Models[model])
		case model < len(d.Models)+len(d.event.file.Lists):
			reads.Lists = true
		default:
			reads.Points = true
		}
	}
	return reads
}

// Inputs returns the columns that the rules and the imported models read. It may repeat some.
func (d *Decider) Inputs() (columns []int) {
	for _, condition := range d.conditions {
		columns = append(columns, condition.Uses...)
	}
	for _, m := range d.Models {
		if m.Label == "" {
			columns = append(columns, m.columns...)
		}
	}
	return slices.DeleteFunc(columns, func(i int) bool { return i < 0 || i >= len(d.event.Columns) })
}

func (v *Version) modelsOf(e *Event) (models []*Model) {
	for _, m := range v.Spec.Models {
		if !slices.Contains(m.Events, e.Name) {
			continue
		}
		model := &Model{ModelSpec: m, Key: ModelKey(e.app, m.Digest), event: e}
		if m.Label != "" {
			model.LabelID = v.Label(m.Label).Id
			model.Key = LabelKey(e.app, model.LabelID)
		}
		for _, name := range m.Inputs {
			model.columns = append(model.columns, spec.Index(e.Columns, name))
		}
		models = append(models, model)
	}
	return models
}

// columnsOf returns the event's column for each input of a trained model, or -1.
func (m *Model) columnsOf(trained *pb.Model) []int {
	if m.Label == "" {
		return m.columns
	}
	columns := make([]int, len(trained.Columns)) // it may have been trained for an earlier version
	for i, id := range trained.Columns {
		columns[i] = m.event.ColumnByID(id)
	}
	return columns
}

// setInputs takes the result of [Model.columnsOf].
func setInputs(inputs []float64, trained *pb.Model, columns []int, row Row) {
	for i, column := range columns {
		inputs[i] = math.NaN()
		if column >= 0 {
			inputs[i] = InputOf(row[column], trained.Trees.Inputs[i].Categories)
		}
	}
}

// Scorer returns a function that scores rows with the result of [Model.In]. It is not safe for concurrent use.
func (m *Model) Scorer(trained *pb.Model) func(Row) float64 {
	columns := m.columnsOf(trained)
	both := make([]float64, 2*len(columns))
	return func(row Row) float64 {
		inputs, effects := both[:len(columns)], both[len(columns):]
		setInputs(inputs, trained, columns, row)
		return trees.Score(trained.Trees, inputs, effects)
	}
}

// In returns the model from the state of its grain, or nil if it has not been trained. While the app changes, the grain
// has a training for each version.
func (m *Model) In(state *pb.Models) (found *pb.Model) {
	for _, trained := range state.GetModels() {
		named := m.Label == "" || trained.Name == m.Name
		if named && (found == nil || !m.event.HasColumns(found.Columns)) {
			found = trained
		}
	}
	return found
}

// Input is an event with everything that its decision uses.
type Input struct {
	// ID is the event's own or generated id. Without one, the event is never held out.
	ID string
	// Owner is the key of the grain that stores the event.
	Owner string
	// DecidedBy is the version that decided on a stored event, or 0. A backtest holds out the events that it chose.
	DecidedBy uint32
	// Row and Precisions have an element for each column.
	Row        Row
	Precisions []aggregate.Precision
	// Models has, for each model, what [Model.In] returns.
	Models []*pb.Model
	// Lists may be nil.
	Lists *Lists
	// History says that the event took place whatever its outcome, so it is neither stopped nor held out.
	History bool
}

// Decide returns a decision without features.
func (d *Decider) Decide(in Input) *appv1.Decision {
	out := &appv1.Decision{Id: in.ID, Version: d.version}
	tables := in.Lists.Values(d.event.file)
	buffer := rows.Get().(*Row)
	defer rows.Put(buffer)
	values := usable(buffer, in.Row, in.Precisions, len(in.Models)+len(tables)+1+len(d.Rules))
	for i, m := range d.Models {
		values = append(values, d.score(out, m, in.Models[i], in.Row))
	}
	d.applyLists(out, in.Row, in.Lists)
	d.applyRules(out, append(values, tables...), d.holdsOut(in))
	out.Lookups = in.Lists.Lookups()
	out.Stopped = !in.History && spec.Stops(d.DecideSpec, out.Outcome)
	return out
}

// score adds a model's score and contributions to a decision, and returns the score as rules see it.
func (d *Decider) score(out *appv1.Decision, m *Model, trained *pb.Model, row Row) any {
	score := &appv1.Score{Model: m.Name, Shadow: m.Shadow, Training: trained.GetTraining()}
	if out.Scores = append(out.Scores, score); trained == nil {
		return nil
	}
	columns := m.columnsOf(trained)
	both := make([]float64, 2*len(columns))
	inputs, effects := both[:len(columns)], both[len(columns):]
	setInputs(inputs, trained, columns, row)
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

// InputOf returns NaN for a null, and for a text that is not among the categories.
func InputOf(value any, categories []string) float64 {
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
		return trees.Category(categories, v)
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
