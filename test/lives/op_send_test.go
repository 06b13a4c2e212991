package lives_test

import (
	"fmt"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

func (g *generator) send(e model.Event) {
	g.add("send "+e.String(), func(r *run) { r.send(e) })
}

func (g *generator) pay() {
	if len(g.unsent) == 0 {
		g.send(g.event("pay", g.when()))
		return
	}
	g.send(g.unsent[0])
	g.unsent = g.unsent[1:]
}

func (g *generator) login() { g.send(g.event("login", g.when())) }

func (g *generator) news() { g.send(g.event(g.newsType(), g.when())) }

func (g *generator) earlyNews() {
	p := g.event("pay", g.when())
	g.unsent = append(g.unsent, p)
	g.payments = append(g.payments, p, p)
	g.news()
}

func (g *generator) batch() {
	events := g.request(pick(g, "pay", "pay", "update", "dispute"), 3, g.when)
	g.add("send in one request"+describe(events), func(r *run) { r.send(events...) })
}

// flood gives some keys more events than they keep exactly.
func (g *generator) flood() {
	if g.flooded {
		return
	}
	g.flooded = true
	events := make([]model.Event, 1100)
	for i := range events {
		e := model.Event{Type: "pay", ID: g.name("p"), At: g.clock - time.Duration(len(events)-i)*time.Minute + time.Second}
		g.fillAction(&e)
		e.Keys["card"] = 1
		e.Keys["device"] = 1
		events[i] = e
	}
	g.payments = append(g.payments, events[0], pick(g, events...), pick(g, events...))
	text := fmt.Sprintf("send %d payments of card 1 and device 1, one a minute, from %s", len(events), events[0])
	g.add(text, func(r *run) { r.send(events...) })
}

func (g *generator) retry() {
	e := pick(g, g.events...)
	if e.Type == "fraud_label" { // it has no id of its own
		return
	}
	g.add("send "+e.ID+" again", func(r *run) {
		for _, stored := range r.find(e) {
			res := must(r.apps().SendEvents(r.ctx, newRequest(stored.Event)))
			r.compare("retry", "the number of duplicates", len(res.Duplicates), model.Exactly(1))
			if e.Type == "pay" && stored.Erased == 0 {
				r.compare("retry", "the outcome", res.Decisions[0].Outcome, model.Exactly(stored.Outcome))
			}
		}
	})
}

// find returns the records that hold an event's id.
func (r *run) find(e model.Event) []*model.Record {
	return r.model.Select(func(s *model.Record) bool { return s.Type == e.Type && s.ID == e.ID && !s.Undone })
}

func newRequest(events ...model.Event) *appv1.SendEventsRequest {
	req := &appv1.SendEventsRequest{App: "a", Event: events[0].Type, WaitAll: true}
	for _, e := range events {
		req.Events = append(req.Events, e.JSON())
	}
	return req
}

func (r *run) send(events ...model.Event) {
	r.prepare(events)
	route := model.Live
	if len(events) > 1 {
		route = model.Batch
	}
	r.store(events, route, must(r.apps().SendEvents(r.ctx, newRequest(events...))))
}

// prepare waits until some events can be sent.
func (r *run) prepare(events []model.Event) {
	r.settlePath(events[0])
	for _, e := range events {
		r.reachEvent(e)
	}
	r.model.Clock = r.clock()
}

// reachEvent keeps the clock from jumping during an edit, whose safety depends on the age of the shards' copies.
func (r *run) reachEvent(e model.Event) {
	if e.At > r.clock() {
		r.settle()
		r.reach(e.At)
	}
}

// settlePath waits if a dispute's owner is about to change, because the response does not name the version.
func (r *run) settlePath(e model.Event) {
	differs := func(a *model.App) bool { return a.WrongPath != r.app().WrongPath }
	if e.Type == "dispute" && r.anyVersion(r.settled, differs) {
		r.settle()
	}
}

// store checks the response to some events, and adds them to the model.
func (r *run) store(events []model.Event, route model.Route, res *appv1.SendEventsResponse) (stored []*model.Record) {
	r.compare("send", "the number of new events", int(res.Accepted), model.Exactly(len(events)))
	for i, e := range events {
		a, decision := r.app(), model.Decision{}
		if e.Type == "pay" {
			d := res.Decisions[i]
			a = r.version(d.Version)
			decision = decisionOf(a, d.Outcome, readingsOf(d.Features, d.Row))
			if isSampled(i, len(events)) {
				r.checkDecision("decision", a, e, route, decision)
			}
		}
		stored = append(stored, r.model.Store(a, e, route, decision))
	}
	return stored
}

// isSampled thins out the middle of a long list, because the model takes quadratic time.
func isSampled(index, length int) bool { return index < 40 || index >= length-40 || index%50 == 0 }
