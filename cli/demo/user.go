package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	userv1 "github.com/granary-dev/granary/proto/granary/user/v1"
)

func init() {
	register(App{
		Kinds:   []string{"user", "product"},
		Summary: "Listeners rate albums of their favorite genre. Alice likes jazz and Bob likes rock.",
		Queries: []Query{{"user/alice", &userv1.Recommend{Limit: 3}}, {"user/bob", &userv1.Recommend{Limit: 3}}},
		New:     userRatings,
	})
}

func userRatings(r *rand.Rand) Generator {
	genres := []string{"jazz", "rock", "folk", "soul"}
	like := func(user, genre string, album int) Event {
		return Event{Grain: "user/" + user, Payload: &userv1.Rated{Product: fmt.Sprint(genre, "-", album), HalfStars: 10}}
	}
	sent := 0
	return func(time.Time) []Event {
		if sent++; sent == 1 {
			return []Event{like("alice", "jazz", 1), like("bob", "rock", 1)}
		}
		user := sent/5 + r.IntN(50) // listeners come and go, with about five ratings each
		return []Event{like(fmt.Sprint(user), genres[user%len(genres)], 1+r.IntN(1+r.IntN(50)))}
	}
}
