package placement

import (
	"fmt"
	"math"
	"slices"
	"time"
)

// How leaders are spread by load, once their numbers are balanced.
const (
	// warmNode is how much more than the mean of all a node must do before anything is taken from it.
	warmNode = 1.25
	// warmGain is what must be left at most of what the warmer one of two nodes did.
	warmGain = 0.9
	// warmLeast is what a node must do at least, in turns a second: below it is not busy, whatever the others do.
	warmLeast = 500
	// maxSwaps of leaders in one plan, each of up to two shards.
	maxSwaps = 2
)

// warm spreads the leaders by the load of their shards, where their numbers are balanced and nothing else is to be done. It
// swaps a hot shard of the warmest node for a cooler one of another node, or gives it away where the numbers stay balanced.
// What a swap leaves is less uneven than before, so with the same loads that comes to an end.
func (p *planner) warm() {
	if len(p.v.Load) == 0 || len(p.leaders()) < 2 || p.members <= 2 {
		return
	}
	for _, s := range p.shards {
		if s.pending || s.moved || s.preferred != s.Preferred || s.preferred == 0 || s.leader != s.preferred {
			return // later, when that is done: on a busy node it takes long, and what is wished meanwhile would be done for nothing
		}
	}
	for range maxSwaps {
		if p.transfers < 2 || !p.swap() {
			return
		}
	}
}

// loadOf what the shards that prefer a node do.
func (p *planner) loadOf(n *plannedNode) (sum float64) {
	for _, i := range n.led {
		sum += p.v.Load[p.shards[i].ID]
	}
	return sum
}

// swap takes load from the warmest node, if there is a way that is worth it.
func (p *planner) swap() bool {
	loads, total := map[uint64]float64{}, 0.0
	leaders := p.leaders()
	hot := leaders[0]
	for _, n := range leaders {
		loads[n.ID] = p.loadOf(n)
		if total += loads[n.ID]; loads[n.ID] > loads[hot.ID] {
			hot = n
		}
	}
	mean := total / float64(len(leaders))
	if loads[hot.ID] <= max(warmNode*mean, warmLeast) {
		return false
	}
	const nothing = -1
	best, give, take, to := warmGain*loads[hot.ID], nothing, nothing, hot
	for _, i := range hot.led {
		if p.v.Resting[p.shards[i].ID] {
			continue
		}
		for _, n := range p.targets {
			if n == hot || n.leaderRank != hot.leaderRank || !voter(p.shards[i].replicas, n.ID) {
				continue
			}
			back := slices.DeleteFunc(slices.Clone(n.led), func(j int) bool {
				return !voter(p.shards[j].replicas, hot.ID) || p.v.Resting[p.shards[j].ID]
			})
			if hot.leads > n.leads {
				back = append(back, nothing)
			}
			for _, j := range back {
				moved := p.v.Load[p.shards[i].ID]
				if j != nothing {
					moved -= p.v.Load[p.shards[j].ID]
				}
				if left := max(loads[hot.ID]-moved, loads[n.ID]+moved); moved > 0 && left < best {
					best, give, take, to = left, i, j, n
				}
			}
		}
	}
	if give == nothing {
		return false
	}
	why := fmt.Sprintf("%s runs %.0f turns per second (the mean is %.0f)", hot.Label(), loads[hot.ID], mean)
	p.pass(give, hot, to, why)
	if take != nothing {
		p.pass(take, to, hot, why)
	}
	return true
}

// Warmth is the load of shards as a plan may rest on it: it holds still while what is measured only trembles. The zero value
// holds nothing.
type Warmth struct {
	by map[uint64]warmth
	// now is when something was taken last.
	now int64
	// parts is since when a shard is being split, and rests until when no other one is; Unix microseconds, 0 if that is not so.
	parts, rests int64
}

type warmth struct {
	leader uint64
	since  int64 // since when that leads, Unix microseconds
	// changed is when the leader was last seen to change, and rests until when it is to stay.
	changed, rests int64
	held           float64
	measured       bool    // held counts
	turned         int64   // when held became another, and
	by             float64 // by how much
}

const (
	// warmthDead is how far from what is held, as a fraction of it, a load may be measured without being taken over. What
	// trembles by a fifth around anything stays within half of any of its values.
	warmthDead = 0.5
	// warmthLeast is a load, in turns a second, below which all is the same.
	warmthLeast = 50
	// warmthSettle is how long a leader must lead before what is measured of it counts: rates begin anew with it.
	warmthSettle = 15 * time.Second
	// warmthRest is how long a shard that changed its leader twice within double that time keeps it, whatever it does.
	warmthRest = 3 * time.Minute
	// warmthCalm is for how long most of the load must be what it is. Where clients come or go, the leaders of shards do not tell at the
	// same moment: for seconds a few nodes seem to do everything.
	warmthCalm = 10 * time.Second
	// warmthTurns is which part of the load may turn meanwhile.
	warmthTurns = 0.1
)

// Take takes what the leader of a shard measured at a time (Unix microseconds), in turns a second.
func (w *Warmth) Take(now int64, shard, leader uint64, load float64) {
	if w.by == nil {
		w.by = map[uint64]warmth{}
	}
	w.now = max(w.now, now)
	s, known := w.by[shard]
	if !known || s.leader != leader {
		if rest := warmthRest.Microseconds(); known {
			if s.changed != 0 && now-s.changed < 2*rest {
				s.rests = now + rest
			}
			s.changed = now
		}
		s.leader, s.since = leader, now
	}
	if now-s.since >= warmthSettle.Microseconds() {
		s.measured = true
		if load < warmthLeast {
			load = 0
		}
		if away := math.Abs(load - s.held); away > warmthDead*s.held+1e-9 {
			s.held, s.turned, s.by = load, now, away
		}
	}
	w.by[shard] = s
}

// Split takes in that a shard was split. What was known of it before is forgotten, once.
func (w *Warmth) Split(shard, half uint64) {
	if _, known := w.by[half]; !known {
		delete(w.by, shard)
	}
}

// splitRest is how many times as long as the last split took is the least until the next one that nobody asked for. Each copies the
// whole past of a shard, on all nodes that hold it, and a cluster that has much to do would do little else.
const splitRest = 10

// Parts takes in whether a shard is being split at a time (Unix microseconds).
func (w *Warmth) Parts(now int64, parting bool) {
	switch {
	case parting && w.parts == 0:
		w.parts = now
	case !parting && w.parts != 0:
		w.rests, w.parts = now+splitRest*(now-w.parts), 0
	}
}

// SplitRests is until when no shard is split for its load, for [View.SplitRests].
func (w *Warmth) SplitRests() int64 { return w.rests }

// Load of the shards for [View.Load], without those that were not measured yet; none while much of it has just become more or less.
func (w *Warmth) Load() map[uint64]float64 {
	all := make(map[uint64]float64, len(w.by))
	turned, total := 0.0, 0.0
	for shard, s := range w.by {
		if s.measured {
			all[shard] = s.held
			total += s.held
		}
		if w.now-s.turned < warmthCalm.Microseconds() {
			turned += s.by
		}
	}
	if turned > warmthTurns*(total+turned) {
		return nil
	}
	return all
}

// Resting are the shards whose leaders are too new to be changed for their load, for [View.Resting].
func (w *Warmth) Resting(now int64) map[uint64]bool {
	all := map[uint64]bool{}
	for shard, s := range w.by {
		if now < s.rests {
			all[shard] = true
		}
	}
	return all
}
