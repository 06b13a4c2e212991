package account

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
)

// card runs one account on a version of the kind.
type card struct {
	*testing.T
	*accountv1.Account
	kind   *grains.Definition
	runner grains.Runner
}

func newCard(t *testing.T, version uint32) *card {
	return &card{T: t, Account: &accountv1.Account{}, kind: Kind.MustDefine().AtLeast(version)}
}

// send expects a rejection with a text, or none if that is empty.
func (c *card) send(after time.Duration, e proto.Message, rejection string) {
	c.Helper()
	handler, _ := c.kind.Event(string(proto.MessageName(e)))
	at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(after)
	in := grains.Input{Grain: grains.Ref{Kind: "account", Key: "1"}, Seq: 1, EventTime: at.UnixNano()}
	err := c.runner.Run(handler, in, c.Account, e).Err
	if (err == nil) != (rejection == "") || !strings.Contains(fmt.Sprint(err), rejection) {
		c.Fatalf("%v: got %v, want %q", e, err, rejection)
	}
}

func (c *card) chargeEvery(step time.Duration, n int) {
	for i := range n {
		c.send(time.Duration(i)*step, chargeOf(i, 100), "")
	}
}

func chargeOf(id int, cents int64) *accountv1.Charged {
	return &accountv1.Charged{TransactionId: fmt.Sprint(id), Merchant: "m", AmountCents: cents}
}

func TestBusyAccountCountsARepeatOnce(t *testing.T) {
	for version, want := range map[uint32]uint64{5: 3001, 8: 3000} {
		c := newCard(t, version)
		c.chargeEvery(time.Second, 3000)
		c.send(day, chargeOf(0, 100), "")
		if c.Count != want {
			t.Errorf("version %d counts %d charges, want %d", version, c.Count, want)
		}
	}
}

func TestEvictedIDsAreBounded(t *testing.T) {
	const n = maxEvicted + 2*maxCharges
	c := newCard(t, Kind.Version)
	c.chargeEvery(time.Hour/8, n)
	kept := n - ledgerOf(c.Account).len() - maxEvicted // the oldest id
	c.send(time.Duration(kept-1)*time.Hour/8, chargeOf(kept-1, 100), "may be a repeat")
	c.send(time.Duration(kept)*time.Hour/8, chargeOf(kept, 100), "")
	c.send(time.Duration(kept)*time.Hour/8, chargeOf(kept, 101), "other details")
	c.send(time.Duration(kept)*time.Hour/8, chargeOf(n, 100), "") // late, but new
	if ids := len(c.Ledger.EvictedCharges.Ids); c.Count != n+1 || ids != maxEvicted {
		t.Errorf("%d charges, %d evicted ids", c.Count, ids)
	}
}

func TestOrdinaryAccountKeepsOnlyAHorizon(t *testing.T) {
	c := newCard(t, Kind.Version)
	c.chargeEvery(day/2, 1000)
	c.send(0, chargeOf(0, 100), "may be a repeat")
	older := chargeOf(-1, 100)
	older.History = true
	c.send(-day, older, "")
	if ids := len(c.Ledger.EvictedCharges.Ids); c.Count != 1001 || ids != 0 {
		t.Errorf("%d charges, %d evicted ids", c.Count, ids)
	}
}

func TestEvictedRefundCountsOnce(t *testing.T) {
	c := newCard(t, Kind.Version)
	refundOf := func(id int, cents int64) *accountv1.Refunded {
		return &accountv1.Refunded{RefundId: fmt.Sprint(id), Merchant: "m", AmountCents: cents}
	}
	for i := range maxRefunds + 1 {
		c.send(0, refundOf(i, 1), "")
	}
	before := proto.CloneOf(c.Account)
	c.send(0, refundOf(0, 1), "")
	c.send(0, refundOf(0, 2), "other details")
	if !proto.Equal(c.Account, before) {
		t.Errorf("a repeat changed the totals to %v", c.Currencies)
	}
}
