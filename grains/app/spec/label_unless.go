package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// An event is void for a label while the label has no value, and the one that its unless names is true.

// failedLabel is the name of the label that unless defaults to, for a label that a model learns.
const failedLabel = "failed"

// Voids reports whether the unless of another label names a label.
func Voids(s *appv1.Spec, label string) bool {
	return slices.ContainsFunc(s.Labels, func(l *appv1.LabelSpec) bool { return l.Unless == label })
}

// VoidedBy returns the label that takes events out of a feature of another label, or "". It does not affect the
// aggregates that use only true events.
func VoidedBy(s *appv1.Spec, f *appv1.Feature) string {
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return ""
	}
	return Find(s.Labels, f.Label).GetUnless()
}

// labelsUnless takes the options of all labels, because unless may name a later one.
func (p *parser) labelsUnless(options []map[string]*yaml.Node) {
	for i, label := range p.spec.Labels {
		n := options[i]["unless"]
		other := p.unlessLabel(n)
		switch {
		case other == nil:
		case other == label:
			p.fail(n, "unless names the label itself; name another label of %s, such as failed", label.Event)
		case IsRanked(p.spec, label.Event):
			p.fail(n, "unless does not apply to the labels of a ranking; remove it")
		case other.Event != label.Event:
			p.fail(n, "%s is a label of %s, but %s is one of %s", other.Name, other.Event, label.Name, label.Event)
		case options[Index(p.spec.Labels, other.Name)]["unless"] != nil:
			p.fail(n, "the label %s has unless itself; name one that has none", other.Name)
		default:
			label.Unless = other.Name
		}
	}
	p.voidFailedEvents()
}

// voidFailedEvents keeps models from learning that a failed payment, which gets no chargeback, was genuine.
func (p *parser) voidFailedEvents() {
	failed := Find(p.spec.Labels, failedLabel)
	if failed == nil || failed.Unless != "" || IsRanked(p.spec, failed.Event) {
		return
	}
	for _, l := range p.spec.Labels {
		matures := l.OtherwiseFalse && l.Unless == "" && p.isLearnt(l.Name)
		if matures && l != failed && l.Event == failed.Event && !Voids(p.spec, l.Name) {
			l.Unless = failedLabel
		}
	}
}

// unlessLabel returns the label that an unless names. It returns nil for no node, or after a problem.
func (p *parser) unlessLabel(n *yaml.Node) *appv1.LabelSpec {
	if n == nil {
		return nil
	}
	if n.Kind == yaml.SequenceNode {
		p.fail(n, "unless takes one label; give that label several events with by: [A.FIELD, B.FIELD], or widen its where")
		return nil
	}
	return lookup(&p.reader, n, "label", p.text(n, "unless"), p.spec.Labels)
}
