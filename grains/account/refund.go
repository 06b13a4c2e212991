package account

import (
	"cmp"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

type refund = accountv1.Ledger_Refund

func refunded(t *grains.Turn, s *accountv1.Account, e *accountv1.Refunded) error {
	return applyRefund(t, s, e, ledger.evictRefund)
}

// applyRefund counts a refund once and passes it to the merchant. It calls evict before it drops the oldest record.
func applyRefund(t *grains.Turn, s *accountv1.Account, e *accountv1.Refunded, evict func(ledger, *refund)) error {
	l := ledgerOf(s)
	c := l.find(hash64(e.TransactionId))
	e, err := resolveRefund(s, l, c, e)
	if err != nil {
		return err
	}
	r := &refund{
		Id: hash64(e.RefundId), Charge: hash64(e.TransactionId), AtMicros: t.EventTime().UnixMicro(), Cents: e.AmountCents,
	}
	totals, currency, err := totalsOf(s).With(e.Currency, r.Cents)
	if err := cmp.Or(err, checkTransaction(cmp.Or(e.TransactionId, e.RefundId), e.Merchant, r.AtMicros)); err != nil {
		return err
	}
	if i := slices.IndexFunc(l.Refunds, func(other *refund) bool { return other.Id == r.Id }); i >= 0 {
		if l.Refunds[i].Cents == r.Cents && l.Refunds[i].Charge == r.Charge {
			return nil
		}
		return grains.Rejectf("refund %q was already made with other details; use a new refund_id", e.RefundId)
	}
	repeat, err := evicted{l.EvictedRefunds}.check(r.Id, refundDetails(r), r.AtMicros)
	if err != nil {
		return grains.Rejectf("refund %q %v", e.RefundId, err)
	} else if repeat {
		return nil
	}
	if c != nil && r.Cents > l.refundable(r.Charge) {
		return grains.Rejectf("amount_cents is %d, but only %d of transaction %q are left to refund",
			r.Cents, l.refundable(r.Charge), e.TransactionId)
	}

	s.Ledger, s.Currencies = l.Ledger, totals
	totals.Refund(currency, r.Cents)
	if len(l.Refunds) == maxRefunds {
		evict(l, l.Refunds[0])
	}
	l.Refunds = window.Put(l.Refunds, len(l.Refunds), r, maxRefunds)
	t.Send("merchant/"+e.Merchant, e)
	return nil
}

// resolveRefund returns a copy of a refund that is completed from its charge, which may be nil.
func resolveRefund(s *accountv1.Account, l ledger, c charge, e *accountv1.Refunded) (*accountv1.Refunded, error) {
	full := &accountv1.Refunded{
		RefundId: cmp.Or(e.RefundId, e.TransactionId), TransactionId: e.TransactionId,
		Merchant: e.Merchant, AmountCents: e.AmountCents, Currency: e.Currency,
	}
	if c != nil {
		full.Merchant, full.Currency = l.merchant(c), totalsOf(s)[c.currency()].Currency
	}
	switch {
	case full.RefundId == "" || len(full.RefundId) > maxIDBytes:
		return nil, grains.Rejectf("refund_id must have 1 to %d bytes", maxIDBytes)
	case e.AmountCents <= 0:
		return nil, grains.Rejectf("amount_cents is %d; a refund must be positive", e.AmountCents)
	case full.Merchant == "":
		return nil, grains.Rejectf("transaction %.128q is not among the account's recent charges: "+
			"check the id, or set merchant", e.TransactionId)
	case e.Merchant != "" && e.Merchant != full.Merchant:
		return nil, wrongMerchant(e.TransactionId, full.Merchant, e.Merchant)
	case e.Currency != "" && !strings.EqualFold(e.Currency, full.Currency):
		return nil, grains.Rejectf("transaction %q has currency %q, not %.16q", e.TransactionId, full.Currency, e.Currency)
	}
	return full, nil
}

func (l ledger) refundable(id uint64) int64 {
	left := l.find(id).cents()
	for _, r := range l.Refunds {
		if r.Charge == id {
			left -= r.Cents
		}
	}
	return max(0, left)
}
