package account

import (
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// authorize counts an attempt and sends its features to the merchant. A scorer gives the reply.
func authorize(t *grains.Turn, s *accountv1.Account, e *accountv1.Authorize) error {
	tx, err := parse(t, s, e)
	if err != nil {
		return err
	}

	l := ledgerOf(s)
	features := featuresOf(s, l, tx)
	s.Ledger = l.Ledger
	s.AuthorizeCount++
	l.dropAttempts(tx.id, tx.at)
	if l.find(tx.id) == nil {
		l.AttemptIds = window.Put(l.AttemptIds, len(l.AttemptIds), tx.id, maxAttempts)
		l.AttemptAtMicros = window.Put(l.AttemptAtMicros, len(l.AttemptAtMicros), tx.at, maxAttempts)
	}

	vet := &merchantv1.Vet{
		TransactionId: e.TransactionId, Account: t.Key(), AmountCents: tx.cents, Currency: tx.total().Currency,
		Features: features.List(), Token: t.Defer(),
	}
	vet.AccountScore, vet.AccountReasons = fraud.Signs(&features)
	t.Send("merchant/"+e.Merchant, vet)
	return nil
}
