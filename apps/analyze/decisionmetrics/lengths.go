package decisionmetrics

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"github.com/granary-dev/granary/internal/problem"
)

// LengthPeriod is the interval of [ListLengths.Check].
const LengthPeriod = periodChecks * time.Second

const (
	shortCondition = "lists_short"
	// maxRise is how far a share of lists may exceed the usual one.
	maxRise = 0.25
	// A period lasts until it has minLists, so that chance does not raise a share.
	minLists = 20
	// The usual share needs minUsualLists, and covers about the latest usualPeriods that were not raised.
	minUsualLists = 100
	usualPeriods  = 360
	// dayPeriods make a raised share the usual one, or end the memory of a ranking without lists.
	dayPeriods = int(24 * time.Hour / LengthPeriod)
)

// ListLengths compares the shares of empty and of short lists on one node with the usual ones. Its zero value is ready,
// and it is safe for concurrent use.
type ListLengths struct {
	mu       sync.Mutex
	rankings map[rankingName]*rankingLengths
}

type rankingName struct{ app, event string }

// rankingLengths has two shares, because a ranking whose lists are always short can still become empty.
type rankingLengths struct {
	empty, short risingShare
	// quiet counts the checks since the latest list.
	quiet int
}

type risingShare struct {
	share
	// usualAll and usualFaulty are decaying counts.
	usualAll, usualFaulty float64
	// message is set while the share is a problem.
	message string
}

// Add counts the first page of a list.
func (l *ListLengths) Add(app, event string, items, limit int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := l.rankings[rankingName{app, event}]
	if r == nil {
		r = &rankingLengths{}
		if l.rankings == nil {
			l.rankings = map[rankingName]*rankingLengths{}
		}
		l.rankings[rankingName{app, event}] = r
	}
	r.quiet = 0
	r.empty.add(items == 0)
	r.short.add(items < limit)
}

// Check reports each ranking whose share of empty or short lists has been raised for long.
func (l *ListLengths) Check(board *problem.Board) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, r := range l.rankings {
		r.quiet++
		subject := name.app + "/" + name.event
		r.empty.check("of " + subject + " on this node were empty")
		r.short.check("of " + subject + " on this node had fewer items than requested")
		if r.quiet > idlePeriods {
			r.empty.message, r.short.message = "", ""
		}
		message := cmp.Or(r.empty.message, r.short.message)
		if message == "" {
			board.Clear(shortCondition, subject)
		} else {
			board.Set(problem.Problem{Condition: shortCondition, Subject: subject, Message: message,
				Remedy: "check the latest catalogue import, and ask granary app preview --why KEY about a missing item"})
		}
		if r.quiet > dayPeriods {
			delete(l.rankings, name)
		}
	}
}

func (s *risingShare) check(fault string) {
	if s.all < minLists {
		return
	}
	if s.raised >= dayPeriods {
		s.usualAll, s.usualFaulty = 0, 0
	}
	usual := 1.0
	if s.usualAll >= minUsualLists {
		usual = s.usualFaulty / s.usualAll
	}
	s.judge(usual + maxRise)
	if s.isOver() {
		const decay = 1 - 1.0/usualPeriods
		s.usualAll, s.usualFaulty = decay*s.usualAll+float64(s.all), decay*s.usualFaulty+float64(s.faulty)
		s.message = ""
	} else if s.isLasting() {
		s.message = fmt.Sprintf("%d of the last %d lists %s; the usual share is %.0f%%", s.faulty, s.all, fault, 100*usual)
	}
	s.all, s.faulty = 0, 0
}
