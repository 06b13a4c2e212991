package gateway_test

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/retention"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/query/sql"
	"github.com/granary-dev/granary/test/testkit"
)

// viewNode is a real node with the topic "t".
type viewNode struct{ *queues }

func startViews(t *testing.T) viewNode { return viewNode{startQueues(t, &pb.Subscription{})} }

func (n viewNode) client() sqlv1.ViewServiceClient { return sqlv1.NewViewServiceClient(n.conn) }

func (n viewNode) create(name string, query *sqlv1.ContinuousQuery) error {
	req := &sqlv1.CreateViewRequest{View: name, Query: query, Start: &pb.Start{Beginning: true}}
	return errorOnly(n.client().CreateView(n.Context(), req))
}

func (n viewNode) await(name string, done func(*sqlv1.View) bool) *sqlv1.View {
	n.Helper()
	var res *sqlv1.GetViewResponse
	testkit.SucceedsSoon(n, func() (err error) {
		if res, err = n.client().GetView(n.Context(), &sqlv1.GetViewRequest{View: name}); err == nil && !done(res.View) {
			return fmt.Errorf("the view is at %v", res)
		}
		return err
	})
	return res.View
}

func (n viewNode) awaitMessages(name string, count int) *sqlv1.Progress {
	n.Helper()
	return n.await(name, func(v *sqlv1.View) bool { return v.Progress.GetMessages() >= uint64(count) }).Progress
}

// rows waits for a number of messages on a view's topic, and returns all that it has as "key payload".
func (n viewNode) rows(name string, count int) (rows []string) {
	n.want("", n.subscribe(&pb.Subscription{Name: name, Stream: name, Mode: pb.Mode_MODE_SHARED}))
	for waits := 5; ; { // minutes, because the race detector slows a large query down very much
		req := &pb.PullRequest{Subscription: name, MaxMessages: 10_000}
		if len(rows) < count {
			req.Wait = durationpb.New(time.Minute)
		}
		res := orPanic(n.Pull(n.Context(), req))
		if len(res.Messages) == 0 && len(rows) < count && waits > 0 {
			waits--
		} else if len(res.Messages) == 0 {
			slices.Sort(rows)
			return rows
		}
		for _, m := range res.Messages {
			rows = append(rows, m.Key+" "+string(m.Data))
		}
	}
}

var viewEpoch = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func timedMessage(key string, value, second int) *pb.TopicMessage {
	at := viewEpoch.Add(time.Duration(second) * time.Second)
	return &pb.TopicMessage{Key: key, Text: strconv.Itoa(value),
		Headers: map[string]string{"event-time": at.Format(time.RFC3339)}}
}

func perMinute(statement string, lateness time.Duration) *sqlv1.ContinuousQuery {
	return &sqlv1.ContinuousQuery{Sql: statement, Window: durationpb.New(time.Minute),
		Lateness: durationpb.New(lateness), Settle: durationpb.New(0), Idle: durationpb.New(time.Hour)}
}

func TestWindowsEqualARecount(t *testing.T) {
	n, random := startViews(t), rand.New(rand.NewPCG(1, 2))
	query := perMinute(`SELECT key, :window_start AS start, count(*) AS n, sum(data) AS sum FROM t GROUP BY key`,
		3*time.Minute)
	n.want("", n.create("sums", query))
	type group struct {
		key    string
		minute int
	}
	const rounds, batch = 30, 300
	counts, sums := map[group]int{}, map[group]int{}
	for round := range rounds {
		var messages []*pb.TopicMessage
		for range batch {
			key, value, second := fmt.Sprint("k", random.IntN(9)), random.IntN(1000), 30*round+random.IntN(170)
			messages = append(messages, timedMessage(key, value, second))
			counts[group{key, second / 60}]++
			sums[group{key, second / 60}] += value
		}
		if n.want("", n.send(messages...)); round%10 == 9 {
			if p := n.awaitMessages("sums", (round+1)*batch); p.Pending == 0 || p.Rows == 0 {
				t.Fatalf("the restart would not interrupt open windows: %v", p)
			}
			n.stop()
			n.start()
		}
	}
	n.want("", n.send(timedMessage("late", 1, 0), timedMessage("future", 1, 1<<31), timedMessage("open", 1, 3600)))
	var want []string
	for g := range maps.Keys(counts) {
		want = append(want, fmt.Sprintf(`%s {"key":%[1]q,"start":"2020-01-01 00:%02d:00","n":%d,"sum":%d}`,
			g.key, g.minute, counts[g], sums[g]))
	}
	slices.Sort(want)
	if got := n.rows("sums", len(want)); !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	p := n.awaitMessages("sums", rounds*batch+3)
	if p.Messages != rounds*batch+3 || p.Rows != uint64(len(want)) || p.Late != 1 || p.OutOfRange != 1 || p.Pending != 1 {
		t.Errorf("progress: %v", p)
	}
}

