package eval

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// retrieveAt measures users who each have some consecutive positions.
func retrieveAt(positions []int, perUser int) retrieval {
	var cases []ratingCase
	for i := range positions {
		cases = append(cases, ratingCase{row: i, user: fmt.Sprint(i / perUser)})
	}
	return retrieve("", cases, func(c ratingCase) int { return positions[c.row] })
}

func TestRetrieve(t *testing.T) {
	r := retrieveAt([]int{1, 5, 10, 0}, 1)
	near(t, "Recall@1", r.RecallAt1, 0.25)
	near(t, "Recall@5", r.RecallAt5, 0.5)
	near(t, "Recall@10", r.RecallAt10, 0.75)
	near(t, "MRR", r.MRR, 1.3/4)

	// Two users: one always hits, the other never.
	r = retrieveAt(append(slices.Repeat([]int{7}, 50), make([]int, 50)...), 50)
	if r.RecallAt10Interval != (interval{0, 1}) || r.RecallAt5Interval != (interval{}) {
		t.Error(r.RecallAt10Interval, r.RecallAt5Interval)
	}
}

func TestFavorites(t *testing.T) {
	f := favorites{counts: map[string]int{}}
	for product := range strings.FieldsSeq("a b b b c d e f g h i j k l a") {
		f.add(product)
	}
	if got := strings.Join(f.top, " "); got != "b a l k j i h g f e" {
		t.Error(got)
	}
}

func TestPopularity(t *testing.T) {
	p := popularity{index: map[string]int{}}
	for product := range strings.FieldsSeq("a b c c d b c d d d") {
		p.add(product)
	}
	excluded := func(product string) bool { return product == "c" }
	if !slices.Equal(p.order, strings.Fields("d c b a")) || position("b", p.order, excluded) != 2 {
		t.Errorf("%+v", p)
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
	r := &ranking{runner: &newTestRunner(t, nil, period{}).runner, data: dataOf(rows...), MinRating: 4, sample: 10}
	check(t, r.evaluate(t.Context(), &builtInRecommender{}))
	if r.Replayed != 100 || r.Eligible != 20 || r.Tested != 10 || r.Rankings[0].RecallAt1 != 1 {
		t.Errorf("%+v", r)
	}
	checkPage(t, r.report())
}

func TestReplayRepeats(t *testing.T) {
	var rows []dataset.Rating
	for day := range 3 {
		for user := range 12 {
			rows = append(rows, dataset.Rating{Time: epoch.AddDate(0, 0, day), User: fmt.Sprint(user),
				Product: fmt.Sprint("staple", user), Action: []dataset.Action{dataset.Viewed, dataset.Purchased}[day%2]})
		}
	}
	runner := &newTestRunner(t, nil, period{}).runner
	r := &ranking{runner: runner, data: dataOf(rows...)}
	if r.selectCases(t.Context()) == nil {
		t.Error("repeats are tested by default")
	}
	r = &ranking{runner: runner, data: dataOf(rows...), IncludeSeen: true}
	check(t, r.evaluate(t.Context(), &builtInRecommender{}))
	if r.Tested != 24 || r.Repeats != 24 || r.Rejected != 0 || r.Rankings[0].RecallAt1 < 0.5 ||
		r.Rankings[3].RecallAt1 != 1 || !strings.Contains(r.report().Verdict, "best baseline (own top ten)") {
		t.Errorf("%+v", r.report())
	}
	checkPage(t, r.report())
}

func TestReplayAwaitsAChainOfSendsAndReportsItsFailure(t *testing.T) {
	const hops = 60
	type user = *userv1.User
	kinds, err := grains.NewCatalog(grains.Kind[user]{Name: "user", Version: 1, Handlers: grains.Handlers[user]{
		grains.On(func(t *grains.Turn, _ user, _ *userv1.Viewed) error {
			t.Send("user/other", &userv1.Purchased{})
			return nil
		}),
		grains.On(func(t *grains.Turn, _ user, e *userv1.Purchased) error {
			if len(e.Product) == hops {
				return errors.New("broken")
			}
			t.Send("user/other", &userv1.Purchased{Product: e.Product + "x"})
			return nil
		}),
	}}.MustDefine())
	check(t, err)
	n, err := newTestRunner(t, kinds, period{}).startNode(t.Context())
	check(t, err)
	defer n.close()
	b := &builtInRecommender{node: n}
	check(t, b.add(t.Context(), dataset.Rating{Time: epoch, User: "a", Product: "b", Action: dataset.Viewed}))
	wantText(t, fmt.Sprint(b.finish(t.Context(), nil)), "user/other failed on", "broken")
}
