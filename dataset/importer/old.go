package importer

import (
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// OldAge is the age from which a row is more likely to be history than a late live event.
const OldAge = 24 * time.Hour

// OldEvents are those over [OldAge] that an import would send, and on which something would act.
type OldEvents struct {
	Count int
	// Effects says what they would do unless they are history, as in "call the actor account".
	Effects []string
}

// chooseMode asks whether old events are history, before any is sent. Those of earlier imports do not count.
func (o *Options) chooseMode(ctx context.Context, parts []*part) (err error) {
	if o.History || o.AskHistory == nil {
		return nil
	}
	var old OldEvents
	for _, p := range parts {
		err = p.countOld(ctx, &old)
		if err != nil {
			return err
		}
	}
	if old.Count == 0 || o.DryRun {
		return nil
	}
	o.History, err = o.AskHistory(old)
	for _, p := range parts {
		p.History = o.History
	}
	return err
}

func (p *part) countOld(ctx context.Context, old *OldEvents) error {
	cutoff, effects := time.Now().Add(-OldAge), p.effects()
	if len(effects) == 0 || p.Summary.First.IsZero() || !p.Summary.First.Before(cutoff) {
		return nil
	}
	for s, err := range p.steps(ctx) {
		if err != nil {
			return err
		}
		isSent := s.action == publish || s.action != skip && p.Force
		if isSent && s.time.Before(cutoff) && effects[s.label] != nil {
			p.report.Old++
			old.Count++
			old.Effects = union(old.Effects, effects[s.label])
		}
	}
	return nil
}

// effects returns what the part's events do unless they are history, by their label. The rows have the label "".
func (p *part) effects() map[string][]string {
	all := map[string][]string{}
	if p.alerts {
		all[""] = []string{"raise fraud alerts"}
	}
	if p.app == nil {
		return all
	}
	add := func(label, event string) {
		effects := union(effectsOf(p.app.Active.GetSpec(), event), effectsOf(p.app.Pending.GetSpec(), event))
		if effects != nil {
			all[label] = effects
		}
	}
	add("", p.event.Name)
	for _, l := range p.event.Labels {
		add(l.Name, spec.LabelEvent(l.Name))
	}
	return all
}

// effectsOf includes those of the event's lines and timers. The spec may be nil.
func effectsOf(s *appv1.Spec, event string) (effects []string) {
	descends := func(name string) bool { return name == event || spec.Root(s, name).GetName() == event }
	for _, d := range s.GetDecide() {
		if descends(d.Name) {
			effects = append(effects, "publish "+d.Name+" decisions and open their cases")
		}
	}
	for _, a := range s.GetActors() {
		if slices.ContainsFunc(spec.Names(a.Events), descends) {
			effects = append(effects, "call the actor "+a.Name)
		}
	}
	return effects
}

func union(all, more []string) []string {
	for _, text := range more {
		if !slices.Contains(all, text) {
			all = append(all, text)
		}
	}
	return all
}
