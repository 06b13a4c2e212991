package spec

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/granary-dev/granary/grains/app/aggregate"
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

func (p *parser) since(entity *appv1.EntitySpec, f *appv1.Feature, n *yaml.Node) {
	event, where := p.eventFilter(n, "since")
	if event == nil {
		return
	}
	f.Since, f.SinceWhere = event.Name, where
	p.featureRole(entity, event, nil, n)
	if where == "" && f.Since == f.Event {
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
	if f.Since != "" {
		text += ", since: " + describeFilter(f.Since, f.SinceWhere)
	}
	if f.AheadMicros != nil {
		text += ", ahead: " + FormatMicros(*f.AheadMicros)
	}
	return text
}
