package node

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/history/expiry"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/node/backup"
	"github.com/granary-dev/granary/persistence/retention"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	retentionv1 "github.com/granary-dev/granary/proto/granary/retention/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

const oneDay = 24 * time.Hour

// aging is a cluster with topics whose clock the test moves. It runs a pass only when it is compacted or the clock
// passes RewriteInterval.
type aging struct {
	*retaining
	skew     atomic.Int64
	registry *grains.Definition
}

func newAging(t *testing.T, nodes int, registry *grains.Definition) *aging {
	c := &aging{retaining: &retaining{archiving: newArchiving(t, nodes)}, registry: registry}
	c.tune = func(o *ProcessOptions) {
		kinds, err := grains.NewCatalog(append(queue.Kinds(), retainedKind.MustDefine(), c.registry)...)
		c.must(err)
		o.Catalog, o.Archive.SealAge, o.Archive.RewriteInterval = kinds, time.Hour, oneDay
		o.Archive.RetryInterval, o.Archive.EraseDelay = 100*time.Millisecond, time.Microsecond
		o.Now = c.now
	}
	c.start([]int{0, 1, 2}[:nodes]...)
	c.dial()
	return c
}

func (c *aging) now() time.Time { return time.Now().Add(time.Duration(c.skew.Load())) }

func (c *aging) jump(d time.Duration) { c.skew.Add(int64(d)) }

// pass lets time go by as if the cluster had been running.
func (c *aging) pass(d time.Duration) {
	c.jump(d)
	c.Resume()
}

func (c *aging) restartAfter(d time.Duration) {
	c.must(c.procs[0].Shutdown(c.t.Context()))
	c.jump(d)
	c.start(0)
	c.dial()
}

func (c *aging) paused() (paused bool) {
	c.t.Helper()
	c.Retry(codes.OK, func() error {
		r, err := granaryv1.NewRetentionServiceClient(c.Conn).ListPolicies(c.t.Context(), &granaryv1.ListPoliciesRequest{})
		paused = r.GetPause() != nil
		return err
	})
	return paused
}

// awaitWarning waits until the status of every node has the text in its warning of a pause, or has no such warning.
func (c *aging) awaitWarning(text string) {
	c.t.Helper()
	c.await("the status shows a pause with "+text, func(n *Node) bool {
		all := fmt.Sprint(n.admin.View().Warnings())
		return strings.Contains(all, "retention is paused") == (text != "") && strings.Contains(all, text)
	})
}

func (c *aging) publishTo(topic string, messages ...*messagingv1.TopicMessage) {
	c.t.Helper()
	_, err := messagingv1.NewTopicServiceClient(c.Conn).Publish(c.t.Context(),
		&messagingv1.PublishRequest{Topic: topic, Messages: messages})
	c.must(err)
}

// fill stores something under each limit by age.
func (c *aging) fill() {
	month := durationpb.New(30 * oneDay)
	c.SetPolicy(&retention.Policy{Kind: "note", MaxAge: month, IdleTtl: month})
	c.SetPolicy(&retention.Policy{Stream: "notes", MaxAge: month})
	c.CreateTopic(&messagingv1.Topic{Name: "orders", MaxAge: month})
	c.CreateTopic(&messagingv1.Topic{Name: "prices", Retention: messagingv1.Retention_RETENTION_LATEST_PER_KEY})
	c.write("old", "a", "b")
	c.publishTo("orders", &messagingv1.TopicMessage{Key: "order"})
	c.publishTo("prices", &messagingv1.TopicMessage{Key: "sku", Tombstone: true})
}

const (
	allFilled  = `state "ab", history "ab", stream "ab", orders 1, prices 1`
	allExpired = `state "", history "", stream "", orders 0, prices 0`
)

// remains runs a pass, and describes what is left of [aging.fill].
func (c *aging) remains() string {
	c.t.Helper()
	c.compact()
	stream, _ := c.messages("", codes.OK)
	orders, _, _ := c.Tail("orders", "")
	prices, _, _ := c.Tail("prices", "")
	return fmt.Sprintf("state %q, history %q, stream %q, orders %d, prices %d",
		c.state("old", 0, codes.OK), c.history("old"), strings.Trim(stream, "x"), orders, prices)
}

func TestGapPausesRetention(t *testing.T) {
	t.Parallel()
	for name, gap := range map[string]func(*aging){
		"outage":     func(c *aging) { c.restartAfter(40 * oneDay) },
		"clock jump": func(c *aging) { c.jump(40 * oneDay) },
		"restore": func(c *aging) {
			r := testclient.NewRepository(c.t)
			c.BackUp(r)
			c.dirs[0] = c.Restore(r, backup.RestoreOptions{})
			c.restartAfter(40 * oneDay)
		},
	} {
		simtime.Run(t, name, func(t *testing.T) {
			c := newAging(t, 1, retention.Kind.MustDefine())
			c.fill()
			gap(c)
			c.write("new", "x")
			c.Expect(c.remains(), allFilled)
			c.awaitWarning("40 days")

			c.restartAfter(0)
			c.write(erasedKey, "delete "+erasedText)
			c.Expect(c.remains(), allFilled)
			c.await("a deleted grain is erased during the pause", func(*Node) bool {
				found, err := testdisk.FilesWith(t.Context(), c.dirs[0], erasedText)
				return err == nil && len(found) == 0
			})
			c.awaitWarning("kind note, stream notes, topic orders and 1 more")

			if c.Resume() == nil || c.Resume() != nil {
				t.Error("only the first call should end a pause")
			}
			c.Expect(c.remains(), allExpired)
			c.Expect(c.state("new", 0, codes.OK), "x")
			c.awaitWarning("")
			c.stopAndVerify()
		})
	}
}

