package account

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

func TestVersionThreeUsesEarlierState(t *testing.T) {
	s, at, kind := &accountv1.Account{}, time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), Kind.MustDefine()
	apply := func(version uint32, e proto.Message) {
		t.Helper()
		at = at.Add(day)
		handler, _ := kind.AtLeast(version).Event(string(proto.MessageName(e)))
		in := grains.Input{Grain: grains.Ref{Kind: "account", Key: "1"}, Seq: 1, Now: at.UnixMicro()}
		if err := new(grains.Runner).Run(handler, in, s, e).Err; err != nil {
			t.Fatal(err)
		}
	}
	for i := range 6 {
		apply(2, &accountv1.Charged{TransactionId: fmt.Sprint(i), Merchant: "m", AmountCents: 100})
	}
	apply(2, &accountv1.Labelled{TransactionId: "5", Merchant: "m", ChargedAtMicros: at.UnixMicro(), Fraud: true})

	apply(3, &accountv1.Charged{TransactionId: "0", Merchant: "m", AmountCents: 100})
	apply(3, &accountv1.Charged{TransactionId: "6", Merchant: "m", AmountCents: 1900})
	want := []accountv1.Reason{
		accountv1.Reason_REASON_AMOUNT_FAR_ABOVE_MEAN, accountv1.Reason_REASON_LARGEST_AMOUNT_YET,
		accountv1.Reason_REASON_RECENT_FRAUD,
	}
	if s.Count != 7 || s.Currencies[0].Cents != 2500 || !slices.Equal(s.Reasons, want) {
		t.Errorf("count %d, totals %v, reasons %v", s.Count, s.Currencies, s.Reasons)
	}
	apply(3, &accountv1.Labelled{TransactionId: "5"})
	if s.FraudCount != 0 || s.LabelledCount != 1 || s.LastFraudAtMicros != 0 {
		t.Errorf("after the withdrawal: %d frauds of %d, last at %d", s.FraudCount, s.LabelledCount, s.LastFraudAtMicros)
	}
}

func TestAttemptOfVersionFiveCanBeRetried(t *testing.T) {
	s, kind := &accountv1.Account{}, Kind.MustDefine()
	ask := func(version uint32, merchant string, cents int64) error {
		handler, _ := kind.AtLeast(version).Event("Authorize")
		in := grains.Input{Grain: grains.Ref{Kind: "account", Key: "1"}, Seq: 1, Now: 1}
		e := &accountv1.Authorize{TransactionId: "t", Merchant: merchant, AmountCents: cents}
		return new(grains.Runner).Run(handler, in, s, e).Err
	}
	err := errors.Join(ask(5, "n", 1), ask(5, "m", 2))
	if err != nil || s.Ledger.Attempts[0].AmountHash != 0 {
		t.Fatalf("version 5 must replay unchanged: %v, %v", err, s.Ledger.GetAttempts())
	}
	other, retry, changed := ask(8, "n", 2), ask(8, "m", 2), ask(8, "m", 3)
	if other == nil || retry != nil || changed == nil {
		t.Errorf("another merchant: %v; a retry: %v; another amount: %v", other, retry, changed)
	}
}
