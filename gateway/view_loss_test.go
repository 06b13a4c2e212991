package gateway_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// sendEach publishes a message with the value 1 for each of ten keys, and so to every shard.
func (n viewNode) sendEach(second int) {
	var messages []*pb.TopicMessage
	for key := range 10 {
		messages = append(messages, timedMessage(strconv.Itoa(key), 1, second))
	}
	n.want("", n.send(messages...))
}

// drain acknowledges a number of messages, and returns how many came.
func (n viewNode) drain(count uint32) int {
	res := orPanic(n.Pull(n.Context(), &pb.PullRequest{Subscription: "s", MinMessages: count,
		Wait: durationpb.New(time.Duration(min(count, 1)) * time.Minute)}))
	if len(res.Messages) > 0 {
		n.want("", n.ack(res))
	}
	return len(res.Messages)
}

func (n viewNode) wantRows(name string, want ...string) {
	n.Helper()
	if got := n.rows(name, len(want)); fmt.Sprint(got) != fmt.Sprint(want) {
		n.Errorf("%s has the rows %q, want %q", name, got, want)
	}
}

func (n viewNode) skip(name string, always bool) error {
	return errorOnly(n.client().SkipViewRows(n.Context(), &sqlv1.SkipViewRowsRequest{View: name, Always: always}))
}

func (n viewNode) awaitMetric(pattern string) {
	n.Helper()
	testkit.Eventually(n, pattern, func() bool {
		res := orPanic(http.Get("http://" + n.process.Addr() + "/metrics"))
		defer res.Body.Close()
		return regexp.MustCompile(pattern).Match(orPanic(io.ReadAll(res.Body)))
	})
}

func TestViewHoldsAWorkQueueBack(t *testing.T) {
	n := startViews(t)
	n.recreate(pb.Retention_RETENTION_UNTIL_ACKED)
	n.want("", n.create("sums", perMinute(`SELECT sum(data) AS sum FROM t`, 0)))
	n.sendEach(0)
	n.drain(10)
	n.awaitMessages("sums", 10)
	n.compact()
	n.stop()
	n.start()
	n.sendEach(30)
	n.sendEach(60)
	n.wantRows("sums", ` {"sum":20}`)
	if p := n.awaitMessages("sums", 30); p.Gaps+p.Missed > 0 {
		t.Errorf("progress: %v", p)
	}

	// A closed window holds nothing back.
	n.sendEach(120)
	n.await("sums", func(v *sqlv1.View) bool { return v.Progress.Rows == 2 })
	n.drain(30)
	n.compact()
	orPanic(n.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: &pb.Start{Beginning: true}}))
	if left := n.drain(10); left < 10 || left > 30 {
		t.Errorf("%d of 40 messages remain", left)
	}
}

func TestViewReportsSupersededMessages(t *testing.T) {
	n := startViews(t)
	n.recreate(pb.Retention_RETENTION_LATEST_PER_KEY)
	n.want("", n.create("open", perMinute(`SELECT sum(data) AS sum FROM t`, 0)))
	n.want("", n.create("stuck", &sqlv1.ContinuousQuery{Sql: `SELECT json(key) FROM t`}))
	n.want("", n.create("current", &sqlv1.ContinuousQuery{Sql: `SELECT key FROM t`}))
	n.want("", n.send(timedMessage("malformed", 1, 0)))
	n.await("stuck", func(v *sqlv1.View) bool { return v.Error != "" })
	n.sendEach(1)
	n.sendEach(2)
	n.awaitMessages("open", 21)
	n.awaitMessages("current", 21)
	n.compact()
	n.want("", n.create("fresh", &sqlv1.ContinuousQuery{Sql: `SELECT key FROM t`}))
	n.want("", n.skip("stuck", false))
	n.stop()
	n.start()
	n.sendEach(3)
	for name, want := range map[string]struct {
		messages int
		missed   uint64
		gap      bool
	}{"open": {31, 10, true}, "stuck": {21, 0, true}, "current": {31, 0, false}, "fresh": {21, 0, false}} {
		if p := n.awaitMessages(name, want.messages); p.Missed != want.missed || p.Gaps > 0 != want.gap {
			t.Errorf("%s: %v", name, p)
		}
	}
}

