package catalog

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/grainstest"
	"github.com/granary-dev/granary/grains/product"
	"github.com/granary-dev/granary/grains/user"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// shop runs users and products whose events are decades older than the clock, as in an import.
type shop struct {
	*grainstest.Cluster
	t  *testing.T
	at time.Time
}

func newShop(t *testing.T) *shop { return shopOf(t, user.Kind.MustDefine(), product.Kind.MustDefine()) }

func shopOf(t *testing.T, kinds ...*grains.Definition) *shop {
	return &shop{grainstest.NewCluster(t, kinds...), t, time.Date(1980, 1, 1, 0, 0, 0, 0, time.UTC)}
}

func (s *shop) send(grain string, m proto.Message) {
	s.t.Helper()
	s.at = s.at.Add(time.Second)
	if _, err := s.Publish(grain, grainstest.Event{Message: m, At: s.at, Now: s.Now()}); err != nil {
		s.t.Fatal(err)
	}
}

// rate lets each of the space-separated users rate each of the products.
func (s *shop) rate(users, products string, halfStars uint32) {
	s.t.Helper()
	for u := range strings.FieldsSeq(users) {
		for p := range strings.FieldsSeq(products) {
			s.send("user/"+u, &userv1.Rated{Product: p, HalfStars: halfStars})
		}
	}
}

func (s *shop) like(users, products string) { s.rate(users, products, 10) }

// list returns recommendations as "product<because", "product*" for a seen one, or "product" for a trending one.
func (s *shop) list(user string, q *userv1.Recommend) (list []string) {
	s.t.Helper()
	reply, err := s.Query("user/"+user, q)
	if err != nil {
		s.t.Fatal(err)
	}
	for _, r := range reply.(*userv1.Recommendations).Products {
		if r.Reason == userv1.Reason_REASON_SEEN {
			r.Product += "*"
		} else if r.Reason != userv1.Reason_REASON_TRENDING {
			r.Product += "<" + r.Because
		}
		list = append(list, r.Product)
	}
	return list
}

func (s *shop) expect(user string, q *userv1.Recommend, want string) {
	s.t.Helper()
	if got := strings.Join(s.list(user, q), " "); got != want {
		s.t.Errorf("user %s, query {%v}: got %q, want %q", user, q, got, want)
	}
}

func names(prefix string, n int) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprint(&b, prefix, i, " ")
	}
	return b.String()
}

var topTen = &userv1.Recommend{}

func TestRecommendationsAreFresh(t *testing.T) {
	s := newShop(t)
	s.like("u", "C")
	s.expect("u", topTen, "")
	s.like("1 2 3 4 5", "C E")
	s.expect("u", topTen, "E<C")
	s.like("v", "C")
	if next := s.State("user/v").(*userv1.User).Next; !slices.Equal(next, []string{"E"}) {
		t.Errorf("next is %v", next)
	}
}

func TestNewcomerEntersFullSimilarList(t *testing.T) {
	s := newShop(t)
	for i := range 64 * 3 {
		s.like(fmt.Sprint("old", i), fmt.Sprint("C p", i%64))
	}
	for i := range 5 {
		s.like(fmt.Sprint("new", i), fmt.Sprint("C E noise", i))
	}
	s.like("u", "C")
	s.expect("u", &userv1.Recommend{Limit: 1}, "E<C")
	if n := len(s.State("product/C").(*productv1.Product).Similar); n != 64 {
		t.Errorf("%d similar products", n)
	}
}

func TestUnlearning(t *testing.T) {
	s := newShop(t)
	s.like("1 2 3", "A B C")
	s.rate("1 2 3", "B", 1)
	s.like("u", "A")
	s.expect("u", topTen, "C<A")
	s.send("user/1", &userv1.Unrated{Product: "C"})
	s.expect("1", topTen, "C<A")
	s.send("user/2", &userv1.Unrated{Product: "C"})
	s.send("user/3", &userv1.Unrated{Product: "C"})
	s.at = s.at.Add(-time.Hour)
	s.like("1", "C") // older than its removal
	s.expect("u", topTen, "")
	s.at = s.at.Add(2 * time.Hour)
	s.like("1", "B")
	s.expect("u", topTen, "B<A")
}

