package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/timers"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/messaging/ordered"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const unpaidTimer = "unpaid: {after: order, wait: 20s, per: sale, unless: payment}"

// timed returns an app with a timer, and with pairs of old and new texts replaced.
func timed(edits ...string) string {
	return strings.NewReplacer(edits...).Replace(`
app: a
edition: 2
events:
  ` + unpaidTimer + `
  order: {fields: {id: string, at: time, user: {type: string, from: by.name}}, id: id, time: at, owner: user}
  payment: {fields: {id: string, at: time, user: string}, id: id, time: at}
entities:
  user: {key: user, features: {orders: {count: order}}}
  sale: {key: id, features: {paid: {count: payment}}}
`)
}

type timerRig struct{ *rig }

func newTimerRig(t *testing.T, edits ...string) timerRig {
	return timerRig{newLabelRig(t, 2, timed(edits...))}
}

// event has a user with the name of its id.
func (r timerRig) event(id string, secondsAgo int64) string {
	return fmt.Sprintf(`{"id":%q,"user":%[1]q,"by":{"name":%[1]q},"at":%d}`, id, r.Now().Unix()-secondsAgo)
}

func (r timerRig) order(id string, secondsAgo int64) {
	r.sendAs("order", true, r.event(id, secondsAgo))
}
func (r timerRig) pay(id string, secondsAgo int64) {
	r.sendAs("payment", true, r.event(id, secondsAgo))
}

// work runs the worker for some time.
func (r timerRig) work(d time.Duration) {
	r.t.Helper()
	const interval = 2 * time.Second
	for range d / interval {
		time.Sleep(interval)
		r.must(r.Timers.Fire(r.t.Context(), "a"))
	}
}

func (r timerRig) wantFired(users string) {
	r.t.Helper()
	r.wantRows("SELECT coalesce(group_concat(user, ' '), '') FROM (SELECT user FROM a_unpaid ORDER BY 1)", "('"+users+"')")
}

func (r timerRig) status() *appv1.TimerStatus {
	res, err := r.Monitor.Stats(r.t.Context(), &appv1.GetAppStatsRequest{App: "a"})
	r.must(err)
	return res.Timers
}

// beforeFiring runs once, after the worker has read the parents.
func (r timerRig) beforeFiring(do func()) {
	r.Ingest.Paced = func(string) routing.Router {
		r.Ingest.Paced = nil
		do()
		return r.Grains.Router
	}
}

func TestTimerOfAnOrder(t *testing.T) {
	edit := func(edits ...string) func(timerRig) { return func(r timerRig) { r.change(timed(edits...)) } }
	for name, c := range map[string]struct {
		then  func(timerRig)
		fired string
	}{
		"unpaid":           {func(timerRig) {}, "x"},
		"paid":             {func(r timerRig) { r.pay("x", 0) }, ""},
		"paid earlier":     {func(r timerRig) { r.pay("x", 5) }, "x"},
		"paid too late":    {func(r timerRig) { r.pay("x", -25) }, "x"},
		"paid in history":  {func(r timerRig) { r.sendHistory("payment", r.event("x", 0)) }, ""},
		"order in history": {func(r timerRig) { r.sendHistory("order", r.event("y", 0)) }, "x"},
		"late order":       {func(r timerRig) { r.order("y", 3600) }, "x y"},
		"forgotten order":  {func(r timerRig) { r.order("y", 33*86400) }, "x"},
		"retracted":        {func(r timerRig) { r.takeBack("order", "x") }, ""},
		"key erased":       {func(r timerRig) { r.erase("sale", "x") }, ""},
		"owner erased":     {func(r timerRig) { r.erase("user", "x") }, ""},
		"longer wait":      {edit("20s", "1h"), "x"},
		"narrower":         {edit("per:", "where: user != 'x', per:"), ""},
		"other key":        {edit("per: sale", "per: user"), "x"},
		"paid at other key": {func(r timerRig) {
			edit("per: sale", "per: user")(r)
			r.pay("x", 0)
		}, ""},
		"cancelled by its own type": {func(r timerRig) {
			edit("unless: payment", "unless: {event: order, where: user == 'y'}")(r)
			r.order("y", 0)
			r.order("z", 0)
		}, "x z"},
		"removed and added": {func(r timerRig) {
			edit(unpaidTimer, "")(r)
			edit()(r)
			r.order("y", 0)
		}, "x y"},
		"paid while removed": {func(r timerRig) {
			r.order("y", 0)
			edit(unpaidTimer, "", "  sale: {key: id, features: {paid: {count: payment}}}", "")(r)
			r.pay("x", 0)
			r.order("z", 0)
			edit()(r)
		}, "y"},
		"paid while removed, and retracted": {func(r timerRig) {
			edit(unpaidTimer, "")(r)
			r.pay("x", 0)
			edit()(r)
			r.takeBack("payment", "x")
		}, "x"},
		"due while removed": {func(r timerRig) {
			edit(unpaidTimer, "")(r)
			r.work(30 * time.Second)
			edit()(r)
		}, "x"},
		"added much later": {func(r timerRig) {
			edit(unpaidTimer, "")(r)
			r.ahead.Add(int64(2 * time.Hour))
			edit()(r)
			r.work(timers.Grace)
		}, ""},
		"added with another definition": {func(r timerRig) {
			edit(unpaidTimer, "")(r)
			edit(", unless: payment", "")(r)
		}, ""},
		"paid without unless": {func(r timerRig) {
			edit(", unless: payment", "")(r)
			r.pay("x", 0)
		}, "x"},
		"paid without unless, and rolled back": {func(r timerRig) {
			edit(", unless: payment", "")(r)
			r.pay("x", 0)
			edit()(r)
		}, ""},
		"paid at other key, and rolled back": {func(r timerRig) {
			edit("per: sale", "per: user")(r)
			r.pay("x", 0)
			edit()(r)
		}, ""},
		"payment retracted": {func(r timerRig) {
			r.pay("x", 0)
			r.takeBack("payment", "x")
		}, "x"},
		"payment arrives first": {func(r timerRig) {
			r.pay("y", 0)
			r.work(40 * time.Second)
			r.order("y", 50)
		}, "x"},
		"caller catches up": {func(r timerRig) {
			r.order("y", 3600)
			r.work(6 * time.Second)
			r.pay("y", 3600)
		}, "x"},
		"owner erased and back": {func(r timerRig) {
			r.erase("user", "x")
			r.sendHistory("order", `{"id":"z","by":{"name":"x"}}`)
		}, ""},
		"split": {func(r timerRig) {
			for shard := range uint64(2) {
				_, err := r.node.Split(r.t.Context(), shard+1)
				r.must(err)
			}
		}, "x"},
		"retracted while firing": {func(r timerRig) { r.beforeFiring(func() { r.takeBack("order", "x") }) }, ""},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newTimerRig(t)
			r.order("x", 0)
			c.then(r)
			r.work(30 * time.Second)
			r.wantFired(c.fired)
			if s := r.status(); s.Due != 0 || s.Held != "" {
				t.Errorf("status: %v", s)
			}
		})
	}
}

