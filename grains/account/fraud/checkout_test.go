package fraud_test

import (
	"testing"
	"time"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	"github.com/granary-dev/granary/test/testkit/checkout"
)

// bankCheckout lets accounts decide on the payments of a [checkout.Run].
type bankCheckout struct{ *bank }

func (b bankCheckout) Declines(p checkout.Payment) bool {
	request := &accountv1.Authorize{TransactionId: p.ID, Merchant: p.Shop, AmountCents: p.Cents}
	d := b.send("account/"+p.Card, p.At.Sub(today), request).(*accountv1.Decision)
	return d.Outcome == accountv1.Outcome_OUTCOME_DECLINE
}

func (b bankCheckout) Charge(p checkout.Payment) {
	charged := &accountv1.Charged{TransactionId: p.ID, Merchant: p.Shop, AmountCents: p.Cents}
	b.send("account/"+p.Card, p.At.Sub(today), charged)
}

func (b bankCheckout) Chargeback(p checkout.Payment, at time.Time) {
	b.label(p.Card, p.ID, true, at.Sub(today))
}

func (b bankCheckout) Pause() { b.Advance(time.Minute) }

func TestObeyedModelKeepsItsPatterns(t *testing.T) {
	t.Parallel()
	open := checkout.Run(bankCheckout{newBank(t)}, false)
	closed := checkout.Run(bankCheckout{newBank(t)}, true)
	t.Logf("open loop: %+v", open)
	t.Logf("closed loop: %+v", closed)
	if open.Stopped < open.Frauds*3/4 {
		t.Fatal("the open loop has not learnt the patterns")
	}
	if closed.Stopped < open.Stopped*85/100 || closed.Refused > open.Refused {
		t.Error("the closed loop must stop 85% as many frauds, and no more genuine payments")
	}
}