func TestTailReportsRemovedTopicMessages(t *testing.T) {
	n := startViews(t)
	n.recreate(pb.Retention_RETENTION_UNTIL_ACKED)
	orPanic(n.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: "other"}}))
	tail := func(topic, position string) (_ string, items int, _ error) {
		req := &granaryv1.SubscribeRequest{Source: &granaryv1.SubscribeRequest_Stream{Stream: topic}, UntilLive: true,
			From: &granaryv1.SubscribeRequest_Start{Start: granaryv1.SubscribeStart_SUBSCRIBE_START_BEGINNING}}
		if position != "" {
			req.From = &granaryv1.SubscribeRequest_Position{Position: position}
		}
		stream := orPanic(granaryv1.NewStreamServiceClient(n.conn).Subscribe(t.Context(), req))
		for {
			res, err := stream.Recv()
			if errors.Is(err, io.EOF) {
				return position, items, nil
			} else if err != nil {
				return position, items, err
			}
			position, items = res.Position, items+len(res.Items)
		}
	}
	behind, _, _ := tail("t", "")
	other, _, _ := tail("other", "")
	n.sendEach(0)
	current, _, _ := tail("t", behind)
	n.drain(10)
	n.compact()
	n.sendEach(1)
	_, _, err := tail("t", behind)
	n.want(answer.HistoryExpired, err)
	for _, c := range []struct {
		topic, position string
		items           int
	}{{"t", current, 10}, {"t", "", 10}, {"other", other, 0}} {
		if _, items, err := tail(c.topic, c.position); items != c.items || err != nil {
			t.Errorf("%+v: %d items, %v", c, items, err)
		}
	}
	res := orPanic(http.Get("http://" + n.process.Addr() + "/v1/streams/t?until_live&from=" + behind))
	defer res.Body.Close()
	if body := string(orPanic(io.ReadAll(res.Body))); !strings.Contains(body, answer.HistoryExpired) {
		t.Errorf("server-sent events: %s", body)
	}
}

func TestOutlierLosesNoBacklog(t *testing.T) {
	n := startViews(t)
	n.want("", n.create("sums", perMinute(`SELECT sum(data) AS sum FROM t`, 0)))
	brief := perMinute(`SELECT sum(data) AS sum FROM t`, 0)
	brief.Window, brief.Idle = durationpb.New(time.Second), durationpb.New(0)
	n.want("", n.create("brief", brief))
	n.sendEach(0)
	n.want("", n.send(&pb.TopicMessage{Key: "untimed", Text: "1000"}))
	n.awaitMessages("sums", 11)
	n.await("brief", func(v *sqlv1.View) bool { return v.Progress.GetMessages() == 11 && v.Progress.Pending == 0 })
	n.stop()
	n.start()
	n.sendEach(30)
	n.sendEach(60)
	if p := n.awaitMessages("sums", 31); p.Late != 0 {
		t.Errorf("progress: %v", p)
	}
	n.wantRows("sums", ` {"sum":20}`)
	// Without an idle time, each window closes at its first row. The outlier's has closed, but is not the watermark.
	n.await("brief", func(v *sqlv1.View) bool {
		return v.Progress.Watermark.AsTime().Equal(viewEpoch.Add(61 * time.Second))
	})
}

