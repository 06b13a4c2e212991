package lives

import (
	"fmt"
	"strings"
)

// sharedFields lets a guest pay without a card, although the budget reads it.
const sharedFields = "card: {type: string, required: false}, alt_card: {type: string, required: false}, " +
	"recipient: string, alt_recipient: string, device: string, alt_device: string, shop: string, town: string"

type file struct{ strings.Builder }

func (f *file) line(format string, args ...any) { fmt.Fprintf(f, format+"\n", args...) }

// File returns the app as YAML, with any further rules.
func (a *App) File(rules ...string) string {
	f := &file{}
	f.line("app: a")
	if a.HasList() {
		f.line("lists: {taxes: {type: string, columns: {factor: int}}}")
	}
	a.writeEvents(f)
	f.line("labels:")
	for _, name := range a.Labels() {
		f.line("  %s: {of: pay, %s}", name, a.label(name).declaration())
	}
	a.writeDerived(f)
	f.line("entities:")
	if a.HasTimer() {
		f.line("  basket: {key: cart, features: {abandoned: {count: abandoned}, fills: {count: fill}, buys: {count: buy}}}")
	} else if a.Timers {
		f.line("  basket: {key: cart, features: {fills: {count: fill}, buys: {count: buy}}}")
	}
	if a.Counts {
		f.line("  ledger: {key: book, features: {receipts: {count: receipt}}}")
	}
	for _, entity := range Entities {
		a.writeEntity(f, entity)
	}
	if a.Counts {
		a.writeCounter(f)
	}
	if a.Source {
		f.line("sources: {hook: {each: all, by: {header: type}, where: body.live,")
		f.line("  events: {dispute: dispute, update: update, refund: refund}}}")
	}
	a.writeRules(f, rules) // last, so that a check can append its costs
	return f.String()
}

func (a *App) writeEvents(f *file) {
	event := func(name, fields, options string) {
		f.line("  %s: {id: id, time: at, fields: {id: string, at: time, %s}%s}", name, fields, options)
	}
	owner, path, store := "", "pay", ""
	if a.DeviceOwns {
		owner = ", owner: " + a.Name("device")
	}
	if a.WrongPath {
		path, store = "charge", ", store: all" // so that the path can be corrected
	}
	f.line("events:")
	items := ""
	if a.HasLines() {
		items = ", items: [{units: {type: int, from: qty}}]"
		f.line("  line: {each: pay.items}")
	}
	event("pay", sharedFields+", cents: int"+items, owner)
	event("login", sharedFields, "")
	event("dispute", "pay: {type: string, from: "+path+"}, lost: bool, cents: int", store)
	if a.Timers {
		event("fill", "cart: int", "")
		event("buy", "cart: int", "")
	}
	if a.HasTimer() {
		f.line("  abandoned: {%s}", a.TimerEdit.keys())
	}
	if a.Counts {
		f.line("  receipt: {fields: {book: string, about: string}}")
	}
	if a.Aliases {
		event("charge", "pay: string, ref: string", ", alias: {of: pay, id: pay, as: ref}")
	} else if a.Charges {
		event("charge", "pay: string, ref: string", "")
	}
	event("update", "pay: string, status: string", "")
	event("refund", "pay: string, total: int", "")
}

// writeDerived declares most values only while a feature takes them, so that earlier decisions lack them.
func (a *App) writeDerived(f *file) {
	f.line("derive:")
	f.line("  more: cents + %s.devicepays", a.Name("device"))
	if a.uses("fee") {
		f.line("  fee: cents * %d + 1", a.FeeFactor)
	}
	if a.uses("taxed") {
		f.line("  taxed: cents * lists.taxes[town].factor")
	}
}

func (a *App) writeEntity(f *file, entity string) {
	names := a.FeaturesOf(entity)
	if len(names) == 0 {
		return
	}
	f.line("  %s:", a.Name(entity))
	if roles := a.roles(entity); len(roles) > 1 {
		f.line("    roles:")
		for _, r := range roles {
			f.line("      %s: %s", r.name, KeyField(r.field, a.Rekeyed[entity]))
		}
	} else {
		f.line("    key: %s", KeyField(entity, a.Rekeyed[entity]))
	}
	if entity == "shop" && a.ShopsExpire {
		f.line("    ttl: %.0fm", ShopTTL.Minutes())
	}
	f.line("    features:")
	for _, name := range names {
		feature := a.Define(a.Features[name]).Feature
		if feature.Field == "hop" {
			feature.Field = a.Name("device") + ".devicepays"
		}
		f.line("      %s: %s", name, feature)
	}
}

func (a *App) writeRules(f *file, further []string) {
	f.line("decide:")
	f.line("  pay:")
	if !a.Stops {
		f.line("    stops: []")
	}
	f.line("    rules:")
	f.line("      - {name: limit, when: cents > %d, then: decline}", a.Limit)
	if a.Budget > 0 {
		f.line("      - {name: budget, when: %s.spent + cents > %d, then: decline}", a.roles("card")[0].name, a.Budget)
	}
	for _, rule := range further {
		f.line("      - %s", rule)
	}
}

func (f Feature) String() string {
	text := f.Aggregate + ": " + f.Source
	if f.Field != "" {
		text += "." + f.Field
	}
	if f.Over > 0 {
		text += fmt.Sprintf(", over: %.0fh", f.Over.Hours())
	}
	if f.Above > 0 {
		text += fmt.Sprint(", where: cents > ", f.Above)
	}
	if f.Unless != "" {
		text += ", unless: " + f.Unless
	}
	if f.Outcome != "" {
		text += ", outcome: " + f.Outcome
	}
	if f.As != "" {
		text += ", as: " + f.As
	}
	return "{" + text + f.bounds() + "}"
}
