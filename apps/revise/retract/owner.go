package retract

import (
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// selectOwner drops the events of other owners, or without an owner refuses an id that several have.
func (f *idSearch) selectOwner(ids []string) error {
	owner := f.owner
	if f.byTarget() { // all labels of an id go to the same event
		if owner != "" {
			return answer.Invalid(registry.InvalidEvent, "owner", "does not apply to %s, which has no id of its own",
				f.event.Name)
		}
		return nil
	}
	for _, id := range ids {
		owners := f.ownersOf(id)
		switch {
		case owner == "" && len(owners) > 1:
			return answer.Invalid(registry.AmbiguousID, "owner", "%d owners have a %s with the id %q; choose one of %s",
				len(owners), f.event.Name, id, quoteSome(owners))
		case owner != "" && len(owners) > 0 && !slices.Contains(owners, owner):
			return answer.Invalid(registry.InvalidKey, "owner", "the %s with the id %q belongs to %s, not %q",
				f.event.Name, id, quoteSome(owners), owner)
		case owner != "":
			f.dropOthers(id, owner)
		}
	}
	return nil
}

func (f *idSearch) ownerOf(e *ownedEvent) string {
	entity, key := f.app.NameOf(e.Owner)
	return entity + "/" + key
}

// ownersOf returns the owners of the events with an id, in order.
func (f *idSearch) ownersOf(id string) (owners []string) {
	for _, e := range f.found[id] {
		owners = append(owners, f.ownerOf(e))
	}
	slices.Sort(owners)
	return slices.Compact(owners)
}

func (f *idSearch) dropOthers(id, owner string) {
	var kept []*ownedEvent
	for _, e := range f.found[id] {
		if f.ownerOf(e) == owner {
			kept = append(kept, e)
		} else {
			delete(f.seen, e.RecordID)
		}
	}
	f.found[id] = kept
}

func quoteSome(names []string) string {
	var quoted []string
	for _, name := range names[:min(len(names), maxQuoted)] {
		quoted = append(quoted, fmt.Sprintf("%q", name))
	}
	if len(names) > maxQuoted {
		quoted = append(quoted, fmt.Sprint("and ", len(names)-maxQuoted, " more"))
	}
	return strings.Join(quoted, ", ")
}