func TestDeletedProductIsNotListed(t *testing.T) {
	deletable := product.Kind
	deletable.Handlers = append(slices.Clone(deletable.Handlers),
		grains.On(func(t *grains.Turn, _ *productv1.Product, _ *probev1.Forget) error { t.Delete(); return nil }))
	s := shopOf(t, user.Kind.MustDefine(), deletable.MustDefine())
	expectSimilar := func(key, want string) {
		t.Helper()
		reply, err := s.Query("product/"+key, &productv1.Similar{})
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, p := range reply.(*productv1.SimilarProducts).Products {
			got = append(got, p.Product)
		}
		if slices.Sort(got); strings.Join(got, " ") != want {
			t.Errorf("similar to %s: got %q, want %q", key, got, want)
		}
	}
	s.like("1 2 3", "A B C")
	s.like("a", "A")
	s.like("b1 b2", "B")
	expectSimilar("A", "B C")

	s.send("product/B", &probev1.Forget{})
	expectSimilar("A", "C")
	s.expect("a", topTen, "C<A")
	s.expect("new", topTen, "A C")
	s.expect("b2", withSeen, "A C")

	s.like("b1", "D") // pairs D with B, which creates B's grain again
	expectSimilar("D", "")
	s.expect("b2", topTen, "A C D")
	s.expect("new", topTen, "A C D")

	s.like("4", "A B")
	expectSimilar("A", "B C")
}

func TestTrending(t *testing.T) {
	s := newShop(t)
	s.expect("new", topTen, "")
	s.like("1 2 3", "A")
	s.like("4 5", "B")
	s.expect("new", topTen, "A B")
	s.rate("1 2", "A", 2)
	s.expect("new", topTen, "B A")
	s.at = s.at.AddDate(0, 2, 0)
	s.like("6", "C")
	s.expect("new", topTen, "C B A")

	s.at = s.Now().AddDate(100, 0, 0)
	s.like("7", "D")
	s.at = s.Now()
	s.like("8 9", "E")
	s.expect("new", topTen, "E D C B A")
	s.rate("7", "D", 1)
	s.expect("new", topTen, "E C B A")
}

func TestWithdrawnLikeRestoresOldTrend(t *testing.T) {
	for _, oldFirst := range []bool{true, false} {
		s := newShop(t)
		s.like("1 2 3", "A")
		s.like("4", "C")
		old := s.at
		if oldFirst {
			s.like("5 6 7 8", "B")
		}
		s.at = old.AddDate(8, 0, 0)
		s.like("x y", "B")
		if !oldFirst {
			s.at = old
			s.like("5 6 7 8", "B")
		}
		s.at = old.AddDate(8, 0, 1)
		s.rate("7 8 y", "B", 1)
		s.expect("new", topTen, "B A C")
		s.rate("x", "B", 1)
		s.expect("new", topTen, "A B C")
	}
}

func TestRecommendationFilters(t *testing.T) {
	s := newShop(t)
	s.like("1 2", "A B C")
	s.like("u", "A")
	s.expect("u", &userv1.Recommend{Exclude: []string{"B"}, Limit: 1}, "C<A")

	s.send("user/u", &userv1.Hidden{Product: "B"})
	s.expect("u", topTen, "C<A")
	s.expect("new", topTen, "A C B")
	s.send("user/u", &userv1.Unhidden{Product: "B"})

	s.send("product/C", &productv1.Hidden{})
	s.expect("u", topTen, "B<A")
	s.expect("new", topTen, "A B")
	similar, err := s.Query("product/A", &productv1.Similar{})
	if err != nil || len(similar.(*productv1.SimilarProducts).Products) != 1 {
		t.Errorf("Similar: %v, %v", similar, err)
	}
	s.send("product/C", &productv1.Unhidden{})
	s.expect("new", topTen, "A C B")

	s.send("product/C", &productv1.Categorized{Categories: []string{"toys", "books"}})
	s.expect("u", &userv1.Recommend{Category: "toys"}, "C<A")
	s.send("product/C", &productv1.Categorized{Categories: []string{"books"}})
	s.expect("u", &userv1.Recommend{Category: "toys"}, "")
	s.expect("new", &userv1.Recommend{Category: "books"}, "C")

	for _, q := range []*userv1.Recommend{{Limit: 101}, {Category: "a\n"}, {Exclude: make([]string, 1001)}} {
		_, err := s.Query("user/u", q)
		if _, rejected := grains.Rejection(err); !rejected {
			t.Errorf("{%v}: %v", q, err)
		}
	}
}

