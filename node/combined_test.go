package node

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

var combinedSeeds = flag.Int("combined-seeds", 2, "number of seeds for TestFeaturesTogether")

const (
	// Time passes in gaps of gapDays, so nothing is ever close to the limit of keepDays.
	gapDays, keepDays = 16, 30
	noteKeys          = 4
)

// item is a message of the model. Its text is a unique number.
type item struct {
	key, text string
	day       int
	acked     bool
}

// model is what a node with the kind "note" and the topics "jobs" and "orders" must contain.
type model struct {
	// streams has the messages that were neither deleted nor expired. A note's state is the text of its messages.
	streams map[string][]item
	// retainedDay is the day up to which retention has run.
	retainedDay int
}

func (m model) clone() model {
	m.streams = maps.Clone(m.streams)
	for name, items := range m.streams {
		m.streams[name] = slices.Clone(items)
	}
	return m
}

func (m model) texts(stream string, selects func(item) bool) (texts []string) {
	for _, it := range m.streams[stream] {
		if selects(it) {
			texts = append(texts, it.text)
		}
	}
	return texts
}

func (m model) remove(stream string, selects func(item) bool) {
	m.streams[stream] = slices.DeleteFunc(m.streams[stream], selects)
}

// expire applies the maximum age of orders and the idle time to live of notes.
func (m *model) expire(day int) {
	m.retainedDay = day
	m.remove("orders", func(it item) bool { return day-it.day > keepDays })
	lastDay := map[string]int{}
	for _, it := range m.streams["notes"] {
		lastDay[it.key] = it.day
	}
	m.remove("notes", func(it item) bool { return day-lastDay[it.key] > keepDays })
}

// combined drives a node and its model through the same random steps.
type combined struct {
	*aging
	model
	random  *rand.Rand
	disk    *testdisk.Volume
	backups *backup.Repository
	saved   *model // at the last backup
	full    bool
	day     int
	written int
}

// TestFeaturesTogether mixes retention, deletion, views, subscriptions, a full disk, restarts and restores.
func TestFeaturesTogether(t *testing.T) {
	t.Parallel()
	for seed := range *combinedSeeds {
		simtime.Run(t, strconv.Itoa(seed), func(t *testing.T) {
			c := newCombined(t, uint64(seed))
			steps := []struct {
				name  string
				times int
				run   func()
			}{
				{"write", 16, c.writeAll}, {"delete", 4, c.deleteNote}, {"consume", 9, c.consumeAny},
				{"compact", 3, c.compact}, {"restart", 2, c.restart}, {"gap", 4, c.gap}, {"resume", 4, c.catchUp},
				{"fill or free the disk", 4, c.toggleDisk}, {"back up or restore", 4, c.backUpOrRestore},
			}
			var order []int
			for i, step := range steps {
				order = append(order, slices.Repeat([]int{i}, step.times)...)
			}
			c.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
			for _, i := range order {
				t.Log(steps[i].name)
				steps[i].run()
				c.check()
			}
			c.finish()
		})
	}
}

