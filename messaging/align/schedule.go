package align

import (
	"cmp"
	"math"
	"sort"
)

const (
	// Prompt is the largest difference between the time of an event and its publication that is no delay.
	Prompt = 3e6
	// maxLate is the number of consecutive messages that are more likely late than their predecessor is wrong.
	maxLate = 3
	// maxDoubted is the number of consecutive messages that may still be late, although that is less likely.
	maxDoubted = 16
	// zoneAhead is the distance from which a timestamp more likely has a wrong time zone than a pause before it.
	zoneAhead = 3600e6
	// maxStrays is the number of other messages that one which contradicts a timestamp can outweigh.
	maxStrays = 16
	// farAhead is the distance from which a timestamp at the end of a lane is suspect.
	farAhead = 300e6
)

// Span is the times from From up to, but without, To.
type Span struct{ From, To int64 }

// time corrects a timestamp from the future: no event happens after its publication.
func (i *Item[T]) time() int64 { return min(i.Time, i.Published) }

// Impossible reports whether the event claims to have happened well after its publication.
func (i *Item[T]) Impossible() bool { return i.Time-Prompt > i.Published }

// confirmed reports whether the time of its publication shows that the event's own time is right.
func (i *Item[T]) confirmed() bool { return i.Time < i.Published && i.Published-i.Time <= Prompt }

// Schedule sets when each message is due. Call it after adding messages.
//
// A message is due at its own time, so a late one delays nothing. A timestamp from the future would delay its
// successors, so such a message is due with the next one.
func (l *Lane[T]) Schedule() {
	l.Doubt = Span{}
	rising := make([]int, 0, len(l.Items)) // the messages that are in time order so far
	for i := range l.Items {
		item := &l.Items[i]
		item.Due, item.Late, item.Guessed, item.Doubted = item.time(), false, false, false
		if item.Time < 0 || item.Impossible() {
			continue
		}
		if n := len(rising); n > 0 && item.Due < l.Items[rising[n-1]].Due {
			ahead := sort.Search(n, func(k int) bool { return l.Items[rising[k]].Due > item.Due })
			if !l.isFromFuture(rising, ahead, i) {
				item.Late = true
				continue
			}
			l.advance(rising[ahead], i)
			rising = rising[:ahead]
		}
		item.Late = item.Due < l.level
		rising = append(rising, i)
	}
	l.advanceImpossible()
}

// isFromFuture reports whether the run rising[ahead:] has wrong times, given that the message next is earlier. The
// other explanation, that next is late, is far more common. So the lane must go on in the gap before that run, for more
// messages than the run has. If it ends sooner, that gap is in doubt.
func (l *Lane[T]) isFromFuture(rising []int, ahead, next int) bool {
	first, last := &l.Items[rising[ahead]], &l.Items[rising[len(rising)-1]]
	var before int64
	if ahead > 0 {
		before = l.Items[rising[ahead-1]].Due
	}
	if l.level <= first.Due {
		before = max(before, l.level)
	}
	resumed := l.Items[next].Due
	if first.confirmed() || resumed < before {
		return false
	}
	enough, ended := l.staysBefore(first.Due, next, max(maxLate+1, len(rising)-ahead))
	if gap := first.Due - resumed; ended && gap > farAhead && gap > last.Due-first.Due {
		l.Doubt = Span{min(resumed, cmp.Or(l.Doubt.From, resumed)), max(first.Due, l.Doubt.To)}
	}
	return enough
}

// staysBefore reports whether enough messages lie in the gap between the message from and a time, or else whether the
// lane ends before that time. Each return to that time needs more of them, because they may be several late runs. They
// need not rise, or one more timestamp from the future would hide all that follow it.
func (l *Lane[T]) staysBefore(end int64, from, needed int) (enough, ended bool) {
	count, strays, start, before := 0, 0, l.Items[from].time(), true
	for i := from; i < len(l.Items); i++ {
		item := &l.Items[i]
		if item.Time < 0 || item.Impossible() {
			continue
		}
		if before && item.time() >= end {
			needed += maxLate
		}
		before = item.time() < end
		if before && item.time() >= start {
			count++
		} else {
			strays++
		}
		if count >= needed || strays > maxStrays*count {
			return count >= needed, false
		}
	}
	return false, before
}

// advance makes the messages from an index on due no later than the message next.
func (l *Lane[T]) advance(from, next int) {
	due, end := l.Items[next].Due, l.Items[from].Due
	certain, ended := l.staysBefore(end, next, maxDoubted+1)
	doubted := !certain && (!ended || end-due < zoneAhead)
	for i := from; i < next; i++ {
		if item := &l.Items[i]; item.Due > due && !item.Impossible() {
			item.Due, item.Late, item.Guessed, item.Doubted = due, false, true, doubted
		}
	}
}

// advanceImpossible makes each message with an impossible time due with its successor.
func (l *Lane[T]) advanceImpossible() {
	next := int64(math.MaxInt64)
	for i := len(l.Items) - 1; i >= 0; i-- {
		item := &l.Items[i]
		if item.Impossible() {
			item.Due = min(item.Due, next)
		}
		if item.Time >= 0 {
			next = item.Due
		}
	}
}
