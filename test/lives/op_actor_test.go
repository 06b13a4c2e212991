package lives_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	model "github.com/granary-dev/granary/test/lives"
)

// includeCounters gives some lives an actor. It gets lines only if every version makes them.
func (g *generator) includeCounters() {
	if !g.include("actors/events", 0.4) {
		return
	}
	g.draft("an actor counts the events", func(a *model.App) { a.Counts = true })
	if g.chance(0.4) {
		g.draft("each item is a line", func(a *model.App) { a.KeepsLines = true })
	}
}

func (g *generator) switchListener() {
	if g.uses["actors/events"] {
		g.edit("switch whether the actor gets payments", func(a *model.App) { a.IgnoresPayments = !a.IgnoresPayments })
	}
}

// conflict sends another payment with the id of a stored one.
func (g *generator) conflict() {
	p := g.payment()
	g.add("send "+p.ID+" with other cents", func(r *run) {
		for _, stored := range r.find(p) {
			if stored.Erased != 0 || stored.Retracted != 0 {
				continue
			}
			other := stored.Event
			other.Cents++
			req := newRequest(other)
			req.ListConflicts = true
			res := must(r.apps().SendEvents(r.ctx, req))
			r.compare("conflict", "the number of conflicts", len(res.Conflicts), model.Exactly(1))
		}
	})
}

// counter is the state of an actor.
type counter struct {
	Count int
	Heard []string
}

func (r *run) counter(key string) (c counter) {
	req := &appv1.GetActorRequest{App: "a", Actor: "counter", Key: key}
	res := must(appv1.NewActorServiceClient(r.conn).GetActor(r.ctx, req))
	succeed(json.Unmarshal([]byte(res.Json), &c))
	return c
}

// checkCounters follows checkTimers, after which no timer is left.
func (r *run) checkCounters() {
	if !r.app().Counts {
		return
	}
	time.Sleep(20 * time.Second) // for the calls and receipts that a restart has delayed, and for any repeated ones
	for key, calls := range sorted(r.model.Calls(r.carts)) {
		got := r.counter(key)
		r.checkHeard(key, got.Heard, calls)
		r.compare("actor", "the count of counter/"+key, got.Count, model.Exactly(len(calls)))
		res := must(r.apps().GetFeatures(r.ctx, &appv1.GetFeaturesRequest{App: "a", Entity: "ledger", Keys: []string{key}}))
		r.compare("actor", "the number of receipts from counter/"+key, int(res.Rows[0].Values[0].GetIntValue()),
			r.model.Receipts(key))
	}
}

// checkHeard compares how often a counter has got each call, and then the order of each owner's calls.
func (r *run) checkHeard(key string, heard []string, calls []model.Call) {
	got, want, byOwner := map[string]int{}, map[string]int{}, map[string][]string{}
	for _, text := range heard {
		got[text]++
		want[text] = 0
	}
	for _, c := range calls {
		want[c.Text]++
		byOwner[c.Owner] = append(byOwner[c.Owner], c.Text)
	}
	for text, count := range sorted(want) {
		r.compare("actor's calls", fmt.Sprintf("how often counter/%s got %q", key, text), got[text], model.Exactly(count))
	}
	delete(byOwner, "")
	for owner, texts := range sorted(byOwner) {
		own := slices.DeleteFunc(slices.Clone(heard), func(text string) bool { return !slices.Contains(texts, text) })
		r.compare("actor's order", fmt.Sprintf("the order in which counter/%s got those of %s", key, owner),
			fmt.Sprintf("%q", own), model.Exactly(fmt.Sprintf("%q", texts)))
	}
}
