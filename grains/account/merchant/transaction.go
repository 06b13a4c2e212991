package merchant

import (
	"cmp"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/window"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// maxSampled is above the size of the trainer's sample, which may all be from one merchant.
const maxSampled = 8192

func assess(r *grains.Reader, s *merchantv1.Merchant, e *merchantv1.Seen) (*fraudv1.Assessment, error) {
	if !fromAccount(r) || len(e.Features) == 0 {
		return &fraudv1.Assessment{}, nil
	}
	return fraud.AssessCharge(r, s, e), nil
}

// seen counts a charge, and acts on its assessment if it has one.
func seen(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Seen, a *fraudv1.Assessment) error {
	return addCharge(t, s, e, func(at int64) {
		widen(s)
		inputs := fraud.Features(e.Features, a)
		recordInputs(s, inputs, at)
		fraud.Alert(t, e, a)
		if a.Weight > 0 {
			id := fraud.ExampleID(e.Account, e.TransactionId)
			inputs.Unpack(inputsAt(s, at), feature.Merchant) // as for a fraud, or the difference would reveal the label
			t.Send(fraud.TrainerGrain, fraud.Unlabelled(id, at, inputs, a))
			s.Sampled = window.Put(s.Sampled, len(s.Sampled), uint32(id), maxSampled)
		}
	})
}

// addCharge counts a valid charge. It first calls score for one with an account's features.
func addCharge(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Seen, score func(at int64)) error {
	at := t.EventTime().UnixMicro()
	totals, currency, err := fraud.MerchantTotals(s).With(e.Currency, e.AmountCents)
	if err := cmp.Or(checkTransaction(e.TransactionId, e.Account, at), err); err != nil {
		return err
	}

	if fromAccount(t) && len(e.Features) > 0 {
		score(at)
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
	s.Risk = fraud.Risk(s, s.LastAtMicros)
	return nil
}

func attempted(_ *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Attempted) error {
	if s.VettedCount++; e.Outcome != accountv1.Outcome_OUTCOME_APPROVE {
		s.RefusedCount++
	}
	return nil
}

func refunded(_ *grains.Turn, s *merchantv1.Merchant, e *accountv1.Refunded) error {
	totals, currency, err := fraud.MerchantTotals(s).With(e.Currency, e.AmountCents)
	if err != nil {
		return err
	}
	totals.Refund(currency, e.AmountCents)
	s.Currencies = totals
	return nil
}

// fromAccount reports whether the features in an event can be trusted.
func fromAccount(t interface{ Sender() (grains.Ref, bool) }) bool {
	sender, _ := t.Sender()
	return sender.Kind == "account"
}
