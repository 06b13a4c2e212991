package eval

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/node"
	"github.com/granary-dev/granary/test/testkit/testnode"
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

func TestReplayRepeats(t *testing.T) {
	var rows []dataset.Rating
	for day := range 3 {
		for user := range 12 {
			rows = append(rows, dataset.Rating{Time: epoch.AddDate(0, 0, day), User: fmt.Sprint(user),
				Product: fmt.Sprint("staple", user), Action: []dataset.Action{dataset.Viewed, dataset.Purchased}[day%2]})
		}
	}
	protocol := RecommendProtocol{MinRating: 4}
	if _, err := PlanRecommend(t.Context(), dataOf(rows...), protocol); err == nil {
		t.Error("repeats are tested by default")
	}
	protocol.IncludeSeen = true
	p, err := PlanRecommend(t.Context(), dataOf(rows...), protocol)
	check(t, err)
	r, err := p.Run(t.Context(), testnode.Serve(t, node.ProcessOptions{}).Conn, func(int, int) {})
	check(t, err)
	if r.Tested != 24 || r.Repeats != 24 || r.Rejected != 0 || r.Rankings[0].RecallAt1 < 0.5 ||
		r.Rankings[3].RecallAt1 != 1 || !strings.Contains(r.Report().Verdict, "best baseline (own top ten)") {
		t.Errorf("%+v", r.Report())
	}
	checkPage(t, r.Report())
}
