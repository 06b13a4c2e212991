package warning

import (
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const countsTwice = "an event that is sent both before and after that counts twice"

// Harms describes what a version discards, ends or resets, and the retries that it counts twice. It leaves out the
// harms of the pending version, which were confirmed with that.
func Harms(app *pb.App, next *plan.Version) []string {
	if app.Active == nil {
		return nil
	}
	harms := harmsOf(app, next)
	if app.Pending == nil {
		return harms
	}
	pending, err := plan.Compile(app.Pending)
	if err != nil {
		return harms
	}
	confirmed := harmsOf(app, pending)
	return slices.DeleteFunc(harms, func(harm string) bool { return slices.Contains(confirmed, harm) })
}

func harmsOf(app *pb.App, next *plan.Version) []string {
	before, after := app.Active.Spec, next.Spec
	return slices.Concat(decisionHarms(before, after), labelHarms(before, after), resetHarms(app.Active, next),
		eventHarms(before, after), ownerHarms(app, next.Version), entityHarms(before, after), sourceHarms(before, after),
		rankHarms(before, after), timerHarms(before, after), actorHarms(before, after), endpointHarms(before, after),
		storeHarms(before, after))
}

func decisionHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range before.Decide {
		d := spec.Find(after.Decide, old.Name)
		if d == nil {
			harms.add("%s events are no longer decided, so no rule or block stops them", old.Name)
			continue
		}
		if hasStoppingRule(old) && !hasStoppingRule(d) && !spec.Stops(d, d.Otherwise) {
			harms.add("no live rule stops %s events any more; only a block does", d.Name)
		}
		known := append(spec.Outcomes(old), spec.Approve, spec.Review)
		for _, outcome := range spec.Outcomes(d) {
			if !slices.Contains(known, outcome) && !spec.Stops(d, outcome) {
				harms.add("%s events get the new outcome %q, which is not a stop; check its spelling, and that your "+
					"service handles it", d.Name, outcome)
			}
		}
	}
	return harms
}

func hasStoppingRule(d *appv1.DecideSpec) bool {
	return slices.ContainsFunc(d.Rules, func(r *appv1.RuleSpec) bool { return !r.Shadow && spec.Stops(d, r.Then) })
}

func labelHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range before.Labels {
		kept := spec.Find(after.Labels, old.Name)
		for _, l := range after.Labels {
			if kept == nil && l.Event == old.Event && spec.Index(before.Labels, l.Name) < 0 {
				harms.add("the values that were sent as %s do not count for %s, so its features and models start without "+
					"them; to keep them, keep the name %s", spec.LabelEvent(old.Name), l.Name, old.Name)
			}
		}
		for _, source := range kept.GetSources() {
			event := spec.Find(after.Events, source.Event)
			if spec.HasAmount(old) && isNewField(before, event, source.Amount) {
				harms.add("the amount of %s is the new field %s.%s, so stored events without it count as 0, also in "+
					"experiments; to keep their amounts, compute the field from an earlier one", old.Name, source.Event,
					source.Amount)
			}
		}
	}
	return harms
}

func eventHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range before.Events {
		event := spec.Find(after.Events, old.Name)
		if event == nil {
			continue
		}
		if event.Id != old.Id {
			harms.add("the id of %s events changes; %s", old.Name, countsTwice)
		}
		if event.Replaces && !old.Replaces {
			harms.add("the stored %s events also become whole records, so a partial update clears the other fields; "+
				"send every record again in full", old.Name)
		}
		harms = append(harms, timeHarms(old, event)...)
		for _, was := range old.Fields {
			field := spec.Find(event.Fields, was.Name)
			if field == nil || field.Value != "" {
				continue
			}
			for _, path := range lostPaths(was, field) {
				harms.add("%s.%s is no longer read from %s, so the stored events that have it there lose it, also in "+
					"its features; to keep it, write from: [%s, %[3]s]", old.Name, was.Name, spec.JoinPath(path),
					spec.JoinPath(spec.Paths(field)[0]))
			}
		}
	}
	return harms
}