// The only match ranks below 512 candidates that come from the older interests, which takes the most rounds of reads.
func TestRareCategoryStaysWithinReadLimits(t *testing.T) {
	s := newShop(t)
	s.send("product/rare", &productv1.Categorized{Categories: []string{"rare"}})
	s.like("1", "rare")
	for i := range 8 * 64 {
		s.like(fmt.Sprint("u", i), fmt.Sprint("seed", i%8, " p", i))
	}
	s.at = s.at.AddDate(5, 0, 0)
	s.send("product/own0", &productv1.Categorized{Categories: []string{"rare"}})
	s.like("u", names("seed", 8)+names("own", 8))
	s.expect("u", &userv1.Recommend{Category: "rare", Limit: 1}, "rare")
	s.like("v", names("habit", 128)+names("seed", 8)+names("own", 8))
	s.expect("v", &userv1.Recommend{Category: "rare", IncludeSeen: true}, "own0* rare")
	for _, user := range []string{"u", "new"} {
		if n := len(s.list(user, &userv1.Recommend{Limit: 100})); n != 100 {
			t.Errorf("user %s got %d products", user, n)
		}
	}
	if n := len(s.State("granary.trending/0").(*productv1.Trending).Products); n != 64 {
		t.Errorf("%d trending products in a partition", n)
	}
}

func TestUserStateIsBounded(t *testing.T) {
	s := newShop(t)
	long := strings.Repeat("x", 120)
	for p := range strings.FieldsSeq(names(long, 2000)) {
		s.send("user/u", &userv1.Hidden{Product: p})
	}
	if _, err := s.Publish("user/u", grainstest.Event{Message: &userv1.Hidden{Product: "more"}}); err == nil {
		t.Error("no limit on hidden products")
	}
	s.like("u", names(long, 1030))
	if state := s.State("user/u").(*userv1.User); len(state.Likes) != 1024 || len(state.Habits) != 128 ||
		state.Habits[127].Product != long+"1029" || proto.Size(state) > 512<<10 {
		t.Errorf("%d likes and %d habits in %d bytes", len(state.Likes), len(state.Habits), proto.Size(state))
	}
	s.rate("u", long+"0", 1) // its pairs are forgotten, but it loses its only fan
	s.like("v", long+"1")
	if slices.Contains(s.list("v", &userv1.Recommend{Limit: 100}), long+"0<"+long+"1") {
		t.Error("a product without fans is recommended")
	}
}

// restorable adds an event that loads a state.
func restorable[S proto.Message](k grains.Kind[S]) *grains.Definition {
	k.Handlers = append(slices.Clone(k.Handlers), grains.On(func(_ *grains.Turn, state, saved S) error {
		proto.Merge(state, saved)
		return nil
	}))
	return k.MustDefine()
}

func TestStatesOfVersion1(t *testing.T) {
	old := shopOf(t, user.Kind.MustDefine().AtLeast(1), product.Kind.MustDefine().AtLeast(1))
	old.like("1 2", "A B")
	old.like("3", "B")
	old.like("u", "A")
	s := shopOf(t, restorable(user.Kind), restorable(product.Kind))
	s.at = old.at
	for grain := range strings.FieldsSeq("user/1 user/2 user/u product/A product/B") {
		s.send(grain, old.State(grain))
	}
	s.expect("u", topTen, "B<A")
	s.like("1", "C")
	s.expect("new", topTen, "A B C")
	s.rate("1 2", "B", 1)
	s.expect("u", topTen, "C<A B")
}
