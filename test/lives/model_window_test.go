package lives

import (
	"fmt"
	"slices"
	"time"
)

// bounds returns the YAML of ahead, session and since.
func (f Feature) bounds() (text string) {
	if f.Ahead != "" {
		text += ", ahead: " + f.Ahead
	}
	if f.Session > 0 {
		text += fmt.Sprintf(", session: %.0fm", f.Session.Minutes())
	}
	if f.SinceAbove > 0 {
		text += fmt.Sprintf(", since: {event: %s, where: cents > %d}", f.Since, f.SinceAbove)
	} else if f.Since != "" {
		text += ", since: " + f.Since
	}
	return text
}

// aheadOf returns how far a live decision looks past its own time. The budget's sum does so by its whole window.
func (a *App) aheadOf(f Feature) time.Duration {
	ahead, err := time.ParseDuration(f.Ahead)
	switch {
	case err == nil:
		return ahead
	case a.Budget > 0 && f == a.Define(a.Spent()).Feature:
		return f.Over
	}
	return lookAhead
}

// state returns the definition without what needs no backfill.
func (d Definition) state() Definition {
	d.Ahead = ""
	return d
}

// resets returns the feature that has the events of since.
func (d Definition) resets() Definition {
	f := Feature{Entity: d.Entity, Aggregate: "since_last", Source: d.Since, Above: d.SinceAbove, Over: d.Over}
	return Definition{Feature: f, roles: d.roles, rekeyed: d.rekeyed}
}

// states returns all that a version stores.
func (a *App) states() (all []Definition) {
	for _, f := range a.Features {
		all = append(all, a.Define(f).state())
		if f.Since != "" {
			all = append(all, a.Define(f).resets())
		}
	}
	return all
}

// betweenResets drops the events that a reset separates from a time.
func betweenResets(events, resets []*Record, at time.Duration) []*Record {
	return slices.DeleteFunc(events, func(r *Record) bool {
		return slices.ContainsFunc(resets, func(reset *Record) bool { return (r.At <= reset.At) == (reset.At <= at) })
	})
}

// inSession drops the events that a gap separates from a time.
func inSession(events []*Record, gap, at time.Duration) []*Record {
	isInGap := func(r *Record) bool { return r.At > at-gap && r.At <= at }
	startsGap := func(r *Record) bool { return r.At == at-gap }
	if slices.ContainsFunc(events, startsGap) && !slices.ContainsFunc(events, isInGap) {
		events = slices.DeleteFunc(events, func(r *Record) bool { return r.At > at }) // the session has ended
	}
	first, last := at, at
	for grown := true; grown; {
		length := last - first
		for _, r := range events {
			if r.At >= first-gap && r.At <= last+gap {
				first, last = min(first, r.At), max(last, r.At)
			}
		}
		grown = last-first > length
	}
	return slices.DeleteFunc(events, func(r *Record) bool { return r.At < first || r.At > last })
}

// Spent returns the feature that the budget bounds.
func (a *App) Spent() Feature {
	if f, ok := a.Features["spent"]; ok {
		return f
	}
	return Spent
}
