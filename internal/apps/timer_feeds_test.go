package apps_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/granary-dev/granary/internal/apps/ordered"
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