func newCombined(t *testing.T, seed uint64) *combined {
	c := &combined{aging: &aging{retaining: &retaining{archiving: newArchiving(t, 1)}},
		backups: testclient.NewRepository(t),
		model:   model{streams: map[string][]item{}}, random: rand.New(rand.NewPCG(seed, 0))}
	kinds, err := grains.NewCatalog(append(queue.Kinds(), retainedKind.MustDefine(), retention.Kind.MustDefine())...)
	c.must(err)
	c.shards = 2
	c.tune = func(o *ProcessOptions) {
		c.disk = &testdisk.Volume{FS: vfs.Default, Dir: o.DataDir}
		c.resizeDisk()
		o.Catalog, o.Now, o.FS, o.ReserveBytes = kinds, c.now, c.disk, volumeReserve
		o.Archive.SealAge, o.Archive.RewriteInterval, o.Archive.RetryInterval = time.Hour, oneDay, 100*time.Millisecond
	}
	c.start(0)
	c.dial()
	keep := durationpb.New(keepDays * oneDay)
	c.SetPolicy(&retention.Policy{Kind: "note", IdleTtl: keep})
	c.CreateTopic(&pb.Topic{Name: "orders", MaxAge: keep})
	c.CreateTopic(&pb.Topic{Name: "jobs", Retention: pb.Retention_RETENTION_UNTIL_ACKED})
	for _, stream := range []string{"notes", "orders", "jobs"} {
		c.must(errorOf(pb.NewSubscriptionServiceClient(c.Conn).CreateSubscription(t.Context(),
			&pb.CreateSubscriptionRequest{Subscription: &pb.Subscription{Name: stream, Stream: stream}})))
	}
	// The window stays open until the next gap, so a restart must read acknowledged jobs again.
	c.must(errorOf(sqlv1.NewViewServiceClient(c.Conn).CreateView(t.Context(), &sqlv1.CreateViewRequest{View: "daily",
		Query: &sqlv1.ContinuousQuery{Sql: "SELECT sum(data) AS total FROM jobs", Window: durationpb.New(oneDay)}})))
	return c
}

func (c *combined) add(stream, key string) item {
	c.written++
	it := item{key: key, text: strconv.Itoa(1000 + c.written), day: c.day}
	c.streams[stream] = append(c.streams[stream], it)
	return it
}

func (c *combined) randomKey() string { return strconv.Itoa(c.random.IntN(noteKeys)) }

func (c *combined) writeAll() {
	if c.full {
		err := errorOf(pb.NewTopicServiceClient(c.Conn).Publish(c.t.Context(),
			&pb.PublishRequest{Topic: "jobs", Messages: []*pb.TopicMessage{{Text: "1"}}}))
		if err == nil || answer.FromStatus(err).Reason != answer.DiskFull {
			c.t.Fatalf("publishing to a full disk returned %v", err)
		}
		return
	}
	note := c.add("notes", c.randomKey())
	c.write(note.key, note.text)
	for _, topic := range []string{"jobs", "orders"} {
		it := c.add(topic, c.randomKey())
		c.Retry(codes.OK, func() error {
			return errorOf(pb.NewTopicServiceClient(c.Conn).Publish(c.t.Context(), &pb.PublishRequest{Topic: topic,
				Messages: []*pb.TopicMessage{{Id: it.text, Key: it.key, Text: it.text}}}))
		})
	}
}

func (c *combined) deleteNote() {
	key := c.randomKey()
	c.Retry(codes.OK, func() error {
		return errorOf(granaryv1.NewRetentionServiceClient(c.Conn).DeleteGrain(c.t.Context(),
			&granaryv1.DeleteGrainRequest{Grain: "note/" + key}))
	})
	c.remove("notes", func(it item) bool { return it.key == key })
}

func (c *combined) consumeAny() { c.consume([]string{"notes", "orders", "jobs"}[c.random.IntN(3)]) }

// consume drains a subscription, which must deliver exactly the unacknowledged messages.
func (c *combined) consume(stream string) {
	want := c.texts(stream, func(it item) bool { return !it.acked })
	subscriptions := pb.NewSubscriptionServiceClient(c.Conn)
	var got []string
	for {
		req, res := &pb.PullRequest{Subscription: stream, Json: stream == "notes"}, &pb.PullResponse{}
		if len(got) < len(want) {
			req.Wait = durationpb.New(time.Minute)
		}
		c.Retry(codes.OK, func() (err error) {
			res, err = subscriptions.Pull(c.t.Context(), req)
			return err
		})
		if len(res.Messages) == 0 {
			break
		}
		ack := &pb.AckRequest{Subscription: stream, Lease: res.Lease}
		for _, m := range res.Messages {
			got, ack.AckIds = append(got, pulledText(m)), append(ack.AckIds, m.AckId)
		}
		c.Retry(codes.OK, func() error { return errorOf(subscriptions.Ack(c.t.Context(), ack)) })
	}
	slices.Sort(got)
	c.same("subscription "+stream, strings.Join(got, " "), strings.Join(want, " "))
	for i := range c.streams[stream] {
		c.streams[stream][i].acked = true
	}
}

