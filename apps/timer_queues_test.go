package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/apps/analyze/monitor"
	"github.com/granary-dev/granary/apps/write/timers"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/problem"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// withOffers returns the edits that add the timer expired, and a rule for unpaid.
func withOffers(when string) []string {
	return []string{"orders: {count: order}", "orders: {count: order}, lapses: {count: expired}", "\nentities:", `
  offer: {fields: {user: string}}
  expired: {after: offer, wait: 10s, per: user}
decide: {unpaid: {rules: [{name: skip, when: ` + when + `, then: ignore}], otherwise: remind}}
entities:`}
}

func (r timerRig) offerToMany(users int) {
	var offers []string
	for user := range users {
		offers = append(offers, fmt.Sprintf(`{"user":"%d"}`, user))
	}
	r.sendAs("offer", true, offers...)
}

// problems returns what status would show.
func (r timerRig) problems() string {
	m := &monitor.FaultMonitor{Service: r.Monitor, Problems: &problem.Board{}, Selects: func(string) bool { return true }}
	m.Check(r.t.Context())
	return fmt.Sprint(m.Problems.List())
}

func TestBurstDelaysOnlyTheTimersThatReadIt(t *testing.T) {
	for when, want := range map[string]string{"user.orders > 9": "(1)", "user.lapses > 9": "(0)"} {
		runInBubble(t, when, func(t *testing.T) {
			r := newTimerRig(t, withOffers(when)...)
			r.offerToMany(1100)
			r.order("x", 0)
			r.beat(30 * time.Second)
			pages := 0
			r.Ingest.Paced = func(string) routing.Router {
				pages++
				if pages == 3 { // the burst has more to come
					r.wantRows("SELECT count(*) FROM a_unpaid", want)
				}
				return r.Grains.Router
			}
			r.work(2 * time.Second)
			if pages < 3 {
				t.Errorf("got %d pages", pages)
			}
			r.wantRows("SELECT count(*) FROM a_expired", "(1100)")
			r.wantFired("x")
		})
	}
}

// beat runs only the heartbeat for some time.
func (r timerRig) beat(d time.Duration) {
	for range d / time.Second {
		time.Sleep(time.Second)
		r.must(r.Timers.Heartbeat(r.t.Context(), "a"))
	}
}

func TestLongRoundIsNoOutage(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		r.order("x", 5)
		r.order("y", 0)
		workers, err := r.Timers.Workers(t.Context())
		r.must(err)
		r.beforeFiring(func() {
			for range 10 {
				time.Sleep(time.Second)
				r.must(workers["timer heartbeat of a"](t.Context()))
			}
		})
		r.work(20 * time.Second)
		r.wantFired("x y")
	})
}

func TestSlowFeedHoldsOnlyItsQueueAndIsReported(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, withOffers("user.orders > 9")...)
		watermark := int64(0)
		r.feedAt(ordered.Feed{Name: "payments", Type: "payment"}, &watermark)
		r.order("x", 15)
		r.offerToMany(1)
		r.work(time.Minute)
		r.wantRows("SELECT count(*) FROM a_expired", "(1)")
		r.wantProblem("[]")
		r.work(90 * time.Second)
		r.wantProblem("timers_overdue a app a: timers are overdue by up to 2m2")
		r.wantProblem("(1 due): waiting for the feed payments")
		watermark = r.Now().UnixMicro()
		r.work(2 * time.Second)
		r.wantFired("x")
		r.wantProblem("[]")
	})
}

func (r timerRig) wantProblem(want string) {
	r.t.Helper()
	if got := r.problems(); !strings.Contains(got, want) {
		r.t.Errorf("got the problems %s, want %s", got, want)
	}
}

// The order's timer was started in the queue of the offers, which no longer waits for payments.
func TestTimerFollowsAnEditToItsNewQueue(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		offersFirst := func(when string) []string {
			edits := withOffers(when)
			edits[3] = strings.Replace(edits[3], "\ndecide", "\n  "+unpaidTimer+"\ndecide", 1)
			return append(edits, unpaidTimer, "")
		}
		r := newTimerRig(t, offersFirst("user.lapses > 9")...)
		watermark := int64(0)
		r.feedAt(ordered.Feed{Name: "payments", Type: "payment"}, &watermark)
		r.order("x", 0)
		r.change(timed(offersFirst("user.orders > 9")...))
		r.work(30 * time.Second)
		r.wantFired("")
		watermark = r.Now().UnixMicro()
		r.work(2 * time.Second)
		r.wantFired("x")
	})
}

func (r timerRig) importEvent(id, event, json string) {
	_, err := r.Send(r.t.Context(), &appv1.SendEventsRequest{App: "a", Event: event, Events: []string{json},
		FromFile: true, ImportId: id, WaitAll: true})
	r.must(err)
}

func TestImportedTimersWaitForTheEndOfImports(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		r.importEvent("orders", "order", r.event("paid", 3600))
		r.importEvent("orders", "order", r.event("unpaid", 3600))
		payment := r.event("paid", 3590)
		r.order("live", 0)
		for i := range 3 {
			r.work(timers.Grace - 10*time.Second)
			r.importEvent("payments", "payment", r.event(fmt.Sprint(i), 3600))
		}
		r.wantFired("live")
		if s := r.status(); s.Due != 2 || !strings.Contains(s.Held, "import") {
			t.Errorf("status: %v", s)
		}
		r.importEvent("payments", "payment", payment)
		r.work(timers.Grace + 2*time.Second)
		r.wantFired("live unpaid")
	})
}

func TestEventsThatStartNoTimerAreReported(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		created := r.Now().Add(-time.Minute).UnixMicro()
		stampedIn1970 := func(event, json string) ordered.Event {
			return ordered.Event{Type: event, JSON: json, Time: 1e12, PredatesFeed: true, FeedCreated: created}
		}
		wantUnstarted := func(n uint64, cause string) {
			t.Helper()
			if got := r.status().Unstarted; got != n {
				t.Errorf("got %d unstarted, want %d", got, n)
			}
			r.wantProblem(cause)
		}
		r.feed("a", stampedIn1970("order", r.event("new", 0)), stampedIn1970("payment", r.event("other", 90)))
		r.sendHistory("order", r.event("history", 40*86400))
		wantUnstarted(0, "[]")
		old := stampedIn1970("order", r.event("old", 90))
		r.feed("a", old)
		r.feed("a", old)
		wantUnstarted(1, "timers_not_started a app a: events started no timer (1 so far); the latest: unpaid: the event and")
		r.order("forgotten", 33*86400)
		r.order("epoch", r.Now().Unix())
		wantUnstarted(3, "over 32 days ago")
		for i := range 65 {
			r.sendAs("payment", true, fmt.Sprintf(`{"id":"busy","user":"%d","at":%d}`, i, r.Now().Unix()))
		}
		r.order("busy", 60)
		r.must(r.Barrier.AwaitAll(t.Context()))
		wantUnstarted(4, "too many later events")
		r.work(30 * time.Second)
		r.wantFired("new")
		r.ahead.Add(int64(10 * time.Minute))
		wantUnstarted(4, "[]")
	})
}
