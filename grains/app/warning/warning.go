// Package warning finds what may surprise the author of an app's new version.
package warning

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// OfVersion returns what may surprise the author of a version.
func OfVersion(app *pb.App, r plan.Resolution) (warnings []string) {
	for _, o := range r.Version.Owners {
		for i, name := range o.Entities {
			events, ttl := o.Event+" events", spec.EntityOf(r.Version.Spec, name).TtlMicros
			if i > 0 {
				events += " without a " + strings.Join(o.Entities[:i], " or ")
			}
			if ttl > 0 {
				warnings = append(warnings, fmt.Sprintf("%s are stored with their %s, and deleted with it after %s idle",
					events, name, spec.FormatMicros(ttl)))
			}
		}
		earlier := plan.OwnersOf(app.Active, o.Event)
		if earlier != nil && !slices.Equal(plan.RenameOwners(earlier, app, r.Version.Spec).Entities, o.Entities) {
			warnings = append(warnings, fmt.Sprintf("the owners of %s events change from [%s] to [%s]; an event that "+
				"is sent both before and after that may count twice", o.Event, strings.Join(earlier.Entities, ", "),
				strings.Join(o.Entities, ", ")))
		}
	}
	for _, before := range app.Active.GetSpec().GetEvents() {
		if after := spec.Find(r.Version.Spec.Events, before.Name); after != nil && after.Id != before.Id {
			warnings = append(warnings, fmt.Sprintf("the id of %s events changes; an event that is sent both before and "+
				"after that may count twice", before.Name))
		}
	}
	for _, before := range app.Active.GetSpec().GetEntities() {
		if after := plan.FindByGrainName(r.Version.Spec.Entities, plan.GrainName(before)); after == nil {
			warnings = append(warnings, fmt.Sprintf("the grains of %s stay until the app is deleted, without a ttl, "+
				"because they may store events", before.Name))
		} else if after.Generation != before.Generation {
			warnings = append(warnings, fmt.Sprintf("the key of %s changes: its old keys stay with their events in the "+
				"grains under %s, without a ttl, and an event that is sent again may count twice", before.Name,
				plan.Prefix(r.Version.Spec.App, before)))
		} else {
			for _, event := range plan.EventsWithNewKey(app.Active.Spec, r.Version.Spec, plan.GrainName(before)) {
				warnings = append(warnings, fmt.Sprintf("the key of %s changes in %s events, but an equal old key shares its "+
					"grain: deleting the new key erases its events too, and an event that is sent again may count twice; "+
					"rename the entity to keep old and new keys apart", before.Name, event))
			}
		}
	}
	for _, before := range app.Active.GetSpec().GetRank() {
		after := spec.Find(r.Version.Spec.Rank, before.Name)
		if after == nil {
			continue
		}
		switch was, is := spec.EntityOf(app.Active.Spec, before.Each), spec.EntityOf(r.Version.Spec, after.Each); {
		case plan.GrainName(was) != plan.GrainName(is):
			warnings = append(warnings, fmt.Sprintf("the items in the stored lists of %s were keys of %s, and will count as "+
				"keys of %s; if those are different things, rank a new event instead", before.Name, before.Each, after.Each))
		case was.Generation != is.Generation:
			warnings = append(warnings, fmt.Sprintf("the items in the stored lists of %s were old keys of %s, and will "+
				"count as new ones; if those are different things, rank a new event instead", before.Name, before.Each))
		}
	}
	warnings = append(warnings, timerWarnings(app, r.Version)...)
	warnings = append(warnings, pathWarnings(app.Active.GetSpec(), r.Version.Spec)...)
	warnings = append(warnings, sourceWarnings(app.Active.GetSpec(), r.Version.Spec)...)
	warnings = append(warnings, storeWarnings(app.Active.GetSpec(), r.Version.Spec)...)
	warnings = append(warnings, OfLines(r.Version)...)
	warnings = append(warnings, listWarnings(app.Active.GetSpec(), r.Version.Spec)...)
	warnings = append(warnings, outcomeWarnings(app.Active.GetSpec(), r)...)
	warnings = append(warnings, labelWarnings(app.Active, r.Version)...)
	warnings = append(warnings, amountWarnings(app.Active.GetSpec(), r.Version.Spec)...)
	warnings = append(warnings, marginWarnings(app.Active.GetSpec(), r.Version.Spec)...)
	warnings = append(warnings, currencyWarnings(r.Version.Spec)...)
	warnings = append(warnings, filledFromListWarnings(app.Active.GetSpec(), r)...)
	warnings = append(warnings, ruleWarnings(r.Version)...)
	if app.Pending != nil && r.Since != app.Backfill.GetSince() {
		warnings = append(warnings, fmt.Sprintf("this cancels the backfill of version %d", app.Pending.Number))
	}
	return warnings
}

