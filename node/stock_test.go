package node

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/persistence"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// callers publish one event a call, with ids, over some connection, until they are stopped. They repeat nothing themselves.
type callers struct {
	stop  chan struct{}
	wg    sync.WaitGroup
	calls atomic.Int64
	by    [][]uint64 // seqs that each caller was told
}

func startCallers(t *testing.T, name string, conn grpc.ClientConnInterface, n int) *callers {
	c := &callers{stop: make(chan struct{}), by: make([][]uint64, n)}
	events := granaryv1.NewEventServiceClient(conn)
	for caller := range n {
		c.wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-c.stop:
					return
				default:
				}
				e := probeWire(t, fmt.Sprint(name, caller), uint64(i+1))
				e.Id, e.Source = fmt.Sprint(caller, "-", i), "/"+name
				ctx, cancel := context.WithTimeout(context.Background(), hang)
				r, err := events.Publish(ctx, &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
				cancel()
				if err != nil {
					t.Errorf("%s: call %d of caller %d failed: %v", name, i, caller, err)
					return
				}
				if s := r.GetResults()[0].GetStatus(); s.GetCode() != 0 {
					t.Errorf("%s: an event failed: %v", name, s)
					return
				}
				c.by[caller] = append(c.by[caller], r.GetResults()[0].GetSeq())
				c.calls.Add(1)
			}
		})
	}
	return c
}

// end stops the callers and holds what they were told to what is there.
func (c *callers) end(t *testing.T, name string, conn grpc.ClientConnInterface) {
	t.Helper()
	close(c.stop)
	c.wg.Wait()
	for caller, told := range c.by {
		r, err := granaryv1.NewGrainServiceClient(conn).Get(t.Context(), &granaryv1.GetRequest{Grain: fmt.Sprint("probe/", name, caller)})
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if int(r.GetSeq()) != len(told) {
			t.Errorf("%s: caller %d was told of %d events, and %d are there", name, caller, len(told), r.GetSeq())
		}
		for i, seq := range told {
			if seq != uint64(i+1) {
				t.Errorf("%s: caller %d was told that its event %d is number %d of its grain", name, caller, i+1, seq)
				break
			}
		}
	}
	t.Logf("%s: %d calls", name, c.calls.Load())
}

// TestClientsSurviveANode: while a node is killed, no call fails of a stock gRPC client with nothing but the published service
// config, nor of one that knows the cluster, and each event is there once. The latter asks leaders. Before, the metrics of a cluster are there.
func TestClientsSurviveANode(t *testing.T) {
	t.Parallel()
	config, err := os.ReadFile("../docs/retry.json")
	if err != nil {
		t.Fatal(err)
	}
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.settled(3)
	nodes := manual.NewBuilderWithScheme("nodes")
	var all resolver.State
	for _, p := range c.procs {
		all.Endpoints = append(all.Endpoints, resolver.Endpoint{Addresses: []resolver.Address{{Addr: p.Addr()}}})
	}
	nodes.InitialState(all)
	stock, err := grpc.NewClient("nodes:///all", grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithResolvers(nodes), grpc.WithDefaultServiceConfig(string(config)))
	if err != nil {
		t.Fatal(err)
	}
	defer stock.Close()
	aware, err := client.DialCluster([]string{c.procs[1].Addr()}) // which is killed
	if err != nil {
		t.Fatal(err)
	}
	defer aware.Close()

	for i := range 8 {
		testkit.Eventually(t, "the client knows the leader", func() bool {
			_, ok := aware.Leader(fmt.Sprint("probe/aware", i))
			return ok
		})
	}
	keys := make([]string, 100)
	for i := range keys {
		keys[i] = fmt.Sprint("k", i, "/", rand.Uint64())
		if got, want := client.GrainHash("probe", keys[i]), persistence.GrainHash("", "probe", keys[i]); got != want {
			t.Fatalf("the client's hash of %s is %#x, the server's %#x", keys[i], got, want)
		}
	}
	astray := func() string { // leaders still move, and the client hears of it a moment later
		for _, key := range keys {
			leader, _ := c.procs[0].node.dir.Leader(c.procs[0].node.Table().ShardOf("", "probe", []byte(key)))
			if got, _ := aware.Leader("probe/" + key); !c.named(leader, got) {
				return fmt.Sprintf("%s is led by node %d; the client calls %s", key, leader, got)
			}
		}
		return ""
	}
	c.soon("the client to know every leader", astray)
	// when every group has its voters, the node that formed the cluster may still lead all of them: what it is given it would
	// forward to nobody
	c.await("leaders are spread", func(n *Node) bool { return n.led() >= 2 && n.led() <= 4 })
	c.count(0, 0, 50)
	c.shows(t)

	first := startCallers(t, "stock", stock, 4)
	second := startCallers(t, "aware", aware, 4)
	time.Sleep(300 * time.Millisecond)
	c.kill(1)
	time.Sleep(3 * time.Second) // in which what was on its way ends
	before := [2]int64{first.calls.Load(), second.calls.Load()}
	c.soon("both clients to go on", func() string {
		if stock, aware := first.calls.Load()-before[0], second.calls.Load()-before[1]; stock == 0 || aware == 0 {
			return fmt.Sprintf("%d calls of the stock client and %d of the aware one", stock, aware)
		}
		return ""
	})
	first.end(t, "stock", stock)
	second.end(t, "aware", aware)
}

