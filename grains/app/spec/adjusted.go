package spec

import (
	"slices"

	"go.yaml.in/yaml/v3"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// amountMember follows the name of a label in a sum of its amounts.
const amountMember = "amount"

// IsAdjusted reports whether a feature leaves out the events with a label, or sums the amounts of one.
func IsAdjusted(f *appv1.Feature) bool { return f.Unless != "" || f.AmountOf != "" }

// LabelsOf returns the names of the labels whose values change a feature.
func LabelsOf(s *appv1.Spec, f *appv1.Feature) []string {
	names := []string{f.Label, f.AmountOf, f.Unless, VoidedBy(s, f)}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}

// TakesAdjustments reports whether a feature [IsAdjusted] by a label, or leaves out the events that are void for it.
func TakesAdjustments(s *appv1.Spec, f *appv1.Feature, label string) bool {
	return f.Unless == label || f.AmountOf == label || f.Label == label && VoidedBy(s, f) != ""
}

// Adjusts reports whether any feature [TakesAdjustments] of a label.
func Adjusts(s *appv1.Spec, label string) bool {
	return hasFeature(s, func(f *appv1.Feature) bool { return TakesAdjustments(s, f, label) })
}

func hasFeature(s *appv1.Spec, matches func(*appv1.Feature) bool) bool {
	return slices.ContainsFunc(s.Entities, func(e *appv1.EntitySpec) bool {
		return slices.ContainsFunc(e.Features, matches)
	})
}

// IsRanked reports whether a type of event is a list, or an item in one.
func IsRanked(s *appv1.Spec, event string) bool {
	return Index(s.Rank, event) >= 0 || Find(s.Events, event).GetShownBy() != ""
}

// unless reads the label that leaves events out of a feature. The node may be nil.
func (p *parser) unless(f *appv1.Feature, n *yaml.Node) {
	label := p.unlessLabel(n)
	additive := []appv1.Aggregate{appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_SUM,
		appv1.Aggregate_AGGREGATE_AVG}
	switch {
	case label == nil:
	case !slices.Contains(additive, f.Aggregate):
		p.fail(n, "unless applies only to count, sum and avg; remove it")
	case f.Label != "":
		p.fail(n, "unless applies to events and amounts, not to the label %s; remove it", f.Label)
	case f.AmountOf == label.Name:
		p.fail(n, "unless would leave out every amount of %s; name another label, such as failed", label.Name)
	case label.Event != f.Event:
		p.fail(n, "%s is a label of %s, but the feature counts %s", label.Name, label.Event, f.Event)
	case IsRanked(p.spec, f.Event):
		p.fail(n, "unless does not apply to a ranking; subtract {count: %s} in a derived value", label.Name)
	default:
		f.Unless = label.Name
	}
}

// amountInput reads LABEL.amount. It returns the labelled event, or nil after a problem.
func (p *parser) amountInput(f *appv1.Feature, n *yaml.Node, label *appv1.LabelSpec) *appv1.EventSpec {
	switch {
	case f.Aggregate != appv1.Aggregate_AGGREGATE_SUM:
		p.fail(n, "only sum takes the amount of a label")
	case !HasAmount(label):
		p.fail(n, "the label %s has no amount; add amount: EVENT.FIELD to it", label.Name)
	case IsRanked(p.spec, label.Event):
		p.fail(n, "the amounts of a ranking's label count only in its experiment; sum the field of the event instead")
	default:
		for _, s := range label.Sources {
			if event := Find(p.spec.Events, s.Event); s.Amount != "" && event.Id == "" && !label.Running {
				p.addedAmounts = append(p.addedAmounts, addedAmount{event, n})
			}
		}
		f.Event, f.AmountOf, f.Type = label.Event, label.Name, p.amountType(label)
		return Find(p.spec.Events, f.Event)
	}
	return nil
}

func (p *parser) amountType(label *appv1.LabelSpec) appv1.Type {
	for _, source := range label.Sources {
		if Find(Find(p.spec.Events, source.Event).Fields, source.Amount).GetType() == typeDouble {
			return typeDouble
		}
	}
	return typeInt
}

// checkAmounts takes the keys of a label whose amounts have been read.
func (p *parser) checkAmounts(label *appv1.LabelSpec, o map[string]*yaml.Node) {
	ranked := IsRanked(p.spec, label.Event)
	switch {
	case label.Running && o["amount"] == nil:
		p.fail(o["running"], "running says that each amount is the total so far; add amount: EVENT.FIELD")
	case label.Running && ranked:
		p.fail(o["running"], "the amounts of a ranking's label always add up; remove running")
	case o["amount"] != nil && !ranked && Index(p.spec.Events, label.Name) >= 0:
		p.fail(o["amount"], "%s.amount could be the label's or the event's; rename one of them", label.Name)
	}
	for _, source := range label.Sources {
		if label.Running && source.GetAmount() != "" && Find(p.spec.Events, source.Event).Time == "" {
			p.fail(o["running"], "%s has no time, so a total that arrives late would replace a newer one; add time: FIELD "+
				"to it", source.Event)
		}
	}
}

// markFacts finds the labels that need no trainer. If no label of an event is named fraud or learnt, reviews ask for
// the first one that is not about the event's further life.
func (p *parser) markFacts() {
	judged := map[string]bool{}
	for _, l := range p.spec.Labels {
		learnt := slices.ContainsFunc(p.spec.Models, func(m *appv1.ModelSpec) bool { return m.Label == l.Name })
		l.Fact = !learnt && l.Name != FraudLabel && !IsRanked(p.spec, l.Event)
		judged[l.Event] = judged[l.Event] || !l.Fact
	}
	for _, l := range p.spec.Labels {
		if !judged[l.Event] && !isLifeLabel(p.spec, l) {
			l.Fact, judged[l.Event] = false, true
		}
	}
}

// isLifeLabel reports whether a label uses where, unless or the amounts of features.
func isLifeLabel(s *appv1.Spec, l *appv1.LabelSpec) bool {
	selects := slices.ContainsFunc(l.Sources, func(source *appv1.LabelSource) bool { return source.Where != "" })
	adjusts := hasFeature(s, func(f *appv1.Feature) bool { return f.Unless == l.Name || f.AmountOf == l.Name })
	return selects || adjusts || Voids(s, l.Name) || HasAmount(l) && !IsRanked(s, l.Event)
}
