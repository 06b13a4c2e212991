package spec

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// A rule that reads a null does not match, and a negative amount lowers a sum. Either would let an event through that
// the rule should stop. The parser therefore follows each stopping rule to the fields that it reads, and records in
// those fields that an event must have a value, or must not have a negative one. The stored spec carries the result,
// so a version keeps its meaning.

// WithoutImplied returns fields as their file declares them. They then stay equal through an edit of the rules.
func WithoutImplied(fields []*appv1.Field) (declared []*appv1.Field) {
	for _, f := range fields {
		f = proto.CloneOf(f)
		f.Required = f.Required && f.RequiredBy == ""
		f.RequiredBy, f.SummedBy, f.Members = "", "", WithoutImplied(f.Members)
		declared = append(declared, f)
	}
	return declared
}

// demand is what one live rule needs of a value that it reads.
type demand struct {
	rule string
	// stops says that the rule can stop an event. Only such a rule sets the other two.
	stops bool
	// present asks for a value, and unsigned for one that is not negative.
	present, unsigned bool
}

// demands follows the rules of one decision.
type demands struct {
	*parser
	decision   *appv1.DecideSpec
	conditions []expression
	followed   map[demandOn]bool
}

type demandOn struct {
	event, name string
	demand
}

// implyDemands takes the condition of each rule.
func (p *parser) implyDemands(d *appv1.DecideSpec, conditions []expression) {
	w := demands{p, d, conditions, map[demandOn]bool{}}
	for i, r := range d.Rules {
		stops := w.mayStop(r)
		if !r.Shadow {
			w.followInputs(Find(p.spec.Events, d.Name), conditions[i].Expression, demand{r.Name, stops, stops, false})
		}
	}
}

// mayStop reports whether a rule stops an event, or adds points for one that does.
func (w demands) mayStop(r *appv1.RuleSpec) bool {
	if r.Then != "" {
		return Stops(w.decision, r.Then)
	}
	total := len(w.variables[w.decision.Name]) + len(RuleVariables(w.spec, w.decision)) - 1
	for i, other := range w.decision.Rules {
		if r.Points > 0 && !other.Shadow && Stops(w.decision, other.Then) && slices.Contains(w.conditions[i].Uses, total) {
			return true
		}
	}
	return false
}

// followInputs passes a demand on to the variables of an expression. It leaves out scores, lists and points.
func (w demands) followInputs(event *appv1.EventSpec, e *rule.Expression, d demand) {
	variables := w.variables[event.Name]
	tested := w.testedBy(event, e)
	for _, i := range e.Uses {
		if i < len(variables) {
			w.follow(event, variables[i].Name, d, tested)
		}
	}
}

// testedBy names the values whose absence an expression provides for. A feature that is never null for a new key can
// be absent only with that key, so a test of the feature is one of the key.
func (w demands) testedBy(event *appv1.EventSpec, e *rule.Expression) (names []string) {
	for i, v := range w.variables[event.Name] {
		if !e.Tests(i) {
			continue
		}
		names = append(names, v.Name)
		if role, f := featureNamed(w.spec, v.Name); f != nil && valueOfNothing(f) != nil {
			names = append(names, Names(role.Key)...)
		}
	}
	return names
}

// follow takes the name of a field, a feature or a derived value.
func (w demands) follow(event *appv1.EventSpec, name string, d demand, tested []string) {
	ofKey := d
	d.present = d.present && !slices.Contains(tested, name) && !w.catchesAbsence(event, name)
	if role, f := featureNamed(w.spec, name); f != nil {
		ofKey.unsigned = false
		for _, key := range role.Key {
			w.follow(event, key.Name, ofKey, tested)
		}
		w.followFeature(f, d, tested)
		return
	}
	d.present = d.present && name != event.Time // it defaults to the time of arrival
	if w.followed[demandOn{event.Name, name, d}] {
		return
	}
	w.followed[demandOn{event.Name, name, d}] = true
	variables, derived := w.variables[event.Name], w.derived[event.Name]
	index := slices.IndexFunc(variables, func(v rule.Variable) bool { return v.Name == name })
	switch field := Find(event.Fields, name); {
	case field == nil && index >= 0:
		w.followInputs(event, derived[index-len(variables)+len(derived)].Expression, d)
	case field == nil:
	case field.Value != "":
		value, _ := rule.NewExpression(field.Value, FieldVariables(event)) // it has been reviewed
		d.unsigned = d.unsigned && !w.fieldOptions[field].signed
		d.present = d.present && !w.fieldOptions[field].optional
		w.followInputs(event, value, d)
	case event.Parent == "":
		event.Fields[index] = w.withDemand(field, d)
	default:
		w.followToParent(event, name, d)
	}
}

