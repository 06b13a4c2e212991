package broker

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/messaging/align"
	"github.com/granary-dev/granary/messaging/ordered"
)

// mark names, for each message of a run, the feeds and timers whose earlier events its decision may miss.
func (w *Feeder) mark(ctx context.Context, run []align.Head[*buffered], now int64) error {
	for _, head := range run {
		head.Value.input.Lagging = nil
	}
	for _, f := range w.feeds {
		f.markPassing(run, now)
	}
	if w.Broker.Timers == nil || slices.ContainsFunc(w.feeds, func(f *appFeed) bool { return f.stuck }) {
		return nil // all decisions are marked, and the timers' shard may be the one that is down
	}
	err := w.timers.refresh(ctx, w, now)
	for _, t := range w.timers.counted {
		w.timers.backlogs[t.Name] = markOverdue(t, w.timers.backlogs[t.Name], run, now)
	}
	return err
}

// missingFrom returns the event time after which the merge may lack events of the feed, or math.MaxInt64.
func (f *appFeed) missingFrom(now int64) int64 {
	if f.stuck || f.buffer == nil {
		return math.MinInt64
	}
	return min(f.earliestUnread(), f.outage.resendsFrom(now))
}

// doubts returns the times at which a lane may be held up by a timestamp from the future.
func (f *appFeed) doubts() (spans []align.Span) {
	if f.buffer == nil {
		return nil
	}
	for _, l := range f.lanes {
		if l.Doubt.To != 0 {
			spans = append(spans, l.Doubt)
		}
	}
	return spans
}

// forgetPassed ends the marks of a feed that has had the time to deliver the messages that others have passed.
func (f *appFeed) forgetPassed(now int64) {
	if f.buffer != nil && f.messages == 0 && f.obstacle() == "" && now-f.passedAt > ordered.Grace.Microseconds() &&
		now >= f.outage.graceUntil {
		f.passed = 0
	}
}

// markPassing marks the messages that pass a part of the feed, and later the messages that they have passed.
func (f *appFeed) markPassing(run []align.Head[*buffered], now int64) {
	missing, doubts := f.missingFrom(now), f.doubts()
	for _, head := range run {
		m := head.Value
		// A doubt may end before the messages that it held up are delivered, so passing it counts too.
		inDoubt := func(s align.Span) bool { return head.Due >= s.From && head.Due < s.To }
		passes := head.Due > missing || slices.ContainsFunc(doubts, inDoubt) ||
			f.statesSilence() && head.Due > f.othersReached(m)
		if passes && !head.Impossible() {
			f.passed, f.passedAt = max(f.passed, head.Due), now
		}
		f.noteEarly(head)
		if passes || head.Due < f.earlyUntil || m.feed == f && (head.Guessed || head.Due < f.passed) {
			m.input.Lagging = append(m.input.Lagging, f.settings.Name)
		}
	}
}

// noteEarly follows the period in which decisions may see a message of the feed before its time.
func (f *appFeed) noteEarly(head align.Head[*buffered]) {
	if head.Doubted && head.Value.feed == f {
		f.earlyUntil = max(f.earlyUntil, min(head.Time, head.Published))
	} else if head.Due > f.earlyUntil && !head.Impossible() {
		f.earlyUntil = 0
	}
}

// feedTimers is what a [Feeder] knows of the timers whose events count in decisions.
type feedTimers struct {
	counted  []ordered.Timer
	read     int64
	backlogs map[string]timerBacklog
}

// timerBacklog stands for the timers that messages have started after their deadlines. Its zero value has none.
type timerBacklog struct {
	// deadline is the earliest of them, and queuedBy is when all have joined their queue.
	deadline, queuedBy int64
}

// refresh reads the timers' queues once in each survey interval, and ends the backlogs that have fired.
func (t *feedTimers) refresh(ctx context.Context, w *Feeder, now int64) error {
	if max(now-t.read, t.read-now) < surveyInterval.Microseconds() {
		return nil
	}
	feeds := make([]ordered.Feed, len(w.feeds))
	for i, f := range w.feeds {
		feeds[i] = progressOf(f.settings).Feed
	}
	counted, err := w.Broker.Timers(ctx, w.App, feeds)
	if err != nil {
		return err
	}
	backlogs := map[string]timerBacklog{}
	for _, timer := range counted {
		b := t.backlogs[timer.Name]
		if now < b.queuedBy || timer.Queued != 0 && timer.Queued < b.queuedBy {
			backlogs[timer.Name] = b
		}
	}
	t.counted, t.read, t.backlogs = counted, now, backlogs
	return nil
}

// markOverdue marks the messages whose decisions count a timer that may be due before them, and has not fired. A
// current message, like a direct call, accepts the usual delay of timers.
func markOverdue(t ordered.Timer, b timerBacklog, run []align.Head[*buffered], now int64) timerBacklog {
	held := time.Duration(now-t.Queued)*time.Microsecond > FeedHold
	for _, head := range run {
		m, f := head.Value, head.Value.feed
		delayed := now-head.Due > currentLag.Microseconds()
		missesQueued := t.Queued != 0 && head.Due > t.Deadline && (delayed || held)
		missesBacklog := b.queuedBy != 0 && head.Due > b.deadline
		takesOver := delayed && f.inherited && now-f.found < t.Delay // the last worker may have had a backlog
		if (missesQueued || missesBacklog || takesOver) && slices.Contains(t.CountedBy, f.settings.Name) {
			m.input.Lagging = append(m.input.Lagging, ordered.TimerPrefix+t.Name)
		}
		deadline := head.Due + t.Wait
		starts := head.Time >= 0 && slices.Contains(t.StartedBy, f.settings.Name) &&
			(!m.input.PredatesFeed || head.Time >= m.input.FeedCreated)
		if !starts || head.Late || deadline >= now {
			continue
		}
		if b.queuedBy == 0 || deadline < b.deadline {
			b.deadline = deadline
		}
		b.queuedBy = now + t.Delay
	}
	return b
}

// noteStored takes the time at which a run was stored, from which on its timers wait.
func (t *feedTimers) noteStored(began, now int64) {
	for _, timer := range t.counted {
		if b := t.backlogs[timer.Name]; b.queuedBy == began+timer.Delay {
			b.queuedBy = now + timer.Delay
			t.backlogs[timer.Name] = b
		}
	}
}
