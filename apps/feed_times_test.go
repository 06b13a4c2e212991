package apps_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/history/published"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
)

const headerApp = `
app: a
edition: 2
events:
  reset: {fields: {user: string}}
  pay: {fields: {id: string, at: time, user: string}, id: id, time: at}
entities:
  user: {key: user, features: {resets: {count: reset, over: 10m, ahead: 0s}}}
decide:
  pay: {rules: [{name: takeover, when: user.resets > 0, then: decline}]}
`

// publishAt sends a message without a producer, and with an event-time header.
func (r *feedRig) publishAt(topic, header, text string) {
	r.published[topic]++
	m := &pb.TopicMessage{Key: "k", Text: text, Headers: map[string]string{published.EventTimeHeader: header}}
	_, err := r.broker.Publish(r.t.Context(), &pb.PublishRequest{Topic: topic, Messages: []*pb.TopicMessage{m}})
	r.must(err)
}

func payAt(user string, at time.Time) string {
	return fmt.Sprintf(`{"id":%q,"user":%[1]q,"at":%d}`, user, at.Unix())
}

func TestHeaderHasTheFormsOfTimeFields(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFeedRig(newRig(t, 1, headerApp))
		r.subscribe(0, "pay", "reset")
		at := r.Now().Add(-2 * time.Hour).UTC()
		for i, header := range []string{"04/01/2027 10:00", at.Format("2006-01-02 15:04:05.000Z"),
			at.Format("2006-01-02T15:04:05-0700"), fmt.Sprint(at.UnixMilli()), "2999-01-01T00:00:00Z"} {
			r.publishAt("reset", header, fmt.Sprintf(`{"user":"%d"}`, i))
			r.publishAt("pay", "unused", payAt(fmt.Sprint(i), at.Add(time.Minute)))
		}
		r.startWorkers()
		r.awaitDelivery()
		r.wantRows("SELECT id FROM a_pay_decisions WHERE outcome = 'decline' ORDER BY id", "('1'), ('2'), ('3')")
		time.Sleep(5 * time.Second)
		feeds, err := r.broker.Feeds(t.Context(), "a")
		r.must(err)
		if feeds[0].InvalidTimes != 0 || feeds[1].InvalidTimes != 2 {
			t.Errorf("got %+v, want 2 invalid times of reset", feeds)
		}
	})
}

func TestDecisionFollowsThePollThatPassesIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := newFeedRig(newRig(t, 1, headerApp))
		r.subscribe(0, "pay")
		r.subscribe(30*time.Second, "reset")
		r.startWorkers()
		start := r.Now()
		time.Sleep(7 * time.Second)
		r.publish("pay", "p", payAt("6", r.Now()))
		time.Sleep(13 * time.Second)
		stats, err := r.broker.FeedStats(t.Context(), "a", func(*pb.Subscription) bool { return true })
		r.must(err)
		if !strings.Contains(stats[0].Reason, "waits for the publishers of reset") || stats[1].Reason != "" {
			t.Errorf("got %v", stats)
		}
		for second := range 15 {
			at := start.Add(time.Duration(second) * time.Second)
			r.publishAt("reset", at.Format(time.RFC3339Nano), fmt.Sprintf(`{"user":"%d"}`, second))
		}
		time.Sleep(5 * time.Second)
		r.wantRows("SELECT outcome, _unavailable FROM a_pay_decisions", "('decline', '[]')")
	})
}