// Read one after the other, the shards would make each other's messages late.
func TestFollowMergesBacklogsByTime(t *testing.T) {
	n := startViews(t)
	const minutes, batch = 8, 1500
	for minute := range minutes + 1 {
		var messages []*pb.TopicMessage
		for i := range batch {
			messages = append(messages, timedMessage(strconv.Itoa(i), 1, 60*minute))
		}
		n.want("", n.send(messages...))
	}
	stream := orPanic(n.client().Follow(t.Context(),
		&sqlv1.FollowRequest{Query: perMinute("SELECT count(*) FROM t", 0), Start: &pb.Start{Beginning: true}}))
	for windows := 0; windows < minutes; {
		for _, row := range orPanic(stream.Recv()).Rows {
			if windows++; row.Values[0].GetInteger() != batch {
				t.Fatalf("window %d has %v messages", windows, row.Values[0])
			}
		}
	}
	orPanic(0, n.process.Shutdown(t.Context()))
	var err error
	for err == nil {
		_, err = stream.Recv()
	}
	n.want("NODE_STOPPING", err)
	_ = n.conn.Close()
	n.start()
}

func TestFollowLimits(t *testing.T) {
	n := startViews(t)
	n.publish("a")
	follow := func(statement string, pause time.Duration) error {
		conn := orPanic(grpc.NewClient(n.process.Addr(), grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithStaticStreamWindowSize(1<<16)))
		defer conn.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stream, err := sqlv1.NewViewServiceClient(conn).Follow(ctx,
			&sqlv1.FollowRequest{Query: &sqlv1.ContinuousQuery{Sql: statement}, Start: &pb.Start{Beginning: true}})
		for ; err == nil; time.Sleep(pause) {
			_, err = stream.Recv()
		}
		return err
	}
	n.want(sql.LimitExceeded, follow(`SELECT zeroblob(3000000), zeroblob(3000000) FROM t`, 0))
	n.stop()
	n.limits.SendTimeout = 20 * time.Millisecond
	n.start()
	const endless = `WITH RECURSIVE n(i) AS (SELECT 1 FROM t UNION ALL SELECT i FROM n) `
	n.want(answer.SlowReader, follow(endless+`SELECT zeroblob(100000) FROM n`, 200*time.Millisecond))
}

func TestViewCountsExpiredHistory(t *testing.T) {
	n := startViews(t)
	n.stop()
	n.options.Catalog = orPanic(grains.NewCatalog(append(queue.Kinds(), loopKind.MustDefine(),
		retention.Kind.MustDefine())...))
	n.start()
	publish := func(key string) {
		payload := &granaryv1.Event_Protobuf{Protobuf: orPanic(proto.Marshal(&probev1.Append{Amount: 1}))}
		orPanic(granaryv1.NewEventServiceClient(n.conn).Publish(t.Context(),
			&granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "loop/" + key, Type: "Append", Payload: payload}}}))
	}
	query := &sqlv1.ContinuousQuery{Sql: `SELECT json(key) AS n FROM loop_out`}
	n.want("", n.create("stuck", query))
	publish("1")
	n.awaitMessages("stuck", 1)
	publish("malformed")
	n.await("stuck", func(v *sqlv1.View) bool { return v.Error != "" })
	orPanic(granaryv1.NewRetentionServiceClient(n.conn).SetPolicy(t.Context(), &granaryv1.SetPolicyRequest{
		Policy: &granaryv1.RetentionPolicy{Stream: "loop.out", ExpireBefore: timestamppb.Now()}}))
	n.compact()
	publish("2")
	n.want("", n.create("fresh", query))
	v := n.await("stuck", func(v *sqlv1.View) bool { return v.Progress.Messages == 2 && v.Progress.Gaps > 0 })
	if rows := n.rows("stuck", 2); fmt.Sprint(rows) != `[ {"n":"1"}  {"n":"2"}]` || v.Error != "" {
		t.Errorf("rows %q of %v", rows, v)
	}
	if p := n.awaitMessages("fresh", 1); p.Gaps != 0 {
		t.Errorf("a view that started after the expiry has the progress %v", p)
	}
}

