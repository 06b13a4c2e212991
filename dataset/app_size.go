package dataset

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/excerpt"
)

// fit handles an assembled event that is too large to store. A catalogue's row goes without the longest of the members
// that no field reads, because the next feed replaces it anyway. Any other row is bad.
func (a *appParser) fit(r *tabular.Row) {
	for len(a.buffer) > plan.MaxEventBytes && a.declared.CheckStored(string(a.buffer), a.routed) != nil {
		name := a.longestMember()
		i := slices.IndexFunc(a.kept, func(c *tabular.Column) bool { return c.Field == name })
		problem := fmt.Sprintf("makes the event exceed %d KiB", plan.MaxEventBytes>>10)
		switch {
		case a.declared.StoreDeclared && !a.isRead(name): // it is too large to send, which the event's check says
			return
		case a.declared.StoreDeclared:
			r.FailCell(nil, fmt.Sprintf("the value of %q %s; shorten it", excerpt.Of(name), problem))
			return
		case i < 0 || a.isRead(name):
			r.FailCell(nil, fmt.Sprintf("the value of %q %s; shorten it, or remove store: all from the event",
				excerpt.Of(name), problem))
			return
		case !a.declared.Replaces:
			r.FailCell(a.kept[i], fmt.Sprintf("the value %s; pass --ignore %s, or remove store: all from the event",
				problem, tabular.Quote(a.kept[i].Name)))
			return
		case !slices.Contains(a.tooLong, name):
			a.tooLong = append(a.tooLong, name)
			a.Warn(fmt.Sprintf("the column %q, which no field reads, is not stored where it %s, as in line %d",
				excerpt.Of(a.kept[i].Name), problem, r.Line))
		}
		a.object.remove([]string{name})
		a.buffer = a.object.append(a.buffer[:0])
	}
}

// longestMember returns one that no field reads, unless the others are too large by themselves.
func (a *appParser) longestMember() string {
	size := func(n jsonNode) int { return len(n.append(nil)) }
	var read, unread []jsonNode
	for _, member := range a.object.children {
		if a.isRead(member.name) {
			read = append(read, member)
		} else {
			unread = append(unread, member)
		}
	}
	members := unread
	if size(jsonNode{children: read}) > plan.MaxEventBytes {
		members = read
	}
	return slices.MaxFunc(members, func(x, y jsonNode) int { return size(x) - size(y) }).name
}

// isRead reports whether a field of either version reads a top-level member.
func (a *appParser) isRead(name string) bool {
	return a.declared.ReadsMember(name) || a.routed.ReadsMember(name)
}
