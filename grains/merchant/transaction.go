package merchant

import (
	"cmp"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// seen counts a charge and has it scored.
func seen(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Seen) error {
	at := t.EventTime().UnixMicro()
	totals, currency, err := totalsOf(s).With(e.Currency, e.AmountCents)
	if err := cmp.Or(checkTransaction(e.TransactionId, e.Account, at), err); err != nil {
		return err
	}

	if fromAccount(t) && len(e.Features) > 0 {
		features := featuresOf(s, e.Features, totals[currency], at)
		recordInputs(s, &features, at)
		t.Send(fraud.ScorerOf(e.Account), &fraudv1.Score{
			TransactionId: e.TransactionId, Account: e.Account, Merchant: t.Key(),
			AmountCents: e.AmountCents, Currency: e.Currency, Features: features.List(),
		})
	}
	var cents int64 // the top-level sums take only the first currency
	if currency == 0 {
		cents = e.AmountCents
	}
	totals.Charge(currency, e.AmountCents)
	s.Currencies, s.Cents = totals, s.Cents+cents
	count(s, e, at)
	w := charges(s)
	w.Add(advance(s, at), window.Hour(at), cents)
	s.Risk = risk(s, s.LastAtMicros)
	return nil
}

// vet has an authorization request scored.
func vet(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Vet) error {
	if !fromAccount(t) || len(e.Features) == 0 { // an earlier version of the account kind sends no features
		return vetV1(t, s, e)
	}
	var total *accountv1.CurrencyTotal
	if totals, currency, err := totalsOf(s).With(e.Currency, 0); err == nil { // a rejection would leave no reply
		total = totals[currency]
	}
	s.VettedCount++
	features := featuresOf(s, e.Features, total, t.EventTime().UnixMicro())
	t.Send(fraud.ScorerOf(e.Account), &fraudv1.Score{
		TransactionId: e.TransactionId, Account: e.Account, Merchant: t.Key(),
		AmountCents: e.AmountCents, Currency: e.Currency, Features: features.List(), Token: e.Token,
	})
	return nil
}

func refused(_ *grains.Turn, s *merchantv1.Merchant, _ *merchantv1.Refused) error {
	s.RefusedCount++
	return nil
}

func refunded(_ *grains.Turn, s *merchantv1.Merchant, e *accountv1.Refunded) error {
	totals, currency, err := totalsOf(s).With(e.Currency, e.AmountCents)
	if err != nil {
		return err
	}
	totals.Refund(currency, e.AmountCents)
	s.Currencies = totals
	return nil
}

// fromAccount reports whether the features in an event can be trusted.
func fromAccount(t *grains.Turn) bool {
	sender, _ := t.Sender()
	return sender.Kind == "account"
}

// totalsOf returns the totals per currency. Charges of version 1 had no currency.
func totalsOf(s *merchantv1.Merchant) fraud.Totals {
	if len(s.Currencies) == 0 && s.Count > 0 {
		return fraud.Totals{{Count: s.Count, Cents: s.Cents}}
	}
	return s.Currencies
}
