package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/dataset/tabular"
	"github.com/granary-dev/granary/internal/extsort"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Transaction is a charge or a refund.
type Transaction struct {
	Line int
	Time time.Time
	// ID is derived from the other values if the file has none.
	ID, Account, Merchant, Currency string
	// Cents is in the currency's minor unit, and negative for a refund.
	Cents int64
	// Derived marks a refund that comes from the refunded amount of the charge on the same line.
	Derived bool
	// RowTime is Time, or for a derived refund the time of its charge.
	RowTime time.Time
	// Labelled reports whether Fraud is known. It is false for a refund.
	Labelled, Fraud bool
	// Scenario is the Fraud Detection Handbook's type of fraud, or 0.
	Scenario uint8
	// Void says that the row of an app cannot get a label.
	Void bool
}

// Event returns the Charged or Refunded event, without an event id.
func (t Transaction) Event() *granaryv1.Event {
	if t.Cents < 0 {
		return newEvent("account/"+t.Account, t.Time,
			&accountv1.Refunded{RefundId: t.ID, Merchant: t.Merchant, AmountCents: -t.Cents, Currency: t.Currency})
	}
	return newEvent("account/"+t.Account, t.Time,
		&accountv1.Charged{TransactionId: t.ID, Merchant: t.Merchant, AmountCents: t.Cents, Currency: t.Currency})
}

// LabelEvent returns the Labelled event, without an event id.
func (t Transaction) LabelEvent(at time.Time) *granaryv1.Event {
	return newEvent("account/"+t.Account, at, &accountv1.Labelled{
		TransactionId: t.ID, Merchant: t.Merchant, ChargedAtMicros: t.Time.UnixMicro(), Fraud: t.Fraud, Imported: true,
	})
}

var transactionFields = []tabular.Field{
	{Name: "id", Omittable: true, Aliases: []string{"transactionid", "txid", "txnid", "transnum", "paymentid"}},
	{Name: "time", Time: true, Aliases: append([]string{
		"txdatetime", "txtime", "txdate", "transactiontime", "transactiondate", "transactiondatetime",
	}, timeAliases...)},
	{Name: "account", Key: true, Aliases: []string{
		"accountid", "accountnumber", "customer", "customerid", "cardid", "userid",
	}},
	{Name: "merchant", Aliases: []string{"merchantid", "merchantname", "terminal", "terminalid", "payee"}},
	{
		Name: "amount", Aliases: []string{"txamount", "transactionamount", "amt", "amountcents", "amountminor", "cents"},
		Pairs: sidePairs,
	},
	{Name: "currency", Optional: true, Aliases: []string{"currencycode", "txcurrency", "transactioncurrency", "ccy"}},
	{Name: "fraud", Optional: true, Aliases: []string{"txfraud", "isfraud", "fraudulent", "fraudflag", "fraudlabel"}},
	{Name: "amountRefunded", Optional: true, Aliases: []string{
		"refundedamount", "refundamount", "totalrefunded", "amountrefundedcents", "refundedmoneyamount",
	}},
	{Name: "refundTime", Optional: true, Aliases: []string{"refundeddate", "refundedat", "refunddate", "daterefunded"}},
}

