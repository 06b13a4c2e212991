package ledger

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/loadtest/internal/keys"
	"github.com/granary-dev/granary/loadtest/transactions"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// seenType is the type of the event by which an account passes a transaction on.
const seenType = "granary.merchant.v1.Seen"

// NoteTransaction is the note of a transaction or of its label. Its value is the amount in cents; of a label, 1 if it
// says fraud.
func NoteTransaction(h transactions.Happening) Note {
	t := h.Transaction
	n := Note{key: t.ID & (1<<numberBits - 1), value: t.Cents, owner: t.Customer, other: t.Terminal}
	if h.Label {
		n.key |= labelBit
		n.value = 0
		if t.Fraud {
			n.value = 1
		}
	}
	return n
}

// Transactions checks the notes of [NoteTransaction].
func Transactions() Workload { return cardWorkload{} }

// cardWorkload is transactions, told to accounts and passed on to merchants.
type cardWorkload struct{}

func (cardWorkload) words() words {
	return words{
		owner: transactions.AccountKind, partner: transactions.MerchantKind, things: "transactions", unit: "cents", passedType: seenType,
	}
}

func (cardWorkload) identify(r *granaryv1.HistoryRecord) (uint64, bool) {
	number, label, ok := transactions.ParseEventID(r.GetId())
	want := transactions.ChargedType
	if label {
		want = transactions.LabelledType
		number |= labelBit
	}
	return number, ok && (r.GetType() == want || !label && r.GetType() == transactions.RefundedType)
}

func (cardWorkload) describe(n *Note) string {
	number, label := n.event()
	if label {
		return fmt.Sprintf("the label of transaction %d", number)
	}
	return fmt.Sprintf("transaction %d", number)
}

func (cardWorkload) newOwner() ownerRecount {
	return &account{cents: sums{}, charges: map[string]bool{}, labels: map[string]bool{}}
}

func (cardWorkload) newPartner(string) partnerRecount { return &merchant{cents: sums{}} }

func (cardWorkload) numbers(r *Report, owners, partners int) {
	r.Accounts, r.Merchants = owners, partners
}

// sums are the charged cents by currency.
type sums map[string]int64

// first returns what a state's top-level sum should be, and whether its totals per currency are right.
func (s sums) first(totals []*accountv1.CurrencyTotal) (cents int64, ok bool) {
	if len(totals) == 0 { // an earlier version of the kind
		for _, c := range s {
			cents += c
		}
		return cents, true
	}
	return s[totals[0].GetCurrency()],
		!slices.ContainsFunc(totals, func(t *accountv1.CurrencyTotal) bool { return t.GetCents() != s[t.GetCurrency()] })
}

// account is the recount of an account.
type account struct {
	source   string
	charged  accountv1.Charged
	refunded accountv1.Refunded
	labelled accountv1.Labelled
	held     accountv1.Account

	count         uint64
	cents         sums
	labelledCount uint64
	// The transaction ids that were charged and labelled.
	charges, labels map[string]bool
}

func (a *account) read(r *granaryv1.HistoryRecord) error {
	a.charged.Reset()
	a.labelled.Reset()
	a.refunded.Reset()
	a.source = r.GetSource()
	switch r.GetType() {
	case transactions.RefundedType:
		return a.refunded.UnmarshalVT(r.GetPayloadProtobuf())
	case transactions.ChargedType:
		return a.charged.UnmarshalVT(r.GetPayloadProtobuf())
	case transactions.LabelledType:
		return a.labelled.UnmarshalVT(r.GetPayloadProtobuf())
	}
	return nil
}

func (a *account) altered(sent *Note) string {
	number, label := sent.event()
	id, merchant := transactions.PayloadID(a.source, number), keys.Text(sent.other)
	switch {
	case sent.value < 0:
		if r := &a.refunded; r.GetRefundId() != id || r.GetMerchant() != merchant || r.GetAmountCents() != -sent.value {
			return fmt.Sprintf("it has refund %q of %d cents at merchant %q",
				r.GetRefundId(), r.GetAmountCents(), r.GetMerchant())
		}
	case !label && (a.charged.GetTransactionId() != id ||
		a.charged.GetMerchant() != merchant || a.charged.GetAmountCents() != sent.value):
		return fmt.Sprintf("it has transaction %q of %d cents at merchant %q, whereas %d cents at %s were sent",
			a.charged.GetTransactionId(), a.charged.GetAmountCents(), a.charged.GetMerchant(), sent.value, merchant)
	case label && (a.labelled.GetTransactionId() != id ||
		a.labelled.GetMerchant() != merchant || a.labelled.GetFraud() != (sent.value == 1)):
		return fmt.Sprintf("it has fraud=%v for transaction %q at merchant %q",
			a.labelled.GetFraud(), a.labelled.GetTransactionId(), a.labelled.GetMerchant())
	}
	return ""
}

func (a *account) fold(r *granaryv1.HistoryRecord, sent *Note) (merchant string, cents int64, ok bool) {
	switch r.GetType() {
	case transactions.ChargedType:
		// Whether a repeated id counts depends on the kind's version and window. If it does, it is forwarded.
		if sent == nil && a.charges[a.charged.GetTransactionId()] && len(r.GetEffects()) == 0 {
			break
		}
		a.charges[a.charged.GetTransactionId()] = true
		cents = a.charged.GetAmountCents()
		if sent != nil {
			cents = sent.value
		}
		a.count++
		a.cents[a.charged.GetCurrency()] += cents
		return a.charged.GetMerchant(), cents, true
	case transactions.LabelledType:
		a.labelledCount++
		a.labels[a.labelled.GetTransactionId()] = true
	}
	return "", 0, false
}

func (a *account) settle() {}

func (a *account) state() unmarshaler { return &a.held }

func (a *account) wrong() string {
	cents, ok := a.cents.first(a.held.GetCurrencies())
	// A repeated label counts again only if the account has forgotten the first.
	labels := min(max(a.held.GetLabelledCount(), uint64(len(a.labels))), a.labelledCount)
	if !ok {
		return fmt.Sprintf("the totals %v; expected the cents %v", a.held.GetCurrencies(), a.cents)
	}
	if a.held.GetCount() == a.count && a.held.GetCents() == cents && a.held.GetLabelledCount() == labels {
		return ""
	}
	return fmt.Sprintf("%d transactions totaling %d cents and %d labels; expected %d, %d and %d",
		a.held.GetCount(), a.held.GetCents(), a.held.GetLabelledCount(), a.count, cents, labels)
}

// merchant is the recount of a merchant: everything, whoever it came from.
type merchant struct {
	seen  merchantv1.Seen
	held  merchantv1.Merchant
	count uint64
	cents sums
}

func (m *merchant) read(r *granaryv1.HistoryRecord) error {
	m.seen.Reset()
	return m.seen.UnmarshalVT(r.GetPayloadProtobuf())
}

func (m *merchant) fold(bool) int64 {
	m.count++
	m.cents[m.seen.GetCurrency()] += m.seen.GetAmountCents()
	return m.seen.GetAmountCents()
}

func (m *merchant) state() unmarshaler { return &m.held }

func (m *merchant) wrong() string {
	cents, ok := m.cents.first(m.held.GetCurrencies())
	if !ok {
		return fmt.Sprintf("the totals %v; expected the cents %v", m.held.GetCurrencies(), m.cents)
	}
	if m.held.GetCount() == m.count && m.held.GetCents() == cents {
		return ""
	}
	return fmt.Sprintf("%d transactions totaling %d cents; expected %d and %d", m.held.GetCount(), m.held.GetCents(),
		m.count, cents)
}
