//go:build linux || darwin

package chaos

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// order is the state of an order of the template checkout.
type order struct {
	Status, Reason string
	// Edited says that the edited script has completed it.
	Edited bool
}

// The endings of an order. That of an undone one is its reason.
const (
	completed    = "completed"
	outOfStock   = "out of stock"
	tooLarge     = "declined by the rule too_large"
	burst        = "declined by the rule burst"
	bankRefused  = "refused by the bank"
	chargeVoided = "voided after an unknown outcome"
)

func (o order) ending() string {
	if o.Status == "undone" {
		return o.Reason
	}
	return o.Status
}

func chargeID(order int) string { return fmt.Sprintf("order/%d/charge", order) }

// checkOrders compares the orders with the ledger of a closed bank.
func checkOrders(purchases []purchase, orders []order, bank *mockBank) error {
	unclaimed, paid := maps.Clone(bank.ledger), maps.Clone(bank.paid)
	for i, o := range orders {
		p, e := purchases[i], unclaimed[chargeID(i)]
		delete(unclaimed, chargeID(i))
		if !agrees(o.ending(), p, e) {
			return fmt.Errorf("order %d of %+v ended as %+v, but the bank has %+v", i, p, o, e)
		}
		if o.ending() == completed {
			paid[p.Card] -= p.Cents
		}
	}
	maps.DeleteFunc(paid, func(_ string, cents int) bool { return cents == 0 })
	switch {
	case len(unclaimed) > 0:
		return fmt.Errorf("the bank has ids of no order: %q", slices.Sorted(maps.Keys(unclaimed)))
	case len(paid) > 0:
		return fmt.Errorf("cards have paid these cents more than their completed orders cost: %v", paid)
	}
	return nil
}

// agrees reports whether an ending fits the bank's entry, which is nil if the bank has not seen the order.
func agrees(ending string, p purchase, e *ledgerEntry) bool {
	large := p.Cents > 100_000
	switch ending {
	case outOfStock:
		return e == nil
	case tooLarge, burst:
		return e == nil && large == (ending == tooLarge)
	}
	if e == nil || large {
		return false
	}
	switch ending {
	case completed:
		return e.charged && !e.voided
	case bankRefused:
		return e.refused && !e.voided
	case chargeVoided:
		return e.voided
	}
	return false
}

// checkEdit checks that both scripts have completed orders, and only the new one those that followed the edit.
func checkEdit(orders []order, firstAfter int) error {
	byOldScript := func(o order) bool { return o.ending() == completed && !o.Edited }
	if i := slices.IndexFunc(orders[firstAfter:], byOldScript); i >= 0 {
		return fmt.Errorf("order %d ran an outdated script", firstAfter+i)
	}
	if !slices.ContainsFunc(orders, byOldScript) || !slices.ContainsFunc(orders, func(o order) bool { return o.Edited }) {
		return errors.New("only one of the two scripts has completed orders")
	}
	return nil
}

// remainingStock returns the delivered units of each item, less those of the completed orders.
func remainingStock(purchases []purchase, orders []order) map[string]int {
	stock := map[string]int{}
	for i, o := range orders {
		if item, units, ids := deliveriesBefore(i); ids != nil {
			stock[item] += units * len(ids)
		}
		if o.ending() == completed {
			stock[purchases[i].Item] -= purchases[i].Units
		}
	}
	return stock
}

// checkScreenings checks that each order with a reservation has one stored decision, and has obeyed it.
func checkScreenings(purchases []purchase, orders []order, decisions map[string][]string) error {
	want := map[string][]string{}
	for i, o := range orders {
		card := purchases[i].Card
		switch o.ending() {
		case outOfStock:
		case tooLarge, burst:
			want[card] = append(want[card], chargeID(i)+" decline")
		default:
			want[card] = append(want[card], chargeID(i)+" approve")
		}
	}
	for n := range cards {
		card := cardKey(n)
		slices.Sort(want[card])
		if got := slices.Sorted(slices.Values(decisions[card])); !slices.Equal(got, want[card]) {
			return fmt.Errorf("%s has the decisions %q, want %q", card, got, want[card])
		}
	}
	return nil
}

// compareLines shows where two lists start to differ.
func compareLines(what string, got, want []string) error {
	if slices.Equal(got, want) {
		return nil
	}
	i := 0
	for i < min(len(got), len(want)) && got[i] == want[i] {
		i++
	}
	return fmt.Errorf("%s differ from position %d on: got %q, want %q", what, i, got[i:min(i+5, len(got))],
		want[i:min(i+5, len(want))])
}

// expectEveryEnding fails a run that was too quiet to prove anything.
func expectEveryEnding(t *testing.T, orders []order, bank *mockBank) {
	counts := maps.Clone(bank.seen)
	for _, o := range orders {
		counts[o.ending()]++
	}
	t.Log("endings and faults:", counts)
	want := []string{completed, outOfStock, tooLarge, burst, bankRefused, chargeVoided, repeatedCharge, lateCharge, refund}
	for _, fault := range bankFaults {
		want = append(want, string(fault))
	}
	for _, what := range want {
		if counts[what] == 0 {
			t.Errorf("never happened: %s", what)
		}
	}
}
