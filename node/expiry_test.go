package node

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/broker"
	"github.com/granary-dev/granary/persistence/retention"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

// Two steps expire a message, and are too short to start a pass.
const (
	messageAge = 30 * time.Minute
	ageStep    = 20 * time.Minute
)

func (c *aging) pullKeys(name string) (keys string) {
	c.t.Helper()
	for _, m := range c.Pull(name, 100).Messages {
		keys += m.Key
	}
	return keys
}

func (c *aging) backlog(name string) string {
	c.t.Helper()
	r, err := c.Subscriptions().GetSubscription(c.t.Context(), &messagingv1.GetSubscriptionRequest{Subscription: name})
	c.must(err)
	return fmt.Sprintf("lag %d, acked %d, expired %d", r.Status.Lag, r.Status.Acked, r.Status.Expired)
}

func (c *aging) queryKeys(stream string) (keys string) {
	c.t.Helper()
	r, err := sqlv1.NewSQLServiceClient(c.Conn).Query(c.t.Context(),
		&sqlv1.QueryRequest{Sql: "SELECT key FROM " + stream + " ORDER BY key"})
	c.must(err)
	for _, row := range r.Rows {
		keys += row.Values[0].GetText()
	}
	return keys
}

func TestExpiredMessagesAreHidden(t *testing.T) {
	t.Parallel()
	for _, stream := range []string{"orders", "notes"} {
		simtime.Run(t, stream, func(t *testing.T) {
			c := newAging(t, 1, retention.Kind.MustDefine())
			c.CreateTopic(&messagingv1.Topic{Name: "orders", MaxAge: durationpb.New(messageAge), Partitions: 1})
			c.SetPolicy(&retention.Policy{Stream: "notes", MaxAge: durationpb.New(messageAge)})
			publish := func(keys string) {
				for _, key := range keys {
					c.write(string(key), "x")
					c.publishTo("orders", &messagingv1.TopicMessage{Key: string(key)})
				}
			}
			_, _, position := c.Tail(stream, "")
			for name, filter := range map[string]string{"pulled": "", "nacked": "", "idle": "", "filtered": `key != "a"`} {
				c.Subscribe(name, stream, filter)
			}
			publish("abc")
			leased := c.Pull("nacked", 1)
			_, err := c.Subscriptions().Nack(t.Context(), &messagingv1.NackRequest{Subscription: "nacked",
				Lease: leased.Lease, AckIds: []uint64{leased.Messages[0].AckId}, Delay: durationpb.New(time.Hour)})
			c.must(err)
			c.pass(ageStep)
			publish("de")
			c.Expect(c.queryKeys(stream), "abcde")
			c.pass(ageStep)

			c.Expect(c.queryKeys(stream), "de")
			for from, want := range map[string]string{"": "2 0", position: "2 3"} {
				messages, expired, _ := c.Tail(stream, from)
				c.Expect(fmt.Sprint(messages, expired), want)
			}
			c.Expect(c.pullKeys("pulled")+c.pullKeys("nacked"), "dede")
			c.Subscribe("late", stream, "")
			expectCounts := func() {
				t.Helper()
				for name, expired := range map[string]int{"pulled": 3, "nacked": 3, "idle": 3, "filtered": 2, "late": 0} {
					c.Expect(name+": "+c.backlog(name), fmt.Sprintf("%s: lag 2, acked 0, expired %d", name, expired))
				}
			}
			expectCounts()

			// The counts outlast the messages, and a gap expires nothing more.
			c.restartAfter(365 * oneDay)
			c.compact()
			expectCounts()
			c.Expect(c.pullKeys("idle")+c.queryKeys(stream), "dede")
			c.Resume()
			c.compact()
			c.Expect(c.backlog("filtered"), "lag 0, acked 0, expired 4")
			c.stopAndVerify()
		})
	}
}

