package lives_test

import (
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
