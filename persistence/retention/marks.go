package retention

import (
	"math"
	"strings"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// supersededMark starts the marks of latest-per-key retention. A read must not fail before them, because other
// messages remain there. So they belong to streams that cannot exist, and that only [Superseded] names.
const supersededMark = "stream/superseded/"

// Superseded returns a filter whose history has expired up to the last entry from which latest-per-key retention
// removed something that f wants. Its prefix must be empty or name a group: see [Rewrite.Marks].
func Superseded(f persistence.Filter) persistence.Filter {
	name := "stream/" + f.Stream
	if f.Stream == "" {
		name = groupMark(f.Kind, f.Prefix)
	}
	return persistence.Filter{Stream: strings.TrimPrefix(supersededMark, "stream/") + name}
}

func groupMark(kind, prefix string) string {
	if prefix == "" {
		return "kind/" + kind
	}
	return "kind/" + kind + "/" + prefix
}

// Marks returns the last index at which [Rewrite.Edit] removed something, for each kind, stream and group. They belong
// in the manifest change, so that a reader that missed the data is told. A group, such as a topic or an app, is the
// grains whose keys agree up to their first slash. The marks of a group that a [Filter] has deleted are 0.
func (w *Rewrite) Marks() map[string]uint64 {
	w.markSwept()
	for name := range w.plan.Manifest.Marks {
		kind, prefix, grouped := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(name, supersededMark), "kind/"), "/")
		if f, ok := w.plan.Filters[kind]; ok && grouped && f.deleted([]byte(prefix)) {
			w.marks[name] = 0
		}
	}
	return w.marks
}

func (w *Rewrite) mark(name string, index uint64) {
	if index > w.plan.Manifest.Marks[name] {
		w.marks[name] = index
	}
}

// markFiltered notes a record that a [Filter] has dropped.
func (w *Rewrite) markFiltered(index uint64, r *entry.Record) {
	f, prefix := w.plan.Filters[r.Kind], keyPrefix(r.Key)
	switch {
	case len(prefix) == 0 || f.deleted(prefix):
	case f.expired(index, r.Key, r.Time):
		w.mark(groupMark(r.Kind, string(prefix)), index)
	default:
		w.mark(supersededMark+groupMark(r.Kind, string(prefix)), index)
	}
}

// expired reports whether any record at a position is dropped, whatever it holds and whatever follows it.
func (f Filter) expired(index uint64, key []byte, time int64) bool {
	return f.Drop(index, &entry.Record{Key: key, Time: time}, true)
}

func (f Filter) deleted(prefix []byte) bool { return f.expired(math.MaxUint64, prefix, math.MaxInt64) }