func TestSkippingBadRowsKeepsTheOthers(t *testing.T) {
	n := startViews(t)
	output := &pb.Topic{Name: "keyed", Retention: pb.Retention_RETENTION_LATEST_PER_KEY}
	orPanic(n.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: output}))
	n.want("", n.create("sums", perMinute(`SELECT sum(data ->> '$') AS sum FROM t`, 0)))
	n.want("", n.create("keyed", &sqlv1.ContinuousQuery{Sql: `SELECT nullif(key, '3') AS key FROM t`}))
	n.want("VIEW_NOT_FAILING", n.skip("sums", false))
	n.want("", n.skip("keyed", true))
	malformed := timedMessage("x", 0, 1)
	malformed.Text = "{oops"
	n.sendEach(0)
	n.want("", n.send(malformed, malformed))
	n.sendEach(2)
	later := timedMessage("x", 0, 3)
	later.Text = "{oops"
	n.want("", n.send(later))
	n.sendEach(60)

	v := n.await("sums", func(v *sqlv1.View) bool { return v.Error != "" })
	condition := regexp.MustCompile(`id = '.*'`).FindString(v.Error)
	found := orPanic(sqlv1.NewSQLServiceClient(n.conn).Query(t.Context(),
		&sqlv1.QueryRequest{Sql: "SELECT data FROM t WHERE " + condition}))
	if len(found.Rows) != 1 || found.Rows[0].Values[0].GetText() != "{oops" || !strings.Contains(v.Error, "view skip") {
		t.Errorf("%q selects %v", v.Error, found.Rows)
	}
	n.awaitMetric(`granary_view_lag_seconds{view="sums"} [1-9]`)
	n.want("", n.skip("sums", false))
	n.wantRows("sums", ` {"sum":20}`)
	n.awaitMetric(`granary_view_skipped_messages_total{cause="bad",view="sums"} 3\n`)
	n.awaitMetric(`granary_view_lag_seconds{view="sums"} 0`)
	for _, m := range n.deadLetters("sums", 3) {
		if string(m.Data) != "{oops" || !strings.Contains(m.Headers["dead-letter-reason"], "malformed JSON") {
			t.Errorf("dead letter: %v", m)
		}
	}

	// Only --always also covers later rows.
	malformed.Headers = timedMessage("x", 0, 61).Headers
	n.want("", n.send(malformed))
	n.sendEach(120)
	n.await("sums", func(v *sqlv1.View) bool { return v.Error != "" && v.Progress.Bad == 3 })
	v = n.await("keyed", func(v *sqlv1.View) bool { return v.Progress.Messages == 44 })
	if p := v.Progress; p.Bad != 4 || p.Rows != 40 || !strings.Contains(p.LastBad, "is required") || !v.SkipsBadRows {
		t.Errorf("got %v", v)
	}
}

func TestViewAndSeekReportMessagesPastTheirAge(t *testing.T) {
	n := startViews(t)
	n.stop()
	n.options.Catalog = orPanic(grains.NewCatalog(append(queue.Kinds(), loopKind.MustDefine(),
		retention.Kind.MustDefine())...))
	n.start()
	n.want("", n.create("stuck", &sqlv1.ContinuousQuery{Sql: `SELECT json(key) AS n FROM loop_out`}))
	payload := &granaryv1.Event_Protobuf{Protobuf: orPanic(proto.Marshal(&probev1.Append{Amount: 1}))}
	orPanic(granaryv1.NewEventServiceClient(n.conn).Publish(t.Context(),
		&granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "loop/x", Type: "Append", Payload: payload}}}))
	n.await("stuck", func(v *sqlv1.View) bool { return v.Error != "" })
	n.want("", n.subscribe(&pb.Subscription{Name: "out", Stream: "loop.out"}))
	seek := &pb.SeekRequest{Subscription: "out", Start: &pb.Start{Beginning: true}}
	complete := !orPanic(n.Seek(t.Context(), seek)).Incomplete
	orPanic(granaryv1.NewRetentionServiceClient(n.conn).SetPolicy(t.Context(), &granaryv1.SetPolicyRequest{
		Policy: &granaryv1.RetentionPolicy{Stream: "loop.out", MaxAge: durationpb.New(time.Second)}}))
	n.await("stuck", func(v *sqlv1.View) bool { return v.Progress.GetGaps() == 1 && v.Error == "" })
	if !complete || !orPanic(n.Seek(t.Context(), seek)).Incomplete {
		t.Errorf("only the second seek should report a gap; the first is complete: %v", complete)
	}
}

