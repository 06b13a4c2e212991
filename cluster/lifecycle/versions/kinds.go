package versions

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/fields"
	"github.com/granary-dev/granary/persistence"
)

// Settings are the operator's choices for a start.
type Settings struct {
	// Hold is hold_upgrade.
	Hold bool
	// Retired kinds may be absent from the binary. Redefined ones may conflict with their recorded fields.
	Retired, Redefined []string
}

// A field is recorded as a kind, "(field) KIND FIELD", and a binary reports its fields as active, so
// the meta leader activates and drops them like versions.
const (
	fieldPrefix               = "(field) "
	fieldPending, fieldActive = 1, 2
	// maxFieldBytes bounds the fields of a binary, so that those of several fit into one command of the meta group.
	maxFieldBytes = 256 << 10
)

func fieldKey(kind, field string) string { return fieldPrefix + kind + " " + field }

// kindsOf returns the sorted names of the real kinds.
func kindsOf(v placement.Versions) []string {
	isField := func(name string) bool { return strings.HasPrefix(name, fieldPrefix) }
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Kinds)), isField)
}

// fieldsOf returns the sorted fields in one state, by kind.
func fieldsOf(v placement.Versions, state uint32) map[string][]string {
	found := map[string][]string{}
	for key, version := range v.Kinds {
		if rest, ok := strings.CutPrefix(key, fieldPrefix); ok && version == state {
			kind, field, _ := strings.Cut(rest, " ")
			found[kind] = append(found[kind], field)
		}
	}
	for _, list := range found {
		slices.Sort(list)
	}
	return found
}

// collectFields describes the kinds that have messages of their own, as far as they fit.
func collectFields(catalog *grains.Catalog) (kinds map[string]*fields.Kind, tooLarge []string) {
	kinds, room := map[string]*fields.Kind{}, maxFieldBytes
	for _, kind := range catalog.Kinds() {
		k := fields.Of(kind)
		if k == nil {
			continue
		}
		size := 0
		for _, field := range k.Encoded() {
			size += len(fieldKey(kind.Name, field))
		}
		if size > room {
			tooLarge = append(tooLarge, kind.Name)
			continue
		}
		kinds[kind.Name], room = k, room-size
	}
	return kinds, tooLarge
}

// checked returns the sorted kinds whose fields are compared with the recorded ones.
func (l *Local) checked() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(l.fields)), l.redefined)
}

func (l *Local) redefined(kind string) bool { return slices.Contains(l.settings.Redefined, kind) }

// lacks reports whether a kind is neither in this binary nor retired.
func (l *Local) lacks(kind string) bool {
	_, has := l.catalog.Kind(kind)
	return !has && !slices.Contains(l.settings.Retired, kind)
}

// conflict returns an error if this binary would misread data with the given fields.
func (l *Local) conflict(recorded map[string][]string) error {
	for _, kind := range l.checked() {
		if err := l.fields[kind].Conflict(recorded[kind]); err != nil {
			return err
		}
	}
	return nil
}

// remember adds kinds and their active fields to the data directory, and removes the retired kinds. It needs l.mu.
func (l *Local) remember(kinds []string, active map[string][]string) error {
	known := map[string][]string{}
	maps.Copy(known, l.store.Identity().Kinds)
	for _, kind := range l.settings.Redefined {
		if known[kind] != nil {
			known[kind] = nil
		}
	}
	for _, kind := range kinds {
		known[kind] = fields.Merge(known[kind], active[kind])
	}
	for _, kind := range l.settings.Retired {
		if _, has := l.catalog.Kind(kind); !has {
			delete(known, kind)
		}
	}
	err := l.store.SetKinds(known)
	if err != nil {
		return fmt.Errorf("cannot record the kinds: %w", err)
	}
	l.findMissing()
	return nil
}

// observeGrains notes the kinds that have grains in a shard but are not in this binary. It needs l.mu.
func (l *Local) observeGrains(index *persistence.Index) {
	for _, kind := range index.Logic.Kinds() {
		if !l.lacks(kind) || l.stranded[kind] {
			continue
		}
		found, err := index.Heads.List("", kind, "", "", 1)
		if len(found) > 0 || err != nil {
			l.stranded[kind] = true
			l.findMissing()
		}
	}
}

// findMissing leaves out the kinds that the directory does not record: they were removed under an earlier release,
// which retired them without a setting. It needs l.mu.
func (l *Local) findMissing() {
	var missing []actors.Lack
	known := l.store.Identity().Kinds
	for _, kind := range slices.Sorted(maps.Keys(l.stranded)) {
		if _, ok := known[kind]; ok {
			missing = append(missing, actors.Lack{Kind: kind})
		}
	}
	l.missing.Store(&missing)
}

// Missing returns the kinds that have grains on this node, but that the binary lacks and the operator has not retired.
func (l *Local) Missing() []actors.Lack { return *l.missing.Load() }

// CheckState returns an error if a decoded state has lost a field, because it was stored with another type.
func (l *Local) CheckState(kind string, state proto.Message) error {
	if l.fields[kind] == nil || l.redefined(kind) {
		return nil
	}
	err := fields.Misread(state.ProtoReflect())
	if err != nil {
		return fmt.Errorf("%w; restore its type, or repair the grain", err)
	}
	return nil
}
