package integration

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/messaging/ordered"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// produce publishes the events first, first+2, ..., whose times are their serial numbers.
func (r *recorder) produce(producer string, first, count int) {
	var messages []*pb.TopicMessage
	for i := range count {
		m := event(first+2*i, first+2*i)
		m.Sequence = uint64(i + 1)
		messages = append(messages, m)
	}
	for batch := range slices.Chunk(messages, 1000) {
		must(r.broker.Publish(r.Context(), &pb.PublishRequest{Topic: "t", Producer: producer, Messages: batch}))
	}
}

func TestLanesBeyondTheReadAheadAreMarked(t *testing.T) {
	t.Parallel()
	const early, hidden, from = 40_000, 3000, 10_001
	r := newRecorder(t, "t")
	r.produce("early", 0, early)
	r.produce("hidden", from, hidden)
	r.subscribe(false, "t")
	r.before = func([]ordered.Message) error {
		if len(r.stored) > 0 && !slices.ContainsFunc(r.stored, isOdd) && r.watermark() >= r.at(from) {
			t.Error("the watermark has passed the hidden lane")
		}
		return nil
	}
	r.run(nil)
	stored := r.await(early + hidden)
	inOrder := make([]bool, len(stored))
	for i, latest := 0, -1; i < len(stored); i++ {
		serial, _ := parse(stored[i])
		inOrder[i], latest = serial > latest, max(latest, serial)
	}
	marked := 0
	for i, earliest := len(stored)-1, 1<<30; i >= 0; i-- {
		serial, _ := parse(stored[i])
		right := inOrder[i] && serial < earliest
		if lagging := stored[i].Lagging; !right && !slices.Equal(lagging, []string{"t"}) || serial < from && lagging != nil {
			t.Fatalf("the event %d is in order: %v, and marked with %v", serial, right, lagging)
		}
		earliest = min(earliest, serial)
		marked += len(stored[i].Lagging)
	}
	if marked == 0 {
		t.Error("the lanes were not far enough apart")
	}
}

func isOdd(m ordered.Message) bool {
	serial, _ := parse(m)
	return serial%2 == 1
}

func TestLateEventsOfALongBacklogMarkNothing(t *testing.T) {
	t.Parallel()
	const count = 50_000
	r := newRecorder(t, "t")
	var messages []*pb.TopicMessage
	for i := range count {
		m := event(i, i)
		if i > 1000 && (i%20 == 0 || i%1000 < 50) {
			m = event(-i, -i)
		}
		messages = append(messages, m)
	}
	r.publish("t", messages...)
	r.subscribe(false, "t")
	r.run(nil)
	r.wantOrder(count)
}

func TestMaxSilenceIsChecked(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	pulled, long := request("t"), request("t")
	pulled.Subscription.Push = nil
	long.Subscription.MaxSilence.Seconds = 8 * 86400
	for want, req := range map[string]*pb.CreateSubscriptionRequest{"only for a subscription to an app": pulled,
		"must be from 0s to 168h": long} {
		_, err := r.broker.CreateSubscription(t.Context(), req)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestInvalidTimeHeaderIsAProblem(t *testing.T) {
	t.Parallel()
	r := newRecorder(t, "t")
	r.subscribe(false, "t")
	r.publish("t", &pb.TopicMessage{Key: "k", Headers: map[string]string{"event-time": "noon"}})
	r.run(nil)
	reported := func() bool { return strings.Contains(fmt.Sprint(r.broker.Problems.List()), "t gave 1 of its recent") }
	testkit.Eventually(t, "the problem", reported)
	r.skew.Add(int64(11 * time.Minute))
	testkit.Eventually(t, "its end", func() bool { return !reported() })
}

func TestDecisionsThatMaySeeAnEventTooEarlyAreMarked(t *testing.T) {
	t.Parallel()
	for late, want := range map[int]string{3: "[]", 4: "[400]", 16: "[400]", 40: "[]"} {
		r := newRecorder(t, "t", "u")
		lane := []*pb.TopicMessage{event(-1, 100), event(-2, 500)}
		for i := range late {
			lane = append(lane, event(-3, 200+i))
		}
		lane = append(lane, event(-4, 550))
		for _, m := range lane {
			m.Key = "k"
		}
		r.publish("t", lane...)
		r.publish("u", event(150, 150), event(400, 400), event(520, 520))
		r.subscribe(false, "t", "u")
		r.run(nil)
		var marked []int
		for _, m := range r.await(len(lane) + 3) {
			if serial, _ := parse(m); serial > 0 && slices.Contains(m.Lagging, "t") {
				marked = append(marked, serial)
			}
		}
		if fmt.Sprint(marked) != want {
			t.Errorf("with %d events in the gap, %v are marked, want %s", late, marked, want)
		}
	}
}