func TestCorrectedClockEndsThePause(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 1, retention.Kind.MustDefine())
		c.fill()
		c.restartAfter(365 * oneDay)
		c.write("new", "x") // journal time is now a year ahead
		c.awaitWarning("365 days")
		c.restartAfter(-365 * oneDay)
		if c.paused() {
			t.Error("the pause outlasts the wrong clock")
		}
		c.Expect(c.remains(), allFilled)

		c.write("gone", "delete x")
		c.pass(31 * oneDay)
		c.await("erasure does not wait for the clock to reach journal time", func(n *Node) bool {
			h, ok := n.engine.Get(1).History()
			pending, err := n.store.Erasures(1, 10)
			return ok && err == nil && h.ErasedThrough > 0 &&
				!slices.ContainsFunc(pending, func(e retention.Erasure) bool { return e.Key == "gone" })
		})
		c.Expect(c.remains(), allExpired)
		c.Expect(c.state("new", 0, codes.OK), "x")
	})
}

func TestRunningAndShortOutagesAreNoGap(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 1, retention.Kind.MustDefine())
		c.write("1", "a")
		c.SetPolicy(&retention.Policy{Kind: "note", IdleTtl: durationpb.New(150 * time.Minute)})
		for _, elapse := range []func(time.Duration){c.jump, c.restartAfter, c.jump} {
			c.compact()
			c.Expect(c.state("1", 0, codes.OK), "a")
			elapse(time.Hour)
			c.await("the time is confirmed", func(n *Node) bool {
				r, err := expiry.Registry(t.Context(), shardcall.Caller{Router: n.Router()}, n.opts.Catalog)
				return err == nil && c.now().Sub(time.UnixMicro(r.Confirmed)) < retention.ConfirmInterval
			})
		}
		c.compact()
		c.Expect(c.state("1", 0, codes.OK), "")
	})
}

func TestGapWithoutLimitsByAge(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 1, retention.Kind.MustDefine())
		idle := &retention.Policy{Kind: "note", IdleTtl: durationpb.New(oneDay)}
		c.SetPolicy(idle)
		c.SetPolicy(&retention.Policy{Kind: "note", LatestPerKey: true})
		c.restartAfter(40 * oneDay)
		before := c.paused()
		if c.SetPolicy(idle); before || c.paused() {
			t.Errorf("paused before the limit was set: %t; afterwards: %t", before, c.paused())
		}
	})
}

func TestGapBeforeAnUpgrade(t *testing.T) {
	t.Parallel()
	released := retention.Kind
	released.Version, released.Earlier = 1, nil
	released.Handlers = append(released.Handlers[:1:1], // release 0.2.0 did not store the time
		grains.On(func(*grains.Turn, *retentionv1.Registry, *retentionv1.Confirm) error { return nil }))
	current := retention.Kind
	current.Earlier = []grains.Logic[*retentionv1.Registry]{{Version: 1, Handlers: released.Handlers}}
	for _, outage := range []time.Duration{time.Minute, 40 * oneDay} {
		simtime.Run(t, outage.String(), func(t *testing.T) {
			c := newAging(t, 1, released.MustDefine())
			c.fill()
			c.jump(oneDay) // the policies are old, but the journal is not
			c.write("new", "x")
			c.registry = current.MustDefine()
			c.restartAfter(outage)
			c.write("new", "xx")
			c.await("the time is confirmed", func(n *Node) bool {
				r, err := expiry.Registry(t.Context(), shardcall.Caller{Router: n.Router()}, n.opts.Catalog)
				return err == nil && r.Confirmed != 0
			})
			c.restartAfter(0)
			if c.paused() != (outage > time.Hour) {
				t.Errorf("paused: %t", c.paused())
			}
			c.compact()
			c.Expect(c.state("old", 0, codes.OK), "ab")
			c.stopAndVerify()
		})
	}
}

func TestPauseSurvivesFailover(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newAging(t, 3, retention.Kind.MustDefine())
		c.settled(3)
		c.fill()
		c.jump(40 * oneDay)
		c.awaitWarning("40 days")
		leader := c.leader(1)
		c.kill(leader)
		c.await("another node leads", func(*Node) bool {
			return slices.ContainsFunc(c.procs, func(p *Process) bool {
				return p != nil && p.node.engine.Get(1).Status().Leading
			})
		})
		c.start(leader)
		c.settled(3)
		c.dial()
		c.Expect(c.remains(), allFilled)
		c.awaitWarning("40 days")
		c.Resume()
		c.compact()
		c.Expect(c.state("old", 0, codes.OK), "")
	})
}
