package account

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// suspected publishes a merchant's alert, and puts its charge into the review queue.
func suspected(t *grains.Turn, s *accountv1.Account, e *accountv1.Suspected) error {
	a := e.Alert
	openReview(t, s, &entityv1.OpenReview{Charged: true, Features: e.Features, Payment: &accountv1.Decided{
		TransactionId: a.GetTransactionId(), Account: t.Key(), Merchant: a.GetMerchant(), AmountCents: a.GetAmountCents(),
		Currency: a.GetCurrency(), AtMicros: a.GetChargedAtMicros(), Decision: a.GetDecision(),
	}})
	return publishAlert(t, s, e)
}

// openReview opens a case for a transaction, unless an earlier decision on it has one.
func openReview(t *grains.Turn, s *accountv1.Account, e *entityv1.OpenReview) {
	p, l := e.Payment, ledgerOf(s)
	id := hash64(p.TransactionId)
	if slices.Contains(l.ReviewIds, id) {
		return
	}
	outcome, rule := review.Verdict(p.Decision)
	key := review.NewKey(t, review.Accounts, p.AtMicros,
		review.Terms{Outcome: outcome, Rule: rule, Keys: []string{p.TransactionId, p.Account, p.Merchant}})
	s.Ledger = l.Ledger
	l.ReviewIds = window.Put(l.ReviewIds, len(l.ReviewIds), id, review.PerAccount)
	l.ReviewKeys = window.Put(l.ReviewKeys, len(l.ReviewKeys), key, review.PerAccount)
	t.Send(review.Grain(key), e)
	if label := currentLabel(s, l, l.find(id), id); label != nil {
		l.markReview(t, id, label)
	}
}

// labelledOrLate is [labelled] from version 8 on. It takes the labels of verdicts from their cases, and passes a label
// that loses by its time on to its case, where it may contradict a reviewer.
func labelledOrLate(t *grains.Turn, s *accountv1.Account, e *accountv1.Labelled) error {
	l, id := ledgerOf(s), hash64(e.TransactionId)
	c := l.find(id)
	known := c != nil || l.dispute(id) != nil || l.attempt(id) != nil
	if isVerdict(t) && known {
		e.Merchant = "" // the charge may name another merchant than its Authorize did
	}
	latest, at := currentLabel(s, l, c, id), t.EventTime().UnixMicro()
	late := latest != nil && !latest.Imported && !e.Imported && e.Fraud != latest.Fraud && at < latest.LabelledAtMicros
	if err := labelled(t, s, e); err != nil {
		return err
	}
	if i := slices.Index(l.ReviewIds, id); late && i >= 0 {
		t.Send(review.Grain(l.ReviewKeys[i]), &entityv1.MarkReview{Fraud: e.Fraud, Time: at, Late: true})
	}
	return nil
}

// isVerdict reports whether a label comes from a case. Cases send none before version 8.
func isVerdict(t *grains.Turn) bool {
	sender, _ := t.Sender()
	return sender.Kind == review.KindName
}

// markReview passes a label on to its transaction's case, if there is one.
func (l ledger) markReview(t *grains.Turn, id uint64, label *dispute) {
	if i := slices.Index(l.ReviewIds, id); i >= 0 {
		mark := &entityv1.MarkReview{Fraud: label.Fraud, Time: label.LabelledAtMicros}
		if label.Imported { // a case goes by time alone, and no other label is before the transaction
			mark.Time = label.AtMicros
		}
		t.Send(review.Grain(l.ReviewKeys[i]), mark)
	}
}
