package demo

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"time"

	feedv1 "github.com/granary-dev/granary/proto/granary/feed/v1"
)

func init() {
	register(App{
		Kinds:   []string{"feed"},
		Summary: "50 readers see posts on five topics. The feeds learn that reader-0 likes music and reader-1 sports.",
		Queries: []Query{{"feed/reader-0", &feedv1.Rank{Limit: 3}}, {"feed/reader-1", &feedv1.Rank{Limit: 3}}},
		New:     feedTraffic,
	})
}

func feedTraffic(r *rand.Rand) Generator {
	topics := []string{"music", "sports", "science", "food", "travel"}
	n := 0
	return func(now time.Time) []Event {
		n++
		reader, topic := r.IntN(50), r.IntN(len(topics))
		if n < 200 {
			reader %= 2 // a head start for the two feeds on display
		}
		grain, post := "feed/reader-"+strconv.Itoa(reader), fmt.Sprintf("%x-%d", now.Unix(), n)
		posted := &feedv1.Posted{Post: post, Author: "author-" + strconv.Itoa(r.IntN(20)), Topic: topics[topic]}
		events := []Event{{Grain: grain, Payload: posted}}
		if r.IntN(3) == 0 {
			return events
		}
		events = append(events, Event{Grain: grain, Payload: &feedv1.Shown{Post: post}})
		if chance := r.Float64(); chance < 0.05 || chance < 0.7 && topic == reader%len(topics) {
			events = append(events, Event{Grain: grain, Payload: &feedv1.Clicked{Post: post}})
		}
		return events
	}
}
