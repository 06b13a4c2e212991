package locate

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Invariants hold for all stored events of one type, whichever version stored them and whichever reads them. They
// cannot be limited to the events after an apply, because a node that is cut off keeps using an old version.
type Invariants struct {
	// Time says that the time field, if it has a value, is the time with which the event was stored.
	Time bool
	// ID says that the id field, if it has a value, is the id with which the event was stored.
	ID bool
	// Owner says that an event with a key for its first owner is stored there.
	Owner bool
	// Cases says that each event with an id opens its case, or counts there as a repeat.
	Cases bool
	// Labelling says that each event is stored with one of today's owners, or else under the id that it labels.
	Labelling bool
}

// storageRules has the definitions behind [Invariants]. One is empty if it is absent, or if two versions differ in it.
type storageRules struct{ time, id, owner, cases, labelling string }

// versionSummary covers the versions of an app from the first to last. It is immutable.
type versionSummary struct {
	created  int64
	last     *pb.Version
	events   map[string]storageRules
	readings map[string]eventReading
	// expiring has the entities that had a ttl in some version, and owning those that stored events.
	expiring, owning []string
}

// summarizeVersions reads only the versions that are new since its last call. It returns nil if the app no longer
// lists them all.
func (s *Service) summarizeVersions(ctx context.Context, a *registry.App) (*versionSummary, error) {
	name := a.Active.Spec.App
	sum := s.versions.Get(name)
	if sum == nil || sum.created != a.State.Created {
		sum = &versionSummary{created: a.State.Created}
	}
	for number := sum.last.GetNumber() + 1; number <= a.Newest().Number; number++ {
		applied := registry.AppliedOf(a.State, number)
		if applied == nil {
			return nil, nil
		}
		records, err := s.Grains.History(ctx, app.RegistryKind, name, applied.Seq, applied.Seq)
		if err != nil {
			return nil, err
		}
		e := &pb.Apply{}
		if err := e.UnmarshalVT(records[0].Payload); err != nil {
			return nil, err
		}
		sum = sum.with(e.Spec, e.Owners)
		s.versions.Put(name, sum, 1)
	}
	return sum, nil
}

// with adds the next version. That may have inherited its owners from an earlier one than the last, which makes no
// difference while all have the same first owner. Earlier releases did not journal the owners.
func (s *versionSummary) with(file *appv1.Spec, owners []*appv1.Ownership) *versionSummary {
	before := &pb.App{}
	if s.last != nil {
		before.Active = &pb.Version{Spec: s.last.Spec, Owners: s.last.Owners}
	}
	v := plan.Resolve(before, file, 1).Version
	v.Number = s.last.GetNumber() + 1
	if len(owners) > 0 {
		v.Owners = owners
	}
	next := &versionSummary{created: s.created, last: v, events: map[string]storageRules{},
		expiring: s.expiring, owning: s.owning}
	for _, e := range file.Entities {
		if e.TtlMicros != 0 {
			next.expiring = withName(next.expiring, plan.GrainName(e))
		}
	}
	for _, o := range v.Owners {
		for _, role := range o.Entities {
			next.owning = withName(next.owning, plan.GrainName(spec.EntityOf(file, role)))
		}
	}
	next.readings = addReadings(s.readings, file)
	maps.Copy(next.events, s.events)
	for i, event := range file.Events {
		rules := storageRulesOf(file, event, v.Owners[i])
		if earlier, ok := s.events[event.Name]; ok {
			rules = storageRules{ifEqual(earlier.time, rules.time), ifEqual(earlier.id, rules.id),
				ifEqual(earlier.owner, rules.owner), ifEqual(earlier.cases, rules.cases),
				ifEqual(earlier.labelling, rules.labelling)}
		}
		if s.last != nil && spec.Index(s.last.Spec.Events, event.Name) < 0 {
			rules.cases = "" // nothing decides on an event that only the pending version declares
		}
		next.events[event.Name] = rules
	}
	next.inheritRules(file)
	return next
}

// inheritRules accounts for timers and lines being stored wherever their root is.
func (s *versionSummary) inheritRules(file *appv1.Spec) {
	for _, event := range file.Events {
		if event.Parent == "" {
			continue
		}
		rules := s.events[event.Name]
		rules.labelling = ""
		if s.events[spec.Root(file, event.Name).Name].owner == "" {
			rules.owner = ""
		}
		s.events[event.Name] = rules
	}
}

func withName(names []string, name string) []string {
	if slices.Contains(names, name) {
		return names
	}
	return append(slices.Clip(names), name)
}

func (s *versionSummary) hasExpiringOwner() bool {
	return slices.ContainsFunc(s.expiring, func(name string) bool { return slices.Contains(s.owning, name) })
}

func ifEqual(a, b string) string {
	if a != b {
		return ""
	}
	return a
}

func storageRulesOf(file *appv1.Spec, event *appv1.EventSpec, ownership *appv1.Ownership) (rules storageRules) {
	owners := ownership.GetEntities()
	if ownership.GetOf() != "" {
		rules.labelling = ownership.Of + " " + fieldDefinitions(file, event, spec.Find(event.Fields, ownership.By))
		for _, role := range owners {
			rules.labelling += " " + plan.GrainName(spec.EntityOf(file, role))
		}
	}
	if event.Time != "" && !event.Implicit { // a review sends its verdict without an event time
		rules.time = fieldDefinitions(file, event, spec.Find(event.Fields, event.Time))
	}
	if event.Id != "" {
		rules.id = fieldDefinitions(file, event, spec.Find(event.Fields, event.Id))
	}
	if len(owners) > 0 {
		entity := spec.EntityOf(file, owners[0])
		role := spec.Find(spec.RolesOf(entity), owners[0])
		rules.owner = plan.GrainName(entity) + " " + fieldDefinitions(file, event, role.Key...)
	}
	// A case does not count a merely labelled event as a repeat of a decided or ranked one.
	switch {
	case spec.Index(file.Rank, event.Name) >= 0:
	case spec.Index(file.Decide, event.Name) >= 0:
		rules.cases = "decided"
	case slices.ContainsFunc(file.Labels, func(l *appv1.LabelSpec) bool { return l.Event == event.Name }):
		rules.cases = "labelled"
	}
	return rules
}

// fieldDefinitions returns a text that is equal for fields that read the same values from any JSON.
func fieldDefinitions(file *appv1.Spec, event *appv1.EventSpec, fields ...*appv1.Field) string {
	text := fmt.Append(nil, len(fields))
	for _, f := range spec.WithoutImplied(spec.WithInputs(event, fields...)) {
		f.Required = false
		text = fmt.Appendf(text, " {%v}", f)
		if f.Type == appv1.Type_TYPE_STRING || f.Type == appv1.Type_TYPE_LIST { // edition 2 trims texts
			text = fmt.Append(text, max(1, file.Edition))
		}
	}
	return string(text)
}