func TestRestoredTimerWaitsUntilOwnersKnowItsVersion(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		decided := timed() + "decide: {unpaid: {otherwise: remind}}"
		r := timerRig{newLabelRig(t, 2, decided)}
		r.order("x", 0)
		r.change(timed(unpaidTimer, ""))
		r.work(40 * time.Second)
		r.apply(strings.Replace(decided, "orders: {count: order}", "orders: {count: order}, paid: {count: payment}", 1))
		r.fill(func(int) error {
			r.work(2 * time.Second)
			r.pay("y", 0) // the owners take a copy in which the version is pending
			return nil
		})
		r.must(r.Timers.Fire(t.Context(), "a"))
		r.work(timers.Grace + 10*time.Second)
		r.wantRows("SELECT outcome FROM a_unpaid_decisions", "('remind')")
	})
}

func TestRemovedTimerEndsWithinAnHour(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		r.order("x", 0)
		r.change(timed(unpaidTimer, ""))
		for _, skipped := range []time.Duration{time.Minute, time.Hour, 33 * 24 * time.Hour} {
			r.ahead.Add(int64(skipped))
			r.work(timers.Grace + 4*time.Second)
		}
		if r.exists(app.TimerGrain(plan.TimerKey("a/sale/x"))) {
			t.Error("the grain of the removed timer remains")
		}
	})
}

// An event at exactly the gap both restarts the timer and continues the session.
func TestTimerSeesTheSessionThatItEnds(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, "per: sale", "per: user", "{count: order}}}", "{count: order, over: 1d, session: 20s}}}",
			"entities:", "decide: {unpaid: {rules: [{name: all, when: user.orders == 3, then: whole}]}}\nentities:")
		now := r.Now().Unix()
		for id, age := range []int64{25, 20, 0} {
			r.sendAs("order", true, fmt.Sprintf(`{"id":"%d","by":{"name":"x"},"at":%d}`, id, now-age))
		}
		r.work(30 * time.Second)
		r.wantRows("SELECT outcome FROM a_unpaid_decisions", "('whole')")
	})
}

func TestTimerDoesNotRestoreAnErasedOwner(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		r.order("x", 0)
		r.beforeFiring(func() { r.erase("user", "x") })
		r.work(30 * time.Second)
		if s := r.status(); r.exists(app.EntityGrain("a/user/x")) || s.Dropped != 1 {
			t.Errorf("the owner exists, or the timer is not dropped: %v", s)
		}
	})
}

func TestTwoWorkersFireATimerWithoutIDOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, "id: id, time: at, owner", "owner")
		r.order("x", 0)
		r.beforeFiring(func() { r.must(r.Timers.Fire(t.Context(), "a")) })
		r.work(18 * time.Second)
		r.wantFired("")
		r.work(4 * time.Second)
		r.wantRows("SELECT unixepoch(u.event_time) - unixepoch(o.event_time) FROM a_unpaid u, a_order o", "(20)")

		r.ahead.Add(int64(33 * 24 * time.Hour))
		r.work(2 * time.Second)
		if r.exists(app.TimerGrain(plan.TimerKey("a/sale/x"))) {
			t.Error("the idle timer grain remains")
		}
	})
}

