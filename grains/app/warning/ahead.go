package warning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// aheadWarnings finds the limits and sequences without ahead. Only an event with a time of its own can be late.
func (d *rules) aheadWarnings() (warnings []string) {
	if d.event.EventSpec.Time == "" {
		return nil
	}
	var limits, sequences []string
	byDefault := plan.DefaultAhead(d.file).Microseconds()
	for _, t := range d.event.Targets {
		for n, f := range t.Features {
			name, window := t.Name+"."+f.Name, cmp.Or(f.WindowMicros, spec.MaxWindow.Microseconds())
			switch {
			case f.AheadMicros != nil || f.Label != "" || f.AmountOf != "":
			case window > byDefault && d.anyLiveRule(t.FirstColumn+n, f, d.isLimit):
				limits = append(limits, "ahead: "+spec.FormatMicros(window)+" to "+name)
			case byDefault > 0 && d.anyLiveRule(t.FirstColumn+n, f, d.isSequence):
				sequences = append(sequences, name)
			}
		}
	}
	if limits != nil {
		warnings = append(warnings, fmt.Sprintf("a late %s can pass a limit, because its decision misses the events "+
			"after its time; add %s", d.Name, joinDistinct(limits)))
	}
	if sequences != nil {
		warnings = append(warnings, fmt.Sprintf("a rule about what came before a late %s also matches on events up to %s "+
			"after it; add ahead: 0s to %s", d.Name, spec.FormatMicros(byDefault), joinDistinct(sequences)))
	}
	return warnings
}

func joinDistinct(texts []string) string {
	slices.Sort(texts)
	return strings.Join(slices.Compact(texts), ", ")
}

func (d *rules) anyLiveRule(column int, f *appv1.Feature, is func(index, column int, f *appv1.Feature) bool) bool {
	return slices.ContainsFunc(d.LiveRulesOn(column), func(index int) bool { return is(index, column, f) })
}

// isLimit reports whether a rule bounds its own matches or the approved events, or stops too many events in a window.
func (d *rules) isLimit(index, column int, f *appv1.Feature) bool {
	r := d.Rules[index]
	switch {
	case f.Rule == r.Name && f.Event == d.Name:
		return true
	case f.Event != d.Name || f.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_LAST || !d.limits(index, column, f):
		return false
	case spec.SelectsDecisions(f):
		return spec.CountsApproved(d.file, f)
	}
	return f.WindowMicros > 0 && spec.Stops(d.DecideSpec, r.Then)
}

// isSequence reports whether a rule asks for the previous event, or whether another type of event has just occurred.
func (d *rules) isSequence(index, column int, f *appv1.Feature) bool {
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_SINCE_LAST:
		return true
	case appv1.Aggregate_AGGREGATE_LAST:
		return f.Event == d.Name
	case appv1.Aggregate_AGGREGATE_COUNT:
		return f.Event != d.Name && f.WindowMicros > 0 && d.ResultWith(index, column, 0) != d.ResultWith(index, column, 1)
	}
	return false
}
