package ingest

import (
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
)

// waves orders the events of a batch so that each decision sees the earlier events of its entities. A wave starts once
// the entities have the one before it.
type waves struct {
	// all has the indexes of each wave's events.
	all  [][]int
	keys map[string]*keyWaves
	// prefetched has the keys whose features come with the events, which must then be in time order.
	prefetched map[string]bool
	// labelled is set if a label waits for an event. It reaches even the owner only after that event's wave.
	labelled bool
}

// keyWaves is what the earlier events of one key demand.
type keyWaves struct {
	// owned and foreign are the first waves after its own events, and after those of other owners.
	owned, foreign int
	// floor is the first wave for an event of another owner, as of the event time since.
	floor int
	since int64
	// tied is the first wave after the events with the time last.
	tied int
	last int64
}

// add appends the event with an index.
func (w *waves) add(index int, event *plan.Event, row plan.Row, owner string, at int64) {
	wave, reached := 0, make(map[string]*keyWaves, len(event.Targets))
	for _, t := range event.Targets {
		key := t.GrainKey(row)
		if key == "" {
			continue
		}
		k := w.keys[key]
		if k == nil {
			k = &keyWaves{since: at}
			w.keys[key] = k
		}
		reached[key] = k
		if key == owner { // an owner sees its own events at once
			wave = max(wave, k.owned-1)
		}
		switch {
		case w.prefetched[key]:
			wave = max(wave, k.forPrefetched(at, t.StaleMicros > 0 && key != owner))
		case key == owner && w.labelled:
			wave = max(wave, k.owned, k.foreign)
		case key == owner:
			wave = max(wave, k.foreign)
		default:
			wave = max(wave, k.afterOlder(at, t.StaleMicros))
		}
	}
	for key, k := range reached {
		if key == owner {
			k.owned = wave + 1
		} else {
			k.foreign = max(k.foreign, wave+1)
		}
		if at != k.last {
			k.tied, k.last = 0, at
		}
		k.tied = max(k.tied, wave+1)
	}
	if wave == len(w.all) {
		w.all = append(w.all, nil)
	}
	w.all[wave] = append(w.all[wave], index)
}

// afterOlder returns a wave after all events that are at least an age older.
func (k *keyWaves) afterOlder(at, age int64) int {
	if age == 0 || at-k.since >= age {
		k.floor, k.since = max(k.owned, k.foreign), at
	}
	return k.floor
}

// forPrefetched lets events arrive in any order, because an entity sorts them by time. Only their arrival orders those
// of equal times. If a wave fails in part, the rest comes again as late events, which must still find their windows.
func (k *keyWaves) forPrefetched(at int64, stale bool) int {
	wave := k.afterOlder(at, aggregate.MinLateness)
	if at == k.last && !stale {
		return max(wave, k.tied)
	}
	return wave
}