func TestTimersWaitAfterAnOutage(t *testing.T) {
	for name, outage := range map[string]func(timerRig){
		"stall": func(timerRig) { time.Sleep(6 * time.Second) },
		"full disk": func(r timerRig) {
			r.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 200 << 20, TotalBytes: 1 << 40})
			var err error
			for range 15 { // past the deadlines
				time.Sleep(time.Second)
				err = r.Timers.Fire(r.t.Context(), "a")
			}
			if !strings.Contains(fmt.Sprint(err), "free disk space") {
				r.t.Errorf("got %v, want a full disk", err)
			}
			r.fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: 1 << 39, TotalBytes: 1 << 40})
		},
		"restart": func(r timerRig) {
			r.fs = r.fs.CrashClone(vfs.CrashCloneCfg{})
			r.node.Kill()
			r.start()
		},
	} {
		runInBubble(t, name, func(t *testing.T) {
			r := newTimerRig(t)
			r.order("x", 0)
			r.order("y", 0)
			kept := r.event("y", -10)
			r.work(10 * time.Second)
			outage(r)
			r.work(timers.Grace - 4*time.Second)
			if s := r.status(); s.Due != 2 || !strings.Contains(s.Held, "outage") {
				t.Errorf("status: %v", s)
			}
			r.sendAs("payment", false, kept)
			r.work(10 * time.Second)
			r.wantFired("x")
		})
	}
}

func TestBurstOfTimersWaitsForAFeedAndFiresInPages(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		watermark := r.Now().UnixMicro()
		r.feedAt(ordered.Feed{Name: "payments", Type: "payment"}, &watermark)
		pages := 0
		r.Ingest.Paced = func(string) routing.Router {
			pages++
			time.Sleep(6 * time.Second) // a slow page does not hold the timers that were already due
			return r.Grains.Router
		}
		var orders []string
		for id := range 1100 {
			orders = append(orders, r.event(fmt.Sprint(id), 0))
		}
		r.sendAs("order", true, orders...)
		r.work(30 * time.Second)
		if s := r.status(); s.Due != 1100 || s.Held != "waiting for the feed payments" {
			t.Errorf("status: %v", s)
		}
		watermark = r.Now().UnixMicro()
		r.work(2 * time.Second)
		r.wantRows("SELECT count(*), count(DISTINCT id) FROM a_unpaid", "(1100, 1100)")
		if pages != 3 {
			t.Errorf("got %d paced pages", pages)
		}
	})
}

// The second order's timer restarts the escalation of the first, although both become due together.
func TestChainOfTimersInABacklog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t, unpaidTimer, unpaidTimer+"\n  escalated: {after: unpaid, wait: 1m, per: user}")
		watermark := r.Now().Add(-170 * time.Second).UnixMicro()
		r.feedAt(ordered.Feed{Name: "orders", Type: "order"}, &watermark)
		for _, age := range []int64{200, 170} {
			r.sendAs("order", true, fmt.Sprintf(`{"id":"%d","by":{"name":"x"},"at":%d}`, age, r.Now().Unix()-age))
			r.work(14 * time.Second)
		}
		r.wantFired("x")
		watermark = r.Now().UnixMicro()
		r.work(16 * time.Second)
		r.wantRows("SELECT id FROM a_escalated", "('170')")
	})
}

func TestApplyingTimers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newTimerRig(t)
		for _, c := range [][3]string{
			{"wait: 20s, ", "", "a timer needs wait"},
			{"20s", "0s", "wait must be a duration"},
			{"after: order", "after: ordr", `"order"`},
			{"after: order", "after: unpaid", "would cause itself"},
			{"unpaid: {after: order", "b: {after: unpaid, wait: 1s, per: sale}\n  unpaid: {after: b", "would cause itself"},
			{"per: sale", "per: sal", `"sale"`},
			{"unless: payment", "unless: order", "cannot also cancel"},
			{"unless: payment", "unless: unpaid", "cannot cancel a timer"},
			{"unless: payment}", "unless: b}\n  b: {fields: {user: string}}", "b lacks the key of sale"},
			{"unpaid:", "late:", "the stored order events start no late timers"},
			{"unpaid:", "late:", "the pending unpaid timers of order events will not fire"},
			{"key: user", "key: user, ttl: 10s", "make the ttl of user longer than wait"},
		} {
			_, err := r.Registry.Parse(t.Context(), timed(c[0], c[1]), nil, registry.Anyone)
			var res *appv1.ApplyAppResponse
			if err == nil {
				res, err = r.tryApply(timed(c[0], c[1]))
			}
			if got := fmt.Sprint(res.GetHarms(), res.GetWarnings(), err); !strings.Contains(got, c[2]) {
				t.Errorf("with %s: got %s, want %s", c[1], got, c[2])
			}
		}
	})
}
