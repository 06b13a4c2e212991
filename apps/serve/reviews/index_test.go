package reviews

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	accountv1 "github.com/granary-dev/granary/proto/granary/account/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	reviewv1 "github.com/granary-dev/granary/proto/granary/review/v1"
)

func caseName(i int) string { return fmt.Sprint(prefixOf(Accounts), i) }

func randomReview(random *rand.Rand) *pb.Review {
	r := &pb.Review{Opened: &pb.OpenReview{Payment: &accountv1.Decided{
		TransactionId: fmt.Sprint(random.IntN(9)), Account: fmt.Sprint(random.IntN(3)), Merchant: fmt.Sprint(random.IntN(3)),
		AmountCents: random.Int64N(99), Currency: []string{"EUR", "USD"}[random.IntN(2)], AtMicros: random.Int64N(99),
		Decision: &accountv1.Decision{Outcome: accountv1.Outcome_OUTCOME_REVIEW}}}}
	if random.IntN(2) == 0 {
		r.Opened.Payment.Decision.Outcome = accountv1.Outcome_OUTCOME_DECLINE
	}
	if random.IntN(2) == 0 {
		r.Mark = &pb.MarkReview{Fraud: random.IntN(2) == 0}
	}
	return r
}

func TestViewsFollowChangesWhileTheyAreBuilt(t *testing.T) {
	random, x, states := rand.New(rand.NewPCG(8, 2)), newIndex(nil, false), map[string]*pb.Review{}
	change := func(n int) {
		for range n {
			name := caseName(random.IntN(2 * viewStep))
			states[name] = randomReview(random)
			if random.IntN(5) == 0 {
				delete(states, name)
			}
			x.Set(0, name, states[name])
		}
	}
	change(4 * viewStep)
	for _, req := range []*reviewv1.ListCasesRequest{
		{}, {State: reviewv1.State_STATE_OPEN, Order: reviewv1.Order_ORDER_AMOUNT}, {State: reviewv1.State_STATE_FRAUD},
		{Outcome: "decline", Ascending: true}, {Rule: "absent"}, {Key: "1"}, {Entity: "merchant", Key: "1"},
		{Entity: "merchant"}, {Entity: "absent"},
	} {
		if x.viewOf(0, req).pending == 0 {
			t.Fatal("one step has built the whole view")
		}
		change(200)
		v := x.viewOf(0, req)
		change(200)

		got, want := totals{}, totals{}
		var positions []string
		for name, r := range states {
			if c := summarize(name, r); matches(req, c) {
				want.add(c)
				positions = append(positions, PositionIn(req, c))
			}
		}
		for _, total := range v.totals(Accounts) {
			got.merge(total)
		}
		if fmt.Sprint(got.list()) != fmt.Sprint(want.list()) {
			t.Errorf("%v has the totals %v, want %v", req, got.list(), want.list())
		}
		slices.Sort(positions)
		if !slices.Equal(v.page("", len(states)), positions) {
			t.Errorf("%v has other cases, or another order", req)
		}
	}
}

func TestPollVisitsOnlyChangedCases(t *testing.T) {
	random, req := rand.New(rand.NewPCG(8, 2)), &reviewv1.ListCasesRequest{Key: "1"}
	for _, n := range []int{20, 20_000} {
		x := newIndex(nil, false)
		x.viewOf(0, req)
		for i := range n {
			x.Set(0, caseName(i), randomReview(random))
		}
		x.visits = 0
		x.Set(0, caseName(3), nil)
		x.Set(0, caseName(n), randomReview(random))
		v := x.viewOf(0, req)
		if x.visits != 2 || v.pending != 0 || len(x.entries) != n {
			t.Errorf("%d cases: %d visits, %d pending, %d slots", n, x.visits, v.pending, len(x.entries))
		}
	}
}

func TestIndexBoundsItsMemory(t *testing.T) {
	x, r := newIndex(nil, true), randomReview(rand.New(rand.NewPCG(8, 2)))
	r.Mark = &pb.MarkReview{}
	x.Set(0, caseName(0), r)
	for i := range maxViews + 5 {
		x.viewOf(0, &reviewv1.ListCasesRequest{Key: fmt.Sprint(i)})
	}
	x.viewOf(viewIdle, &reviewv1.ListCasesRequest{})
	before := len(x.views)
	x.Due(viewIdle+1, 1)
	if len(x.entries) != 0 || before != maxViews || len(x.views) != 1 {
		t.Errorf("%d entries, %d views, and %d after the idle time", len(x.entries), before, len(x.views))
	}
}