func pulledText(m *pb.Message) string {
	return cmp.Or(m.Json.GetStructValue().GetFields()["token"].GetStringValue(), string(m.Data))
}

func (c *combined) restart() { c.restartAfter(0) }

// gap moves the clock while the node runs or is down. Nothing may expire before [combined.catchUp].
func (c *combined) gap() {
	c.day += gapDays
	[]func(time.Duration){c.jump, c.restartAfter}[c.random.IntN(2)](gapDays * oneDay)
}

func (c *combined) catchUp() {
	c.Resume()
	c.compact()
	c.expire(c.day)
}

func (c *combined) resizeDisk() {
	if c.disk.Size.Store(0); c.full {
		c.disk.Size.Store(volumeReserve)
	}
}

func (c *combined) toggleDisk() {
	c.full = !c.full
	c.resizeDisk()
	c.await("the node has measured its disk", func(n *Node) bool { return n.store.Full() == c.full })
}

func (c *combined) backUpOrRestore() {
	if c.saved == nil {
		c.BackUp(c.backups)
		c.saved = new(c.clone())
		return
	}
	c.dirs[0] = c.Restore(c.backups, backup.RestoreOptions{})
	c.model, c.saved = *c.saved, nil
	c.restart()
}

func (c *combined) same(what, got, want string) {
	c.t.Helper()
	if got != want {
		c.t.Fatalf("%s on day %d: got %q, want %q", what, c.day, got, want)
	}
}

// value returns the only value of a query.
func (c *combined) value(statement string) (text string) {
	c.t.Helper()
	c.Retry(codes.OK, func() error {
		res, err := sqlv1.NewSQLServiceClient(c.Conn).Query(c.t.Context(), &sqlv1.QueryRequest{Sql: statement})
		if err == nil {
			text = res.Rows[0].Values[0].GetText()
		}
		return err
	})
	return text
}

func (c *combined) check() {
	c.t.Helper()
	all := func(item) bool { return true }
	c.same("paused", fmt.Sprint(c.paused()), fmt.Sprint(c.day != c.retainedDay))
	for key := range noteKeys {
		key := strconv.Itoa(key)
		want := strings.Join(c.texts("notes", func(it item) bool { return it.key == key }), "")
		c.same("state of note "+key, c.state(key, 0, codes.OK), want)
		c.same("history of note "+key, c.history(key), want)
	}
	c.same("stream notes", c.value("SELECT group_concat(data ->> 'token', ' ' ORDER BY data ->> 'token') FROM notes"),
		strings.Join(c.texts("notes", all), " "))
	c.same("topic orders", c.value("SELECT group_concat(data, ' ' ORDER BY data) FROM orders"),
		strings.Join(c.texts("orders", all), " "))
}

// finish checks that the view has counted every job once, and that the work queue is then emptied.
func (c *combined) finish() {
	if c.full {
		c.toggleDisk()
	}
	for stream := range c.streams {
		c.consume(stream)
	}
	c.gap()
	c.catchUp()
	c.check()
	total := 0
	for _, it := range c.streams["jobs"] {
		n, _ := strconv.Atoi(it.text)
		total += n
	}
	const sum = "SELECT CAST(sum(data ->> 'total') AS TEXT) FROM daily"
	testkit.Eventually(c.t, "the view has every payment", func() bool { return c.value(sum) == strconv.Itoa(total) })
	c.await("acknowledged jobs are removed", func(*Node) bool {
		c.consume("jobs")
		c.compact()
		return c.value("SELECT group_concat(data) FROM jobs") == ""
	})
	c.stopAndVerify()
}
