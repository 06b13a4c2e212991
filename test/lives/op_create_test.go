package lives_test

import (
	"fmt"
	"slices"
	"strings"
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

// shapes lists the aggregates of random features with their inputs. Each is a trait that half of the lives have.
var shapes = []string{
	"count:pay", "avg:pay.cents", "min:pay.cents", "max:pay.cents", "first:pay.cents", "last:pay.cents",
	"distinct:pay.town", "top:pay.town", "since_first:pay", "since_last:pay", "count:login", "last:login.town",
	"count:fraud", "rate:fraud", "rate:failed", "since_last:fraud", "count:failed", "sum:disputed.amount",
	"sum:refunded.amount", "sum:pay.fee", "max:pay.fee", "sum:pay.taxed", "sum:pay.hop", "max:pay.hop",
}

func parseShape(text string) (f model.Feature) {
	f.Aggregate, text, _ = strings.Cut(text, ":")
	f.Source, f.Field, _ = strings.Cut(text, ".")
	return f
}

// createApp chooses the life's traits and its first version.
func (g *generator) createApp() {
	g.include("ties", 0.4)
	g.includeBounds()
	g.include("skew", 0.2)
	g.include("guests", 0.3)
	g.include("unless", 0.9)
	g.shapes = slices.Repeat([]model.Feature{parseShape("sum:pay.cents")}, 3)
	for _, shape := range shapes {
		if g.include(shape, 0.5) {
			g.shapes = append(g.shapes, parseShape(shape))
		}
	}
	g.includeLines()
	g.includeCopiedKeys()
	g.includeAliases()
	g.includeCounters()
	if g.include("stops", 0.5) {
		g.draft("a decline is a stop", func(a *model.App) { a.Stops = true })
	}
	g.includeUnless()
	g.includeNetAmounts()
	if g.include("roles", 0.25) {
		g.draft("a card is a payer or a payee", func(a *model.App) { a.Roles = true })
	}
	if g.include("budget", 0.4) {
		spent, text := g.withBounds(model.Spent), "a card may spend 1500 a day"
		if spent != model.Spent {
			text += " by " + spent.String()
		}
		g.draft(text, func(a *model.App) {
			a.Budget = 1500
			a.Features["spent"] = spent
		})
	}
	if g.include("new-list", 0.3) {
		g.draft("the list comes and goes with its features", func(a *model.App) { a.ListOnDemand = true })
	}
	if g.uses["time/timers"] {
		g.draft("a filled cart has a timer", func(a *model.App) { a.Timers = true })
		g.include("time/edit-timer", 0.6)
	}
	if g.uses["checkout/where"] {
		g.draft("news may come from a source", func(a *model.App) { a.Source = true })
	}
	if g.uses["path"] {
		g.draft("dispute.pay has a wrong path", func(a *model.App) { a.WrongPath = true })
	}
	if g.include("punctual", 0.4) && !g.uses["ttl"] { // a gap in time would pause the ttl
		g.story = append(g.story, step{text: "the node's clock follows the events", do: func(r *run) { r.punctual = true }})
	}
	entities := []string{"card", "device"}
	if g.uses["ttl"] {
		entities = model.Entities
		g.draft("a shop has a ttl", func(a *model.App) {
			a.ShopsExpire = true
			a.CountAll("shop")
		})
	}
	for range 2 + g.IntN(8) {
		g.draftFeature(pick(g, entities...))
	}
	g.story = append(g.story, step{text: "create the app", do: (*run).createApp, required: true})
}

func (r *run) createApp() {
	if r.draft.ShopsExpire {
		r.retentionInterval = 5 * time.Second
	}
	if !r.punctual {
		r.reach(12 * 24 * time.Hour) // after all event times
	}
	r.start(r.ctx)
	r.apply()
	r.settle()
}

// draft changes the file without applying it.
func (g *generator) draft(text string, change func(*model.App)) {
	g.add("in the file, "+text, func(r *run) { change(&r.draft) })
}

func (g *generator) draftFeature(entity string) {
	f := pick(g, g.shapes...)
	f.Entity = entity
	f.Over = g.window()
	if f.Source != "login" && g.chance(0.25) {
		f.Above = 300
	}
	if g.takesUnless(f) {
		f.Unless = g.unless()
	}
	if (f.Source == "pay" || g.filtersAmounts(f)) && g.chance(0.25) {
		f.Outcome = pick(g, "approve", "approve", "decline")
	}
	if entity == "card" && g.uses["roles"] {
		f.As = pick(g, "", "payer", "payee")
	}
	f = g.withBounds(f)
	name := g.name("f")
	g.features = append(g.features, name)
	g.draft(fmt.Sprintf("%s.%s is %s", entity, name, f), func(a *model.App) { a.Features[name] = f })
}

func (g *generator) window() time.Duration {
	return pick[time.Duration](g, 0, 12, 24, 72, 216) * time.Hour
}

func (g *generator) unless() string {
	if !g.uses["unless"] {
		return ""
	}
	return pick(g, "", "", "failed", "failed", "fraud")
}

func (g *generator) takesUnless(f model.Feature) bool {
	return g.filtersAmounts(f) || f.Source == "pay" && slices.Contains([]string{"count", "sum", "avg"}, f.Aggregate)
}
