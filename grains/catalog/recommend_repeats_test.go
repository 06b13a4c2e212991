package catalog

import (
	"fmt"
	"strings"
	"testing"
	"time"

	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"

	productv1 "github.com/granary-dev/granary/proto/granary/product/v1"
)

var withSeen = &userv1.Recommend{IncludeSeen: true}

func (s *shop) buy(user, products string) {
	s.t.Helper()
	for p := range strings.FieldsSeq(products) {
		s.send("user/"+user, &userv1.Purchased{Product: p})
	}
}

func (s *shop) expectHabits(user, want string) {
	s.t.Helper()
	var got []string
	for _, h := range s.State("user/" + user).(*userv1.User).Habits {
		got = append(got, fmt.Sprint(h.Product, ":", h.Count))
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("habits of %s: got %q, want %q", user, got, want)
	}
}

func TestPurchaseIsAnInterest(t *testing.T) {
	s := newShop(t)
	s.buy("1", "A B A")
	s.buy("u", "A")
	s.expect("u", topTen, "B<A")
	u, a := s.State("user/1").(*userv1.User), s.State("product/A").(*productv1.Product)
	if u.PurchaseCount != 3 || u.InterestCount != 2 || u.Count+u.ViewCount+a.Count+a.ViewCount != 0 || a.Fans != 2 {
		t.Errorf("user {%v}, product {%v}", u, a)
	}
}

func TestRepeatsCompeteWithNewProducts(t *testing.T) {
	s := newShop(t)
	s.buy("1", "milk cereal")
	s.buy("u", strings.Repeat("milk ", 100))
	s.Advance(2 * time.Hour)
	s.expect("u", withSeen, "milk* cereal<milk")
	s.buy("v", "milk")
	s.Advance(2 * time.Hour)
	s.expect("v", withSeen, "cereal<milk milk*")
}

func TestPurchaseRanksLowerDuringItsVisit(t *testing.T) {
	s := newShop(t)
	s.buy("1", "milk cereal")
	s.buy("u", strings.Repeat("milk ", 100))
	s.expect("u", withSeen, "cereal<milk milk*")
	s.at = s.at.AddDate(0, 0, 7)
	s.buy("u", "cereal")
	s.expect("u", withSeen, "milk* cereal*")
}

func TestRecentViewsRankFirst(t *testing.T) {
	s := newShop(t)
	s.like("1", "A C")
	s.send("user/u", &userv1.Viewed{Product: "A"})
	s.expect("u", withSeen, "A* C<A")
	s.buy("u", "A")
	s.expect("u", withSeen, "C<A A*")
}

func TestIncludeSeenKeepsFilters(t *testing.T) {
	s := newShop(t)
	const all = "kept disliked hidden unlisted excluded"
	s.buy("1", all)
	s.buy("u", all)
	s.rate("u", "disliked", 7)
	s.buy("u", "disliked")
	s.send("user/u", &userv1.Hidden{Product: "hidden"})
	s.send("product/unlisted", &productv1.Hidden{})
	s.expect("u", &userv1.Recommend{IncludeSeen: true, Exclude: []string{"excluded"}}, "kept*")
	s.expect("u", topTen, "")
}

func TestHabitsFollowEventTime(t *testing.T) {
	s := newShop(t)
	s.buy("u", "A B C A")
	s.expectHabits("u", "B:1 C:1 A:2")
	s.at = s.at.Add(-time.Hour)
	s.buy("u", "C D")
	s.expectHabits("u", "D:1 B:1 C:2 A:2")
	s.at = s.at.Add(2 * time.Hour)
	s.rate("u", "B", 1)
	s.send("user/u", &userv1.Unrated{Product: "A"})
	s.expectHabits("u", "D:1 C:2")
}

func TestTrendingDoesNotDrownOutOneInterest(t *testing.T) {
	s := newShop(t)
	s.like(names("fan", 100), "hit")
	s.like(names("niche", 20), "A")
	s.like("1", "A B")
	s.like("u", "A")
	s.expect("u", topTen, "B<A hit")
}
