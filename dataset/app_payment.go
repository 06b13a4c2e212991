package dataset

import (
	"cmp"
	"math"
	"slices"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/monetary"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// maxViewedCents keeps sums of amounts within 64 bits.
const maxViewedCents = 1e12

// PaymentView reads an app's events as transactions, as far as the names of their fields allow.
type PaymentView struct {
	// Account and Merchant name an entity or a field, and Amount a field. Each is empty if the event has none.
	Account, Merchant, Amount string

	event  *plan.Event
	amount plan.Amount
	minor  bool
}

// NewPaymentView takes the entity that decides on the events for their account.
func NewPaymentView(v *plan.Version, e *plan.Event) *PaymentView {
	p := &PaymentView{event: e, amount: e.FieldAmount()}
	p.Amount, p.minor = p.amount.Field, inMinorUnits(p.amount.Field, "")
	merchants := append(UsualNames("merchant"), "shop", "shopid", "store", "storeid", "seller", "sellerid")
	for _, f := range e.Fields {
		isKey := f.Type == appv1.Type_TYPE_STRING || f.Type == appv1.Type_TYPE_INT
		if isKey && slices.Contains(merchants, tabular.Normalize(f.Name)) {
			p.Merchant = f.Name
			break
		}
	}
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
		Merchant: p.event.ListKey(row, p.Merchant),
		Currency: cmp.Or(p.amount.FixedCurrency, p.event.ListKey(row, p.amount.CurrencyField)),
		Labelled: e.Truth(0) == True || e.Truth(0) == False, Fraud: e.Truth(0) == True, Void: e.Truth(0) == Void}
	amount, _ := p.amount.Of(row)
	if !p.minor {
		amount *= math.Pow10(monetary.Digits(t.Currency))
	}
	t.Cents = int64(math.Round(min(max(amount, 0), maxViewedCents)))
	return t
}
