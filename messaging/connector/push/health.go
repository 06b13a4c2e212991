package push

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"time"

	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// Deliveries keep failing after this time, or after this many attempts for one message.
const (
	failingAfter    = 30 * time.Second
	failingAttempts = 5
)

// streak is a run of failures without a success.
type streak struct {
	first, last time.Time
	// expires is when a retry is overdue, as after a seek.
	expires  time.Time
	attempts uint32
	reason   string
}

// health counts a subscription's deliveries and tracks those that keep failing.
type health struct {
	Monitor
	settings *pb.Subscription

	mu sync.Mutex
	// streaks are by message id. The id "" stands for all messages, which may each be dead-lettered at once.
	streaks map[string]streak
}

func (h *health) count(result string, n int) {
	h.Deliveries.WithLabelValues(h.settings.GetName(), result).Add(float64(n))
}

func (h *health) delivered(messages []*pb.Message) {
	h.count("delivered", len(messages))
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, m := range messages {
		delete(h.streaks, "")
		delete(h.streaks, m.GetId())
	}
}

func (h *health) failed(m *pb.Message, f Failure) {
	h.count("failed", 1)
	h.mu.Lock()
	defer h.mu.Unlock()
	now, wait := time.Now(), max(h.settings.GetMaxBackoff().AsDuration(), min(f.RetryAfter, maxDelay))
	extend := func(id string, attempts uint32) {
		s, exists := h.streaks[id]
		if !exists {
			s.first = now
		}
		h.streaks[id] = streak{s.first, now, now.Add(wait + 2*time.Minute), attempts, f.Reason}
	}
	extend("", 0)
	if limit := h.settings.GetMaxAttempts(); limit > 0 && m.GetAttempt() >= limit {
		delete(h.streaks, m.GetId())
	} else {
		extend(m.GetId(), m.GetAttempt())
	}
}

// failing returns the latest failure among the streaks that are long enough to report, or "".
func (h *health) failing() (reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now, latest := time.Now(), time.Time{}
	maps.DeleteFunc(h.streaks, func(_ string, s streak) bool { return now.After(s.expires) })
	for _, s := range h.streaks {
		if (s.last.Sub(s.first) >= failingAfter || s.attempts >= failingAttempts) && s.last.After(latest) {
			reason, latest = s.reason, s.last
		}
	}
	return reason
}

// report keeps the problem board current until ctx ends.
func (p *pusher) report(ctx context.Context) error {
	name := p.subscription
	failing := &Alarm{Monitor: p.health.Monitor, Condition: "deliveries_failing", Subject: name}
	paused := &Alarm{Monitor: p.health.Monitor, Condition: "webhook_paused", Subject: name}
	defer failing.Clear()
	defer paused.Clear()
	mayBePaused := true
	for tick := time.Tick(time.Second); ; {
		if p.sawGone.Swap(false) || mayBePaused {
			reason, err := p.queue.Paused(ctx, name)
			if reason != "" {
				paused.Raise(fmt.Sprintf("webhook %s is paused after %s", name, reason),
					fmt.Sprintf("restore the receiver and run granary subscription resume %s, or delete the subscription", name))
			} else if err == nil {
				paused.Clear()
			}
			mayBePaused = reason != "" || err != nil
		}
		// Reasons can name the destination, which only administrators may see.
		if reason := p.health.failing(); reason != "" && !mayBePaused {
			failing.Raise(fmt.Sprintf("deliveries of subscription %s keep failing", name),
				"see the last error in granary subscription ls, and check the destination", "error", reason)
		} else {
			failing.Clear()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick:
		}
	}
}
