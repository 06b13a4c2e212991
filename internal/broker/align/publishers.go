package align

import (
	"cmp"
	"math"
	"slices"
)

// recentMessages is the number of messages from which a publisher's event time is estimated.
const recentMessages = 64

// Publishers tracks the event time that each recent publisher of a topic has reached.
type Publishers struct {
	// Silence is how long a publisher may pause before it counts as idle.
	Silence int64
	// recent has each publisher's last messages, in the order of their publication.
	recent map[string][]stamp
	// slowest has the two active publishers that are furthest behind, if there are that many.
	slowest []progress
}

type progress struct {
	publisher string
	reached   int64
}

type stamp struct {
	Order
	time int64
}

// Add records a message. Messages may be added repeatedly and in any order.
func (p *Publishers) Add(publisher string, order Order, time int64) {
	stamps := p.recent[publisher]
	i, found := slices.BinarySearchFunc(stamps, order, stamp.Compare)
	if found {
		return
	}
	stamps = slices.Insert(stamps, i, stamp{order, min(time, order.Published)})
	if p.recent == nil {
		p.recent = map[string][]stamp{}
	}
	p.recent[publisher] = stamps[max(0, len(stamps)-recentMessages):]
}

// Update forgets the idle publishers, and finds the slowest of the others.
func (p *Publishers) Update(now int64) {
	p.slowest = p.slowest[:0]
	for name, stamps := range p.recent {
		last := stamps[len(stamps)-1].Published
		if now-last >= p.Silence {
			delete(p.recent, name)
			continue
		}
		first := slices.IndexFunc(stamps, func(s stamp) bool { return last-s.Published <= p.Silence })
		p.slowest = append(p.slowest, progress{name, estimate(stamps[first:])})
		slices.SortFunc(p.slowest, func(a, b progress) int { return cmp.Compare(a.reached, b.reached) })
		p.slowest = p.slowest[:min(2, len(p.slowest))]
	}
}

// Idle is the event time of publishers that are all idle.
const Idle = math.MaxInt64

// Reached returns the event time of the slowest publisher at the last update.
func (p *Publishers) Reached() int64 {
	if len(p.slowest) == 0 {
		return Idle
	}
	return p.slowest[0].reached
}

// OthersReached is [Publishers.Reached] without one publisher.
func (p *Publishers) OthersReached(publisher string) int64 {
	for _, other := range p.slowest {
		if other.publisher != publisher {
			return other.reached
		}
	}
	return Idle
}

// estimate returns a time that some messages have reached, even if many are from the future. The timestamps of a prompt
// publisher cannot be far ahead, so the latest counts. For a delayed one, an early one does: with enough messages,
// not the earliest, which may be late.
func estimate(stamps []stamp) int64 {
	times, delayed := make([]int64, len(stamps)), 0
	for i, s := range stamps {
		times[i] = s.time
		if s.Published-s.time > Prompt {
			delayed++
		}
	}
	slices.Sort(times)
	if 4*delayed < len(times) {
		return times[len(times)-1]
	}
	return times[max(0, len(times)-recentMessages/2)/2]
}