// ReadTransactions reads transactions, ordered by time and line.
func ReadTransactions(ctx context.Context, in io.ReaderAt, o Options) (*Set[Transaction], error) {
	t, err := tabular.Open(ctx, in, transactionFields, o.Options)
	if err != nil {
		return nil, err
	}
	p, err := newTransactionParser(t, o)
	if err != nil {
		return nil, err
	}
	s, err := read(ctx, t, o, format[Transaction]{
		idName: "account and id", parse: p.parse, decode: decodeTransaction, derive: refundTime, preview: Transaction.preview,
	})
	if err != nil {
		return nil, err
	}
	if err = cmp.Or(p.money.check(), p.direction.check(s.All()), p.checkRefunds()); err == nil && o.Totals {
		s.Totals, err = totals(ctx, s)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

type transactionParser struct {
	id, time, account, merchant, fraud *tabular.Column
	refunded, refundTime               *tabular.Column
	money                              *money
	direction                          *direction
	status                             statuses
	scenario                           int
	// refundRows and refundedCharges count the two ways in which a file can state refunds.
	refundRows, refundedCharges int
}

func newTransactionParser(t *tabular.Table, o Options) (p *transactionParser, err error) {
	c := t.Columns
	amount, currency := c[4], c[5]
	p = &transactionParser{
		id: c[0], time: c[1], account: c[2], merchant: c[3], fraud: c[6], refunded: c[7], refundTime: c[8],
		scenario: slices.Index(t.Header, "TX_FRAUD_SCENARIO"),
	}
	// Few files have these fields, so the summary does not list them as unset.
	t.Columns = slices.DeleteFunc(slices.Clone(c), func(c *tabular.Column) bool {
		return (c == p.refunded || c == p.refundTime) && !p.refunded.Present() || c == p.refundTime && !c.Present()
	})
	if p.direction, err = newDirection(t, amount, o); err != nil {
		return nil, err
	}
	p.status = newStatuses(t, p.direction.refundIf)
	for _, c := range p.direction.refundIf.Columns() {
		if !slices.ContainsFunc(t.Columns, c.Is) {
			c.Field = "type"
			t.Columns = append(t.Columns, c)
		}
	}
	general := currency.Name
	if p.money, err = newMoney(t, amount, currency, o); err != nil || !p.refunded.Present() || t.Given("amountRefunded") {
		return p, err
	}
	switch {
	case p.refunded.Is(amount):
		return nil, fmt.Errorf("the amounts in %q may be refunds; if so, pass --charges negative, and in any case "+
			"--map amountRefunded=", amount.Name)
	case general != "" && general != currency.Name, inMinorUnits(p.refunded.Name, "") && !p.money.minor:
		return nil, fmt.Errorf("the column %q may be in another currency or unit than %q; "+
			"pass --map amountRefunded=COLUMN, or --ignore %s", p.refunded.Name, amount.Name, tabular.Quote(p.refunded.Name))
	}
	return p, nil
}

func (t *transactionParser) parse(r *tabular.Row, p *parsed) bool {
	// A failed payment often lacks other values, so this comes first.
	if p.unpaid = cmp.Or(t.status.unpaid(r), t.direction.unpaid(r)); p.unpaid != "" {
		return false
	}
	p.time = eventTime(r, t.time)
	account, merchant := r.ID(t.account, maxKeyBytes), r.ID(t.merchant, maxKeyBytes)
	cents, currency := t.direction.read(r, t.money, merchant)
	var id string
	if t.id.Present() {
		id = r.ID(t.id, maxIDBytes)
		p.id = p.id.Text(id).Text(account).Bool(cents < 0) // a refund may reuse its charge's id
	}
	t.money.observe(r, id, t.time)
	p.body = p.body.Text(id).Text(account).Text(merchant).Text(currency).Int(cents)
	labelled := cents >= 0 && !r.Missing(t.fraud)
	var scenario uint64
	if t.scenario >= 0 {
		scenario, _ = strconv.ParseUint(r.Cells[t.scenario], 10, 8) // never imported, so it cannot spoil a row
	}
	p.labels = append(p.labels.Bool(labelled).Bool(labelled && isFraud(r, t.fraud)), byte(scenario))
	if refunded, at := t.refund(r, cents, p.time); refunded > 0 {
		p.labels = p.labels.Int(refunded).Int(at.UnixMicro()).Int(p.time.UnixMicro())
	}
	return true
}

// refund returns how much of a charge was refunded, and when.
func (t *transactionParser) refund(r *tabular.Row, cents int64, charged time.Time) (refunded int64, at time.Time) {
	if cents < 0 {
		t.refundRows++
		return 0, at
	}
	if !t.refunded.Present() {
		t.status.checkNotRefunded(r)
	}
	if r.Missing(t.refunded) {
		return 0, at
	}
	refunded, _, _ = t.money.read(r, t.refunded)
	if refunded = max(refunded, -refunded); refunded == 0 {
		return 0, at
	} else if refunded > cents {
		r.Fail(t.refunded, "is more than the amount; if it is not a refund of this row, pass --ignore %s",
			tabular.Quote(t.refunded.Name))
	}
	t.refundedCharges++
	if r.Missing(t.refundTime) {
		return refunded, charged
	}
	// A date without a time of day may precede a charge of the same day.
	return refunded, slices.MaxFunc([]time.Time{charged, eventTime(r, t.refundTime)}, time.Time.Compare)
}

func (t *transactionParser) checkRefunds() error {
	if t.refundRows == 0 || t.refundedCharges == 0 {
		return nil
	}
	return fmt.Errorf("refunds appear both as rows and in the column %q, so they may count twice; "+
		"pass --ignore %s, or leave out the refund rows with --where", t.refunded.Name, tabular.Quote(t.refunded.Name))
}

func isFraud(r *tabular.Row, c *tabular.Column) bool {
	switch strings.ToLower(r.Text(c)) {
	case "fraud", "fraudulent":
		return true
	case "genuine", "legit", "legitimate":
		return false
	}
	return r.Bool(c)
}

// refundTime returns the time of the refund that a row has beside its charge.
func refundTime(r extsort.Record) (time.Time, bool) {
	for range 4 { // id, account, merchant, currency
		r.NextText()
	}
	r.NextInt()
	if r = r[labelBytes:]; len(r) == 0 {
		return time.Time{}, false
	}
	r.NextInt()
	return time.UnixMicro(r.NextInt()).UTC(), true
}

// labelBytes is the size of Labelled, Fraud and Scenario in a record.
const labelBytes = 3

func decodeTransaction(at position, r extsort.Record) Transaction {
	t := Transaction{
		Line: at.line, Time: at.time, ID: r.NextText(), Account: r.NextText(), Merchant: r.NextText(),
		Currency: r.NextText(), Cents: r.NextInt(), Derived: at.derived, RowTime: at.time,
	}
	if at.derived {
		r = r[labelBytes:]
		t.Cents = -r.NextInt()
		r.NextInt() // at.time
		t.RowTime = time.UnixMicro(r.NextInt()).UTC()
	} else {
		t.Labelled, t.Fraud = r.NextBool(), r.NextBool()
		t.Scenario = r[0]
	}
	if t.ID == "" {
		sum := sha256.Sum256(extsort.Record{}.Int(t.Time.UnixMicro()).Text(t.Account).Text(t.Merchant).
			Text(t.Currency).Int(t.Cents).Int(at.occurrence))
		t.ID = hex.EncodeToString(sum[:12])
	}
	return t
}
