package merchant

import (
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/account/fraud"
	"github.com/granary-dev/granary/grains/account/fraud/feature"
	fraudv1 "github.com/granary-dev/granary/proto/granary/fraud/v1"
	merchantv1 "github.com/granary-dev/granary/proto/granary/merchant/v1"
)

// Version 2 passes every transaction and label to the account's scorer.

func seenV2(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Seen) error {
	return addCharge(t, s, e, func(at int64) {
		features := feature.Of(e.Features)
		fraud.AddMerchantFeaturesV1(&features, s, e.Currency, at)
		recordInputs(s, &features, at)
		t.Send(fraud.ScorerOf(e.Account), &fraudv1.Score{
			TransactionId: e.TransactionId, Account: e.Account, Merchant: t.Key(),
			AmountCents: e.AmountCents, Currency: e.Currency, Features: features.List(),
		})
	})
}

func vetV2(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Vet) error {
	if !fromAccount(t) || len(e.Features) == 0 { // an earlier version of the account kind sends no features
		return vetV1(t, s, e)
	}
	s.VettedCount++
	features := feature.Of(e.Features)
	fraud.AddMerchantFeaturesV1(&features, s, e.Currency, t.EventTime().UnixMicro())
	t.Send(fraud.ScorerOf(e.Account), &fraudv1.Score{
		TransactionId: e.TransactionId, Account: e.Account, Merchant: t.Key(),
		AmountCents: e.AmountCents, Currency: e.Currency, Features: features.List(), Token: e.Token,
	})
	return nil
}

func refusedV2(_ *grains.Turn, s *merchantv1.Merchant, _ *merchantv1.Refused) error {
	s.RefusedCount++
	return nil
}

func flaggedV2(t *grains.Turn, s *merchantv1.Merchant, e *merchantv1.Flagged) error {
	if err := addFlag(t, s, e); err != nil || !trains(t, e) {
		return err
	}
	if e.Withdrawn {
		sendLabelV2(t, e.TransactionId, e.ChargedAtMicros, fraudv1.Label_LABEL_WITHDRAWN, nil)
	} else {
		account := e.Features[:min(len(e.Features), feature.AccountV1.Size())] // it may already run a later version
		inputs := slices.Concat(account, inputsAt(s, e.ChargedAtMicros))
		sendLabelV2(t, e.TransactionId, e.ChargedAtMicros, fraudv1.Label_LABEL_FRAUD, inputs)
	}
	return nil
}

func verifiedV2(t *grains.Turn, _ *merchantv1.Merchant, e *merchantv1.Verified) error {
	sendLabelV2(t, e.TransactionId, e.ChargedAtMicros, fraudv1.Label_LABEL_GENUINE, nil)
	return nil
}

func sendLabelV2(t *grains.Turn, transaction string, at int64, label fraudv1.Label, inputs []byte) {
	account, _ := t.Sender()
	t.Send(fraud.ScorerOf(account.Key), &fraudv1.Example{
		Id: fraud.ExampleID(account.Key, transaction), AtMicros: at, Label: label, Features: inputs,
	})
}