// catchesAbsence reports whether a live rule keeps every event that lacks a value from being approved.
func (w demands) catchesAbsence(event *appv1.EventSpec, name string) bool {
	t := w.newTrial(w.decision.Name)
	index := slices.IndexFunc(t.variables, func(v rule.Variable) bool { return v.Name == name })
	if event.Name != w.decision.Name || index < 0 {
		return false
	}
	t.values[index] = nil
	for i, r := range w.decision.Rules {
		objects := !r.Shadow && r.Then != "" && r.Then != Approve
		if objects && w.conditions[i].Tests(index) && w.conditions[i].Evaluate(t.values) == true {
			return true
		}
	}
	return false
}

// followFeature passes a demand on to what a feature selects by and aggregates.
func (w demands) followFeature(f *appv1.Feature, d demand, tested []string) {
	if f.Aggregate == appv1.Aggregate_AGGREGATE_LAST && f.WindowMicros == 0 && f.AheadMicros == nil {
		f.AheadMicros = new(int64(0)) // its key then keeps the values that a later event would displace
	}
	event := Find(w.spec.Events, f.Event)
	if event.Replaces { // a field that it lacks is cleared
		return
	}
	if f.Event != w.decision.Name {
		tested = nil // the rule tests another event
	}
	d.unsigned = false
	if f.Where != "" {
		where, _ := rule.NewExpression(f.Where, FieldVariables(event)) // it has been reviewed
		tested = append(w.testedBy(event, where), tested...)
		for _, i := range where.Uses {
			w.follow(event, event.Fields[i].Name, d, tested)
		}
	}
	if f.Field == nil || f.AmountOf != "" || signatures[AggregateName(f.Aggregate)].ofEvents {
		return
	}
	decided := Index(w.spec.Decide, f.Event) >= 0 || Root(w.spec, f.Event) == Root(w.spec, w.decision.Name)
	d.unsigned = d.stops && decided && f.Aggregate == appv1.Aggregate_AGGREGATE_SUM
	if f.Member != "" {
		w.demandMember(event, f.Field.Name, f.Member, demand{rule: d.rule, unsigned: d.unsigned})
	}
	w.follow(event, f.Field.Name, d, tested)
}

// followToParent takes a field that a line or a timer has from the event that is sent.
func (w demands) followToParent(event *appv1.EventSpec, name string, d demand) {
	parent := Find(w.spec.Events, event.Parent)
	if Find(Find(parent.Fields, event.Each).GetMembers(), name) != nil {
		w.demandMember(parent, event.Each, name, d)
		return
	}
	w.follow(parent, name, d, nil)
}

func (w demands) demandMember(event *appv1.EventSpec, list, member string, d demand) {
	members := Find(Root(w.spec, event.Name).Fields, list).GetMembers()
	if i := Index(members, member); i >= 0 {
		members[i] = w.withDemand(members[i], d)
	}
}

// withDemand returns a copy of a field, because the keys and features that share the original must not change.
func (w demands) withDemand(f *appv1.Field, d demand) *appv1.Field {
	options, marked := w.fieldOptions[f], proto.CloneOf(f)
	w.fieldOptions[marked] = options
	for i, member := range f.Members {
		w.fieldOptions[marked.Members[i]] = w.fieldOptions[member]
	}
	if d.present && !f.Required && !options.optional {
		marked.Required, marked.RequiredBy = true, d.rule
	}
	if d.unsigned && f.SummedBy == "" && !options.signed && holdsNumbers(f) {
		marked.SummedBy = d.rule
	}
	return marked
}

func holdsNumbers(f *appv1.Field) bool {
	return slices.Contains(numbers, f.Type) || slices.Contains(numbers, f.Element)
}

// featureNamed takes the name of a variable. It returns nil unless that is ROLE.FEATURE.
func featureNamed(s *appv1.Spec, variable string) (*appv1.Role, *appv1.Feature) {
	role, name, _ := strings.Cut(variable, ".")
	entity := EntityOf(s, role)
	if Find(entity.GetFeatures(), name) == nil {
		return nil, nil
	}
	return Find(RolesOf(entity), role), Find(entity.Features, name)
}
