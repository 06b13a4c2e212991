package ingest

import (
	"github.com/granary-dev/granary/grains/app/aggregate"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An entity keeps the samples of one time in their order of arrival. Only first and last depend on that order, and only
// on its ends, so the samples in between can share a wave.

// tie identifies the samples of one key, series and time.
type tie struct {
	key    *keyWaves
	series uint32
	at     int64
}

// orderTies sets leadsTies and followsTies.
func (w *waves) orderTies(steps []*step) {
	seen := map[tie]bool{}
	// latest has the samples that are the last ones so far, and open their ties by key.
	latest, open := map[tie][]*access{}, map[*keyWaves][]tie{}
	settle := func(k *keyWaves) {
		for _, t := range open[k] {
			for _, a := range latest[t] {
				a.followsTies = true
			}
			delete(latest, t)
		}
		delete(open, k)
	}
	for a := range accessesOf(steps) {
		k := w.keys[a.key]
		if w.isUnknown(a) || a.reads && !k.prefetched { // the state itself is read next
			settle(k)
		}
		if !k.shared || a.target == nil {
			continue
		}
		a.leadsTies = false
		a.followsTies = w.history && a.stale() == 0 || w.isUnknown(a) || a.at == 0 && a.target.HasSince()
		aggregate.Samples(&pb.Update{Samples: a.samples}, func(series uint32, _ aggregate.Sample) {
			t := tie{k, series, a.at}
			first, last := a.target.OrderedEnds(series)
			if first && !seen[t] {
				a.leadsTies, seen[t] = true, true
			}
			if last > 0 {
				all := append(latest[t], a)
				latest[t], open[k] = all[max(0, len(all)-last):], append(open[k], t)
			}
		})
	}
	for k := range open {
		settle(k)
	}
}

func (k *keyWaves) afterTies(a *access) int {
	if a.followsTies {
		return k.ties[a.at].all
	}
	return k.ties[a.at].led
}

func (k *keyWaves) noteTie(a *access, next int) {
	if !k.shared || a.write == writesNothing && !a.followsTies {
		return
	}
	if k.ties == nil {
		k.ties = map[int64]tieWaves{}
	}
	t := k.ties[a.at]
	t.all = max(t.all, next)
	if a.leadsTies {
		t.led = next
	}
	k.ties[a.at] = t
}
