package lives_test

import (
	"fmt"
	"slices"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

func (g *generator) retract() {
	e := pick(g, g.payment(), pick(g, g.events...))
	g.add("retract "+e.Type+" "+e.ID, func(r *run) { r.retract(e) })
}

func (r *run) retract(e model.Event) {
	records := r.find(e)
	if len(records) == 0 || slices.ContainsFunc(records, r.isErased) {
		return
	}
	r.settle()
	req := &appv1.RetractEventsRequest{App: "a", Event: e.Type, Ids: []string{e.ID}, ActorsCorrected: true}
	res := must(appv1.NewRetractionServiceClient(r.conn).RetractEvents(r.ctx, req))
	isNew := slices.ContainsFunc(records, func(s *model.Record) bool { return s.Retracted == 0 })
	r.compare("retraction", "the number of unknown ids", len(res.Unknown), model.Exactly(0))
	r.compare("retraction", "whether it is new", len(res.Retracted) == 1, model.Exactly(isNew))
	for _, record := range records {
		r.model.Retract(record)
	}
}

// isErased reports whether an event or its payment was erased.
func (r *run) isErased(e *model.Record) bool {
	return slices.ContainsFunc(r.model.Records, func(s *model.Record) bool {
		return s.Erased != 0 && (s == e || s.ID == e.Pay)
	})
}

func (g *generator) erase(entity string) {
	key := g.key(entity)
	g.add(fmt.Sprint("erase ", entity, " ", key), func(r *run) { r.erase(entity, key) })
}

func (r *run) erase(entity string, key int) {
	if r.anyVersion(1, func(a *model.App) bool { return a.DeviceOwns }) { // events would remain with their other owner
		return
	}
	if r.anyVersion(1, misfilesCharges) {
		return
	}
	r.settleEntities()
	a := r.app()
	req := &appv1.DeleteEntityRequest{App: "a", Entity: a.Name(entity), Key: model.KeyText(key, a.Rekeyed[entity])}
	res := must(r.apps().DeleteEntity(r.ctx, req))
	if slices.ContainsFunc(r.model.Records, (*model.Record).Misfiled) {
		res.Remaining = slices.DeleteFunc(res.Remaining, func(e *appv1.RemainingEvents) bool { return e.Event == "dispute" })
	}
	r.model.Erase(entity, key)
	r.checkRemaining(entity, key, res.Remaining)
	if r.punctual || r.app().ShopsExpire { // a clock jump does not age the erased records in the node's cache
		r.restart(r.ctx, false)
	}
}

// checkRemaining compares what a deletion has listed with the other owners' payments and logins that have its key.
func (r *run) checkRemaining(entity string, key int, remaining []*appv1.RemainingEvents) {
	hasRoles := entity == "card" && r.anyVersion(1, func(a *model.App) bool { return a.Roles })
	want := r.model.Select(func(e *model.Record) bool {
		return e.Erased == 0 && (e.Keys[entity] == key || hasRoles && e.Keys["recipient"] == key)
	})
	listed := 0
	for _, e := range remaining {
		if e.Event != "line" {
			listed += int(e.Count)
		}
	}
	r.compare("erasure", fmt.Sprint("the number of events in ", remaining), listed, model.Exactly(len(want)))
}

// idle lets all shops expire except one, which logins keep alive.
func (g *generator) idle() {
	logins := []model.Event{g.event("login", g.clock), g.event("login", g.clock), g.event("login", g.clock)}
	kept := g.key("shop")
	for _, e := range logins {
		e.Keys["shop"] = kept
	}
	g.add("let more than the ttl pass, with only"+describe(logins), func(r *run) {
		if !r.app().ShopsExpire {
			return
		}
		r.settle()
		r.send(logins[0])
		for _, e := range logins[1:] {
			r.skip(model.ShopTTL * 6 / 10)
			r.send(e)
		}
		for key := 1; key <= keyCounts["shop"]; key++ {
			if key != kept {
				r.model.Expire("shop", key)
			}
		}
	})
}