func TestRestoredViewContinuesItsWindows(t *testing.T) {
	dir := t.TempDir() // first, so that it outlives the node
	n := startViews(t)
	n.want("", n.create("sums", perMinute(`SELECT sum(data) AS sum FROM t`, 0)))
	send := func(second, value int) {
		var messages []*pb.TopicMessage
		for key := range 10 {
			messages = append(messages, timedMessage(strconv.Itoa(key), value, second))
		}
		n.want("", n.send(messages...))
	}
	send(0, 1)
	send(60, 2)
	n.await("sums", func(v *sqlv1.View) bool { return v.Progress.GetRows() == 1 })
	earlier := time.Now()
	send(61, 3)
	send(120, 4)
	n.await("sums", func(v *sqlv1.View) bool { return v.Progress.Rows == 2 })
	r := &backup.Repository{Store: archive.NewDir(vfs.NewMem(), "backups")}
	orPanic(r.Create(t.Context(), backup.Cluster{Conn: n.conn, Timeout: time.Minute, RetryFor: time.Minute}, false))
	for at, sums := range map[time.Time][]int{earlier: {10, 20, 70}, {}: {10, 50, 110}} {
		n.stop()
		n.options.DataDir, n.options.FS = filepath.Join(dir, strconv.Itoa(sums[1])), nil
		orPanic(r.Restore(t.Context(), backup.RestoreOptions{Dir: n.options.DataDir, At: at}))
		n.start()
		send(121, 7)
		send(180, 1)
		var want []string
		for _, sum := range sums {
			want = append(want, fmt.Sprintf(` {"sum":%d}`, sum))
		}
		if got := n.rows("sums", len(want)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
			t.Errorf("restored at %v: got %q, want %q", at, got, want)
		}
	}
}

func TestViews(t *testing.T) {
	n := startViews(t)
	query := func(statement string) *sqlv1.ContinuousQuery { return &sqlv1.ContinuousQuery{Sql: statement} }
	topic := func(name string, retention pb.Retention) {
		orPanic(n.CreateTopic(t.Context(), &pb.CreateTopicRequest{Topic: &pb.Topic{Name: name, Retention: retention}}))
	}
	n.publish("a")
	topic("latest", pb.Retention_RETENTION_LATEST_PER_KEY)
	topic("pong", pb.Retention_RETENTION_AGE)
	const many = `WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d) `
	for name, statement := range map[string]string{
		"large":  fmt.Sprintf(many+`SELECT i, printf('%%1000s', data) FROM t, n`, 10_000),
		"latest": fmt.Sprintf(many+`SELECT i AS key FROM t, n`, 2500),
		"huge":   fmt.Sprintf(many+`SELECT hex(zeroblob(500000)) FROM t, n`, 60),
		"broken": `SELECT data ->> 'x' FROM t`,
		"events": `SELECT e.key, value, "values" AS state FROM loop_append e JOIN loop USING (key)`,
		"ping":   `SELECT key FROM pong`,
	} {
		n.want("", n.create(name, query(statement)))
	}
	n.want("", n.create("pong", query(`SELECT key FROM ping`)))
	orPanic(n.Publish(t.Context(), &pb.PublishRequest{Topic: "pong", Messages: []*pb.TopicMessage{{Key: "ball"}}}))

	// Results larger than a turn.
	for name, want := range map[string]int{"large": 10_000, "latest": 2500} {
		if rows := n.rows(name, want); len(rows) != want || len(slices.Compact(rows)) != want {
			t.Errorf("%s has %d rows, or repeats some; want %d", name, len(rows), want)
		}
	}

	// An event table joined to states.
	payload := &granaryv1.Event_Protobuf{Protobuf: orPanic(proto.Marshal(&probev1.Append{Value: 7}))}
	orPanic(granaryv1.NewEventServiceClient(n.conn).Publish(t.Context(),
		&granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "loop/x", Type: "Append", Payload: payload}}}))
	if got, want := n.rows("events", 1), `x {"key":"x","value":7,"state":[7]}`; fmt.Sprint(got) != "["+want+"]" {
		t.Errorf("got %s, want %s", got, want)
	}

	// A loop ends.
	if v := n.await("ping", func(v *sqlv1.View) bool { return v.Progress.GetLooped() > 0 }); v.Progress.Rows != 32 {
		t.Errorf("progress: %v", v.Progress)
	}

	// A failing view skips nothing.
	for name, want := range map[string]string{"broken": "malformed JSON", "huge": "the result exceeds 48 MiB"} {
		v := n.await(name, func(v *sqlv1.View) bool { return v.Error != "" })
		if !strings.Contains(v.Error, want) || v.Progress.GetMessages() != 0 {
			t.Errorf("got %v", v)
		}
	}

	// Refusals.
	n.want("", n.create("ping", query(`SELECT key FROM pong`)))
	n.want("NAME_TAKEN", n.create("ping", query(`SELECT data FROM pong`)))
	n.want("NAME_TAKEN", n.create("loop.out", query(`SELECT * FROM t`)))
	n.want("INVALID_TOPIC", n.create("No", query(`SELECT * FROM t`)))
	n.want("INVALID_VIEW", n.create("t", query(`SELECT * FROM t`)))
	n.want("INVALID_SQL", n.create("v", nil))
	n.want("INVALID_SQL", n.create("v", query(`SELECT :missing FROM t`)))
	for _, q := range []*sqlv1.ContinuousQuery{
		query(`SELECT * FROM loop`), query(`SELECT * FROM t, ping`), query(`SELECT :window_end FROM t`),
		query(`SELECT * FROM t, system_shards`), {Sql: `SELECT * FROM t`, Source: "ping"},
		{Sql: `SELECT * FROM t`, Idle: durationpb.New(1)}, perMinute(`SELECT * FROM t`, -1),
	} {
		n.want("INVALID_VIEW", n.create("v", q))
	}
	deleteTopic := func() error { return errorOnly(n.DeleteTopic(t.Context(), &pb.DeleteTopicRequest{Topic: "broken"})) }
	n.want("TOPIC_IN_USE", deleteTopic())
	for _, reason := range []string{"", "UNKNOWN_VIEW"} {
		n.want(reason, errorOnly(n.client().DeleteView(t.Context(), &sqlv1.DeleteViewRequest{View: "broken"})))
	}
	n.want("", deleteTopic())
}

