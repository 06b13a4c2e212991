package broker

import (
	"cmp"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/align"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

const (
	// promptly is the delay, in microseconds, up to which a feed counts as current.
	promptly = align.Prompt

	isPaused = "it is paused"
)

// publishProgress makes the results of a survey known, before any of its messages is stored.
func (w *Feeder) publishProgress(now int64) {
	all := make([]FeedProgress, len(w.feeds))
	for i, f := range w.feeds {
		all[i] = f.measure(now)
		if all[i].Lag > 0 {
			all[i].Awaits = w.awaited.reasonOf(f)
		}
	}
	w.Broker.reports.Store(FeederName(w.App), report(func(later int64) any { return aged(all, later-now) }))
	w.Report(all)
}

// awaited is the feed whose next messages the merge needs. They may be with its publishers.
type awaited struct {
	feed       *appFeed
	publishers bool
}

// reasonOf returns what a feed that lags waits for, or "".
func (a awaited) reasonOf(f *appFeed) string {
	switch {
	case a.publishers:
		return "it waits for the publishers of " + a.feed.settings.Name + ", which states its silence"
	case a.feed != nil && a.feed != f:
		return "it waits for earlier events of " + a.feed.settings.Name
	}
	return ""
}

// aged returns a copy of a report that is some microseconds old. The feeds of an overdue one have stood still.
func aged(all []FeedProgress, age int64) []FeedProgress {
	all = slices.Clone(all)
	for i := range all {
		if age > promptly {
			all[i].Lag += time.Duration(age) * time.Microsecond
		}
	}
	return all
}

// measure updates the feed's watermark after a survey that began at now.
func (f *appFeed) measure(now int64) FeedProgress {
	p := progressOf(f.settings)
	p.Stuck, p.Err, p.Waiting = f.stuck, f.err, answer.Text(f.waiting(), maxReasonBytes)
	p.InvalidTimes = f.invalidTimes.recent(now)
	through, reached := now, now
	if f.buffer != nil {
		through, reached = f.frontier(now)
	}
	through = min(through, f.publishedThrough(now), f.earliestUnread()-1)
	if p.Waiting != "" || f.extent == partial || f.awaitsPreview() || now < f.outage.graceUntil {
		through = min(through, f.through)
	}
	if p.Waiting != "" {
		reached = min(reached, f.current)
	}
	if reached == now {
		f.current = now
	}
	f.through = max(through, 0)
	p.Through, p.Lag = f.through, time.Duration(now-max(reached, 0))*time.Microsecond
	return p
}

// waiting returns why the watermark cannot advance, or "".
func (f *appFeed) waiting() string {
	backsOff := func(span *brokerv1.Span) bool { return span.Due > f.state.now }
	switch obstacle := f.obstacle(); {
	case obstacle != "":
		return obstacle
	case f.paused != "":
		return isPaused
	case slices.ContainsFunc(f.state.Window, backsOff), slices.ContainsFunc(f.state.Cursors, hasParkedKeys):
		return "some of its messages wait for a retry"
	}
	return ""
}

// frontier returns an event time that precedes all undelivered messages, and an estimate for the lag. The estimate
// ignores messages that have only just arrived, and single timestamps from the past.
func (f *appFeed) frontier(now int64) (through, reached int64) {
	through, reached = now, now
	for _, l := range f.lanes {
		earliest, ok := l.Earliest()
		if !ok {
			continue
		}
		for i := range l.Items {
			if l.Items[i].Time >= 0 {
				through = min(through, l.Items[i].Due-1)
			}
		}
		if f.extent != complete || now-l.Items[0].Published > promptly {
			reached = min(reached, max(earliest, l.Trail.Reached()))
		}
	}
	if f.extent == full && through == now { // the backlog starts with messages that have no events
		through = f.trail.Reached() - 1
	}
	for _, p := range f.partitions {
		copied := p.Through
		if p.Behind && f.published >= p.BehindSince { // it is in a backlog, whose events may be of any age
			copied = max(0, f.trail.Reached()-1)
		}
		if l := f.lane(producerGrain(f.config.Topic, p.Producer)); f.extent != full && len(l.Items) < 2 {
			copied = min(copied, max(p.Through, l.Trail.Reached()))
		}
		through = min(through, copied)
		if p.Behind && now-p.BehindSince > promptly {
			reached = min(reached, cmp.Or(copied, f.current))
		}
	}
	return through, reached
}
