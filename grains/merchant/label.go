package merchant

import (
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	"github.com/granary-dev/granary/internal/kinds/fraud"
	"github.com/granary-dev/granary/internal/kinds/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

const maxFrauds = 64

// flagged counts a fraud or its withdrawal, and passes it to the model.
func flagged(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Flagged) error {
	// A charge withdraws the flag of an early label, which may have named a later time.
	withdrawal := e.Withdrawn && fromAccount(t) && s.FraudCount > 0
	if err := checkFlag(t, s, e); err != nil && !withdrawal {
		return err
	}

	id, at, label := fraud.ExampleID(e.Account, e.TransactionId), e.ChargedAtMicros, fraudv1.Label_LABEL_FRAUD
	w := frauds(s)
	if e.Withdrawn {
		label = fraudv1.Label_LABEL_WITHDRAWN
		s.FraudCount--
		s.Frauds = slices.DeleteFunc(s.Frauds, func(f *merchantv1.Merchant_Fraud) bool { return f.Id == id })
		w.Remove(window.Hour(s.LastAtMicros), window.Hour(at), 0)
	} else {
		s.FraudCount++
		s.Frauds = slices.Insert(s.Frauds, fraudsUntil(s, at), &merchantv1.Merchant_Fraud{
			Id: id, AtMicros: at, LabelledAtMicros: t.EventTime().UnixMicro(),
			AmountRatio: feature.At(e.Features, feature.AmountRatio),
		})
		s.Frauds = s.Frauds[max(0, len(s.Frauds)-maxFrauds):]
		w.Add(advance(s, at), window.Hour(at), 0)
	}
	s.Risk = risk(s, s.LastAtMicros)
	if fromAccount(t) && (len(e.Features) > 0 || e.Withdrawn) {
		sendExample(t, s, e.TransactionId, at, label, e.Features)
	}
	return nil
}

func verified(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Verified) error {
	sendExample(t, s, e.TransactionId, e.ChargedAtMicros, fraudv1.Label_LABEL_GENUINE, nil)
	return nil
}

// sendExample passes a label to the account's scorer. A fraud takes along the inputs of its time; the trainer already
// has those of the genuine charges that it needs.
func sendExample(t *grains.Turn, s *merchantv1.Merchant, id string, at int64, label fraudv1.Label, inputs []byte) {
	account, _ := t.Sender()
	example := &fraudv1.Example{Id: fraud.ExampleID(account.Key, id), AtMicros: at, Label: label}
	if label == fraudv1.Label_LABEL_FRAUD {
		example.Features = slices.Concat(inputs, inputsAt(s, at))
	}
	t.Send(fraud.ScorerOf(account.Key), example)
}

// fraudsUntil returns the number of listed frauds up to and including a time.
func fraudsUntil(s *merchantv1.Merchant, at int64) int {
	return sort.Search(len(s.Frauds), func(i int) bool { return s.Frauds[i].AtMicros > at })
}
