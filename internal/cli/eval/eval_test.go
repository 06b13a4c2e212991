package eval

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cluster/node"
	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/testkit/testnode"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

var epoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func dataOf[T any](rows ...T) Data[T] {
	return Data[T]{"<b>.csv", func(yield func(T, error) bool) {
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}}
}

func records(t *testing.T, conn *grpc.ClientConn, kind, event string) (all []*granaryv1.HistoryRecord) {
	for item, err := range subscribe(t.Context(), conn, &granaryv1.SubscribeRequest{
		Source: &granaryv1.SubscribeRequest_Kind{Kind: kind}, Types: []string{event}, UntilLive: true}).Items() {
		check(t, err)
		all = append(all, item.GetRecord())
	}
	return all
}

func TestPlanFraud(t *testing.T) {
	charge := func(hour time.Duration, account string, fraud bool) dataset.Transaction {
		return dataset.Transaction{Time: epoch.Add(hour * time.Hour), Account: account, Fraud: fraud}
	}
	data := dataOf(
		charge(-1, "old", true), charge(1, "known", true),
		charge(47, "known", true), // the label came today
		charge(48, "known", true), charge(49, "old", false),
		dataset.Transaction{Time: epoch.Add(50 * time.Hour), Cents: -1}, charge(72, "late", true),
	)
	protocol := FraudProtocol{Period: Period{epoch.Add(day), epoch.Add(3 * day)}, LabelDelay: day, ExcludeKnownFrom: epoch}
	p, err := PlanFraud(t.Context(), data, protocol)
	check(t, err)
	if len(p.cases) != 2 || p.cases[0].row != 2 || p.cases[1].row != 4 || p.result.Excluded != 1 {
		t.Errorf("%+v", p)
	}
	protocol.From = epoch.Add(2 * day)
	if _, err := PlanFraud(t.Context(), data, protocol); err == nil {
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
		conn := testnode.Serve(t, node.ProcessOptions{}).Conn
		p, err := PlanFraud(t.Context(), dataOf(rows...), FraudProtocol{LabelDelay: 3 * day, FraudsOnly: fraudsOnly})
		check(t, err)
		r, err := p.Run(t.Context(), conn, func(int, int) {})
		check(t, err)
		if r.Tested != 59 || r.Frauds != 2 || r.Rejected != 2 || r.Labels < labels[0] || r.Labels > labels[1] ||
			r.Rankings[0].AUC != 1 || r.Detections[0].Caught != 2 {
			t.Errorf("%+v", r)
		}
		checkNoLeak(t, conn)
		checkPage(t, r.Report())
	}
}

// checkNoLeak compares the order of labels and decisions in the journal with their order in event time.
func checkNoLeak(t *testing.T, conn *grpc.ClientConn) {
	labels, decisions := records(t, conn, "account", "Labelled"), records(t, conn, "granary.scorer", "Score")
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

func checkPage(t *testing.T, r Report) {
	var b strings.Builder
	check(t, r.WriteHTML(&b))
	has := func(s string) bool { return strings.Contains(b.String(), s) }
	if !has("&lt;b&gt;.csv") || !has("<title>granary</title>") || has("NaN") || has("http") || has("<b>") {
		t.Error(b.String())
	}
}

func TestReplayRatings(t *testing.T) {
	var rows []dataset.Rating
	rate := func(user, product string, i int, halfStars uint32) {
		rows = append(rows, dataset.Rating{Time: epoch.Add(time.Duration(len(rows)) * time.Second),
			User: fmt.Sprint(user, i), Product: fmt.Sprint(product, i), HalfStars: halfStars})
	}
	// Each tested rating can be predicted only from the one just before it.
	for i := range 20 {
		rate("leader", "book", i, 10)
		rate("follower", "book", i, 10)
		rate("leader", "sequel", i, 10)
		rate("follower", "sequel", i, 10)
		rate("follower", "sequel", i, 9)
		rate("follower", "flop", i, 2)
	}
	p, err := PlanRecommend(t.Context(), dataOf(rows...), RecommendProtocol{MinRating: 4, Sample: 10})
	check(t, err)
	r, err := p.Run(t.Context(), testnode.Serve(t, node.ProcessOptions{}).Conn, func(int, int) {})
	check(t, err)
	if r.Replayed != 100 || r.Eligible != 20 || r.Tested != 10 || r.Rankings[0].RecallAt1 != 1 {
		t.Errorf("%+v", r)
	}
	checkPage(t, r.Report())
}
