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
	// surely is the earliest of the cautious estimates of the active publishers.
	surely int64
}

type progress struct {
	publisher string
	reached   int64
}

type stamp struct {
	Order
	time int64
}

func (s stamp) delay() int64 { return s.Published - s.time }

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
	p.slowest, p.surely = p.slowest[:0], Idle
	for name, stamps := range p.recent {
		last := stamps[len(stamps)-1].Published
		if now-last >= p.Silence {
			delete(p.recent, name)
			continue
		}
		first := slices.IndexFunc(stamps, func(s stamp) bool { return last-s.Published <= p.Silence })
		sure := estimate(stamps[first:])
		p.surely = min(p.surely, sure.time)
		p.slowest = append(p.slowest, progress{name, p.advance(sure, stamps[first:])})
		slices.SortFunc(p.slowest, func(a, b progress) int { return cmp.Compare(a.reached, b.reached) })
		p.slowest = p.slowest[:min(2, len(p.slowest))]
	}
}

// Idle is the event time of publishers that are all idle.
const Idle = math.MaxInt64

// Reached returns a cautious estimate of the slowest publisher's event time at the last update. It may be several
// polls old.
func (p *Publishers) Reached() int64 {
	if len(p.slowest) == 0 {
		return Idle
	}
	return p.surely
}

// Latest returns the event time of the slowest publisher's last messages, as far as that is plausible.
func (p *Publishers) Latest() int64 {
	if len(p.slowest) == 0 {
		return Idle
	}
	return p.slowest[0].reached
}

// OthersReached is [Publishers.Latest] without one publisher.
func (p *Publishers) OthersReached(publisher string) int64 {
	for _, other := range p.slowest {
		if other.publisher != publisher {
			return other.reached
		}
	}
	return Idle
}

// advance returns the time of the last two messages that keep pace with a trusted one. The delays of a publisher that
// polls differ by no more than its silence, so a message with a much shorter one may be from the future.
func (p *Publishers) advance(trusted stamp, stamps []stamp) int64 {
	var trail Trail
	for _, s := range stamps {
		if s.time >= trusted.time && trusted.delay()-s.delay() <= p.Silence {
			trail.Add(s.time)
		}
	}
	return max(trusted.time, trail.Reached())
}

// estimate returns a message whose time the publisher has reached, even if many are from the future. The timestamps of
// a prompt publisher cannot be far ahead, so the latest counts. For a delayed one, an early one does: with enough
// messages, not the earliest, which may be late.
func estimate(stamps []stamp) stamp {
	delayed := 0
	for _, s := range stamps {
		if s.delay() > Prompt {
			delayed++
		}
	}
	byTime := slices.Clone(stamps)
	slices.SortFunc(byTime, func(a, b stamp) int { return cmp.Compare(a.time, b.time) })
	if 4*delayed < len(byTime) {
		return byTime[len(byTime)-1]
	}
	return byTime[max(0, len(byTime)-recentMessages/2)/2]
}
