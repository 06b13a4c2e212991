package lives_test

import (
	"fmt"
	"slices"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

// timers acts on carts, whose timers then run through the other steps of the life.
func (g *generator) timers() {
	if g.uses["ttl"] { // the waits would expire shops
		return
	}
	g.useCarts()
	if g.uses["time/edit-timer"] && g.chance(0.4) {
		g.editTimer()
	}
}

func (g *generator) useCarts() {
	for range 1 + g.IntN(3) {
		cart, id := 1+g.IntN(2), g.name("t")
		age := pick(g, 0, time.Duration(g.IntN(9))*10*time.Second)
		switch action := pick(g, "fill", "fill", "fill", "fill", "buy", "buy", "import", "retract", "erase"); action {
		case "retract":
			g.add(fmt.Sprint("retract the last event of cart ", cart), func(r *run) { r.retractFromCart(cart) })
		case "erase":
			g.add(fmt.Sprint("erase cart ", cart), func(r *run) { r.eraseCart(cart) })
		default:
			g.add(fmt.Sprintf("%s %s of cart %d, %v ago", action, id, cart, age), func(r *run) {
				r.sendToCart(&model.CartEvent{ID: id, Cart: cart, Buys: action == "buy", History: action == "import"}, age)
			})
		}
	}
}

// editTimer changes the timer, or rolls that back. Carts are used in between.
func (g *generator) editTimer() {
	edit := pick(g, model.RemovedTimer, model.RemovedTimer, model.LongerWait, model.IgnoredBuys)
	toggle := func(r *run) {
		if r.draft.TimerEdit == model.OriginalTimer {
			r.draft.TimerEdit = edit
		} else {
			r.draft.TimerEdit = model.OriginalTimer
		}
		r.apply()
	}
	g.add("apply: "+string(edit)+", or undo an edit of it", toggle)
	g.useCarts()
	if g.chance(0.3) {
		g.add("wait 30 s", func(*run) { time.Sleep(30 * time.Second) })
	}
	if g.chance(0.7) {
		g.add("apply: undo an edit of the timer, or "+string(edit), toggle)
	}
}

// applyTimerEdit lets no timer become due between two versions.
func (r *run) applyTimerEdit() {
	r.settle()
	r.awaitTimers()
	r.applyDraft()
	r.carts.Apply(r.app().TimerEdit, r.clock())
	r.settle()
}

func (r *run) sendToCart(e *model.CartEvent, age time.Duration) {
	if !r.app().Timers {
		return
	}
	r.awaitTimers()
	e.Arrived = r.clock()
	e.At = e.Arrived.Truncate(10*time.Second) - age
	json := fmt.Sprintf(`{"id":%q,"at":%q,"cart":%d}`, e.ID, sqlTime(e.At), e.Cart)
	req := &appv1.SendEventsRequest{App: "a", Event: e.Type(), Events: []string{json}, History: e.History, WaitAll: true}
	must(r.apps().SendEvents(r.ctx, req))
	r.carts.Store(e)
}

func (r *run) retractFromCart(cart int) {
	for i, e := range slices.Backward(r.carts.Events) {
		if e.Cart != cart {
			continue
		}
		r.settle()
		r.awaitTimers()
		req := &appv1.RetractEventsRequest{App: "a", Event: e.Type(), Ids: []string{e.ID}, ActorsCorrected: true}
		must(appv1.NewRetractionServiceClient(r.conn).RetractEvents(r.ctx, req))
		r.carts.Events = slices.Delete(r.carts.Events, i, i+1)
		return
	}
}

func (r *run) eraseCart(cart int) {
	if r.app().Timers {
		must(r.apps().DeleteEntity(r.ctx, &appv1.DeleteEntityRequest{App: "a", Entity: "basket", Key: fmt.Sprint(cart)}))
		r.carts.Erase(cart)
	}
}

// awaitTimers returns once the due timers have fired and no other is about to, so that the next step races with none.
func (r *run) awaitTimers() {
	await("the wait for the model's number of timers", func() bool {
		if r.carts.Advance(r.clock()) < r.clock()+5*time.Second {
			return false
		}
		if !r.app().HasTimer() {
			return true
		}
		if r.carts.Edited && must(r.apps().GetAppStats(r.ctx, &appv1.GetAppStatsRequest{App: "a"})).Timers.GetDue() > 0 {
			return false // the worker has yet to end those that a rollback has cancelled
		}
		res := must(r.apps().GetFeatures(r.ctx, &appv1.GetFeaturesRequest{App: "a", Entity: "basket",
			Keys: []string{"1", "2"}}))
		return int(res.Rows[0].Values[0].GetIntValue()+res.Rows[1].Values[0].GetIntValue()) >= len(r.carts.Fired)
	})
}

func (r *run) checkTimers() {
	if !r.app().Timers {
		return
	}
	if !r.app().HasTimer() {
		r.draft.TimerEdit = model.OriginalTimer
		r.apply()
	}
	time.Sleep(time.Minute + 5*time.Second) // longer than the wait, and than the grace period after a restart
	r.awaitTimers()
	var got, want []string
	for _, row := range r.query("SELECT id || ' ' || unixepoch(at) AS fired FROM a_abandoned") {
		got = append(got, fmt.Sprint(row.get("fired").Value))
	}
	for _, e := range r.carts.Fired {
		want = append(want, fmt.Sprint(e.ID, " ", model.Epoch.Add(e.Deadline).Unix()))
	}
	slices.Sort(got)
	slices.Sort(want)
	r.compare("timers", "the list of fired timers", fmt.Sprint(got), model.Exactly(fmt.Sprint(want)))
}
