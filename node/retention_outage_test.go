package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/history/expiry"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/persistence/retention"
	messagingv1 "github.com/granary-dev/granary/proto/granary/messaging/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/sample"
	"github.com/granary-dev/granary/test/testkit/simtime"
)

const outageAge = 15 * time.Minute

// newOutageCluster stores something on several shards under every type of limit.
func newOutageCluster(t *testing.T) appCluster {
	c := appCluster{&aging{retaining: &retaining{archiving: newArchiving(t, 1)}}}
	c.shards = 32
	c.tune = func(o *ProcessOptions) {
		kinds, err := grains.NewCatalog(append(slices.Concat(queue.Kinds(), kinds.All()),
			retention.Kind.MustDefine(), retainedKind.MustDefine())...)
		c.must(err)
		o.Catalog, o.Archive.SealAge, o.Archive.RewriteInterval, o.Now = kinds, time.Hour, outageAge/2, c.now
		o.Archive.RetryInterval = 100 * time.Millisecond
	}
	c.start(0)
	c.dial()
	age := durationpb.New(outageAge)
	c.ApplySource("pay", sample.CountingApp("pay", "ttl: 15m,"))
	c.ApplySource("tolls", sample.CountingApp("tolls", "ttl: 15m,"))
	c.SetPolicy(&retention.Policy{Kind: "note", MaxAge: age})
	c.SetPolicy(&retention.Policy{Stream: "notes", MaxAge: age})
	c.CreateTopic(&messagingv1.Topic{Name: "orders", MaxAge: age})
	c.CreateTopic(&messagingv1.Topic{Name: "jobs", Retention: messagingv1.Retention_RETENTION_UNTIL_ACKED})
	c.Subscribe("billing", "orders", "")
	c.Subscribe("workers", "jobs", "")
	c.Subscribe("readers", "notes", "")
	for _, key := range []string{"a", "b", "c", "d"} {
		c.write(key, "first", "second")
		c.publishTo("orders", &messagingv1.TopicMessage{Key: key})
		c.publishTo("jobs", &messagingv1.TopicMessage{Key: key})
		c.SendPayments("pay", sample.Payment(key, key, key))
		c.SendPayments("tolls", sample.Payment(key, key, key))
	}
	c.compact()
	ack := &messagingv1.AckRequest{Subscription: "workers"}
	pulled := c.Pull("workers", 100)
	for _, m := range pulled.Messages {
		ack.Lease, ack.AckIds = pulled.Lease, append(ack.AckIds, m.AckId)
	}
	c.must(errorOf(c.Subscriptions().Ack(t.Context(), ack)))
	return c
}

// unexpired names the limits of [newOutageCluster] that no available shard has applied.
func (c appCluster) unexpired(shards shardcall.Caller) string {
	left := []string{"history", "stream", "orders", "jobs"}
	marks := map[string]string{"history": "kind/note", "stream": "stream/notes",
		"orders": "kind/" + queue.TopicKind + "/1/", "jobs": "kind/" + queue.TopicKind + "/2/"}
	var entities []string
	for _, r := range c.procs[0].node.engine.All() {
		h, _ := r.History()
		left = slices.DeleteFunc(left, func(name string) bool { return h.Marks[marks[name]] > 0 })
		list := &actors.List{Kind: app.EntityKind, Limit: 100}
		if shards.Fetch(c.t.Context(), r.Shard, &actors.Read{List: list}) == nil {
			for _, g := range list.Grains {
				entities = append(entities, g.Key)
			}
		}
	}
	for _, name := range []string{"pay", "tolls"} {
		if slices.ContainsFunc(entities, func(key string) bool { return strings.HasPrefix(key, name+"/shop/") }) {
			left = append(left, name)
		}
	}
	return strings.Join(left, " ")
}

// quarantine makes a shard of a standalone node unavailable.
func (c *retaining) quarantine(shard uint64) {
	r := c.procs[0].node.engine.Get(shard)
	r.Post(errors.New("injected"))
	c.await("the shard is unavailable", func(*Node) bool { return r.Status().Err != nil })
}

func TestErasureThatWaitsForASplitDelaysNoExpiry(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newRetaining(t, 1, false, true)
		c.split(0, 1)
		table := c.procs[0].node.Table()
		available := table.Shard("", retention.Kind.Name, retention.RegistryKey)
		var keys []string
		for i := 0; len(keys) < 2; i++ {
			if key := fmt.Sprint(i); table.Shard("", "note", key) == available {
				c.write(key, "a", "b")
				keys = append(keys, key)
			}
		}
		c.quarantine(3 - available)
		c.delete(keys[0])
		time.Sleep(time.Second) // the erasure becomes due
		c.SetPolicy(&retention.Policy{Kind: "note", MaxAge: durationpb.New(time.Second)})
		c.await("history has expired", func(*Node) bool { return c.history(keys[1]) == "" })
		if h, _ := c.procs[0].node.engine.Get(available).History(); h.ErasedThrough != 0 {
			t.Error("the erasure was completed without the other half")
		}
	})
}

func TestUnavailableShardStopsOnlyItsOwnLimits(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, grain, unexpired string
		compacting             bool
	}{
		{name: "policies", grain: retention.Grain, unexpired: "history stream"},
		{name: "topics", grain: queue.RegistryKind + "/" + queue.RegistryKey, unexpired: "stream orders jobs"},
		{name: "views", grain: queue.ViewRegistryKind + "/" + queue.RegistryKey, unexpired: "jobs"},
		{name: "list of apps", grain: app.IndexGrain},
		{name: "app", grain: app.RegistryKind + "/pay", unexpired: "pay"},
		{name: "subscription of a topic", grain: queue.SubscriptionKind + "/billing", unexpired: "orders"},
		{name: "subscription of a stream", grain: queue.SubscriptionKind + "/readers", unexpired: "stream"},
		{name: "during a compaction", grain: queue.SubscriptionKind + "/workers", unexpired: "jobs", compacting: true},
	} {
		simtime.Run(t, test.name, func(t *testing.T) {
			c := newOutageCluster(t)
			n := c.procs[0].node
			kind, key, _ := strings.Cut(test.grain, "/")
			lost := n.Table().Shard("", kind, key)
			if lost == n.Table().Shard("", app.RegistryKind, "tolls") {
				t.Fatal("the other app needs a name that falls on another shard")
			}
			c.quarantine(lost)
			if test.compacting {
				c.must(errorOf(n.engine.Archiver.Compact(t.Context(), 0)))
			}
			c.jump(outageAge + time.Minute)
			shards := shardcall.Caller{Router: n.Router()}
			testkit.SucceedsSoon(t, func() error {
				if got := c.unexpired(shards); got != test.unexpired {
					return fmt.Errorf("not expired: %q, want %q", got, test.unexpired)
				}
				return nil
			})
			if test.grain != retention.Grain {
				c.await("the time is confirmed, so that retention does not pause", func(*Node) bool {
					registry, err := expiry.Registry(t.Context(), shards, n.opts.Catalog)
					return err == nil && c.now().Sub(time.UnixMicro(registry.Confirmed)) < outageAge
				})
			}
			c.Expect(c.unexpired(shards), test.unexpired)
		})
	}
}