// ruleWarnings finds the rules that concurrent or late events mislead.
func ruleWarnings(version *pb.Version) (warnings []string) {
	if len(version.Spec.Decide) == 0 {
		return nil
	}
	v, err := plan.Compile(version)
	if err != nil {
		return nil // the file is refused elsewhere
	}
	for _, d := range v.Spec.Decide {
		r := rulesOf(v, d.Name)
		warnings = slices.Concat(warnings, r.burstWarnings(), r.aheadWarnings(), r.amountWarnings())
	}
	return warnings
}

// outcomeWarnings finds the features that a backfill leaves empty, as after a rule was renamed.
func outcomeWarnings(before *appv1.Spec, r plan.Resolution) (warnings []string) {
	for _, entity := range r.Version.Spec.Entities {
		for _, f := range entity.Features {
			name := entity.Name + "." + f.Name
			if !spec.OfDecisions(f) || !slices.Contains(r.Backfilled, name) {
				continue
			}
			d := cmp.Or(spec.Find(before.GetDecide(), f.Event), &appv1.DecideSpec{})
			isNew := func(outcome string) bool { return !slices.Contains(spec.Outcomes(d), outcome) }
			rule := spec.Find(d.Rules, f.Rule)
			if f.Rule != "" && (rule == nil || rule.Shadow) || slices.ContainsFunc(f.Outcomes, isNew) {
				warnings = append(warnings, fmt.Sprintf("%s selects a rule or outcome that the active version does not have; "+
					"a backfill uses the stored decisions, so that one counts only from now on", name))
			}
			if f.Score && spec.Index(before.GetModels(), f.Field.Name) < 0 {
				warnings = append(warnings, fmt.Sprintf("%s takes the scores of %s from the stored decisions, which have none; "+
					"it counts only from now on", name, f.Field.Name))
			}
		}
	}
	return warnings
}

// sourceWarnings takes the active spec, which may be nil, and the new one.
func sourceWarnings(before, after *appv1.Spec) (warnings []string) {
	for _, old := range before.GetSources() {
		switch next := spec.Find(after.Sources, old.Name); {
		case next == nil:
			warnings = append(warnings, fmt.Sprintf("the source %s is removed: its URL refuses deliveries, and an event "+
				"without an id of its own counts twice if another source gets it again", old.Name))
		case spec.DescribeVerify(next) != spec.DescribeVerify(old):
			warnings = append(warnings, fmt.Sprintf("verify of the source %s changes from %s to %s, so its sender may be "+
				"refused, and a redelivery may count twice", old.Name,
				cmp.Or(spec.DescribeVerify(old), "none"), cmp.Or(spec.DescribeVerify(next), "none")))
		case spec.DescribeLocator(next.Id) != spec.DescribeLocator(old.Id):
			warnings = append(warnings, fmt.Sprintf("the id of the source %s changes; an item that is delivered both before "+
				"and after that may count twice", old.Name))
		}
	}
	return warnings
}

// pathWarnings takes the active spec, which may be nil, and the new one.
func pathWarnings(before, after *appv1.Spec) (warnings []string) {
	for _, event := range before.GetEvents() {
		for _, old := range event.Fields {
			field := spec.Find(spec.Find(after.Events, event.Name).GetFields(), old.Name)
			if field == nil || field.Value != "" {
				continue
			}
			paths := spec.Paths(field)
			for _, path := range spec.Paths(old) {
				if !slices.ContainsFunc(paths, func(p []string) bool { return slices.Equal(p, path) }) {
					warnings = append(warnings, fmt.Sprintf("%s.%s is no longer read from %s, so the stored events that have "+
						"it there lose it, also in its features; to keep it, write from: [%s, %[3]s]",
						event.Name, old.Name, spec.JoinPath(path), spec.JoinPath(paths[0])))
				}
			}
		}
	}
	return warnings
}

