package erase

import (
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/revise/erase/scrub"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A scope finds a key by rules, because a leader has no compiled versions of the app. They cover the key as clients
// write it, and each other spelling that a stored event has, such as the input of a computed key.

// addRules adds those for a key of an entity as the newest version of each role reads it.
func (s *survey) addRules(entity *plan.Entity, readers map[string][]*plan.Reference, key string) {
	values, _ := entity.KeyValues(key) // the key is that of a grain
	isComputed := func(f *appv1.Field) bool { return f.Value != "" }
	for _, event := range slices.Sorted(maps.Keys(readers)) {
		var roles []string
		for _, r := range readers[event] {
			isNewest := !slices.Contains(roles, r.Role)
			roles = append(roles, r.Role)
			if !isNewest || len(r.Fields()) != len(values) || slices.ContainsFunc(r.Fields(), isComputed) {
				continue
			}
			for _, members := range combinations(r.Fields(), values) {
				s.addRule(event, r, members)
			}
		}
	}
}

// combinations returns the members of a key for each choice among its fields' paths.
func combinations(fields []*appv1.Field, values plan.Row) (all [][]*pb.KeyMember) {
	if len(fields) == 0 {
		return [][]*pb.KeyMember{nil}
	}
	for _, path := range spec.Paths(fields[0]) {
		for _, rest := range combinations(fields[1:], values[1:]) {
			all = append(all, append(rest, &pb.KeyMember{Path: path, Value: plan.KeyText(values[0])}))
		}
	}
	return all
}

// addRulesOf adds those for the members from which an event has a key.
func (s *survey) addRulesOf(event *eventlog.Event, readers []*plan.Reference, key string) {
	for _, r := range readers {
		if r.Read(event.Json) != key {
			continue
		}
		var members []*pb.KeyMember
		scrub.EachValue(strings.Clone(event.Json), func(path []string, value gjson.Result) {
			isUsed := func(used []string) bool { return slices.Equal(used, path[:min(len(used), len(path))]) }
			if slices.ContainsFunc(r.Paths(), isUsed) {
				members = append(members, scrub.NewMember(path, value))
			}
		})
		s.addRule(strings.Clone(event.Type), r, members)
	}
}

func (s *survey) addRule(event string, r *plan.Reference, members []*pb.KeyMember) {
	slices.SortFunc(members, func(a, b *pb.KeyMember) int { return slices.Compare(a.Path, b.Path) })
	for _, m := range members {
		m.Kept = len(members) > 1 && s.references.IsOtherKey(event, m.Path, r.Paths())
	}
	if len(members) > 0 {
		rule := &pb.KeyRule{Event: event, Members: members, Whole: s.isPerson || s.owns(event, r)}
		s.scope.Rules = withRule(s.scope.Rules, rule)
	}
	if len(members) == 1 {
		s.addParentRules(spec.Find(s.app.Active.Spec.Events, event), members[0])
	}
}

// addParentRules covers the list from which a line has a key. The event may be nil.
func (s *survey) addParentRules(line *appv1.EventSpec, m *pb.KeyMember) {
	if line.GetEach() == "" {
		return
	}
	list := spec.Find(spec.Find(s.app.Active.Spec.Events, line.Parent).Fields, line.Each)
	member := spec.Find(list.Members, m.Path[0])
	if member == nil {
		return
	}
	for _, outer := range spec.Paths(list) {
		for _, inner := range spec.Paths(member) {
			element := &pb.KeyMember{Path: slices.Concat(outer, []string{scrub.AnyIndex}, inner), Value: m.Value}
			s.scope.Rules = withRule(s.scope.Rules, &pb.KeyRule{Event: line.Parent, Members: []*pb.KeyMember{element}})
		}
	}
}

func withRule(rules []*pb.KeyRule, r *pb.KeyRule) []*pb.KeyRule {
	if slices.ContainsFunc(rules, func(known *pb.KeyRule) bool { return proto.Equal(known, r) }) {
		return rules
	}
	return append(rules, r)
}

// owns reports whether an event that has a key in the role of a reference is stored with that key.
func (s *survey) owns(event string, r *plan.Reference) bool {
	declared := s.app.Active.Event(event)
	if declared == nil {
		return false
	}
	owner := s.app.FirstOwner(declared)
	return owner != nil && owner.GrainName() == r.Entity && (r.Role == "" || r.Role == owner.Role)
}

// nameKey notes which members, series and columns can have the key.
func (s *survey) nameKey() {
	var fields []string
	for _, event := range slices.Sorted(maps.Keys(s.keyReaders)) {
		for _, r := range s.keyReaders[event] {
			fields = appendNew(fields, spec.Names(r.Fields())...)
		}
	}
	s.scope.OtherSeries, s.scope.OtherColumns = s.app.Unrelated(fields)
	for _, event := range s.app.Active.Spec.Events {
		s.scope.FieldNames = appendNew(s.scope.FieldNames, spec.Names(event.Fields)...)
	}
	if len(s.entity.Key) == 1 { // every object may have an id of its own
		s.scope.Names = slices.DeleteFunc(fields, func(name string) bool { return name == "id" })
	}
}
