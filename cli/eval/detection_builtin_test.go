package eval

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/dataset"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func records(t *testing.T, n *localNode, kind string, events ...string) (all []*granaryv1.HistoryRecord) {
	for item, err := range client.Subscribe(t.Context(), n.conn, &granaryv1.SubscribeRequest{
		From:   &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING},
		Source: &granaryv1.SubscribeRequest_Kind{Kind: kind}, Types: events, UntilLive: true}).Items() {
		check(t, err)
		all = append(all, item.GetRecord())
	}
	return all
}

func TestSelectCases(t *testing.T) {
	charge := func(hour time.Duration, account string, fraud bool) dataset.Transaction {
		return dataset.Transaction{Time: epoch.Add(hour * time.Hour), Account: account, Fraud: fraud}
	}
	data := dataOf(
		charge(-1, "old", true), charge(1, "known", true),
		charge(47, "known", true), // the label came today
		charge(48, "known", true), charge(49, "old", false),
		dataset.Transaction{Time: epoch.Add(50 * time.Hour), Cents: -1}, charge(72, "late", true),
	)
	startingAt := func(from time.Time) *detection {
		return &detection{runner: &runner{period: period{from, epoch.Add(3 * day)}}, data: data, delay: day,
			ExcludeKnownFrom: epoch}
	}
	d := startingAt(epoch.Add(day))
	check(t, d.selectCases(t.Context()))
	if len(d.cases) != 2 || d.cases[0].row != 2 || d.cases[1].row != 4 || d.Excluded != 1 {
		t.Errorf("%+v", d)
	}
	if startingAt(epoch.Add(2*day)).selectCases(t.Context()) == nil {
		t.Error("a test period without frauds was accepted")
	}
}

func TestReplayFraud(t *testing.T) {
	var rows []dataset.Transaction
	for i := range 300 {
		row := dataset.Transaction{ID: fmt.Sprint(i), Time: epoch.Add(time.Duration(i) * 20 * time.Minute),
			Account: fmt.Sprint(i % 13), Merchant: fmt.Sprint(i), Cents: 1000, Labelled: true}
		if i%50 == 49 {
			row.Cents, row.Fraud = 1_000_000, true
		}
		rows = append(rows, row)
	}
	rows[290].Merchant = ""
	for fraudsOnly, labels := range map[bool][2]int{false: {82, 84}, true: {1, 1}} {
		runner := newTestRunner(t, nil, period{})
		r := &detection{runner: &runner.runner, data: dataOf(rows...), delay: 3 * day, FraudsOnly: fraudsOnly}
		check(t, r.evaluate(t.Context(), &builtInDetector{}))
		if r.Tested != 59 || r.Frauds != 2 || r.Rejected != 2 || r.Labels < labels[0] || r.Labels > labels[1] ||
			r.Rankings[0].AUC != 1 || r.Detections[0].Caught != 2 || !strings.HasPrefix(r.Verdict, "The data is too small") {
			t.Errorf("%+v", r)
		}
		checkNoLeak(t, runner.nodes[0])
		checkPage(t, r.report())
	}
}

// checkNoLeak compares the order of labels and decisions in the journal with their order in event time.
func checkNoLeak(t *testing.T, n *localNode) {
	labels, decisions := records(t, n, "account", "Labelled"), records(t, n, "account", "Authorize")
	if len(labels) == 0 || len(decisions) == 0 || decisions[0].GetEventTime() == nil {
		t.Fatalf("%d labels, %d decisions", len(labels), len(decisions))
	}
	for _, l := range labels {
		for _, d := range decisions {
			if d.GetEventTime().AsTime().Before(l.GetEventTime().AsTime()) && d.GetTime().AsTime().After(l.GetTime().AsTime()) {
				t.Fatalf("label %v overtook decision %v", l, d)
			}
		}
	}
}

// Each decision at a small merchant must follow all earlier charges there and precede all later ones. The merchant
// must receive the charges in time order, including the untested ones.
func TestReplayOrdersMerchantsCharges(t *testing.T) {
	var rows []dataset.Transaction
	for i := range 60 {
		rows = append(rows, dataset.Transaction{ID: fmt.Sprint(i), Time: epoch.Add(time.Duration(i) * time.Second),
			Account: fmt.Sprint(i), Merchant: "shop", Cents: 1000, Labelled: true, Fraud: i%2 == 0})
	}
	runner := newTestRunner(t, nil, period{})
	r := &detection{runner: &runner.runner, data: dataOf(rows...), delay: day}
	check(t, r.evaluate(t.Context(), &builtInDetector{}))
	n := runner.nodes[0]
	charges, decisions := records(t, n, "merchant", "Seen"), records(t, n, "account", "Authorize")
	if len(charges) != 60 || len(decisions) != 12 {
		t.Fatalf("%d charges, %d decisions", len(charges), len(decisions))
	}
	for i, c := range charges {
		if !c.GetEventTime().AsTime().Equal(rows[i].Time) {
			t.Fatalf("charge %d at the merchant is %v", i, c)
		}
		for _, d := range decisions {
			earlier, journaled := rows[i].Time.Before(d.GetEventTime().AsTime()), c.GetTime().AsTime().Sub(d.GetTime().AsTime())
			if earlier && journaled > 0 || !earlier && journaled < 0 {
				t.Fatalf("charge %v and decision %v are out of order", c, d)
			}
		}
	}
}

func TestBatchHidesFewCharges(t *testing.T) {
	r := newChargeReplay(&detection{delay: day}, nil, false)
	r.sent = map[string]int{"small": 99, "large": 100}
	r.add(dataset.Transaction{Time: epoch, Account: "a", Merchant: "small"})
	r.add(dataset.Transaction{Time: epoch, Account: "b", Merchant: "large"})
	for next, want := range map[dataset.Transaction]bool{
		{Time: epoch, Account: "a", Merchant: "other"}:                       true,
		{Time: epoch.Add(time.Hour), Account: "c", Merchant: "other"}:        false,
		{Time: epoch, Account: "c", Merchant: "small"}:                       true,
		{Time: epoch.Add(15 * time.Minute), Account: "c", Merchant: "large"}: false,
		{Time: epoch.Add(16 * time.Minute), Account: "c", Merchant: "large"}: true,
	} {
		if r.full(next, true) != want || r.full(next, false) {
			t.Errorf("%+v: want a new batch: %v, and only if it is tested", next, want)
		}
	}
}

func TestPublishWaitsForSendsOfAsk(t *testing.T) {
	n, err := newTestRunner(t, nil, period{}).startNode(t.Context())
	check(t, err)
	defer n.close()
	for i := range 20 {
		c := &testCase{Transaction: dataset.Transaction{ID: fmt.Sprint(i), Time: epoch, Account: "a", Merchant: "shop"}}
		check(t, newChargeReplay(nil, n, false).authorize(t.Context(), c))
		check(t, n.publish(t.Context(), nil))
		if got := len(records(t, n, "merchant")); got < i+1 {
			t.Fatalf("the merchant has %d of %d requests", got, i+1)
		}
	}
}

func TestDailyCounts(t *testing.T) {
	d := dailyCounts{}
	got := column([]time.Duration{0, 1, 23, 24, 72}, func(hour time.Duration) int {
		d.next(dataset.Transaction{Time: epoch.Add(hour * time.Hour), Account: "other"})
		return d.next(dataset.Transaction{Time: epoch.Add(hour * time.Hour), Account: "a"})
	})
	if !slices.Equal(got, []int{1, 2, 3, 3, 1}) {
		t.Error(got)
	}
}
