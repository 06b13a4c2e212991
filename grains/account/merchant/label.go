package merchant

import (
	"bytes"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	"github.com/granary-dev/granary/grains/window"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

const maxFrauds = 64

// flagged counts a fraud or its withdrawal, and passes it to the trainer. A fraud takes along the inputs of its time;
// the trainer already has those of the genuine charges that it needs.
func flagged(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Flagged) error {
	if err := addFlag(t, s, e); err != nil || !trains(t, e) {
		return err
	}
	id, at := fraud.ExampleID(e.Account, e.TransactionId), e.ChargedAtMicros
	example := fraud.Label(id, at, fraudv1.Label_LABEL_WITHDRAWN, nil, 0)
	if !e.Withdrawn {
		var v feature.Vector
		v.Unpack(e.Features, feature.Account)
		v.Unpack(inputsAt(s, at), feature.Merchant)
		example = fraud.Label(id, at, fraudv1.Label_LABEL_FRAUD, v.Pack(nil, feature.Example), 0)
	}
	example.History = e.History
	forgetSampled(s, id)
	t.Send(fraud.TrainerGrain, example)
	return nil
}

func trains(t *grains.Turn, e *merchantv1.Flagged) bool {
	return fromAccount(t) && (len(e.Features) > 0 || e.Withdrawn)
}

func addFlag(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Flagged) error {
	// A charge withdraws the flag of an early label, which may have named a later time.
	withdrawal := e.Withdrawn && fromAccount(t) && s.FraudCount > 0
	if err := checkFlag(t, s, e); err != nil && !withdrawal {
		return err
	}

	id, at := fraud.ExampleID(e.Account, e.TransactionId), e.ChargedAtMicros
	w := frauds(s)
	if e.Withdrawn {
		s.FraudCount--
		s.Frauds = slices.DeleteFunc(s.Frauds, func(f *merchantv1.Merchant_Fraud) bool { return f.Id == id })
		w.Remove(window.Hour(s.LastAtMicros), window.Hour(at), 0)
	} else {
		s.FraudCount++
		s.Frauds = slices.Insert(s.Frauds, fraud.FraudsUntil(s, at), &merchantv1.Merchant_Fraud{
			Id: id, AtMicros: at, LabelledAtMicros: t.EventTime().UnixMicro(),
			AmountRatio: feature.At(e.Features, feature.AmountRatio),
		})
		s.Frauds = s.Frauds[max(0, len(s.Frauds)-maxFrauds):]
		w.Add(advance(s, at), window.Hour(at), 0)
	}
	s.Risk = fraud.Risk(s, s.LastAtMicros)
	return nil
}

// verified passes a genuine label to the trainer if the charge was sampled.
func verified(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Verified) error {
	account, _ := t.Sender()
	switch id := fraud.ExampleID(account.Key, e.TransactionId); {
	case forgetSampled(s, id):
		t.Send(fraud.TrainerGrain, fraud.Label(id, e.ChargedAtMicros, fraudv1.Label_LABEL_GENUINE, nil, 0))
	case bytes.HasPrefix(noInputs[sizeV2:], inputsAt(s, e.ChargedAtMicros)[sizeV2:]):
		return verifiedV2(t, s, e) // the charge is from before the upgrade, so only its scorer knows
	}
	return nil
}

func forgetSampled(s *merchantv1.Merchant, id uint64) (found bool) {
	i := slices.Index(s.Sampled, uint32(id))
	if i >= 0 {
		s.Sampled = slices.Delete(s.Sampled, i, i+1)
	}
	return i >= 0
}
