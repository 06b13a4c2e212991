package broker

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/problem"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const (
	deadLettering = "subscription_dead_letters"

	// The share of dead letters covers the last shareWindow, and at least shareMessages.
	shareWindow, shareMessages = 5 * time.Minute, 100
	// It is reported once it has had minDead messages and minDeadPercent for deadLasts.
	minDead, minDeadPercent, deadLasts = 10, 5, 30 * time.Second
	// deadExpires ends the report, for a subscription whose messages have stopped.
	deadExpires = 15 * time.Minute
)

// settledCount has a subscription's totals at one time. The conflicts are the dead letters of that cause on this node.
type settledCount struct {
	at                        time.Time
	messages, dead, conflicts uint64
}

// deadShare follows the share of a subscription's recent messages that became dead letters.
type deadShare struct {
	// reader changes when the subscription is created again.
	reader *reader
	// counts is never empty. It begins at the start of the window, and has an element for each change.
	counts   []settledCount
	lastDead time.Time
	// highSince is zero while the share is low.
	highSince time.Time
}

// newDeadShare takes the first totals that a node sees. They count as recent only if the subscription is.
func newDeadShare(first settledCount, created time.Time) *deadShare {
	if first.at.Sub(created) < shareWindow {
		first = settledCount{at: created}
	}
	return &deadShare{counts: []settledCount{first}}
}

// observe takes the current totals. It returns those of the window, and whether to report them.
func (d *deadShare) observe(now settledCount) (recent settledCount, lasting bool) {
	last := d.counts[len(d.counts)-1]
	if now.dead > last.dead {
		d.lastDead = now.at
	}
	if now.messages > last.messages {
		d.counts = append(d.counts, now)
	}
	for len(d.counts) > 1 && now.at.Sub(d.counts[1].at) >= shareWindow &&
		now.messages-d.counts[1].messages >= shareMessages {
		d.counts = d.counts[1:]
	}
	first := d.counts[0]
	recent = settledCount{now.at, now.messages - first.messages, now.dead - first.dead, now.conflicts - first.conflicts}
	if recent.dead < minDead || 100*recent.dead < minDeadPercent*recent.messages || now.at.Sub(d.lastDead) >= deadExpires {
		d.highSince = time.Time{}
		return recent, false
	}
	if d.highSince.IsZero() {
		d.highSince = now.at
	}
	return recent, now.at.Sub(d.highSince) >= deadLasts
}

// reportDeadLetters takes all subscriptions that this node reports.
func (m *LagMonitor) reportDeadLetters(ctx context.Context, names []string) {
	for name := range m.shares {
		if !slices.Contains(names, name) {
			m.Broker.Problems.Clear(deadLettering, name)
		}
	}
	next := map[string]*deadShare{}
	for _, name := range names {
		next[name] = m.Broker.reportShare(ctx, name, m.shares[name])
	}
	m.shares = next
}

// reportShare updates a share, which may be nil, and its problem. An unavailable subscription keeps both.
func (b *Broker) reportShare(ctx context.Context, name string, share *deadShare) *deadShare {
	s, err := b.snapshot(ctx, name)
	if err != nil {
		return share
	}
	r, err := b.readerOf(s.Config)
	if err != nil {
		return share
	}
	totals := settledCount{b.Now(), s.Acked + s.DeadLettered, s.DeadLettered, r.conflicts.Load()}
	if share == nil || share.reader != r {
		share = newDeadShare(totals, time.UnixMicro(s.Created))
		share.reader = r
	}
	recent, lasting := share.observe(totals)
	if lasting {
		b.Problems.Set(deadLetterProblem(s.Config.Settings, recent))
	} else {
		b.Problems.Clear(deadLettering, name)
	}
	return share
}

// deadLetterProblem names only the class of the cause, because a dead letter's own reason may quote its payload.
func deadLetterProblem(s *pb.Subscription, recent settledCount) problem.Problem {
	cause, remedy := "their deliveries failed", "repair the consumer or the destination"
	switch app := AppOf(s); {
	case app != "" && 2*recent.conflicts > recent.dead:
		cause = "app " + app + " already has their ids with other values"
		remedy = "give each update of a row an id of its own, or leave the updates out with a --filter"
	case app != "":
		cause = "app " + app + " refuses them"
		remedy = "correct the producer or the app's fields, or leave such messages out with a --filter"
	case s.GetKind() != nil:
		cause = "they are no valid events of the kind " + s.GetKind().Kind
		remedy = "correct the producer, or the subscription's --type and --key"
	}
	if s.Filter != "" {
		cause, remedy = cause+" or the filter fails on them", remedy+", and test optional fields with has() in the filter"
	}
	topic := cmp.Or(s.DeadLetterTopic, DeadLetterName(s.Name, s.Stream))
	return problem.Problem{Condition: deadLettering, Subject: s.Name,
		Message: fmt.Sprintf("subscription %s moved %d%% of its recent messages to the dead-letter topic, because %s",
			s.Name, 100*recent.dead/recent.messages, cause),
		Remedy: fmt.Sprintf("%s; each message in %s has the header dead-letter-reason", remedy, topic)}
}
