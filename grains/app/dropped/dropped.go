// Package dropped finds the names of the undeclared members that an app does not store, so that its author can see a
// field that is misspelt or missing.
//
// Invariant: it keeps no value, and its memory and its work per period are bounded, whatever the events are.
package dropped

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/lazyregexp"
)

const (
	// MaxNames bounds the list of one type of event.
	MaxNames = 128
	// Unlisted stands for names that may be data, or that have no room.
	Unlisted = "*"

	// In one period, the first eventsPerShape events of each of the first maxShapes shapes are searched for names.
	maxShapes, eventsPerShape = 64, 16
	// A nested object may be a map, such as balances by user. Its names are listed once this many owners have had them.
	minOwners     = 3
	maxCandidates = 1024
	// repeatAfter is the number of periods after which a name is reported again.
	repeatAfter = 120
)

// plainName excludes addresses, numbers, dates and most generated ids.
var plainName = lazyregexp.MustCompile(`^[$@_]?\pL[\pL_-]{0,39}(\d{1,2}([_\pL][\pL_]{0,19})?)?$`)

// Names collects the names for one type of event. Its zero value is ready, and it is safe for concurrent use.
type Names struct {
	mu sync.Mutex
	// shapes counts the searched events of this period by a hash of their dropped names.
	shapes map[uint64]int
	// candidates has the hashes of the owners that have had a nested name, by the hash of its path.
	candidates map[uint64][]uint64
	// found is true for the names that have yet to be reported.
	found   map[string]bool
	periods int
}

// Filter is [plan.OnlyDeclared]. It also returns the event's shape for [Names.Add], which is 0 if nothing was dropped.
func Filter(text string, versions ...*plan.Event) (kept string, shape uint64) {
	kept = plan.DropUndeclared(text, func(prefix, name string) {
		shape += xxhash.Sum64String(name) + uint64(len(prefix))
	}, versions...)
	return kept, shape
}

// Add takes an event as it was sent, with its shape and the key of its owner. Most events cost one lookup in a map.
func (n *Names) Add(text string, shape uint64, owner string, versions ...*plan.Event) {
	if n == nil || shape == 0 || !n.admit(shape) {
		return
	}
	kept := plan.OnlyDeclared(text, versions...)
	var members [][2]string
	plan.DropUndeclared(text, func(prefix, name string) {
		if len(members) == maxCandidates {
			return
		}
		if !plainName.MatchString(name) || isValue(name, kept) {
			name = Unlisted
		}
		members = append(members, [2]string{prefix, name})
	}, versions...)

	n.mu.Lock()
	defer n.mu.Unlock()
	for _, m := range members {
		prefix, name := m[0], m[1]
		if prefix != "" && name != Unlisted && !n.isCommon(prefix+name, owner) {
			name = Unlisted
		}
		n.note(prefix + name)
	}
}

// isValue reports whether a name is also a declared value, such as a user's key, which an erasure would have to find.
func isValue(name, kept string) bool {
	return strings.Contains(kept, `"`+name+`",`) || strings.Contains(kept, `"`+name+`"}`) ||
		strings.Contains(kept, `"`+name+`"]`)
}

func (n *Names) admit(shape uint64) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	searched := n.shapes[shape]
	if searched == eventsPerShape || searched == 0 && len(n.shapes) == maxShapes {
		return false
	}
	if n.shapes == nil {
		n.shapes, n.candidates, n.found = map[uint64]int{}, map[uint64][]uint64{}, map[string]bool{}
	}
	n.shapes[shape]++
	return true
}

// isCommon counts an owner for a path, and reports whether it has enough.
func (n *Names) isCommon(path, owner string) bool {
	key, hash := xxhash.Sum64String(path), xxhash.Sum64String(owner)
	owners := n.candidates[key]
	if owners == nil && len(n.candidates) == maxCandidates {
		clear(n.candidates)
	}
	if len(owners) < minOwners && !slices.Contains(owners, hash) {
		owners = append(owners, hash)
		n.candidates[key] = owners
	}
	return len(owners) == minOwners
}

func (n *Names) note(path string) {
	_, known := n.found[path]
	if !known && len(n.found) >= MaxNames-1 {
		path = Unlisted
		_, known = n.found[path]
	}
	if !known {
		n.found[path] = true
	}
}

// Found returns the names of the recent events, sorted.
func (n *Names) Found() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Sorted(maps.Keys(n.found))
}

// Take ends a period, and returns the names that have not been reported lately, sorted.
func (n *Names) Take() (names []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for name, isNew := range n.found {
		if isNew {
			names = append(names, name)
			n.found[name] = false
		}
	}
	clear(n.shapes)
	n.periods++
	if n.periods%repeatAfter == 0 {
		clear(n.found)
	}
	slices.Sort(names)
	return names
}
