package lives

import (
	"fmt"
	"slices"
	"strings"
)

// counterScript counts and lists its events, and sends a receipt for each payment.
const counterScript = `
def _hear(ctx, *words):
    ctx.state["count"] += 1
    ctx.state["heard"].append(" ".join([str(word) for word in words]))

def on_pay(ctx, event, decision):
    _hear(ctx, "pay", event["id"], event["cents"], decision and decision["outcome"])
    ctx.send("receipt", {"book": ctx.key, "about": event["id"]}, then = "_sent")

def _sent(ctx, result, error):
    _hear(ctx, "sent", result, error)

def on_receipt(ctx, event, decision): _hear(ctx, "receipt", event["about"])
def on_line(ctx, event, decision): _hear(ctx, "line", event["line_id"], event["units"])
def on_login(ctx, event, decision): _hear(ctx, "login", event["id"], decision)
def on_dispute(ctx, event, decision): _hear(ctx, "dispute", event["id"])
def on_update(ctx, event, decision): _hear(ctx, "update", event["id"])
def on_refund(ctx, event, decision): _hear(ctx, "refund", event["id"])
def on_charge(ctx, event, decision): _hear(ctx, "charge", event["id"])
def on_fraud_label(ctx, event, decision): _hear(ctx, "fraud_label", event["id"])
def on_fill(ctx, event, decision): _hear(ctx, "fill", event["id"])
def on_buy(ctx, event, decision): _hear(ctx, "buy", event["id"])
def on_abandoned(ctx, event, decision): _hear(ctx, "abandoned", event["id"])
`

// Scripts returns those that the file names, by path.
func (a *App) Scripts() map[string]string {
	if !a.Counts {
		return nil
	}
	return map[string]string{"counter.star": counterScript}
}

func (a *App) writeCounter(f *file) {
	events := "receipt: book, login: card, dispute: pay, update: pay, refund: pay, fraud_label: id"
	if !a.IgnoresPayments {
		events += ", pay: card"
	}
	if a.KeepsLines {
		events += ", line: device"
	}
	if a.Charges {
		events += ", charge: pay"
	}
	if a.Timers {
		events += ", fill: cart, buy: cart"
	}
	if a.HasTimer() {
		events += ", abandoned: cart"
	}
	f.line("actors: {counter: {file: counter.star, state: {count: 0, heard: []}, events: {%s}}}", events)
}

// Call is one entry in the list of a counter.
type Call struct {
	Text string
	// Owner is equal for the calls whose order is fixed, and empty if the model does not know it.
	Owner string
}

// Calls has the calls of each counter by its key. It also has the keys of the events that must call nothing.
type Calls map[string][]Call

// Calls returns what the counters have got. Each live event calls once, whatever has happened to it since. Only a
// deletion empties a counter.
func (m *Model) Calls(carts Carts) Calls {
	all := Calls{}
	for _, r := range m.Records {
		all.addRecord(r, m.counterDeleted)
	}
	for _, e := range carts.Sent {
		all.add(fmt.Sprint(e.Cart), !e.History && !e.erased, Call{e.Type() + " " + e.ID, "basket"})
	}
	for _, e := range carts.EverFired {
		all.add(fmt.Sprint(e.Cart), !e.erased, Call{Text: "abandoned " + e.ID})
	}
	return all
}

func (c Calls) add(key string, isCalled bool, calls ...Call) {
	if !isCalled {
		calls = nil
	}
	c[key] = append(c[key], calls...)
}

// deleteCounter deletes the one that takes its key from the field of a deleted key.
func (m *Model) deleteCounter(a *App, entity string, key int) {
	if !a.Rekeyed[entity] && (entity == "card" || entity == "device" && a.KeepsLines) {
		m.counterDeleted[KeyText(key, false)] = m.now
	}
}

func (c Calls) addRecord(r *Record, deleted map[string]Tick) {
	live, card, device := r.Route != Imported, KeyText(r.Keys["card"], false), KeyText(r.Keys["device"], false)
	callsCard := live && r.Keys["card"] != 0 && r.Arrived > deleted[card]
	switch {
	case r.Type == "pay":
		// Payments from different owners may reach the counter in any order, which their receipts then have.
		c.add(card, callsCard && !r.App.IgnoresPayments,
			Call{fmt.Sprint("pay ", r.ID, " ", r.Cents, " ", r.Outcome), r.owner()},
			Call{"receipt " + r.ID, "receipts of " + r.owner()}, Call{Text: "sent None None"})
		for i, units := range r.Units() {
			line := Call{fmt.Sprintf("line %s/%d %d", r.ID, i+1, units), "lines of " + r.owner()}
			c.add(device, live && r.App.KeepsLines && r.Arrived > deleted[device], line)
		}
	case r.Type == "login":
		c.add(card, callsCard, Call{"login " + r.ID + " None", r.owner()})
	case r.Misfiled():
		c.add("charge-"+r.Pay, live, Call{Text: "dispute " + r.ID})
	default:
		c.add(r.Pay, live, Call{Text: r.Type + " " + r.ID})
	}
}

// owner names the grain that has stored a payment or a login.
func (r *Record) owner() string {
	entity := r.ownerEntity()
	return entity + " " + KeyText(r.Keys[entity], r.App.Rekeyed[entity])
}

// Receipts returns the number of receipts in a ledger. It is another entity, so it outlives its counter. A deletion
// drops the receipts that the counter has yet to send.
func (m *Model) Receipts(key string) Allowed {
	count := func(deleted map[string]Tick) int {
		all := Calls{}
		for _, r := range m.Records {
			all.addRecord(r, deleted)
		}
		return len(slices.DeleteFunc(all[key], func(c Call) bool { return !strings.HasPrefix(c.Text, "receipt ") }))
	}
	return func(yield func(any) bool) {
		for n := count(nil); n >= count(m.counterDeleted) && yield(n); n-- {
		}
	}
}
