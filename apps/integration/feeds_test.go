package integration

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/node"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

const feedsApp = `
edition: 2
events:
  login: {fields: {id: string, at: time, user: string, device: string}, id: id, time: at}
  pay: {fields: {id: string, at: time, user: string, device: string}, id: id, time: at}
  reset: {fields: {id: string, at: time, user: string}, id: id, time: at}
  idle: {after: login, wait: 5m, per: user, unless: pay}
entities:
  user:
    key: user
    features:
      approved: {count: pay, over: 1h, outcome: approve}
      resets: {count: reset, over: 10m}
  device:
    key: device
    features:
      logins: {count: login, over: 10m}
      declined: {count: pay, over: 1h, outcome: decline}
decide:
  idle: {rules: [{name: known, when: user.resets == 0, then: remind}], otherwise: ignore}
  pay:
    rules:
      - {name: takeover, when: user.resets > 0, then: decline}
      - {name: limit, when: user.approved >= 4, then: decline}
      - {name: device, when: device.logins + device.declined > 14, then: decline}
`

// haltingRouter halts the feeds of the app "late" in the middle of a run, and reports its node.
type haltingRouter struct {
	routing.Router
	node   string
	left   *atomic.Int64 // events
	halted *atomic.Pointer[string]
}

func (r haltingRouter) Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error {
	e := b.Events[0]
	if e.Kind.Name == app.EntityKind && strings.HasPrefix(e.Key, "late/") && r.left.Add(-int64(len(b.Events))) < 0 {
		r.halted.CompareAndSwap(nil, &r.node)
		if *r.halted.Load() == r.node {
			<-ctx.Done()
			return ctx.Err()
		}
	}
	return r.Router.Publish(ctx, shard, b, wait)
}

type feedEvent struct {
	topic        string
	user, device int
	at           int64
}

// randomFeedEvents returns events in time order. Only those of one topic have equal times.
func randomFeedEvents(random *rand.Rand, count int, start time.Time) (all []feedEvent) {
	e := feedEvent{at: start.Unix()}
	for i := range count {
		if i == 0 || random.IntN(4) > 0 {
			e.topic = []string{"login", "login", "login", "login", "login", "pay", "pay", "pay", "reset"}[random.IntN(9)]
			e.at += 1 + random.Int64N(60)
		}
		e.user, e.device = random.IntN(6), random.IntN(3)
		all = append(all, e)
	}
	return all
}

// idleLogins returns the ids of the logins whose timers must fire.
func idleLogins(events []feedEvent) (ids []string) {
	for i, e := range events {
		ends := func(later feedEvent) bool {
			return later.user == e.user && later.topic != "reset" && later.at <= e.at+300
		}
		if e.topic == "login" && !slices.ContainsFunc(events[i+1:], ends) {
			ids = append(ids, fmt.Sprintf("%03d", i))
		}
	}
	return ids
}

func (c *cluster) createFeed(name, topic, event string, paused bool) {
	c.T.Helper()
	s := &pb.Subscription{Name: topic, Stream: topic,
		Push: &pb.Subscription_Kind{Kind: &pb.KindSink{App: name, Type: event}}}
	c.CreateTopic(&pb.Topic{Name: topic})
	c.Retry(codes.OK, func() error {
		req := &pb.CreateSubscriptionRequest{Subscription: s, Paused: paused}
		return errorOf(c.Subscriptions().CreateSubscription(c.T.Context(), req))
	})
}

func (c *cluster) resumeFeed(name string) {
	c.T.Helper()
	c.Retry(codes.OK, func() error {
		return errorOf(c.Subscriptions().Resume(c.T.Context(), &pb.ResumeRequest{Subscription: name}))
	})
}

func (c *cluster) awaitAcked(name string, count int) {
	c.T.Helper()
	testkit.SucceedsSoon(c.T, func() error {
		res, err := c.Subscriptions().GetSubscription(c.T.Context(), &pb.GetSubscriptionRequest{Subscription: name})
		if err == nil && res.Status.Acked < uint64(count) {
			return fmt.Errorf("got %v, want %d acknowledged", res.Status, count)
		}
		return err
	})
}

func TestBacklogsDecideAsPromptFeeds(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		const seed, count = 1, 240
		random, topics := rand.New(rand.NewPCG(seed, 0)), []string{"pay", "reset", "login"}
		var left atomic.Int64
		var halted atomic.Pointer[string]
		left.Store(count/3 + random.Int64N(count/3))
		c := newCluster(t, 3, func(o *node.ProcessOptions) {
			o.MinLookupTimeout = testkit.Timeout
			o.WrapRouter = func(r routing.Router) routing.Router { return haltingRouter{r, o.DataDir, &left, &halted} }
		})
		for _, name := range []string{"prompt", "late"} {
			c.ApplySource(name, "app: "+name+feedsApp)
			for _, topic := range topics {
				c.createFeed(name, name+"."+topic, topic, name == "late")
			}
		}
		// The events are hours old, so a slow test would let timers fire between two of them.
		c.createFeed("prompt", "brake", "reset", true)

		events, backlogs := randomFeedEvents(random, count, c.now().Add(-6*time.Hour)), map[string][]*pb.TopicMessage{}
		for i, e := range events {
			id := fmt.Sprintf("%03d", i)
			m := &pb.TopicMessage{Id: id, Key: id,
				Text: fmt.Sprintf(`{"id":%q,"at":%d,"user":"u%d","device":"d%d"}`, id, e.at, e.user, e.device)}
			backlogs[e.topic] = append(backlogs[e.topic], m)
			c.Publish("prompt."+e.topic, "", m)
			c.awaitAcked("prompt."+e.topic, len(backlogs[e.topic]))
		}
		for _, topic := range topics {
			c.Publish("late."+topic, "", backlogs[topic]...)
		}
		for _, topic := range topics {
			c.resumeFeed("late." + topic)
		}

		testkit.Eventually(t, "the middle of the backlog", func() bool { return halted.Load() != nil })
		worker := slices.Index(c.dirs, *halted.Load())
		c.kill(worker)
		conn, err := testclient.Dial(c.procs[(worker+1)%3].Addr())
		c.Must(err)
		defer conn.Close()
		c.Conn = conn
		for _, topic := range topics {
			c.awaitAcked("late."+topic, len(backlogs[topic]))
		}

		for _, query := range []string{
			"SELECT concat_ws(' ', id, outcome, rule, degraded, _incomplete) FROM %s_pay_decisions ORDER BY id",
			"SELECT concat_ws(' ', id, user_approved, user_resets, device_logins, device_declined) " +
				"FROM %s_pay_features ORDER BY id",
		} {
			prompt, late := c.SelectTexts(fmt.Sprintf(query, "prompt")), c.SelectTexts(fmt.Sprintf(query, "late"))
			if len(prompt) != len(backlogs["pay"]) || !slices.Equal(prompt, late) {
				t.Errorf("seed %d: %s\nprompt: %q\nlate:   %q", seed, query, prompt, late)
			}
		}

		c.resumeFeed("brake")
		want := idleLogins(events)
		for _, name := range []string{"prompt", "late"} {
			testkit.SucceedsSoon(t, func() error {
				fired := c.SelectTexts("SELECT id FROM " + name + "_idle_decisions ORDER BY id")
				if !slices.Equal(fired, want) {
					return fmt.Errorf("seed %d: app %s has fired %v, want %v", seed, name, fired, want)
				}
				return nil
			})
		}
	})
}
