package spec

import (
	"errors"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/compute/rule"
	"github.com/granary-dev/granary/internal/excerpt"
	"github.com/granary-dev/granary/internal/lazyregexp"
	"github.com/granary-dev/granary/internal/spelling"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// Limits of models.
const (
	MaxModels = 8
	// MaxLearntInputs applies to the learnt models of one type of event together. It bounds a trainer's state.
	MaxLearntInputs = 256
	// MaxTrainedInputs is the sum over the models of one label. One turn trains them all, within turn_limit.
	MaxTrainedInputs = 2 * MaxLearntInputs
	maxInputs        = MaxFields + MaxAppFeatures + MaxDerived
	maxPin           = 999_999
)

// Files returns the digest and the inputs of the model file that an app names by a path.
type Files func(app, path string) (digest string, _ []*treesv1.Input, _ error)

func (p *parser) model(def pair) {
	before, taken := len(p.problems), slices.Concat(Names(p.spec.Models), Names(p.spec.Derived))
	for _, event := range p.declaredEvents() {
		taken = append(taken, Names(event.Fields)...)
	}
	m := &appv1.ModelSpec{Name: p.name(def.key, "a model", plainName, taken)}
	o := p.options(def.value, "a model", "learn", "file", "inputs", "shadow", "pin")
	m.Shadow = p.flag(o["shadow"], "shadow")
	if o["pin"] != nil {
		m.Pin = uint32(p.number(o["pin"], "pin", 1, maxPin, true))
	}
	var inputs []modelInput
	for _, n := range p.list(o["inputs"], "inputs", maxInputs) {
		inputs = append(inputs, modelInput{node: n, name: p.text(n, "an input")})
	}
	switch {
	case len(p.problems) > before:
	case (o["learn"] == nil) == (o["file"] == nil):
		p.fail(def.key, "a model needs either learn: LABEL or file: PATH")
	case o["learn"] != nil:
		p.learnt(m, o["learn"], inputs)
	case m.Pin != 0:
		p.fail(o["pin"], "only a learnt model has trainings to pin")
	default:
		p.imported(m, o["file"], inputs)
	}
	p.spec.Models = append(p.spec.Models, m)
}

// modelInput is an input with the node that a problem refers to.
type modelInput struct {
	node *yaml.Node
	name string
	text bool
}

func (p *parser) learnt(m *appv1.ModelSpec, n *yaml.Node, inputs []modelInput) {
	label := lookup(&p.reader, n, "label", p.text(n, "learn"), p.spec.Labels)
	if label == nil {
		return
	} else if Index(p.spec.Rank, label.Event) >= 0 {
		p.fail(n, "%s labels a whole list, but a model scores its items; add item: EVENT.FIELD to the label", label.Name)
		return
	} else if !slices.Contains(p.scoredEvents(), label.Event) {
		p.fail(n, "a model learns from the features of decisions; add %s to decide", label.Event)
		return
	}
	m.Label, m.Events, m.AllInputs = label.Name, []string{label.Event}, inputs == nil
	if m.AllInputs {
		m.Inputs = p.allInputs(Find(p.spec.Events, label.Event))
	} else if names, at, problem := bindInputs(inputs, p.variables[label.Event]); at != nil {
		p.fail(at, "%s", problem)
		return
	} else {
		m.Inputs = names
	}
	trained := len(m.Inputs)
	for _, other := range p.spec.Models {
		if other.Label == m.Label {
			trained += len(other.Inputs)
		}
	}
	switch used := LearntInputs(append(slices.Clip(p.spec.Models), m), label.Event); {
	case len(m.Inputs) == 0:
		p.fail(n, "%s has no numeric field or feature to learn from; add some", label.Event)
	case len(used) > MaxLearntInputs:
		p.fail(n, "the learnt models of %s have %d different inputs; list at most %d under inputs", label.Event, len(used),
			MaxLearntInputs)
	case trained > MaxTrainedInputs:
		p.fail(n, "the models of %s have %d inputs in all, which would take too long to train; list at most %d under "+
			"inputs, or remove a model", m.Label, trained, MaxTrainedInputs)
	}
}

// LearntInputs returns the inputs of an event's learnt models, each once.
func LearntInputs(models []*appv1.ModelSpec, event string) (names []string) {
	for _, m := range models {
		if m.Label != "" && m.Events[0] == event {
			names = append(names, m.Inputs...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Words matches the names in an expression, and some text that is no name.
var Words = lazyregexp.MustCompile(`\w+`)

// allInputs leaves out what would teach nothing or give the label away: ids, keys, and a label among the fields.
// It also leaves out the features of scores, which every training would change.
func (p *parser) allInputs(event *appv1.EventSpec) (names []string) {
	excluded := Names(p.spec.Labels)
	for _, label := range p.spec.Labels {
		for _, source := range label.Sources {
			if source.Event == event.Name {
				excluded = append(excluded, Words.FindAllString(source.Value+" "+source.Where, -1)...)
			}
		}
	}
	isLabel := func(f *appv1.Field) bool { return slices.Contains(excluded, f.Name) }
	for _, f := range event.Fields {
		if slices.ContainsFunc(FieldsIn(f.Value, event), isLabel) {
			excluded = append(excluded, f.Name)
		}
	}
	excluded = append(excluded, event.Id, Find(p.spec.Events, event.ShownBy).GetId(), ShownScore, ShownExplored)
	excluded = append(excluded, Root(p.spec, event.Name).Id)
	for _, role := range allRoles(p.spec) {
		excluded = append(excluded, Names(role.Key)...)
	}
	for i, v := range p.variables[event.Name] {
		if isNumeric(v) && !p.isScoreFeature(v.Name) && (i >= len(event.Fields) || !slices.Contains(excluded, v.Name)) {
			names = append(names, v.Name)
		}
	}
	return names
}

func isNumeric(v rule.Variable) bool {
	return slices.ContainsFunc(summable, func(t appv1.Type) bool { return v.Type.IsExactType(celTypes[t]) })
}

// scoredEvents returns the events that journal their features.
func (p *parser) scoredEvents() []string {
	events := Names(p.spec.Decide)
	for _, r := range p.spec.Rank {
		events = append(events, ShownEvent(r.Name))
	}
	return events
}

// imported gives a model to the scored events that have all its inputs.
func (p *parser) imported(m *appv1.ModelSpec, n *yaml.Node, inputs []modelInput) {
	var own []*treesv1.Input
	err := errors.New("the file was not sent")
	if m.File = p.text(n, "file"); p.files != nil {
		m.Digest, own, err = p.files(p.spec.App, m.File)
	}
	switch {
	case err != nil:
		p.fail(n, "cannot use %q: %v", excerpt.Of(m.File), err)
		return
	case len(p.scoredEvents()) == 0:
		p.fail(n, "no event is decided, so the model would never run; add decide")
		return
	case inputs == nil && slices.ContainsFunc(own, func(in *treesv1.Input) bool { return in.Name == "" }):
		p.fail(n, "the file does not name its %d inputs; list them under inputs, in the order of training", len(own))
		return
	case inputs == nil:
		for _, in := range own {
			inputs = append(inputs, modelInput{node: n, name: in.Name})
		}
	case len(inputs) != len(own):
		p.fail(inputs[0].node, "the model takes %d inputs, but the list has %d", len(own), len(inputs))
		return
	}
	for i, in := range own {
		inputs[i].text = len(in.Categories) > 0
	}
	var first func()
	for _, event := range p.scoredEvents() {
		names, at, problem := bindInputs(inputs, p.variables[event])
		if at == nil && (m.Inputs == nil || slices.Equal(m.Inputs, names)) {
			m.Inputs, m.Events = names, append(m.Events, event)
		} else if at != nil && first == nil {
			first = func() { p.fail(at, "%s", problem) }
		}
	}
	if m.Events == nil {
		first()
	}
}

// bindInputs returns the variable of each input, or the first problem. An input may also have the name of a training
// set's column.
func bindInputs(inputs []modelInput, variables []rule.Variable) (names []string, at *yaml.Node, problem string) {
	known, indexes := make([]string, len(variables)), map[string]int{}
	for i, v := range variables {
		known[i], indexes[v.Name] = v.Name, i
	}
	for i, name := range ColumnNames(known) {
		indexes[name] = i
	}
	for _, in := range inputs {
		i, ok := indexes[in.name]
		switch {
		case !ok:
			return nil, in.node, spelling.Unknown("input", in.name, known)
		case in.name != known[i] && rivalOf(known[i], known) != "":
			return nil, in.node, fmt.Sprintf("%s may stand for %s or %s; list the inputs with their dots under inputs",
				in.name, known[i], rivalOf(known[i], known))
		case in.text && !variables[i].Type.IsExactType(celTypes[typeString]):
			return nil, in.node, fmt.Sprintf("the model takes a string for %s, which has another type", known[i])
		case !in.text && !isNumeric(variables[i]):
			return nil, in.node, fmt.Sprintf("%s is not an int, double or bool; derive one from it", known[i])
		}
		names = append(names, known[i])
	}
	return names, nil, ""
}
