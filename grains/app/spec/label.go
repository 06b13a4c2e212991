package spec

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/duration"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// Limits of labels.
const (
	MaxLabels  = 8
	MaxSources = 8
	MaxAfter   = 365 * duration.Day
)

// The fields of a label's implicit event.
const (
	LabelIDField    = "id"
	LabelValueField = "value"
	LabelTimeField  = "at"
	// LabelItemField exists only for a label of shown items.
	LabelItemField = "item"
)

// FraudLabel is the name of the label that reviews ask for, if an event has it.
const FraudLabel = "fraud"

// OtherwiseUnknown is the value of otherwise with which an event without the label never counts as false.
const OtherwiseUnknown = "unknown"

// LabelImportedMember is true in the implicit events that an import makes from the label column of a file.
const LabelImportedMember = "imported"

// MatureSuffix follows the name of a label in the column of a training set that marks its mature rows.
const MatureSuffix = "_mature"

// LabelEvent returns the name of the event that every label gets.
func LabelEvent(label string) string { return label + "_label" }

// labels returns the nodes of the labelled events, which can be checked only once the decisions are known.
func (p *parser) labels(section *yaml.Node) (labelled []*yaml.Node) {
	var options []map[string]*yaml.Node
	for _, def := range p.pairs(section, "labels", MaxLabels) {
		o := p.label(def)
		options = append(options, o)
		labelled = append(labelled, o["of"])
	}
	if len(p.problems) == 0 {
		p.labelsUnless(options)
	}
	return labelled
}

// label returns the label's options.
func (p *parser) label(def pair) map[string]*yaml.Node {
	before := len(p.problems)
	label := &appv1.LabelSpec{Name: p.name(def.key, "a label", plainName, Names(p.spec.Labels))}
	o := p.options(def.value, "a label", "of", "by", "item", "value", "otherwise", "after", "amount", "where",
		"running", "unless")
	if len(p.problems) == before && o["of"] == nil {
		p.fail(def.key, "the label has no event; add for example of: %s", p.spec.Events[0].Name)
	}
	if len(p.problems) > before {
		return nil
	}
	event := lookup(&p.reader, o["of"], "event", p.text(o["of"], "of"), p.declaredEvents())
	if event == nil {
		return nil
	}
	label.Event, label.Sources = event.Name, []*appv1.LabelSource{p.implicitSource(def.key, event)}
	for _, n := range p.list(o["by"], "by", MaxSources) {
		label.Sources = append(label.Sources, p.source(n, o))
	}
	if len(p.problems) == before && (o["item"] != nil || event.ShownBy != "") {
		p.itemLabel(label, event, o)
	}
	if len(p.problems) == before && o["amount"] != nil {
		p.labelAmounts(label, o["amount"])
	}
	label.Running = p.flag(o["running"], "running")
	p.checkAmounts(label, o)
	for _, key := range []string{"value", "where"} {
		if o[key] != nil && o["by"] == nil {
			p.fail(o[key], "%s is computed from the event that by names; add by, or remove %[1]s", key)
		}
	}
	p.maturity(label, o)
	p.spec.Labels = append(p.spec.Labels, label)
	return o
}

// maturity reads what an event without the label counts as, and from which age on.
func (p *parser) maturity(label *appv1.LabelSpec, o map[string]*yaml.Node) {
	label.AfterMicros = p.duration(o["after"], "after", time.Second, MaxAfter)
	switch otherwise := o["otherwise"]; {
	case otherwise == nil:
		label.OtherwiseFalse = o["after"] != nil || p.isLearnt(label.Name) // a model needs negative examples
	case strings.EqualFold(otherwise.Value, "false"):
		label.OtherwiseFalse = true
	case otherwise.Value != OtherwiseUnknown:
		p.fail(otherwise, "otherwise must be false or unknown; name the label after the rare case, such as fraud")
	case o["after"] != nil:
		p.fail(o["after"], "after says when an unlabelled event counts as false; remove it, or otherwise: unknown")
	}
}

// isLearnt looks ahead to the models, whose problems are reported when they are read.
func (p *parser) isLearnt(label string) bool {
	var ahead reader
	learns := func(key pair) bool { return key.key.Value == "learn" && key.value.Value == label }
	return slices.ContainsFunc(ahead.pairs(p.sections["models"], "models", MaxModels), func(model pair) bool {
		return slices.ContainsFunc(ahead.pairs(model.value, "a model", MaxFields), learns)
	})
}

// declaredEvents returns the events of the file, which precede the implicit ones.
func (p *parser) declaredEvents() []*appv1.EventSpec {
	n := len(p.spec.Events)
	for p.spec.Events[n-1].Implicit {
		n--
	}
	return p.spec.Events[:n]
}

func (p *parser) implicitSource(name *yaml.Node, of *appv1.EventSpec) *appv1.LabelSource {
	id := &appv1.Field{Name: LabelIDField, Type: typeString}
	if of.Id != "" {
		id.Type = Find(of.Fields, of.Id).Type
	}
	event := &appv1.EventSpec{Name: LabelEvent(name.Value), Time: LabelTimeField, Implicit: true,
		Fields: []*appv1.Field{id, {Name: LabelValueField, Type: typeBool}, {Name: LabelTimeField, Type: typeTime}}}
	// The event has no entry in the file, so it follows the sent event from which the labelled one comes.
	for of.Parent != "" || of.ShownBy != "" {
		of = Find(p.spec.Events, cmp.Or(of.Parent, of.ShownBy))
	}
	event.StoreDeclared = of.StoreDeclared
	p.unique(name, event.Name, Names(p.spec.Events))
	p.spec.Events = append(p.spec.Events, event)
	return &appv1.LabelSource{Event: event.Name, Field: LabelIDField, Value: "!has(value) || value"}
}

func (p *parser) source(n *yaml.Node, o map[string]*yaml.Node) *appv1.LabelSource {
	name, field, hasField := strings.Cut(p.text(n, "by"), ".")
	event := lookup(&p.reader, n, "event", name, p.declaredEvents())
	if event == nil {
		return nil
	} else if event.ShownBy != "" {
		p.fail(n, "%s is made by a ranking, so it gives no label; name an event that you send, such as a click", name)
		return nil
	} else if !hasField {
		p.fail(n, "by needs the field that has the id of the labelled event; write %s.FIELD", name)
		return nil
	}
	p.typedField(n, field, event, "an id", []appv1.Type{typeString, typeInt})
	source := &appv1.LabelSource{Event: name, Field: field}
	if o["value"] != nil {
		source.Value, _ = p.condition(o["value"], "value", FieldVariables(event))
	}
	if o["where"] != nil {
		source.Where, _ = p.condition(o["where"], "where", FieldVariables(event))
	}
	return source
}

// labelledEvent checks that the events of a label can be told apart.
func (p *parser) labelledEvent(label *appv1.LabelSpec, n *yaml.Node) {
	getsID := Index(p.spec.Decide, label.Event) >= 0 || Index(p.spec.Rank, label.Event) >= 0
	if Find(p.spec.Events, label.Event).Id == "" && !getsID {
		p.fail(n, "a label names its event by id, but %s has none; add id: FIELD to the event", label.Event)
	}
}
