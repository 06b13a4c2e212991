package dataset

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/tabular"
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
	// Labelled reports whether Fraud is known. It is false for a refund.
	Labelled, Fraud bool
	// Scenario is the Fraud Detection Handbook's type of fraud, or 0.
	Scenario uint8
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
		TransactionId: t.ID, Merchant: t.Merchant, ChargedAtMicros: t.Time.UnixMicro(), Fraud: t.Fraud,
	})
}

var transactionFields = []tabular.Field{
	{Name: "id", Omittable: true, Aliases: []string{"transactionid", "txid", "txnid", "transnum", "paymentid"}},
	{Name: "time", Time: true, Aliases: append([]string{
		"txdatetime", "txtime", "txdate", "transactiontime", "transactiondate", "transactiondatetime",
	}, timeAliases...)},
	{Name: "account", Aliases: []string{"accountid", "accountnumber", "customer", "customerid", "cardid", "userid"}},
	{Name: "merchant", Aliases: []string{"merchantid", "merchantname", "terminal", "terminalid", "payee"}},
	{Name: "amount", Aliases: []string{"txamount", "transactionamount", "amt", "amountcents", "amountminor", "cents"}},
	{Name: "currency", Optional: true, Aliases: []string{"currencycode", "txcurrency", "transactioncurrency", "ccy"}},
	{Name: "fraud", Optional: true, Aliases: []string{"txfraud", "isfraud", "fraudulent", "fraudflag", "fraudlabel"}},
}

// ReadTransactions reads transactions, ordered by time and line.
func ReadTransactions(ctx context.Context, in io.ReaderAt, o Options) (*Set[Transaction], error) {
	t, err := tabular.Open(ctx, in, transactionFields, o.Options)
	if err != nil {
		return nil, err
	}
	c := t.Columns
	p := &transactionParser{
		id: c[0], time: c[1], account: c[2], merchant: c[3], money: newMoney(c[4], c[5], o), fraud: c[6],
		scenario: slices.Index(t.Header, "TX_FRAUD_SCENARIO"), negate: o.Charges == "negative",
	}
	// Stripe's API has cents under the name "amount", whereas its dashboard exports dollars.
	if o.AmountUnit == "" && !p.money.minor && slices.Contains(t.Header, "object") &&
		slices.Contains(t.Header, "created") {
		return nil, errors.New("the rows look like Stripe API objects, whose amounts are in cents; " +
			"pass --amount-unit minor, or --amount-unit major if they are not")
	}
	s, err := read(ctx, t, o, format[Transaction]{idName: "account and id", parse: p.parse, decode: decodeTransaction})
	// Bank statements show spending as negative amounts.
	if err == nil && o.Charges == "" && p.refunds > max(p.charges, 1) {
		s.Close()
		return nil, fmt.Errorf("%d of %d amounts are negative; pass --charges negative if they are purchases, "+
			"or --charges positive if they are refunds", p.refunds, p.refunds+p.charges)
	}
	return s, err
}

type transactionParser struct {
	id, time, account, merchant, fraud *tabular.Column
	money                              money
	scenario                           int
	negate                             bool
	charges, refunds                   int
}

func (t *transactionParser) parse(r *tabular.Row, p *parsed) bool {
	p.time = eventTime(r, t.time)
	account, merchant := r.ID(t.account, maxKeyBytes), r.ID(t.merchant, maxKeyBytes)
	cents, currency := t.money.read(r)
	if t.negate {
		cents = -cents
	}
	if cents < 0 {
		t.refunds++
	} else {
		t.charges++
	}
	var id string
	if t.id.Present() {
		id = r.ID(t.id, maxIDBytes)
		p.id = p.id.Text(id).Text(account).Bool(cents < 0) // a refund may reuse its charge's id
	}
	p.body = p.body.Text(id).Text(account).Text(merchant).Text(currency).Int(cents)
	labelled := cents >= 0 && !r.Missing(t.fraud)
	var scenario uint64
	if t.scenario >= 0 {
		scenario, _ = strconv.ParseUint(r.Cells[t.scenario], 10, 8) // never imported, so it cannot spoil a row
	}
	p.labels = append(p.labels.Bool(labelled).Bool(labelled && isFraud(r, t.fraud)), byte(scenario))
	return true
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

func decodeTransaction(at position, r extsort.Record) Transaction {
	t := Transaction{
		Line: at.line, Time: at.time, ID: r.NextText(), Account: r.NextText(), Merchant: r.NextText(),
		Currency: r.NextText(), Cents: r.NextInt(), Labelled: r.NextBool(), Fraud: r.NextBool(),
	}
	t.Scenario = r[0]
	if t.ID == "" {
		sum := sha256.Sum256(extsort.Record{}.Int(t.Time.UnixMicro()).Text(t.Account).Text(t.Merchant).
			Text(t.Currency).Int(t.Cents).Int(at.occurrence))
		t.ID = hex.EncodeToString(sum[:12])
	}
	return t
}
