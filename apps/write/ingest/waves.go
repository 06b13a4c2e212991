package ingest

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
)

// waves orders events so that each decision sees the earlier events of its keys, and no later one. A wave starts once
// the entities have the one before it.
//
// Plain waves cost a round of commits for each event of a shared key. A prefetch avoids that: the key evaluates a span
// of events in order on a copy of its state, and the values travel with the events to their owners.
type waves struct {
	waveOptions
	all  []wave
	keys map[string]*keyWaves
}

type waveOptions struct {
	prefetch bool
	// predicted says that the samples of decisions are known.
	predicted bool
	// history orders all ties, because its repetition relies on time alone to leave out later events.
	history bool
	// forced has the keys whose states do not give the right features.
	forced map[string]bool
	// limited has the keys that must hold each event for concurrent calls, which a prefetch does not.
	limited map[string]bool
}

// wave is the steps that commit together, and the spans that are prefetched before them.
type wave struct {
	steps []*step
	spans []*span
}

// span is consecutive accesses of one key. Only the last may have an unknown effect.
type span struct {
	key      string
	accesses []*access
}

// keyWaves is what the earlier events of one key demand. Each number is the first wave after some of them.
type keyWaves struct {
	// These cover all events.
	shared, serial, decided, isRead bool
	prefetched                      bool

	// owned follows the key's own events, and read and written the others.
	owned, read, written int
	// older follows the events before the event time since.
	older int
	since int64
	ties  map[int64]tieWaves
	// span is prefetched before the wave start.
	span  *span
	start int
}

// tieWaves follow the leading samples of one time, and all of them.
type tieWaves struct{ led, all int }

func inWaves(steps []*step, options waveOptions) []wave {
	w := waves{waveOptions: options, keys: make(map[string]*keyWaves, len(steps))}
	w.classify(steps)
	w.orderTies(steps)
	for _, s := range steps {
		w.add(s)
	}
	for i := range w.all {
		w.all[i].spans = slices.DeleteFunc(w.all[i].spans, func(s *span) bool { return !s.isNeeded(w.forced[s.key]) })
	}
	return w.all
}

func (w *waves) classify(steps []*step) {
	for a := range accessesOf(steps) {
		k := w.keys[a.key]
		if k == nil {
			k = &keyWaves{since: a.at}
			w.keys[a.key] = k
		}
		k.shared = k.shared || !a.own
		k.serial = k.serial || a.serial
		k.isRead = k.isRead || a.reads
		k.decided = k.decided || a.write == writesDecision && !w.predicted
		savesWaves := w.prefetch && k.shared && !k.decided && !w.limited[a.key]
		k.prefetched = k.isRead && !k.serial && (w.forced[a.key] || savesWaves)
	}
}

// isNeeded reports whether a read of the key itself could give wrong values.
func (s *span) isNeeded(forced bool) bool {
	reads := slices.ContainsFunc(s.accesses, func(a *access) bool { return a.reads })
	writes := slices.ContainsFunc(s.accesses, func(a *access) bool { return a.write != writesNothing })
	return reads && (forced || writes && s.accesses[0].step != s.accesses[len(s.accesses)-1].step)
}

func (w *waves) isUnknown(a *access) bool {
	return a.write == writesMark || a.write == writesDecision && !w.predicted
}

func (w *waves) add(s *step) {
	n := 0
	for _, a := range s.accesses {
		n = max(n, w.earliest(a))
	}
	if n == len(w.all) {
		w.all = append(w.all, wave{})
	}
	w.all[n].steps = append(w.all[n].steps, s)
	for _, a := range s.accesses {
		w.note(a, n+1)
	}
	for _, a := range s.accesses {
		if w.isUnknown(a) {
			k := w.keys[a.key]
			k.span, k.start = nil, k.end()
		}
	}
}

// earliest returns the first wave that an access allows.
func (w *waves) earliest(a *access) (n int) {
	k := w.keys[a.key]
	if a.own { // an owner sees its own events at once
		n = k.owned - 1
	}
	switch {
	case k.prefetched && a.write == writesMark: // after a failure, it could not be hidden from the earlier reads
		return max(k.owned, k.read)
	case k.prefetched:
		// An entity sorts its samples by time. If a wave fails in part, the rest must still find their windows.
		return max(n, k.start, k.afterOlder(a.at, aggregate.MinLateness), k.afterTies(a))
	case a.own && (k.isRead || k.serial):
		return max(n, k.read, k.written)
	case a.own && k.written == 0:
		return n
	case !k.isRead && !k.serial:
		return max(n, k.afterTies(a))
	case a.stale() > 0:
		return k.afterOlder(a.at, a.stale())
	case a.serial, a.reads && a.write != writesNothing:
		return k.end()
	case a.reads:
		return max(k.owned, k.written)
	case a.write != writesNothing:
		return max(k.owned, k.read, k.afterTies(a))
	}
	return 0
}

// note takes the first wave after an access.
func (w *waves) note(a *access, next int) {
	k := w.keys[a.key]
	if a.own {
		k.owned = next
	}
	if !a.own && (a.reads || a.serial) {
		k.read = max(k.read, next)
	}
	if !a.own && a.write != writesNothing {
		k.written = max(k.written, next)
	}
	k.noteTie(a, next)
	if !k.prefetched || a.target == nil {
		return
	}
	if k.span == nil {
		k.span = &span{key: a.key}
		w.all[k.start].spans = append(w.all[k.start].spans, k.span)
	}
	k.span.accesses = append(k.span.accesses, a)
}

func (k *keyWaves) end() int { return max(k.owned, k.read, k.written) }

// afterOlder returns a wave after all events that are at least an age older.
func (k *keyWaves) afterOlder(at, age int64) int {
	if at-k.since >= age {
		k.older, k.since = k.end(), at
	}
	return k.older
}