func TestSeekReportsRemovedMessages(t *testing.T) {
	n := startViews(t)
	n.recreate(pb.Retention_RETENTION_UNTIL_ACKED)
	before := timestamppb.Now()
	n.sendEach(0)
	n.drain(10)
	n.compact()
	after := timestamppb.Now()
	for start, want := range map[*pb.Start]bool{{Beginning: true}: true, {Time: before}: true, {Time: after}: false} {
		if got := orPanic(n.Seek(t.Context(), &pb.SeekRequest{Subscription: "s", Start: start})).Incomplete; got != want {
			t.Errorf("a seek to %v is incomplete: %v", start, got)
		}
	}
}

func TestFilterFailuresAreDeadLetters(t *testing.T) {
	n := viewNode{startQueues(t, &pb.Subscription{Filter: "data.price * data.qty > 100"})}
	for range 3 {
		var messages []*pb.TopicMessage
		for text := range strings.FieldsSeq(`{"price":19.99,"qty":10} {"qty":1} {"qty":2} {"price":1,"qty":1} {"qty":3}`) {
			messages = append(messages, &pb.TopicMessage{Key: "a", Text: text})
		}
		n.want("", n.send(messages...))
		if got := n.drain(1) + n.drain(0); got != 1 {
			t.Errorf("got %d messages", got)
		}
	}
	n.want("", n.send(&pb.TopicMessage{Text: `{"price":1}`}))
	n.drain(0)
	n.stop()
	n.start()
	if s := n.status(); s.FilterFailures != 10 || s.DeadLettered != 10 || s.LastError != "filter: no such key: qty" {
		t.Errorf("status: %v", s)
	}
	for _, m := range n.deadLetters("s", 10) {
		if !strings.HasPrefix(m.Headers["dead-letter-reason"], "filter: no such key") || len(m.Data) == 0 {
			t.Errorf("dead letter: %v", m)
		}
	}
}

// deadLetters returns those of a subscription or view, and fails unless they have a number.
func (n viewNode) deadLetters(name string, count uint32) []*pb.Message {
	n.Helper()
	n.want("", n.subscribe(&pb.Subscription{Name: name + ".reader", Stream: name + ".dead", Mode: pb.Mode_MODE_SHARED}))
	messages := orPanic(n.Pull(n.Context(), &pb.PullRequest{Subscription: name + ".reader", MinMessages: count,
		Wait: durationpb.New(time.Minute)})).Messages
	if len(messages) != int(count) {
		n.Fatalf("got the dead letters %v, want %d", messages, count)
	}
	return messages
}

func TestSkippedRowsAreDeadLettersOnce(t *testing.T) {
	n := startViews(t)
	n.want("", n.create("sums", perMinute(`SELECT sum(data) AS sum FROM t`, 0)))
	n.sendEach(0)
	n.sendEach(60)
	n.wantRows("sums", ` {"sum":10}`)
	n.want("", n.send(timedMessage("late", 200, 59), timedMessage("out of range", 200, 1<<31)))
	n.awaitMessages("sums", 22)
	n.stop() // the open window makes the view read the skipped rows again
	n.start()
	n.sendEach(120)
	n.await("sums", func(v *sqlv1.View) bool { return v.Progress.Rows == 2 })
	for _, m := range n.deadLetters("sums", 2) {
		found := orPanic(sqlv1.NewSQLServiceClient(n.conn).Query(t.Context(),
			&sqlv1.QueryRequest{Sql: "SELECT key FROM t WHERE " + m.Headers["dead-letter-row"]})).Rows
		if string(m.Data) != "200" || !strings.HasPrefix(m.Headers["dead-letter-reason"], m.Key+":") ||
			m.Headers["event-time"] == "" || len(found) != 1 || found[0].Values[0].GetText() != m.Key {
			t.Errorf("the dead letter %v selects %v", m, found)
		}
	}
}
