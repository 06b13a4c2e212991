//go:build compat

package compat

import (
	"fmt"
	"strings"
	"time"

	"github.com/granary-dev/granary/cmd/granary/fleet"
	"github.com/granary-dev/granary/internal/testkit"
)

// feedEvents is the number of logins in a backlog, and of payouts.
const feedEvents = 5

// leavePending leaves a pair of feeds and a timer in each state. Each is named after its state, as is its user. The
// paused feeds hold the timers, however long the upgrade takes.
func (o *outlet) leavePending(n *fleet.Node) {
	o.t.Helper()
	o.startTimer(n, "fired", time.Now())
	o.createFeeds(n, "running")
	o.resumeFeeds(n, "running")
	o.awaitFired(n, "fired")

	o.createFeeds(n, "paused")
	now := time.Now()
	o.startTimer(n, "cancelled", now)
	o.startTimer(n, "due", now)
	o.publishTo(n, "paused_login", "cancelled", now.Format(time.RFC3339Nano))
	testkit.SucceedsSoon(o.t, func() error {
		status := o.timerStatus(n)
		return expect(status["due"] == "2" && strings.Contains(fmt.Sprint(status["held"]), "feed"), "timers: %v", status)
	})
	time.Sleep(2 * time.Second) // the worker runs every second; a timer that it has not seen waits after a restart

	o.startTimer(n, "later", time.Now().Add(5*time.Second))
}

// finishPending continues the feeds, which releases the timers. A timer that becomes due after a restart waits for
// another minute, so the last one need only have reached the queue.
func (o *outlet) finishPending(n *fleet.Node) {
	o.t.Helper()
	o.resumeFeeds(n, "paused")
	o.publishTo(n, "running_login", "running", checkoutTime(2*feedEvents))
	o.awaitRow(n, "user", "running", feedEvents+1, feedEvents)
	testkit.SucceedsSoon(o.t, func() error {
		status, fired := o.timerStatus(n), o.fired(n)
		return expect(fired == "due fired" && status["due"] == "1" || fired == "due fired later" && status["due"] == nil,
			"fired: %s; timers: %v", fired, status)
	})
}

func (o *outlet) startTimer(n *fleet.Node, user string, at time.Time) {
	o.t.Helper()
	o.send(n, "cart", object{"user": user, "at": at})
}

func (o *outlet) timerStatus(n *fleet.Node) object {
	status, _ := o.retry(n, appService+"GetAppStats", object{"app": "outlet"})["timers"].(object)
	return status
}

// fired returns the sorted users of the stored timer events.
func (o *outlet) fired(n *fleet.Node) any {
	const statement = "SELECT group_concat(user, ' ') AS users FROM (SELECT user FROM outlet_idle ORDER BY user)"
	return o.rowsBy(o.running[n], n, statement)[0].(object)["users"]
}

func (o *outlet) awaitFired(n *fleet.Node, users string) {
	o.t.Helper()
	testkit.SucceedsSoon(o.t, func() error { return includesEach("fired timers", o.fired(n), users) })
}

// createFeeds creates two paused feeds. Their events alternate in time, but all payouts are published first.
func (o *outlet) createFeeds(n *fleet.Node, user string) {
	o.t.Helper()
	for i, event := range []string{"payout", "login"} {
		name := user + "_" + event
		o.cli(n, "topic", "create", name)
		o.cli(n, "subscription", "create", name, "--stream", name, "--app=outlet", "--event", event, "--paused")
		var times []string
		for pair := range feedEvents {
			times = append(times, checkoutTime(2*pair+1-i))
		}
		o.publishTo(n, name, user, times...)
	}
}

func (o *outlet) publishTo(n *fleet.Node, topic, user string, times ...string) {
	o.t.Helper()
	var messages []object
	for _, at := range times {
		messages = append(messages, object{"key": user, "text": jsonText(object{"user": user, "at": at})})
	}
	o.retry(n, "granary.messaging.v1.TopicService/Publish",
		object{"topic": topic, "batchId": times[0], "messages": messages})
}

// resumeFeeds expects each payout's decision to have seen exactly the earlier logins.
func (o *outlet) resumeFeeds(n *fleet.Node, user string) {
	o.t.Helper()
	o.cli(n, "subscription", "resume", user+"_payout", user+"_login")
	o.awaitRow(n, "user", user, feedEvents, feedEvents)
	var want []any
	for pair := range feedEvents {
		want = append(want, object{"user_logins": float64(pair + 1), "user_payouts": float64(pair)})
	}
	const statement = "SELECT user_logins, user_payouts FROM outlet_payout_decisions WHERE user = '%s' ORDER BY at"
	must(o.t, includesEach("payouts", o.rowsBy(o.running[n], n, fmt.Sprintf(statement, user)), want))
}
