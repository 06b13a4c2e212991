package user

import (
	"slices"
	"sort"

	"github.com/granary-dev/granary/grains"
	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

// maxHabits keeps all candidates of a query within the limits of [grains.Read].
const maxHabits = 128

// learnWithHabits is learn, and also counts how often the user comes back to the product.
func learnWithHabits(t *grains.Turn, s *userv1.User, c change) {
	s.Habits = habits(s)
	if c.liked {
		s.Habits = addHabit(s.Habits, c.product, c.at, c.action)
		s.ActiveAtMicros = t.Now().UnixMicro()
	} else {
		s.Habits = slices.DeleteFunc(s.Habits, func(h *userv1.Habit) bool { return h.Product == c.product })
	}
	learn(t, s, c)
}

// habits returns the user's habits without modifying the state. For an earlier version's state, each of the latest
// interests counts once.
func habits(s *userv1.User) (all []*userv1.Habit) {
	if len(s.Habits) > 0 {
		return s.Habits
	}
	products, times := s.Likes, s.LikeAtMicros
	if !s.LikesTracked {
		products, times = s.Interests, s.InterestAtMicros
	}
	for i := max(len(products)-maxHabits, 0); i < len(products); i++ {
		if products[i] != "" {
			all = addHabit(all, products[i], times[i], userv1.Action_ACTION_UNSPECIFIED)
		}
	}
	return all
}

// addHabit counts an action and keeps the habits in order of event time. It evicts the oldest if there are too many.
func addHabit(all []*userv1.Habit, product string, at int64, action userv1.Action) []*userv1.Habit {
	habit := &userv1.Habit{Product: product, Count: 1, AtMicros: at, Action: action}
	if i := slices.IndexFunc(all, func(h *userv1.Habit) bool { return h.Product == product }); i >= 0 {
		if at < all[i].AtMicros {
			all[i].Count++
			return all
		}
		habit.Count += all[i].Count
		all = slices.Delete(all, i, i+1)
	}
	all = slices.Insert(all, sort.Search(len(all), func(i int) bool { return all[i].AtMicros > at }), habit)
	return slices.Delete(all, 0, max(len(all)-maxHabits, 0))
}