func TestViewRoles(t *testing.T) {
	t.Parallel()
	s := startSecured(t)
	query := &sqlv1.ContinuousQuery{Sql: "SELECT a.key FROM fraud_alerts a JOIN account USING (key)"}
	create := &sqlv1.CreateViewRequest{View: "v", Query: query}
	const alerts, accounts, output = "read:stream/fraud.alerts", "read:account", "admin:stream/v"
	for _, c := range []struct {
		method, reason string
		req            proto.Message
		roles          []string
	}{
		{"Follow", denied, &sqlv1.FollowRequest{Query: query}, []string{alerts}},
		{"Follow", "", &sqlv1.FollowRequest{Query: query}, []string{alerts, accounts}},
		{"CreateView", denied, create, []string{"read", "publish"}},
		{"CreateView", denied, create, []string{output, alerts}},
		{"CreateView", denied, create, []string{output, accounts}},
		{"CreateView", "", create, []string{output, alerts, accounts}},
		{"GetView", denied, &sqlv1.GetViewRequest{View: "v"}, []string{alerts}},
		{"GetView", "", &sqlv1.GetViewRequest{View: "v"}, []string{"read:stream/v"}},
		{"DeleteView", denied, &sqlv1.DeleteViewRequest{View: "v"}, []string{"read"}},
		{"DeleteView", "", &sqlv1.DeleteViewRequest{View: "v"}, []string{output}},
	} {
		s.admin.withCertificate("").withToken(s.key("k", c.roles...)).
			expect(c.reason, "/granary.sql.v1.ViewService/"+c.method, c.req)
	}
	s.admin.expect("", sqlv1.ViewService_CreateView_FullMethodName, create)
	for role, want := range map[string]int{alerts: 0, "read:stream/v": 1} {
		var res sqlv1.ListViewsResponse
		reader := s.admin.withCertificate("").withToken(s.key("k", role))
		err := reader.open(sqlv1.ViewService_ListViews_FullMethodName, &sqlv1.ListViewsRequest{}).RecvMsg(&res)
		if err != nil || len(res.Views) != want {
			t.Errorf("%s sees %v, %v", role, res.Views, err)
		}
	}
}
