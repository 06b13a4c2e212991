package lives_test

import (
	"cmp"
	"slices"
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

// grid separates event times by more than a decision looks ahead.
const grid = 10 * time.Minute

var (
	towns     = []string{"ayr", "bath", "cork"}
	keyCounts = map[string]int{"card": 3, "device": 2, "shop": 2}
)

func (g *generator) key(entity string) int { return 1 + g.IntN(keyCounts[entity]) }

// when returns the time of a live event, which may be late by hours or days.
func (g *generator) when() time.Duration {
	return g.clock - time.Duration(pick(g, 0, 0, 0, 0, g.IntN(12), g.IntN(90)))*time.Hour
}

func (g *generator) newsType() string {
	return pick(g, "dispute", "dispute", "update", "update", "update", "refund", "fraud_label")
}

// event returns a new event at about a time.
func (g *generator) event(eventType string, at time.Duration) model.Event {
	e := model.Event{Type: eventType, ID: g.name(eventType[:1]), At: at}
	if eventType == "pay" || eventType == "login" {
		g.fillAction(&e)
	} else {
		g.fillNews(&e)
		g.maybeUseAlias(&e)
	}
	if g.uses["skew"] {
		e.At += time.Duration(g.IntN(4)) * 2 * time.Minute
	}
	for !g.uses["ties"] && hasTime(g.events, e.At) {
		e.At += grid
	}
	g.events = append(g.events, e)
	if eventType == "pay" {
		g.payments = append(g.payments, e)
	}
	return e
}

func (g *generator) fillAction(e *model.Event) {
	e.Town = pick(g, towns...)
	e.Cents = 1 + g.IntN(999)
	e.Keys = map[string]int{"device": g.key("device"), "shop": g.key("shop")}
	if g.uses["guests"] && g.chance(0.2) {
		return
	}
	e.Keys["card"] = g.key("card")
	if g.uses["roles"] {
		e.Keys["recipient"] = g.key("card")
	}
}

func (g *generator) fillNews(e *model.Event) {
	p := g.payment()
	g.payments = append(g.payments, p) // a payment with news is likely to get more
	e.Pay = p.ID
	e.At = max(e.At, p.At)
	e.Fraud = g.chance(0.7)
	e.Cents = 1 + g.IntN(99)
	switch e.Type {
	case "update":
		e.Status = pick(g, "failed", "failed", "failed", "ok", "new")
	case "refund":
		e.Cents *= pick(g, 0, 1, 1, 1)
	case "fraud_label":
		e.ID = p.ID
	}
}

// payment prefers the payments that were made or mentioned last.
func (g *generator) payment() model.Event {
	if g.chance(0.5) {
		return pick(g, g.payments[max(0, len(g.payments)-3):]...)
	}
	return pick(g, g.payments...)
}

// request returns events with different times, because the ties of one request have no fixed order.
func (g *generator) request(eventType string, size int, when func() time.Duration) (events []model.Event) {
	for range size {
		e := g.event(eventType, when())
		if !hasTime(events, e.At) {
			events = append(events, e)
		}
	}
	return events
}

func hasTime(events []model.Event, at time.Duration) bool {
	return slices.ContainsFunc(events, func(e model.Event) bool { return e.At == at })
}

func sortByTime(events []model.Event) {
	slices.SortStableFunc(events, func(a, b model.Event) int { return cmp.Compare(a.At, b.At) })
}

func describe(events []model.Event) (text string) {
	for _, e := range events {
		text += "\n        " + e.String()
	}
	return text
}
