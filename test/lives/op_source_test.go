package lives_test

import (
	"fmt"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

// webhook sends news through a source, whose where leaves out those of the provider's test mode.
func (g *generator) webhook() {
	e, live := g.event(pick(g, "dispute", "update", "refund"), g.when()), g.chance(0.6)
	g.add(fmt.Sprintf("a webhook with live: %v has %s", live, e), func(r *run) {
		if r.app().Source {
			r.sendWebhook(e, live)
		}
	})
}

func (r *run) sendWebhook(e model.Event, live bool) {
	r.prepare([]model.Event{e})
	req := &appv1.SendToSourceRequest{App: "a", Source: "hook", Headers: map[string]string{"type": e.Type},
		Body: fmt.Appendf(nil, `{"live":%v,"all":[%s]}`, live, e.JSON())}
	res := must(appv1.NewSourceServiceClient(r.conn).SendToSource(r.ctx, req))
	r.compare("webhook", "whether the event is stored", res.Accepted == 1, model.Exactly(live))
	if live {
		must(r.apps().SendEvents(r.ctx, newRequest(e))) // unlike the source, this retry waits for the entities
		r.model.Store(r.app(), e, model.Live, model.Decision{})
	}
}
