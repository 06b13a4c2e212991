package apps

import (
	"github.com/granary-dev/granary/internal/kinds/app/plan"
)

// waves orders the events of a batch so that each decision sees the earlier events of its entities. A wave starts once
// the entities have the one before it.
type waves struct {
	// all has the indexes of each wave's events.
	all  [][]int
	keys map[string]*keyWaves
}

// keyWaves is what the earlier events of one key demand.
type keyWaves struct {
	// owned and foreign are the first waves after its own events, and after those of other owners.
	owned, foreign int
	// floor is the first wave for an event of another owner, as of the event time since.
	floor int
	since int64
}

// add appends the event with an index. An owner sees its own events at once, and a stale entity may miss recent ones.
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
		if reached[key] = k; key == owner {
			wave = max(wave, k.foreign, k.owned-1)
			continue
		}
		if t.StaleMicros == 0 || at-k.since >= t.StaleMicros {
			k.floor, k.since = max(k.owned, k.foreign), at
		}
		wave = max(wave, k.floor)
	}
	for key, k := range reached {
		if key == owner {
			k.owned = wave + 1
		} else {
			k.foreign = max(k.foreign, wave+1)
		}
	}
	if wave == len(w.all) {
		w.all = append(w.all, nil)
	}
	w.all[wave] = append(w.all[wave], index)
}