// timeHarms finds a time that is dropped or taken from another field. It skips the events that inherit their time.
func timeHarms(old, event *appv1.EventSpec) (harms texts) {
	if old.Time == "" || old.Time == event.Time || event.Parent != "" || event.Timer != nil || event.ShownBy != "" {
		return nil
	}
	const moves = "so the stored events move in time, and the windows of their features change"
	field := spec.Find(event.Fields, event.Time)
	if field == nil {
		harms.add("%s events no longer have a time of their own, %s; to prevent that, keep time: %s", old.Name, moves,
			old.Time)
		return harms
	}
	for _, path := range lostPaths(spec.Find(old.Fields, old.Time), field) {
		harms.add("the time of %s events is no longer read from %s, %s; to prevent that, give %s from: [%s, %[2]s]",
			old.Name, spec.JoinPath(path), moves, field.Name, spec.JoinPath(spec.Paths(field)[0]))
	}
	return harms
}

// lostPaths returns the paths of a field that its successor does not read.
func lostPaths(was, now *appv1.Field) [][]string {
	return slices.DeleteFunc(spec.Paths(was), func(path []string) bool {
		return slices.ContainsFunc(spec.Paths(now), func(p []string) bool { return slices.Equal(p, path) })
	})
}

// ownerHarms finds the events that move to another owner, which does not know their ids.
func ownerHarms(app *pb.App, next *pb.Version) (harms texts) {
	for _, o := range next.Owners {
		earlier := plan.OwnersOf(app.Active, o.Event)
		if earlier == nil {
			continue
		}
		was := plan.RenameOwners(earlier, app, next.Spec).Entities
		sameFirst := len(was) > 0 && len(o.Entities) > 0 && was[0] == o.Entities[0]
		if !slices.Equal(was, o.Entities) && (!sameFirst || !requiresKey(next.Spec, o.Event, was[0])) {
			harms.add("the owners of %s events change from [%s] to [%s]; %s", o.Event, strings.Join(earlier.Entities, ", "),
				strings.Join(o.Entities, ", "), countsTwice)
		}
	}
	return harms
}

// requiresKey reports whether every accepted event has the key of a role.
func requiresKey(s *appv1.Spec, event, role string) bool {
	fields := spec.Find(s.Events, event).Fields
	isOptional := func(key *appv1.Field) bool { return !spec.Find(fields, key.Name).GetRequired() }
	return !slices.ContainsFunc(spec.Find(spec.RolesOf(spec.EntityOf(s, role)), role).GetKey(), isOptional)
}

func entityHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range before.Entities {
		e := plan.FindByGrainName(after.Entities, plan.GrainName(old))
		switch {
		case e == nil && old.TtlMicros != 0:
			harms.add("the keys of the removed %s no longer expire, and stay until the app is deleted", old.Name)
		case e == nil:
		case e.Generation != old.Generation:
			harms.add("the key of %s changes: its old keys stay with their events in the grains under %s, without a ttl, "+
				"and %s", old.Name, plan.Prefix(after.App, old), countsTwice)
		default:
			for _, event := range plan.EventsWithNewKey(before, after, plan.GrainName(old)) {
				harms.add("the key of %s changes in %s events, but an equal old key shares its grain: deleting the new key "+
					"erases its events too, and %s; rename the entity to keep old and new keys apart", old.Name, event,
					countsTwice)
			}
			harms = append(harms, ttlHarms(e.Name, old.TtlMicros, e.TtlMicros)...)
		}
	}
	return harms
}

// ttlHarms takes the old and the new time to live of an entity or actor.
func ttlHarms(name string, was, is int64) (harms texts) {
	if is != 0 && (was == 0 || is < was) {
		harms.add("each %s that has been idle for %s is deleted with its events, and a rollback does not restore it",
			name, spec.FormatMicros(is))
	}
	return harms
}

func sourceHarms(before, after *appv1.Spec) (harms texts) {
	for _, old := range before.Sources {
		switch next := spec.Find(after.Sources, old.Name); {
		case next == nil:
			harms.add("the source %s is removed: its URL refuses deliveries, and an event without an id of its own counts "+
				"twice if another source gets it again", old.Name)
		case spec.DescribeVerify(next) != spec.DescribeVerify(old):
			harms.add("verify of the source %s changes, so its sender may be refused, and a redelivery may count twice",
				old.Name)
		case spec.DescribeLocator(next.Id) != spec.DescribeLocator(old.Id):
			harms.add("the id of the source %s changes; %s", old.Name, countsTwice)
		}
	}
	return harms
}
