package apps_test

import (
	"context"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

// feedAt gives the app one feed, with a watermark.
func (r timerRig) feedAt(feed ordered.Feed, watermark *int64) {
	r.Timers.Watermark = func(_ context.Context, _ string, of func(ordered.Feed) bool) (int64, string, error) {
		if !of(feed) {
			return math.MaxInt64, "", nil
		}
		return *watermark, feed.Name, nil
	}
}

func TestTimerWaitsOnlyForFeedsThatConcernIt(t *testing.T) {
	const more = `
  visit: {fields: {user: string}}
  settlement: {fields: {bank: string}}
decide: {unpaid: {otherwise: remind}}
entities:
  bank: {key: bank, features: {settled: {count: settlement}}}`
	for event, fired := range map[string]string{"order": "", "payment": "", "visit": "", "settlement": "x"} {
		t.Run(event, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r := newTimerRig(t, "\nentities:", more, "orders: {count: order}", "visits: {count: visit}")
				r.feedAt(ordered.Feed{Name: "behind", Type: event}, new(int64))
				r.order("x", 0)
				r.work(30 * time.Second)
				r.wantFired(fired)
			})
		})
	}
}

// The publisher is two hours behind, and each poll brings ten minutes. Only the last order is not paid in time.
func TestDefaultSilenceCoversAPollingPublisher(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, "20s", "30m")
		feeds := newFeedRig(r.rig)
		feeds.subscribe(0, "order", "payment")
		feeds.startWorkers()
		time.Sleep(time.Minute)
		for poll := range int64(7) {
			age := 7200 - 590*poll
			if poll < 5 {
				feeds.publish("order", "p", r.event(fmt.Sprint(poll), age))
			}
			if poll >= 2 && poll < 6 {
				feeds.publish("payment", "p", r.event(fmt.Sprint(poll-2), age))
			}
			time.Sleep(10 * time.Second)
		}
		time.Sleep(30 * time.Second)
		r.wantFired("4")
	})
}

func TestStatedSilenceCoversAnIdleFeed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		feeds := newFeedRig(r.rig)
		feeds.subscribe(time.Minute, "payment")
		feeds.startWorkers()
		time.Sleep(2 * time.Minute)
		r.order("x", 0)
		r.order("y", 0)
		time.Sleep(70 * time.Second)
		feeds.publish("payment", "p", r.event("y", 55))
		time.Sleep(70 * time.Second)
		r.wantFired("x")
	})
}

func TestProducersGetAGraceAfterAnOutageOfKafka(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		feeds := newFeedRig(r.rig)
		feeds.subscribe(0, "payment")
		feeds.startWorkers(feeds.startKafka("payment"))
		time.Sleep(30 * time.Second)
		r.order("x", 0)
		r.order("y", 0)
		feeds.setLeader(false)
		time.Sleep(30 * time.Second)
		feeds.setLeader(true)
		time.Sleep(50 * time.Second)
		feeds.publish("payment", "p1", r.event("y", 70))
		time.Sleep(30 * time.Second)
		r.wantFired("x")
	})
}

func TestBacklogMarksTheDecisionsThatMissATimer(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, "orders: {count: order}", "missed: {count: unpaid, over: 1d}", "\nentities:",
			"\ndecide: {order: {rules: [{name: debtor, when: user.missed > 0, then: prepay}]}}\nentities:")
		feeds := newFeedRig(r.rig)
		feeds.subscribe(0, "order")
		order := func(id string, age int64) string {
			return fmt.Sprintf(`{"id":%q,"by":{"name":"ada"},"at":%d}`, id, r.Now().Unix()-age)
		}
		feeds.publish("order", "p", order("1", 7200), order("2", 7190), order("3", 3600))
		feeds.startWorkers()
		feeds.awaitDelivery()
		feeds.publish("order", "p", order("4", 0))
		time.Sleep(time.Minute)
		feeds.publish("order", "p", order("5", 0))
		feeds.awaitDelivery()
		r.wantRows("SELECT id, outcome, _unavailable FROM a_order_decisions ORDER BY id",
			`('1', 'approve', '[]'), ('2', 'approve', '[]'), ('3', 'approve', '["timer:unpaid"]'),
			('4', 'approve', '["timer:unpaid"]'), ('5', 'prepay', '[]')`)
	})
}

func TestNewOrResumedFeedIsActiveForItsSilence(t *testing.T) {
	for name, pause := range map[string]time.Duration{"new": 0, "resumed": time.Minute} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				r := newTimerRig(t, "20s", "2s")
				feeds := newFeedRig(r.rig)
				feeds.startsPaused = pause > 0
				feeds.subscribe(0, "payment")
				feeds.startWorkers()
				if pause > 0 {
					time.Sleep(pause)
					_, err := feeds.broker.Resume(t.Context(), &pb.ResumeRequest{Subscription: "payment"})
					r.must(err)
				}
				r.order("x", 0)
				r.order("y", 0)
				time.Sleep(12 * time.Second)
				feeds.publish("payment", "p", r.event("y", 11))
				time.Sleep(40 * time.Second)
				r.wantFired("x")
			})
		})
	}
}
