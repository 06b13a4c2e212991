package persistence

import (
	"strings"

	"github.com/tidwall/btree"
)

// changedNames sorts the grains of one kind that have changed since the last checkpoint. Listings fill it, so turns pay
// nothing, and a page does not examine the changed grains that an earlier page has.
type changedNames struct {
	// seen counts the slots that it covers.
	seen   int
	sorted sortedNames
}

// sortedNames is a B-tree. It is an interface so that each package that uses [Heads] does not compile the tree again.
type sortedNames interface {
	Insert(name string)
	Ascend(from string, yield func(name string) bool)
}

// changedOf takes what the names of a kind's grains start with. The result may include dropped grains.
func (x *Heads) changedOf(base string) sortedNames {
	names := x.listed[base]
	if names == nil {
		names = &changedNames{sorted: &btree.Set[string]{}}
		x.listed[base] = names
	}
	for ; names.seen < len(x.slots); names.seen++ {
		if grain := x.slots[names.seen].grain; strings.HasPrefix(grain, base) {
			names.sorted.Insert(grain)
		}
	}
	return names.sorted
}

// appendChanged appends the first changed grains of a kind from one name up to but excluding another.
func (x *Heads) appendChanged(dst []Listed, base, start, end string, limit int) []Listed {
	x.changedOf(base).Ascend(start, func(grain string) bool {
		if grain >= end {
			return false
		}
		if slot := x.changed[grain]; slot != nil && slot.Seq > 0 && x.splits.Owns([]byte(grain)) {
			dst, limit = append(dst, Listed{grain[len(base):], slot.Head}), limit-1
		}
		return limit > 0
	})
	return dst
}