// storeWarnings takes the active spec, which may be nil, and the new one.
func storeWarnings(before, after *appv1.Spec) (warnings []string) {
	for _, old := range before.GetEvents() {
		event := spec.Find(after.Events, old.Name)
		if !old.StoreDeclared && event.GetStoreDeclared() {
			warnings = append(warnings, fmt.Sprintf("the %s events that are already stored keep their undeclared members",
				old.Name))
		}
		if !old.Replaces && event.GetReplaces() {
			warnings = append(warnings, fmt.Sprintf("the stored %s events also become whole records, so a partial update "+
				"clears the other fields; send every record again in full", old.Name))
		}
		if !old.StoreDeclared {
			continue
		}
		stored := readPaths(old.Fields...)
		isNew := func(path string) bool { return !slices.Contains(stored, path) }
		for _, f := range event.GetFields() {
			if slices.ContainsFunc(readPaths(f), isNew) {
				warnings = append(warnings, fmt.Sprintf("%s.%s reads a member that store: declared has dropped, so the "+
					"stored events lack it", old.Name, f.Name))
			}
		}
	}
	return warnings
}

// readPaths returns the paths of fields and of their members.
func readPaths(fields ...*appv1.Field) (paths []string) {
	for _, f := range fields {
		if f.Value != "" {
			continue
		}
		for _, steps := range spec.Paths(f) {
			path := spec.JoinPath(steps)
			paths = append(paths, path)
			for _, member := range readPaths(f.Members...) {
				paths = append(paths, path+"[]."+member)
			}
		}
	}
	return paths
}

// labelWarnings takes the active version, which may be nil, and the new one.
func labelWarnings(active, next *pb.Version) (warnings []string) {
	before, after := active.GetSpec(), next.Spec
	warn := func(format string, args ...any) { warnings = append(warnings, fmt.Sprintf(format, args...)) }
	for _, old := range before.GetLabels() {
		for _, label := range after.Labels {
			if label.Event == old.Event && spec.Index(after.Labels, old.Name) < 0 && spec.Index(before.Labels, label.Name) < 0 {
				warn("the values that were sent as %s do not count for %s, so its features and models start without them; "+
					"to keep them, keep the name %s", spec.LabelEvent(old.Name), label.Name, old.Name)
			}
		}
	}
	for _, m := range after.Models {
		label, old := spec.Find(after.Labels, m.Label), spec.Find(before.GetLabels(), m.Label)
		if label != nil && old != nil && labelID(next, m.Label) != labelID(active, m.Label) {
			warn("the definition of %s changes, so %s is trained anew from the stored decisions, and at first without the "+
				"features of %[1]s", label.Name, m.Name)
		}
		if label != nil && !label.OtherwiseFalse {
			warn("%s learns only from events that are labelled true or false; if only the true ones are reported, add "+
				"otherwise: false to %s", m.Name, label.Name)
		}
	}
	return warnings
}

func labelID(v *pb.Version, name string) uint32 { return v.Labels[spec.Index(v.Spec.Labels, name)].Id }

// amountWarnings finds the labels whose amounts a backfill may lose. The active spec may be nil.
func amountWarnings(before, after *appv1.Spec) (warnings []string) {
	for _, label := range after.Labels {
		for _, source := range label.Sources {
			old, event := spec.Find(before.GetEvents(), source.Event), spec.Find(after.Events, source.Event)
			if source.Amount == "" || old == nil {
				continue
			}
			declared := readPaths(old.Fields...)
			isDeclared := func(path string) bool { return slices.Contains(declared, path) }
			paths := readPaths(spec.WithInputs(event, spec.Find(event.Fields, source.Amount))...)
			if len(paths) > 0 && !slices.ContainsFunc(paths, isDeclared) {
				warnings = append(warnings, fmt.Sprintf("the amount of %s is the new field %s.%s, so stored events without "+
					"it count as 0, also in experiments; to keep their amounts, compute the field from an earlier one",
					label.Name, source.Event, source.Amount))
			}
		}
	}
	return warnings
}
