package dataset

import (
	"math"
	"slices"

	"github.com/granary-dev/granary/internal/dataset/tabular"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxViewedCents keeps sums of amounts within 64 bits.
const maxViewedCents = 1e12

// PaymentView reads an app's events as transactions, as far as the names of their fields allow.
type PaymentView struct {
	// Account and Merchant name an entity or a field, and Amount a field. Each is empty if the event has none.
	Account, Merchant, Amount string

	event    *plan.Event
	amount   int
	minor    bool
	currency string
}

// NewPaymentView takes the entity that decides on the events for their account.
func NewPaymentView(v *plan.Version, e *plan.Event) *PaymentView {
	find := func(names []string, types ...appv1.Type) (int, string) {
		for i, f := range e.Fields {
			if slices.Contains(names, tabular.Normalize(f.Name)) && slices.Contains(types, f.Type) {
				return i, f.Name
			}
		}
		return -1, ""
	}
	p := &PaymentView{event: e}
	p.amount, p.Amount = find(append(UsualNames("amount"), "price", "total"), appv1.Type_TYPE_INT, appv1.Type_TYPE_DOUBLE)
	p.minor = inMinorUnits(p.Amount, "")
	_, p.currency = find(UsualNames("currency"), appv1.Type_TYPE_STRING)
	_, p.Merchant = find(append(UsualNames("merchant"), "shop", "shopid", "store", "storeid", "seller", "sellerid"),
		appv1.Type_TYPE_STRING, appv1.Type_TYPE_INT)
	for _, o := range v.Owners {
		if o.Event == e.Name && len(o.Entities) > 0 {
			p.Account = o.Entities[0]
		}
	}
	if p.Merchant == p.Account {
		p.Merchant = ""
	}
	return p
}

// Transaction returns a row with its first label. A negative amount counts as 0.
func (p *PaymentView) Transaction(e AppEvent) Transaction {
	row := p.event.Read(e.JSON)
	t := Transaction{Line: e.Line, Time: e.Time, ID: e.CaseID, Account: p.event.ListKey(row, p.Account),
		Merchant: p.event.ListKey(row, p.Merchant), Currency: p.event.ListKey(row, p.currency),
		Labelled: e.Truth(0) != Unknown, Fraud: e.Truth(0) == True}
	if p.amount < 0 {
		return t
	}
	amount, _ := row[p.amount].(float64)
	if n, ok := row[p.amount].(int64); ok {
		amount = float64(n)
	}
	if !p.minor {
		amount *= math.Pow10(minorDigits(t.Currency))
	}
	t.Cents = int64(math.Round(min(max(amount, 0), maxViewedCents)))
	return t
}
