package grainstest

import (
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"
)

// Mix returns a [Suite.Generate] that draws up to 20 of the messages. Journal times are up to gap apart, and each event
// time is up to twice that earlier.
func Mix(gap time.Duration, messages ...proto.Message) func(*rapid.T) []Event {
	message, quarters := Evenly(messages...), rapid.IntRange(0, 4)
	return func(t *rapid.T) (events []Event) {
		now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
		for range rapid.IntRange(0, 20).Draw(t, "events") {
			now = now.Add(gap / 4 * time.Duration(quarters.Draw(t, "gap")))
			at := now.Add(-gap / 2 * time.Duration(quarters.Draw(t, "delay")))
			events = append(events, Event{Message: message.Draw(t, "message"), At: at, Now: now})
		}
		return events
	}
}
