package plan

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Features, labels and columns are identified by their definitions, which must never be spelled differently: the
// journal has their hashes.

// feature is a feature with its identity.
type feature struct {
	*appv1.Feature
	entity string
	keys   []*appv1.Field
	// source is equal for features of the same samples, and definition for those that need the same state.
	source, definition string
	// column is the definition without the paths of the fields. A model keeps its input when a member moves.
	column string
}

// featuresOf identifies a feature of a decision's value by the hash of that column, which may depend on other such
// features. Each round gets one more step of those chains right.
func featuresOf(s *appv1.Spec) []feature {
	all := describeFeatures(s, nil)
	for range spec.MaxValueDepth {
		hashes := map[string]map[string]uint64{}
		for _, f := range all {
			if f.Decided && !f.Score && hashes[f.Event] == nil {
				hashes[f.Event] = hashColumns(s, spec.Find(s.Events, f.Event), all)
			}
		}
		if len(hashes) == 0 {
			break
		}
		previous := all
		all = describeFeatures(s, hashes)
		if slices.EqualFunc(all, previous, func(a, b feature) bool { return a.column == b.column }) {
			break
		}
	}
	return all
}

// describeLife takes the hashes of the columns of the feature's event.
func describeLife(s *appv1.Spec, f *appv1.Feature, hashes map[string]uint64) (text string) {
	if f.Score {
		text += " score " + f.Field.Name
	} else if f.Decided {
		text += fmt.Sprint(" value ", hashes[f.Field.Name], " ", int(f.Field.Type))
	}
	if f.AmountOf != "" {
		text += fmt.Sprint(" adjusted true ", labelID(s, spec.Find(s.Labels, f.AmountOf)))
	}
	if f.Unless != "" {
		text += fmt.Sprint(" adjusted false ", labelID(s, spec.Find(s.Labels, f.Unless)))
	}
	if spec.VoidedBy(s, f) != "" {
		text += " without void"
	}
	return text
}

func describeFeatures(s *appv1.Spec, hashes map[string]map[string]uint64) (all []feature) {
	for _, entity := range s.GetEntities() {
		first := len(all)
		for _, f := range spec.SampledFeatures(entity) {
			event := spec.Find(s.Events, f.Event)
			keys := keysOf(f, event, entity)
			fields := append(slices.Clip(keys), f.Field, spec.Find(event.Fields, event.Time))
			fields = spec.WithInputs(event, append(fields, spec.FieldsIn(f.Where, event)...)...)
			source := fmt.Sprintf("%s %d %s %q%s", GrainName(entity), len(keys), f.Event, f.Where, describeFields(fields))
			if f.Member != "" {
				source += " member " + f.Member
			}
			if f.Label != "" {
				source += fmt.Sprintf(" label %d", labelID(s, spec.Find(s.Labels, f.Label)))
			}
			if len(keys) > len(entity.Key) { // two roles differ from one key of two fields
				source += fmt.Sprint(" roles ", len(keys)/len(entity.Key))
			}
			source += describeLife(s, f, hashes[f.Event])
			if spec.SelectsDecisions(f) {
				source += fmt.Sprintf(" outcome %q rule %q", f.Outcomes, f.Rule)
			}
			if f.Damped {
				source += " damped"
			}
			if f.By != "" {
				visitor := spec.EntityOf(s, f.By)
				var by []*appv1.Field
				for _, key := range spec.Find(spec.RolesOf(visitor), f.By).Key {
					by = append(by, spec.WithInputs(event, spec.Find(event.Fields, key.Name))...)
				}
				source += " by " + GrainName(visitor) + describeFields(by)
				fields = append(fields, by...)
			}
			column := fmt.Sprintf("%s %d %d %v %d", source, f.Aggregate, f.WindowMicros, f.Q, f.N)
			paths := describePaths(fields) + describeGenerations(entity, spec.EntityOf(s, f.By))
			paths += describeWhole(f, event)
			all = append(all, feature{f, entity.Name, keys, source + paths, column + paths, column})
		}
		identifyBounds(all[first:])
	}
	return all
}

// keysOf returns the keys of the roles that a feature counts. A feature thus keeps its state when its entity's key
// becomes a role, or the roles get another order.
func keysOf(f *appv1.Feature, event *appv1.EventSpec, entity *appv1.EntitySpec) (keys []*appv1.Field) {
	roles := spec.Roles(event, entity)
	slices.SortFunc(roles, func(a, b *appv1.Role) int { return slices.Compare(spec.Names(a.Key), spec.Names(b.Key)) })
	for _, role := range roles {
		if f.Role == "" || f.Role == role.Name {
			keys = append(keys, role.Key...)
		}
	}
	return keys
}

func describeFields(fields []*appv1.Field) (text string) {
	for _, field := range fields {
		text += fmt.Sprintf(" %s:%d", field.GetName(), field.GetType())
		if field.GetValue() != "" {
			text += fmt.Sprintf("=%q", field.Value)
		} else if field.GetType() == appv1.Type_TYPE_LIST {
			text += fmt.Sprintf("[%d%s]", field.Element, describeFields(field.Members))
		}
	}
	return text
}

