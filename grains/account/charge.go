package account

import (
	"errors"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// transaction is a valid charge or authorization request.
type transaction struct {
	id        uint64
	at, cents int64
	merchant  string
	totals    fraud.Totals // the account's, including the transaction's currency
	currency  int          // index in totals
}

type payment interface {
	GetTransactionId() string
	GetMerchant() string
	GetAmountCents() int64
	GetCurrency() string
}

func parse(at time.Time, s *accountv1.Account, e payment) (tx transaction, err error) {
	tx = transaction{
		id: hash64(e.GetTransactionId()), at: at.UnixMicro(),
		cents: e.GetAmountCents(), merchant: e.GetMerchant(),
	}
	if err = checkTransaction(e.GetTransactionId(), tx.merchant, tx.at); err == nil {
		tx.totals, tx.currency, err = totalsOf(s).With(e.GetCurrency(), tx.cents)
	}
	return tx, err
}

func (tx transaction) total() *accountv1.CurrencyTotal { return tx.totals[tx.currency] }

// totalsOf returns the totals per currency. Charges of earlier versions had no currency.
func totalsOf(s *accountv1.Account) fraud.Totals {
	if len(s.Currencies) == 0 && s.Count > 0 {
		return fraud.Totals{{Count: s.Count, Cents: s.Cents, MaxCents: s.MaxCents}}
	}
	return s.Currencies
}

func charged(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged) error {
	return current.applyCharge(t, s, e, ledger.evictCharges)
}

// checkRepeat rejects a transaction that differs from the charge with its id.
func (l ledger) checkRepeat(c charge, id string, tx transaction) error {
	if c.cents() == tx.cents && c.currency() == tx.currency && l.merchant(c) == tx.merchant {
		return nil
	}
	return grains.Rejectf("transaction %q was already charged with other details: %d cents, currency %q, merchant %q",
		id, c.cents(), tx.totals[c.currency()].Currency, l.merchant(c))
}

// applyCharge counts a charge once. It calls evict before it drops the n oldest records.
func (g logic) applyCharge(t *grains.Turn, s *accountv1.Account, e *accountv1.Charged,
	evict func(l ledger, n int, now int64),
) error {
	tx, err := parse(t.EventTime(), s, e)
	if err != nil {
		return err
	}
	l := ledgerOf(s)
	if c := l.find(tx.id); c != nil {
		return l.checkRepeat(c, e.TransactionId, tx)
	}
	repeat, err := evicted{l.EvictedCharges}.check(tx.id, chargeDetails(tx.cents, tx.currency, tx.merchant), tx.at)
	if err != nil && !(e.History && errors.Is(err, errTooOld)) { // an import finds its own repeats
		return grains.Rejectf("transaction %q %v", e.TransactionId, err)
	} else if repeat {
		return nil
	}

	features := g.features(s, l, tx)
	s.Score, s.Reasons = fraud.Signs(&features, uint32(g))
	s.Ledger, s.Currencies = l.Ledger, tx.totals
	addToTotals(s, tx)
	addRecent(s, e, tx.at)
	if n, due := l.expiring(tx.at); due {
		evict(l, n, tx.at)
		l.drop(n)
	}
	l.dropAttempts(tx.id, tx.at)
	if g == current {
		l.widen()
		l.forgetAttempts(tx.id, tx.at)
	}
	c := l.add(tx, &features)

	t.Send("merchant/"+e.Merchant, &merchantv1.Seen{
		TransactionId: e.TransactionId, Account: t.Key(), AmountCents: tx.cents, Currency: tx.total().Currency,
		Features: features.List(), History: e.History && g == current,
	})
	if early := l.dispute(tx.id); early != nil {
		g.attachLabel(t, s, early, e, c)
	}
	return nil
}

// addToTotals counts a charge. The top-level sums take only the account's first currency.
func addToTotals(s *accountv1.Account, tx transaction) {
	tx.totals.Charge(tx.currency, tx.cents)
	if s.Count++; s.Count == 1 || tx.at < s.FirstAtMicros {
		s.FirstAtMicros = tx.at
	}
	var cents int64
	if tx.currency == 0 {
		cents = tx.cents
		if tx.total().Count == 1 || cents < s.MinCents {
			s.MinCents = cents
		}
		s.Cents, s.MaxCents = s.Cents+cents, max(s.MaxCents, cents)
		addSquare(s, cents)
	}
	moveOn(s, tx.at)
	s.LastAtMicros = max(s.LastAtMicros, tx.at)
	w := charges(s)
	w.Add(window.Hour(s.LastAtMicros), window.Hour(tx.at), cents)
}
