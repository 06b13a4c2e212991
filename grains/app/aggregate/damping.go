package aggregate

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/compute/affinity"
)

// Damping bounds one visitor's weight in together. The burst of an item is the number of the visitor's items within
// burstWindow of it, counted when it arrives. It is 0 without damping. The constants decide journaled effects.
const (
	burstWindow = int64(24 * time.Hour / time.Microsecond)
	// Above fullBurst, pairs are faint and their weight falls as 1/burst. A lower value costs recall, because large
	// orders and rating sessions are informative.
	fullBurst = 24
	// Above maxBurst, an item is muted: it contributes nothing.
	maxBurst = 128
	// muteStep adjacent items are muted for each visit, which bounds the sends of its turn.
	muteStep = 8
)

func counts(burst int64) bool { return burst <= maxBurst }

// around returns the range of the items within burstWindow of a time.
func (v visits) around(at int64) (from, to int) {
	return after(v.Times, at-burstWindow), after(v.Times, at+burstWindow)
}

// burstOf takes a visit that is not in the series yet.
func (v visits) burstOf(visit Sample) int64 {
	if modeOf(visit) == Undamped {
		return 0
	}
	from, to := v.around(visit.Time)
	return int64(to-from) + 1
}

// muteAround takes back a part of what a crawler sent before it could be told from a shopper.
func (v visits) muteAround(at int64) {
	from, to := v.around(at)
	first := slices.IndexFunc(v.Values[from:to], counts)
	if first < 0 {
		return
	}
	v.notBefore = at
	for i := from + first; i < min(to, from+first+muteStep); i++ {
		v.mute(i)
	}
}

// mute leaves an item in its place, so the distances between the others stay.
func (v visits) mute(i int) {
	v.count(i, Sample{Kind: fan, Value: -1})
	for other := max(0, i-reach); other < min(len(v.Times), i+reach+1); other++ {
		earlier, later := min(i, other), max(i, other)
		v.pair(earlier, later, later-earlier, unpaired, 1)
	}
	v.Values[i] = maxBurst + 1
}

// weights returns what a pair adds to its earlier and to its later item.
func weights(distance int, burst int64) (forward, backward int64) {
	if distance == unpaired || distance > reach || !counts(burst) {
		return 0, 0
	}
	full := int64(affinity.WeightAt(uint32(distance)))
	if burst == 0 {
		return full, full / affinity.BackwardDivisor
	}
	// A backward share of 3/4 regains the recall that damping costs.
	burst = max(burst, fullBurst)
	return divideRounded(full*fullBurst, burst), divideRounded(3*full*fullBurst, 4*burst)
}

func divideRounded(a, b int64) int64 { return (a + b/2) / b }
