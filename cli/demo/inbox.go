package demo

import (
	"fmt"
	"math/rand/v2"
	"time"

	inboxv1 "github.com/granary-dev/granary/proto/granary/inbox/v1"
)

func init() {
	register(App{
		Kinds:   []string{"inbox"},
		Summary: "100 users receive and read bursts of chat messages. user-0 has muted one conversation.",
		Streams: []string{"inbox.notifications"},
		Queries: []Query{{"inbox/user-0", &inboxv1.Unread{}}},
		New:     newInbox,
	})
}

func newInbox(r *rand.Rand) Generator {
	pick := func(words ...string) string { return words[r.IntN(len(words))] }
	started := false
	return func(time.Time) (events []Event) {
		if !started {
			started = true
			return []Event{{Grain: "inbox/user-0", Payload: &inboxv1.Mute{Conversation: "work"}}}
		}
		grain, conversation := fmt.Sprint("inbox/user-", r.IntN(100)), pick("family", "work", "climbing")
		if r.IntN(4) == 0 {
			return []Event{{Grain: grain, Payload: &inboxv1.MarkRead{Conversation: conversation}}}
		}
		for range 1 + r.IntN(6) {
			events = append(events, Event{Grain: grain, Payload: &inboxv1.Message{
				Conversation: conversation, Sender: pick("ada", "bob", "eve"), Text: pick("Lunch?", "On my way", "OK"),
			}})
		}
		return events
	}
}
