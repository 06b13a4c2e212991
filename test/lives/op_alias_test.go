package lives_test

import (
	"fmt"
	"time"

	model "github.com/granary-dev/granary/test/lives"
)

// includeAliases gives the lives with charges the key alias. Some get it only by an edit.
func (g *generator) includeAliases() {
	if !g.uses["checkout/alias"] {
		return
	}
	g.draft("a payment has charges", func(a *model.App) { a.Charges = true })
	if !g.uses["checkout/switch-alias"] || g.chance(0.3) {
		g.draft("a charge claims an alias", func(a *model.App) { a.Aliases = a.Charges })
	}
}

// alias has few values, so that claims compete and news often come first.
func (g *generator) alias() string { return fmt.Sprint("ref", g.IntN(3)) }

// charge precedes all other events in event time, because only the arrival of a claim matters.
func (g *generator) charge() {
	e := model.Event{Type: "charge", ID: g.name("c"), At: -120 * time.Hour, Pay: g.payment().ID, Alias: g.alias()}
	g.events = append(g.events, e, e) // makes its retraction more likely
	g.add("send "+e.String(), func(r *run) {
		if r.app().Charges {
			r.send(e)
		}
	})
}

// maybeUseAlias lets news name an alias instead of their payment.
func (g *generator) maybeUseAlias(e *model.Event) {
	if g.uses["checkout/alias"] && e.Type != "fraud_label" && g.chance(0.6) {
		e.Pay = g.alias()
		e.At = max(e.At, g.clock)
	}
}

func (g *generator) switchAlias() {
	if !g.uses["checkout/alias"] {
		return
	}
	g.edit("switch whether a charge claims an alias", func(a *model.App) { a.Aliases = a.Charges && !a.Aliases })
}

// misfilesCharges reports whether a version stores events where the erasure of an aliased payment does not find them.
func misfilesCharges(a *model.App) bool { return a.Charges && (!a.Aliases || a.WrongPath) }