// named tells whether a node is the one at an address: nodes are numbered as they joined.
func (c *three) named(node uint64, address string) bool {
	for _, p := range c.procs {
		if p != nil && p.node.engine.Node == node && p.Addr() == address {
			return true
		}
	}
	return false
}

// shows checks that the metrics of a cluster are those of three nodes that see each other. A group that is being handed over has
// no leader for a moment, so that they may be looked at again.
func (c *three) shows(t *testing.T) {
	t.Helper()
	c.soon("the metrics to add up", func() string { return c.metrics(t) })
}

// metrics says what the counts of the three nodes do not add up to; empty when they do.
func (c *three) metrics(t *testing.T) string {
	t.Helper()
	var led, changes, forwarded, served, confs float64
	for i, p := range c.procs {
		registry := prometheus.NewPedanticRegistry()
		registry.MustRegister(p.node.Collector())
		families, err := registry.Gather()
		if err != nil {
			t.Fatal(err)
		}
		is := map[string]float64{}
		for _, f := range families {
			for _, m := range f.GetMetric() {
				is[f.GetName()] += m.GetGauge().GetValue() + m.GetCounter().GetValue()
			}
		}
		for name, want := range map[string]float64{"granary_members": 3} {
			if is[name] != want {
				t.Errorf("node %d: %s is %v, want %v", i+1, name, is[name], want)
			}
		}
		for _, name := range []string{"granary_groups_with_leader", "granary_peer_linked", "granary_configuration_changes_total", "granary_router_forwarded_total", "granary_replication_lag_entries", "granary_router_requests", "granary_router_resent_total", "granary_router_forwarded_bytes_total",
			"granary_router_served_total", "granary_router_served_bytes_total", "granary_router_not_leader_total", "granary_peer_images_total"} {
			if _, ok := is[name]; !ok {
				t.Errorf("node %d: there is no %s", i+1, name)
			}
		}
		led += is["granary_groups_led"]
		changes += is["granary_leader_changes_total"]
		confs += is["granary_configuration_changes_total"]
		forwarded += is["granary_router_forwarded_total"]
		served += is["granary_router_served_total"]
	}
	// each of 9 groups got two learners and made them voters by a joint change, at least once on the node that led it; the node
	// that took the events leads at most 4 of the 8 shards
	if led != 9 || changes < 9 || confs < 9*4 || forwarded < 4 || served < 4 {
		return fmt.Sprintf("%v groups led, %v leader changes, %v changes of replicas, %v forwarded, %v served", led, changes, confs, forwarded, served)
	}
	return ""
}
