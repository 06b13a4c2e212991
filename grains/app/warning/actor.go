package warning

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/document"
	"github.com/granary-dev/granary/grains/app/script"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// OfActors says what an edit does to the stored actors, and to the timers and calls that are in flight.
func OfActors(before, next *appv1.Spec) (warnings []string) {
	programs := compileScripts(before)
	for i, old := range before.GetActors() {
		now := spec.Find(next.Actors, old.Name)
		if now == nil {
			warnings = append(warnings, fmt.Sprintf("the actor %s is removed; its states are kept without a SQL table, "+
				"and its pending timers and calls fail", old.Name))
			continue
		}
		if now.TtlMicros != 0 && (old.TtlMicros == 0 || now.TtlMicros < old.TtlMicros) {
			warnings = append(warnings, fmt.Sprintf("each %s that has been idle for %s is deleted, and a rollback does not "+
				"restore it", now.Name, spec.FormatMicros(now.TtlMicros)))
		}
		warnings = append(warnings, ofMembers(old, now)...)
		warnings = append(warnings, ofKeyFields(old, now)...)
		if programs[i] != nil && now.Script != old.Script {
			warnings = append(warnings, ofMethods(now, programs[i], programs)...)
		}
	}
	return slices.Concat(warnings, ofNewListeners(before, next), ofEndpoints(before, next))
}

func ofKeyFields(old, now *appv1.ActorSpec) (warnings []string) {
	for _, event := range now.Events {
		if was := spec.Find(old.Events, event.Name); was != nil && was.KeyField != event.KeyField {
			warnings = append(warnings, fmt.Sprintf("%s events now call the %s of their %s instead of their %s; the stored "+
				"actors keep their keys and states", event.Name, now.Name, event.KeyField, was.KeyField))
		}
	}
	return warnings
}

// ofNewListeners leaves out the new types of events, of which none are stored.
func ofNewListeners(before, next *appv1.Spec) (warnings []string) {
	for _, a := range next.Actors {
		listed := spec.Find(before.GetActors(), a.Name).GetEvents()
		added := slices.DeleteFunc(spec.Names(a.Events), func(event string) bool {
			return spec.Find(listed, event) != nil || spec.Find(before.GetEvents(), event) == nil
		})
		if len(added) > 0 {
			warnings = append(warnings, fmt.Sprintf("%s events call no %s if they are stored before this version is "+
				"active", strings.Join(added, " and "), a.Name))
		}
	}
	return warnings
}

func ofEndpoints(before, next *appv1.Spec) (warnings []string) {
	for _, old := range before.GetEndpoints() {
		switch now := spec.Find(next.Endpoints, old.Name); {
		case now == nil:
			warnings = append(warnings, fmt.Sprintf("the endpoint %s is removed; its waiting requests go to their original "+
				"URL until their timeout, and a new request fails its call", old.Name))
		case now.Url != old.Url:
			warnings = append(warnings, fmt.Sprintf("the url of the endpoint %s changes; its waiting requests go to the new "+
				"one with their ids, although the old one may have received them", old.Name))
		}
	}
	return warnings
}

func ofMembers(old, now *appv1.ActorSpec) (warnings []string) {
	for _, member := range now.State {
		was := spec.Find(old.State, member.Name)
		switch {
		case was == nil && strings.EqualFold(member.Name, "key"):
			warnings = append(warnings, fmt.Sprintf("in the SQL table of %s, the column key becomes the member of that "+
				"name, and the actor's key moves to key_2", now.Name))
		case was != nil && was.Json != "null" && member.Json != "null" && typeOf(was.Json) != typeOf(member.Json):
			warnings = append(warnings, fmt.Sprintf("%s.%s changes from %s to %s; stored actors keep their values until a "+
				"script converts them, and may not fit the SQL column", now.Name, was.Name, typeOf(was.Json), typeOf(member.Json)))
		}
	}
	return warnings
}

func typeOf(json string) string {
	name, known := map[byte]string{'{': "dict", '[': "list", '"': "string", 't': "bool", 'f': "bool"}[json[0]]
	switch {
	case known:
		return name
	case document.IsFloat(json):
		return "float"
	}
	return "int"
}

// compileScripts returns nil for a script that this release cannot compile.
func compileScripts(s *appv1.Spec) []*script.Program {
	programs := make([]*script.Program, len(s.GetActors()))
	for i, a := range s.GetActors() {
		programs[i], _ = script.Compile(a.File, a.Script)
	}
	return programs
}

func ofMethods(a *appv1.ActorSpec, old *script.Program, all []*script.Program) (warnings []string) {
	program, err := script.Compile(a.File, a.Script)
	if err != nil {
		return nil
	}
	for _, was := range old.Signatures() {
		mentions := func(p *script.Program) bool { return p != nil && p.Mentions(was.Name) }
		if !script.Public(was.Name) && !slices.ContainsFunc(all, mentions) {
			continue
		}
		change := "is removed"
		now := spec.Find(program.Signatures(), was.Name)
		if now != nil && script.Accepts(now, was) {
			continue
		} else if now != nil {
			change = "becomes " + script.Describe(now)
		}
		warnings = append(warnings, fmt.Sprintf("%s.%s %s; timers and calls in flight that name it may fail, and become "+
			"dead letters unless a caller waits", a.Name, script.Describe(was), change))
	}
	return warnings
}