func describePaths(fields []*appv1.Field) (text string) {
	for _, field := range fields {
		if from := field.GetFrom(); len(from) > 0 {
			text += fmt.Sprintf(" %s from %q", field.Name, from)
		}
		if members := describePaths(field.GetMembers()); members != "" {
			text += fmt.Sprintf(" %s[%s]", field.Name, members)
		}
	}
	return text
}

// describeWhole gives whole samples a series of their own. They depend on the event's id.
func describeWhole(f *appv1.Feature, event *appv1.EventSpec) string {
	if !f.Whole {
		return ""
	}
	id := []*appv1.Field{spec.Find(event.Fields, event.Id)}
	return fmt.Sprintf(" whole %d %t%s%s", f.Aggregate, event.Replaces, describeFields(id), describePaths(id))
}

// describeGenerations keeps a series from moving to other grains. The visitor may be nil.
func describeGenerations(entity, visitor *appv1.EntitySpec) string {
	if entity.Generation == 0 && visitor.GetGeneration() == 0 {
		return ""
	}
	return fmt.Sprintf(" generations %d %d", entity.Generation, visitor.GetGeneration())
}

// LabelIDs returns the ids of a spec's labels.
func LabelIDs(s *appv1.Spec) (ids []uint32) {
	for _, label := range s.Labels {
		ids = append(ids, labelID(s, label))
	}
	return ids
}

func labelID(s *appv1.Spec, label *appv1.LabelSpec) uint32 {
	definition := describeLabel(s, label)
	if label.Unless != "" {
		definition += fmt.Sprint(" unless ", labelID(s, spec.Find(s.Labels, label.Unless)))
	}
	return max(1, uint32(xxhash.Sum64String(definition))^label.PathsHash)
}

func describeLabel(s *appv1.Spec, label *appv1.LabelSpec) string {
	definition := label.Event + " " + spec.Find(s.Events, label.Event).Id
	for _, source := range label.Sources {
		event := spec.Find(s.Events, source.Event)
		definition += fmt.Sprintf(" %s.%s %s %q%s", source.Event, source.Field, event.Time, source.Value,
			describeFields(spec.WithInputs(event, spec.FieldsIn(source.Value, event)...)))
		if source.Where != "" {
			inputs := spec.WithInputs(event, spec.FieldsIn(source.Where, event)...)
			definition += fmt.Sprintf(" where %q%s%s", source.Where, describeFields(inputs), describePaths(inputs))
		}
		if source.Item != "" {
			definition += " item" + describeFields(spec.WithInputs(event, spec.Find(event.Fields, source.Item)))
		}
		if source.Amount != "" {
			amount := spec.WithInputs(event, spec.Find(event.Fields, source.Amount))
			definition += " amount" + describeFields(amount) + describePaths(amount)
		}
		if id := spec.Find(event.Fields, source.Field); id.Value != "" {
			definition += describeFields(spec.WithInputs(event, id))
		}
	}
	if scheme := AliasScheme(s, label.Event); scheme != 0 {
		definition += fmt.Sprint(" aliases ", scheme)
	}
	if label.Running {
		definition += " running"
	}
	return definition
}

var qualifiedName = regexp.MustCompile(`\w+(\.\w+)?`)

// columnHashes returns the hashes of an event's columns by name. Their low half is the id. It compiles nothing, so
// turns may use it.
func columnHashes(s *appv1.Spec, event *appv1.EventSpec) map[string]uint64 {
	return hashColumns(s, event, featuresOf(s))
}

func hashColumns(s *appv1.Spec, event *appv1.EventSpec, features []feature) map[string]uint64 {
	ids, hash := map[string]uint64{}, xxhash.Sum64String
	for _, f := range event.Fields {
		ids[f.Name] = hash(describeFields(spec.WithInputs(event, f)))
	}
	for _, f := range features {
		for _, role := range spec.RolesOf(spec.Find(s.Entities, f.entity)) {
			column, key := f.column, spec.WithInputs(event, role.Key...)
			// The feature's own key is left out, so a model keeps its input when a key becomes a role.
			computedElsewhere := f.Event != event.Name && len(key) > len(role.Key)
			if computedElsewhere || !slices.Equal(spec.Names(role.Key), spec.Names(f.keys)) {
				column += " of" + describeFields(key)
			}
			ids[role.Name+"."+f.Name] = hash(column)
		}
	}
	for _, d := range s.Derived {
		ids[d.Name] = hash(qualifiedName.ReplaceAllStringFunc(d.Expression, func(name string) string {
			if id, ok := ids[name]; ok {
				return fmt.Sprint("#", id)
			}
			receiver, _, _ := strings.Cut(name, ".")
			return fmt.Sprint(name, ids[receiver])
		}))
	}
	return ids
}

// Training returns what the trainer of a label must do.
func Training(s *appv1.Spec, label *appv1.LabelSpec) *pb.Training {
	t := &pb.Training{OtherwiseFalse: label.OtherwiseFalse, After: label.AfterMicros}
	for _, m := range s.Models {
		if m.Label == label.Name {
			hashes := columnHashes(s, spec.Find(s.Events, label.Event))
			model := &pb.Model{Name: m.Name}
			for _, name := range m.Inputs {
				if id := uint32(hashes[name]); !slices.Contains(model.Columns, id) {
					model.Columns = append(model.Columns, id)
				}
			}
			t.Models = append(t.Models, model)
		}
	}
	return t
}
