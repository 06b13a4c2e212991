package account

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

type attempt = accountv1.Ledger_Attempt

func assess(r *grains.Reader, s *accountv1.Account, e *accountv1.Authorize) (*fraudv1.Assessment, error) {
	tx, err := parse(r.EventTime(), s, e)
	if err != nil {
		return nil, err
	}
	features := current.features(s, ledgerOf(s), tx)
	return fraud.AssessAuthorize(r, e, &features), nil
}

// authorize rejects another payment under a known id, which would pass as a retry and escape the velocity windows.
func authorize(t *grains.Turn, s *accountv1.Account, e *accountv1.Authorize, a *fraudv1.Assessment) error {
	tx, err := parse(t.EventTime(), s, e)
	if err != nil {
		return err
	}
	l := ledgerOf(s)
	amount := hashDetails(hash64(tx.total().Currency), tx.cents) | 1 // never 0, which means unknown
	if c := l.find(tx.id); c != nil {
		err = l.checkRepeat(c, e.TransactionId, tx)
	} else if p := l.attempt(tx.id); p != nil && (p.Merchant != tx.merchant || cmp.Or(p.AmountHash, amount) != amount) {
		err = grains.Rejectf("transaction %q was already attempted with another merchant, amount or currency; "+
			"use a new transaction id", e.TransactionId)
	}
	if err == nil {
		decide(t, s, e, a, tx, amount)
	}
	return err
}

// decide counts an attempt, replies with its decision and then updates the merchant.
func decide(t *grains.Turn, s *accountv1.Account, e *accountv1.Authorize, a *fraudv1.Assessment, tx transaction,
	amountHash uint32,
) {
	l := countAttempt(s, ledgerOf(s), tx)
	if l.find(tx.id) == nil && l.dispute(tx.id) == nil { // a label keeps the attempt that it was given for
		l.keepAttempt(&attempt{
			Id: tx.id, Merchant: tx.merchant, AtMicros: tx.at, Probability: float32(a.Probability),
			Inputs: fraud.Features(a.AccountFeatures, a).Pack(nil, feature.Example), AmountHash: amountHash,
		})
	}

	score := fraud.Authorization(t.Key(), e, a)
	decided := &accountv1.Decided{
		TransactionId: e.TransactionId, Account: t.Key(), Merchant: e.Merchant, AmountCents: tx.cents,
		Currency: tx.total().Currency, AtMicros: tx.at, Decision: fraud.Decision(score, a),
	}
	t.Reply(decided.Decision)
	t.Publish(decisionStream, decided)
	if !decided.Decision.Approved {
		openReview(t, s, &entityv1.OpenReview{Payment: decided, Features: score.Features})
	}
	t.Send("merchant/"+e.Merchant, &merchantv1.Attempted{TransactionId: e.TransactionId, Outcome: a.Outcome})
	if a.ReportsStop {
		t.Send(fraud.TrainerGrain, &fraudv1.Example{AtMicros: tx.at, Stopped: true})
	}
}

// countAttempt adds an authorization request to the velocity windows, unless it was already charged.
func countAttempt(s *accountv1.Account, l ledger, tx transaction) ledger {
	s.Ledger = l.Ledger
	s.AuthorizeCount++
	l.dropAttempts(tx.id, tx.at)
	if l.find(tx.id) == nil {
		l.AttemptIds = window.Put(l.AttemptIds, len(l.AttemptIds), tx.id, maxAttempts)
		l.AttemptAtMicros = window.Put(l.AttemptAtMicros, len(l.AttemptAtMicros), tx.at, maxAttempts)
	}
	return l
}

func (l ledger) keepAttempt(a *attempt) {
	l.forgetAttempts(a.Id, a.AtMicros)
	l.Attempts = window.Put(l.Attempts, len(l.Attempts), a, maxAttempts)
}

// forgetAttempts drops the attempt of a transaction, and those too old for a label.
func (l ledger) forgetAttempts(id uint64, now int64) {
	l.Attempts = slices.DeleteFunc(l.Attempts, func(a *attempt) bool { return a.Id == id || now-a.AtMicros > retention })
}

func (l ledger) attempt(id uint64) *attempt {
	if i := slices.IndexFunc(l.Attempts, func(a *attempt) bool { return a.Id == id }); i >= 0 {
		return l.Attempts[i]
	}
	return nil
}
