package spec

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// resetSuffix ends the name of a feature from [ResetOf]. No declared name has a dot.
const resetSuffix = ".since"

// ResetOf returns the hidden feature that keeps the events of a feature's since, or nil.
func ResetOf(f *appv1.Feature) *appv1.Feature {
	if f.Since == "" {
		return nil
	}
	return &appv1.Feature{Name: f.Name + resetSuffix, Aggregate: appv1.Aggregate_AGGREGATE_SINCE_LAST, Type: typeDouble,
		Event: f.Since, Where: f.SinceWhere, WindowMicros: f.WindowMicros}
}

// DeclaredName returns the name of the declared feature that one of the [SampledFeatures] serves.
func DeclaredName(name string) string { return strings.TrimSuffix(name, resetSuffix) }

// SampledFeatures returns the features of an entity that take samples: the declared ones, and then their resets.
func SampledFeatures(entity *appv1.EntitySpec) []*appv1.Feature {
	all := slices.Clip(entity.Features)
	for _, f := range entity.Features {
		if f.Since != "" {
			all = append(all, ResetOf(f))
		}
	}
	return all
}

// windowBounds reads ahead, session and since.
func (p *parser) windowBounds(entity *appv1.EntitySpec, f *appv1.Feature, o map[string]*yaml.Node) {
	if n := cmp.Or(o["ahead"], o["session"], o["since"]); n != nil && f.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER {
		p.fail(n, "ahead, session and since do not apply to together; remove them")
		return
	}
	if o["ahead"] != nil {
		f.AheadMicros = new(p.duration(o["ahead"], "ahead", 0, MaxWindow))
	}
	f.SessionMicros = p.duration(o["session"], "session", MinWindow, MaxWindow)
	if label := cmp.Or(f.Label, f.AmountOf); label != "" && o["session"] != nil {
		p.fail(o["session"], "session applies to events, not to the label %s; use over or since", label)
	}
	if o["since"] != nil {
		p.since(entity, f, o["since"])
	}
}

// since reads EVENT or {event: EVENT, where: CONDITION}.
func (p *parser) since(entity *appv1.EntitySpec, f *appv1.Feature, n *yaml.Node) {
	o := map[string]*yaml.Node{"event": n}
	if n.Kind == yaml.MappingNode {
		o = p.options(n, "since", "event", "where")
	}
	if o["event"] == nil {
		p.fail(n, "since needs an event, as in since: {event: login, where: ok}")
		return
	}
	event := lookup(&p.reader, o["event"], "event", p.text(o["event"], "since"), p.declaredEvents())
	if event == nil {
		return
	}
	f.Since = event.Name
	p.featureRole(entity, event, nil, n)
	switch {
	case o["where"] != nil:
		f.SinceWhere, _ = p.condition(o["where"], "where", FieldVariables(event))
	case f.Since == f.Event:
		p.fail(n, "every %s would empty the window; select some, as in since: {event: %[1]s, where: CONDITION}", f.Since)
	}
}

// checkAhead refuses a look-ahead by whose end a key has dropped the start of the window.
func (p *parser) checkAhead(f *appv1.Feature, n *yaml.Node) {
	if limit := max(f.WindowMicros, aggregate.MinLateness); f.GetAheadMicros() > limit {
		p.fail(n, "ahead may be at most %s with over: %s; a limit needs only the length of its window",
			FormatMicros(limit), FormatMicros(f.WindowMicros))
	}
}

func describeBounds(f *appv1.Feature) (text string) {
	if f.SessionMicros > 0 {
		text += ", session: " + FormatMicros(f.SessionMicros)
	}
	if f.SinceWhere != "" {
		text += ", since: {event: " + f.Since + ", where: " + OneLine(f.SinceWhere) + "}"
	} else if f.Since != "" {
		text += ", since: " + f.Since
	}
	if f.AheadMicros != nil {
		text += ", ahead: " + FormatMicros(*f.AheadMicros)
	}
	return text
}
