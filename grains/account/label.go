package account

import (
	"slices"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

type dispute = accountv1.Ledger_Dispute

func labelled(t *grains.Turn, s *accountv1.Account, e *accountv1.Labelled) error {
	return current.applyLabel(t, s, e, e.Imported)
}

// replaces reports whether a label wins over an earlier one, which may be nil. An import makes up its labels' times.
func replaces(next, earlier *dispute) bool {
	if earlier != nil && next.Imported != earlier.Imported {
		return earlier.Imported
	}
	return next.LabelledAtMicros >= earlier.GetLabelledAtMicros()
}

// applyLabel keeps the latest label of a transaction and reports a change to its merchant or, if the transaction was
// not charged, to the trainer.
func (g logic) applyLabel(t *grains.Turn, s *accountv1.Account, e *accountv1.Labelled, imported bool) error {
	l, id := ledgerOf(s), hash64(e.TransactionId)
	c := l.find(id)
	label, err := g.resolveLabel(t, l, c, e)
	if err != nil {
		return err
	}
	label.Imported = imported
	previous := currentLabel(s, l, c, id)
	if !replaces(label, previous) {
		return nil
	}

	s.Ledger = l.Ledger
	l.markReview(t, id, label)
	if previous == nil {
		s.LabelledCount++
	}
	// A cleared charge has the label's time only in seconds, and would order labels differently from its case.
	if c != nil && !e.Fraud && !previous.GetFraud() && l.dispute(id) == nil && !slices.Contains(l.ReviewIds, id) {
		c.setCleared(label) // most labels are of this sort, and take no space
	} else {
		l.setDispute(label)
	}
	changed, history := e.Fraud != previous.GetFraud(), e.History && g == current
	if changed {
		countFraud(s, l, e.Fraud)
	}
	switch {
	case label.Attempt && (changed || previous == nil):
		example := attemptExample(t, l.attempt(id), label, e.TransactionId)
		example.History = history
		t.Send(fraud.TrainerGrain, example)
	case changed:
		t.Send("merchant/"+label.Merchant, &merchantv1.Flagged{
			TransactionId: e.TransactionId, Account: t.Key(), ChargedAtMicros: label.AtMicros, Withdrawn: !e.Fraud,
			Features: c.inputs(), History: history,
		})
	case previous == nil && c.inputs() != nil:
		t.Send("merchant/"+label.Merchant, &merchantv1.Verified{TransactionId: e.TransactionId, ChargedAtMicros: c.at()})
	}
	return nil
}

// attemptExample has the inputs of the attempt's decision, unless the attempt is no longer kept.
func attemptExample(t *grains.Turn, a *attempt, label *dispute, transaction string) *fraudv1.Example {
	verdict := fraudv1.Label_LABEL_GENUINE
	if label.Fraud {
		verdict = fraudv1.Label_LABEL_FRAUD
	}
	id := fraud.AttemptID(t.Key(), transaction)
	return fraud.Label(id, label.AtMicros, verdict, a.GetInputs(), float64(a.GetProbability()))
}

// attachLabel applies a label that arrived before its charge, and corrects the merchant and time that it named.
func (g logic) attachLabel(t *grains.Turn, s *accountv1.Account, label *dispute, e *accountv1.Charged, c charge) {
	switch {
	case label.Attempt: // the charge replaces the attempt: a fraud label without inputs takes it out of training
		t.Send(fraud.TrainerGrain, attemptExample(t, nil, &dispute{AtMicros: label.AtMicros, Fraud: true}, e.TransactionId))
	case label.Fraud:
		t.Send("merchant/"+label.Merchant, &merchantv1.Flagged{
			TransactionId: e.TransactionId, Account: t.Key(), ChargedAtMicros: label.AtMicros, Withdrawn: true,
		})
	}
	if label.Fraud {
		t.Send("merchant/"+e.Merchant, &merchantv1.Flagged{
			TransactionId: e.TransactionId, Account: t.Key(), ChargedAtMicros: c.at(), Features: c.inputs(),
			History: e.History && g == current,
		})
	} else {
		t.Send("merchant/"+e.Merchant, &merchantv1.Verified{TransactionId: e.TransactionId, ChargedAtMicros: c.at()})
	}
	label.Merchant, label.AtMicros, label.Attempt = e.Merchant, c.at(), false
	s.LastFraudAtMicros = ledgerOf(s).lastFraudAt()
}

// resolveLabel checks a label and completes it from an earlier label, its charge, which may be nil, or its attempt.
func (g logic) resolveLabel(t *grains.Turn, l ledger, c charge, e *accountv1.Labelled) (*dispute, error) {
	label := &dispute{
		Id: hash64(e.TransactionId), Merchant: e.Merchant, AtMicros: e.ChargedAtMicros,
		LabelledAtMicros: t.EventTime().UnixMicro(), Fraud: e.Fraud,
	}
	switch earlier, tried := l.dispute(label.Id), l.attempt(label.Id); {
	case earlier != nil:
		label.Merchant, label.AtMicros, label.Attempt = earlier.Merchant, earlier.AtMicros, earlier.Attempt
	case c != nil:
		label.Merchant, label.AtMicros = l.merchant(c), c.at()
	case tried != nil:
		label.Merchant, label.AtMicros, label.Attempt = tried.Merchant, tried.AtMicros, true
	case e.TransactionId != "" && (e.Merchant == "" || e.ChargedAtMicros == 0):
		return nil, grains.Rejectf("transaction %.128q is not among the account's recent charges or attempts: "+
			"check the id, or set merchant and charged_at_micros", e.TransactionId)
	default:
		label.Attempt = e.Attempt && g == current
	}
	if isVerdict(t) { // its case knows only the time of the Authorize, and nobody would see a rejection
		label.LabelledAtMicros = max(label.LabelledAtMicros, label.AtMicros)
	}
	switch {
	case e.Merchant != "" && e.Merchant != label.Merchant:
		return nil, wrongMerchant(e.TransactionId, label.Merchant, e.Merchant)
	case label.AtMicros > label.LabelledAtMicros:
		return nil, grains.Rejectf("the label is dated %s, before its charge at %s",
			t.EventTime().Format(time.RFC3339Nano), time.UnixMicro(label.AtMicros).UTC().Format(time.RFC3339Nano))
	}
	return label, checkTransaction(e.TransactionId, label.Merchant, label.AtMicros)
}

func wrongMerchant(transaction, charged, named string) error {
	return grains.Rejectf("transaction %q was charged by merchant %q, not %.128q", transaction, charged, named)
}

// currentLabel returns the verdict and time of a transaction's label, or nil if it has none.
func currentLabel(s *accountv1.Account, l ledger, c charge, id uint64) *dispute {
	if d := l.dispute(id); d != nil {
		return d
	}
	if c != nil {
		if at, ok := c.clearedAt(); ok {
			return &dispute{AtMicros: c.at(), LabelledAtMicros: at, Imported: c.clearedByImport()}
		}
	}
	if i := slices.Index(s.LabelHashes, id); i >= 0 { // from an earlier version
		return &dispute{Fraud: s.LabelFrauds[i]}
	}
	return nil
}

func countFraud(s *accountv1.Account, l ledger, added bool) {
	if added {
		s.FraudCount++
	} else if s.FraudCount > 0 {
		s.FraudCount--
	}
	s.LastFraudAtMicros = l.lastFraudAt()
}

func (l ledger) lastFraudAt() (at int64) {
	for _, d := range l.Disputes {
		if d.Fraud {
			at = max(at, d.AtMicros)
		}
	}
	return at
}

func (l ledger) dispute(id uint64) *dispute {
	if i := slices.IndexFunc(l.Disputes, func(d *dispute) bool { return d.Id == id }); i >= 0 {
		return l.Disputes[i]
	}
	return nil
}

func (l ledger) setDispute(label *dispute) {
	l.Disputes = slices.DeleteFunc(l.Disputes, func(d *dispute) bool {
		return d.Id == label.Id || d.Id == 0 && d.AtMicros == label.AtMicros // see ledgerOf
	})
	l.Disputes = window.Put(l.Disputes, len(l.Disputes), label, maxDisputes)
}
