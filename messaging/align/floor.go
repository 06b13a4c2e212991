package align

import "slices"

// maxSteps bounds the memory of a [Floor].
const maxSteps = 1 << 16

// Position is the place of a record in a shard's journal.
type Position struct {
	Index   uint64
	Ordinal uint32
}

func (p Position) before(other Position) bool {
	return p.Index < other.Index || p.Index == other.Index && p.Ordinal < other.Ordinal
}

// Floor knows, for each position of a log, a time that no event from there on precedes.
type Floor struct {
	// steps rise in both position and time.
	steps []step
	// Each step covers 1<<coarseness records.
	coarseness int
}

// step is the earliest time of some records, with the position of the last.
type step struct {
	last    Position
	time    int64
	records int
}

// Add records an event. Positions must not decrease.
func (f *Floor) Add(at Position, time int64) {
	for len(f.steps) > 0 && f.steps[len(f.steps)-1].time >= time {
		f.steps = f.steps[:len(f.steps)-1]
	}
	if n := len(f.steps); n > 0 {
		previous := &f.steps[n-1]
		if previous.last == at {
			return
		}
		if previous.records < 1<<f.coarseness {
			previous.last = at
			previous.records++
			return
		}
	}
	f.steps = append(f.steps, step{at, time, 1})
	if len(f.steps) == maxSteps {
		f.coarsen()
	}
}

// coarsen joins each two steps.
func (f *Floor) coarsen() {
	for i := range len(f.steps) / 2 {
		a, b := f.steps[2*i], f.steps[2*i+1]
		f.steps[i] = step{b.last, a.time, a.records + b.records}
	}
	f.steps = f.steps[:len(f.steps)/2]
	f.coarseness++
}

// From returns the earliest time from a position on, and false if no event follows.
func (f *Floor) From(at Position) (int64, bool) {
	i, _ := slices.BinarySearchFunc(f.steps, at, func(s step, at Position) int {
		if s.last.before(at) {
			return -1
		}
		return 1
	})
	if i == len(f.steps) {
		return 0, false
	}
	return f.steps[i].time, true
}

// Forget drops the events before a position.
func (f *Floor) Forget(at Position) {
	for len(f.steps) > 0 && f.steps[0].last.before(at) {
		f.steps = f.steps[1:]
	}
	if len(f.steps) < maxSteps/8 {
		f.coarseness = max(0, f.coarseness-1)
	}
}