func TestExpiryCountsTheBacklogOfABlockedKey(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 1, retention.Kind.MustDefine())
		c.CreateTopic(&messagingv1.Topic{Name: "orders", MaxAge: durationpb.New(messageAge)})
		c.Subscribe("billing", "orders", "")
		hot := slices.Repeat([]*messagingv1.TopicMessage{{Key: "hot"}}, broker.MaxBatch)
		c.publishTo("orders", hot...)
		c.publishTo("orders", &messagingv1.TopicMessage{Key: "a"})
		leased := c.Pull("billing", 1)
		c.Expect(c.pullKeys("billing"), "a") // this parks the hot key
		c.split(0, 1)
		c.pass(ageStep)
		c.publishTo("orders", hot[0])
		c.pass(ageStep)
		c.compact()
		c.Expect(c.backlog("billing"), "lag 3, acked 0, expired 9999")

		_, err := c.Subscriptions().Ack(t.Context(), &messagingv1.AckRequest{Subscription: "billing", Lease: leased.Lease,
			AckIds: []uint64{leased.Messages[0].AckId}})
		c.must(err)
		c.Expect(c.pullKeys("billing"), "hot")
		c.Expect(c.backlog("billing"), "lag 2, acked 1, expired 9999")
		c.stopAndVerify()
	})
}

// aheadClock is that of a node whose clock the cluster does not follow.
type aheadClock struct{ shardcall.SystemClock }

func (aheadClock) Now() time.Time { return time.Now().Add(365 * oneDay) }

func TestExpiryEndsWhenOnlyTheLocalClockEndsALease(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 1, retention.Kind.MustDefine())
		c.CreateTopic(&messagingv1.Topic{Name: "orders", MaxAge: durationpb.New(messageAge)})
		c.Subscribe("billing", "orders", "")
		c.publishTo("orders", &messagingv1.TopicMessage{Key: "a"})
		c.Expect(c.pullKeys("billing"), "a")

		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		n := c.procs[0].node
		b := broker.New(n.opts.Catalog, n.Router(), aheadClock{})
		_, _, err := b.Retention(ctx, 1, nil, c.now().Add(2*messageAge).UnixMicro())
		c.must(err)
		c.Expect(c.backlog("billing"), "lag 1, acked 0, expired 0")
	})
}

func TestContinuousQuerySkipsExpiredMessages(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 1, retention.Kind.MustDefine())
		c.CreateTopic(&messagingv1.Topic{Name: "orders", MaxAge: durationpb.New(messageAge)})
		for _, key := range []string{"old", "new"} {
			c.publishTo("orders", &messagingv1.TopicMessage{Key: key})
			c.pass(ageStep)
		}
		call, err := sqlv1.NewViewServiceClient(c.Conn).Follow(t.Context(), &sqlv1.FollowRequest{
			Query: &sqlv1.ContinuousQuery{Sql: "SELECT key FROM orders"}, Start: &messagingv1.Start{Beginning: true}})
		c.must(err)
		var r *sqlv1.FollowResponse
		for len(r.GetRows()) == 0 {
			r, err = call.Recv()
			c.must(err)
		}
		c.Expect(fmt.Sprint(r.Rows[0].Values[0].GetText(), " ", r.Progress.GetGaps()), "new 0")

		// A reader that began before the expiry has missed a message.
		n := c.procs[0].node
		b := broker.New(n.opts.Catalog, n.Router(), shardcall.SystemClock{})
		b.Now = c.now
		source, err := b.Source(t.Context(), "orders")
		c.must(err)
		start, read := []*brokerv1.Point{{}}, 0
		merge := b.Merge(source, 0, start, start)
		_, err = merge.Read(t.Context(), func(_ *entry.Header, r *entry.Record, _ bool) (bool, error) {
			messages, err := source.Messages(0, 0, r)
			read += len(messages)
			return true, err
		})
		c.must(err)
		c.Expect(fmt.Sprint(read, merge.Gaps), "1 1")
	})
}
