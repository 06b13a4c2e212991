package node

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/client"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/grains/catalog"
	"github.com/granary-dev/granary/internal/netaddr"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
	"github.com/granary-dev/granary/test/testkit/simtime"
	"github.com/granary-dev/granary/test/testkit/testclient"
	"github.com/granary-dev/granary/test/testkit/testdisk"
)

// TestMain lets more tests run beside each other than there are cores, as clusters mostly wait, and nodes be in a hurry.
func TestMain(m *testing.M) {
	recoveryTime, rebalancePause = 500*time.Millisecond, 200*time.Millisecond
	archiveInterval = 200 * time.Millisecond
	minDrainDelay = 100 * time.Millisecond
	parallel := "4"
	if !underRace {
		parallel = "10"
		debug.SetGCPercent(400) // as in the granary binary
	}
	testkit.DefaultFlags(map[string]string{"test.parallel": parallel})
	if flag.Lookup("test.bench").Value.String() == "" {
		vfs.Default = testdisk.Unsynced(vfs.Default) // tests of durability and of stalls inject a file system
	}
	os.Exit(m.Run())
}

// three is a cluster of processes in one, with real gossip, links and disks. Its network is in memory if the test is
// simulated, and otherwise on loopback.
type three struct {
	t      *testing.T
	dirs   []string
	gossip []string
	procs  []*Process
	shards int
	agree  time.Duration                  // pause between comparisons; 0: as usual
	change func(i int, o *ProcessOptions) // of what each node is started with; nil: nothing
}

func newThree(t *testing.T, nodes, shards int) *three {
	t.Helper()
	c := &three{t: t, shards: shards, procs: make([]*Process, nodes), gossip: simtime.Addresses(t, nodes)}
	for range nodes {
		c.dirs = append(c.dirs, t.TempDir())
	}
	t.Cleanup(func() {
		if t.Failed() {
			c.dump()
		}
		for i := range c.procs {
			c.kill(i)
		}
	})
	return c
}

// anyPort returns an address for a free port on a node's host. Clients still call the port of a killed node, so it must
// not go to a node of another test.
func (c *three) anyPort(i int) string { return net.JoinHostPort(netaddr.Host(c.gossip[i]), "0") }

// client connects to a running node.
func (c *three) client(i int) testclient.Client {
	c.t.Helper()
	p := c.procs[i]
	return testclient.Client{T: c.t, Conn: testclient.Connect(c.t, p.Addr()), Catalog: p.node.opts.Catalog,
		Router: p.node.Router()}
}

func (c *three) options(i int) ProcessOptions {
	logger := slog.New(slog.DiscardHandler)
	if os.Getenv("GRANARY_TEST_LOG") != "" {
		logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug})).With("n", i+1)
	}
	free := c.anyPort(i)
	o := ProcessOptions{
		Metrics: true,
		// Dozens of nodes run at a time: with larger tables their logs reserve gigabytes.
		Options: Options{DataDir: c.dirs[i], Catalog: catalog.Builtin(), Shards: c.shards, CheckpointRecords: 100, Logger: logger, gatherBytes: 4 << 20},
		Cluster: ClusterOptions{Name: "test", NodeName: fmt.Sprint("n", i+1), ListenPeer: free, ListenGossip: c.gossip[i], Seeds: c.gossip,
			Expect: len(c.procs), Insecure: true, AgreeEvery: c.agree, growsWithoutSeeds: true},
		Listen: free,
	}
	if c.change != nil {
		c.change(i, &o)
	}
	return o
}

// start brings nodes up, all at once.
func (c *three) start(nodes ...int) {
	c.t.Helper()
	var wg sync.WaitGroup
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	for _, i := range nodes {
		wg.Go(func() {
			p, err := Serve(ctx, c.options(i))
			if err != nil {
				c.t.Errorf("node %d: %v", i+1, err)
				return
			}
			c.procs[i] = p
		})
	}
	wg.Wait()
	if c.t.Failed() {
		c.t.FailNow()
	}
}

// kill ends a node without a word to anybody.
func (c *three) kill(i int) {
	p := c.procs[i]
	if p == nil {
		return
	}
	c.procs[i] = nil
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	close(p.closed)
	p.gate.Stop(ctx)
	if err := <-p.served; err != nil {
		c.t.Error(err)
	}
	p.node.Kill()
}

const underRace = testkit.Race

// hang is when a test gives up waiting for what comes about in seconds where nothing else runs: no machine is as slow.
const hang = testkit.Timeout

// await waits until something is so on all nodes that are up.
func (c *three) await(what string, ok func(n *Node) bool) {
	c.t.Helper()
	testkit.Eventually(c.t, what, func() bool {
		return !slices.ContainsFunc(c.procs, func(p *Process) bool { return p != nil && !ok(p.node) })
	})
}

// dump logs what the nodes know.
func (c *three) dump() {
	for _, p := range c.procs {
		if p == nil {
			continue
		}
		g := p.node.dir.Groups()
		c.t.Logf("node %d: leaders %v", p.node.engine.Node, g.Leaders)
		for _, l := range g.Led {
			c.t.Logf("   leads %s: %+v", multiraft.ShardName(l.Shard), l.Group)
		}
		for _, r := range p.node.engine.All() {
			c.t.Logf("   shard %d: %+v", r.Shard, r.Status())
		}
		if p.node.cluster != nil {
			c.t.Logf("   router %+v", p.node.cluster.endpoint.Router.Stats())
		}
	}
}

// settled waits until all groups that some node leads are as they are wished, with three voters each.
func (c *three) settled(voters int) {
	c.t.Helper()
	c.await(fmt.Sprintf("every group has %d voters", voters), func(n *Node) bool {
		t := n.dir.Placement()
		g := n.dir.Groups()
		if t == nil || len(g.Leaders) < c.shards+1 {
			return false
		}
		for _, l := range g.Led {
			if w := t.Shard(l.Shard); w == nil || !placement.Agrees(w, l.Conf) || len(l.Conf.Voters) != voters {
				return false
			}
		}
		return true
	})
}

// count publishes n events to many grains by one node, and returns when all are acknowledged.
func (c *three) count(by, from, n int) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	p, err := client.NewProducer(conn, client.ProducerOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	for i := range n {
		e := probeWire(c.t, fmt.Sprint("p", (from+i)%50), uint64(from+i+1))
		if err := p.Publish(ctx, e, func(r client.Result) {
			if r.Err != nil {
				c.t.Errorf("event %d: %v", from+i, r.Err)
			}
		}); err != nil {
			c.t.Fatal(err)
		}
	}
	if err := p.Flush(ctx); err != nil {
		c.t.Fatal(err)
	}
	if err := p.Close(); err != nil {
		c.t.Fatal(err)
	}
}

// total is the sum of what all grains say, read by one node.
func (c *three) total(by int) (events int) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	for i := range 50 {
		events += c.seq(ctx, conn, by, fmt.Sprint("p", i))
	}
	return events
}

// seq is how many events a probe has taken, read by one node.
func (c *three) seq(ctx context.Context, conn *grpc.ClientConn, by int, probe string) int {
	c.t.Helper()
	r, err := granaryv1.NewGrainServiceClient(conn).Get(ctx, &granaryv1.GetRequest{Grain: "probe/" + probe})
	if err != nil {
		c.t.Fatalf("read by node %d: %v", by+1, err)
	}
	return int(r.GetSeq())
}

// TestThreeNodes: three empty nodes find each other and form a cluster; every shard gets three voters; any node takes any
// event and answers any question; and when one dies, what was acknowledged is there, and the others go on.
func TestThreeNodes(t *testing.T) {
	simtime.Test(t, func(t *testing.T) {
		c := newThree(t, 3, 8)
		c.start(0, 1, 2)
		c.settled(3)
		for by := range 3 {
			c.count(by, by*200, 200)
		}
		for by := range 3 {
			if got := c.total(by); got != 600 {
				t.Errorf("node %d knows %d events, 600 were acknowledged", by+1, got)
			}
		}
		c.kill(1)
		c.count(0, 600, 200)
		if got := c.total(2); got != 800 {
			t.Errorf("behind the death of a node %d events are known, 800 were acknowledged", got)
		}
		c.start(1)
		c.settled(3)
		c.kill(0)
		c.count(1, 800, 200)
		for _, by := range []int{1, 2} {
			if got := c.total(by); got != 1000 {
				t.Errorf("node %d knows %d events, 1000 were acknowledged", by+1, got)
			}
		}
	})
}

// callers call a node until they are stopped; wait tells how many calls there were and how long the longest took, less what the
// machine's own moments of standing still explain: a call passes through about ten goroutines.
func (c *three) callers(by, n int) (wait func() (calls int64, longest time.Duration)) {
	c.t.Helper()
	conn, err := testclient.Dial(c.procs[by].Addr())
	if err != nil {
		c.t.Fatal(err)
	}
	events := granaryv1.NewEventServiceClient(conn)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	var calls, longest atomic.Int64
	var still time.Duration
	wg.Go(func() { still = longestStall(c.t, stop) })
	for caller := range n {
		wg.Go(func() {
			for i := 0; ; i++ {
				select {
				case <-stop:
					return
				default:
				}
				e := probeWire(c.t, fmt.Sprint("c", caller, "-", i%20), uint64(caller*1_000_000+i+1))
				e.Id, e.Source = fmt.Sprint(caller, "-", i), "/test"
				begun := time.Now()
				r, err := events.Publish(c.t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
				if err != nil {
					c.t.Errorf("a call failed: %v", err)
					return
				}
				if s := r.GetResults()[0].GetStatus(); s.GetCode() != 0 {
					c.t.Errorf("an event failed: %v", s)
					return
				}
				calls.Add(1)
				for {
					was, is := longest.Load(), int64(time.Since(begun))
					if is <= was || longest.CompareAndSwap(was, is) {
						break
					}
				}
			}
		})
	}
	return func() (int64, time.Duration) {
		close(stop)
		wg.Wait()
		if err := conn.Close(); err != nil {
			c.t.Error(err)
		}
		return calls.Load(), max(0, time.Duration(longest.Load())-10*still)
	}
}

// longestStall returns the longest that the machine has delayed a timer and a sync, until stop is closed. Other
// processes' writes can hold up a sync for seconds, and with it every commit and vote.
func longestStall(t *testing.T, stop <-chan struct{}) (longest time.Duration) {
	const tick = 5 * time.Millisecond
	probe, err := os.Create(filepath.Join(t.TempDir(), "probe"))
	if err != nil {
		t.Error(err)
		return 0
	}
	defer probe.Close()
	for begun := time.Now(); ; begun = time.Now() {
		select {
		case <-stop:
			return longest
		case <-time.After(tick):
		}
		if _, err := probe.WriteString("x"); err != nil || probe.Sync() != nil {
			t.Error("cannot sync", probe.Name())
			return longest
		}
		longest = max(longest, time.Since(begun)-tick)
	}
}

// patience is how long a call may take that waits for no election. Under the race detector, beside other tests, all takes so
// much longer that only failed calls can be told.
func patience() time.Duration {
	if underRace {
		return 10 * time.Second
	}
	return 1500 * time.Millisecond
}

// TestGrowthStallsNobody: while shards go from one voter to three and change their leaders, callers notice next to nothing. A
// replica that got a vote before its image would stop its shard until that has come.
func TestGrowthStallsNobody(t *testing.T) {
	c := foundedWith(t, 3, 32)
	wait := c.callers(0, 8)
	c.start(1, 2)
	c.settled(3)
	calls, longest := wait()
	t.Logf("%d calls, the longest %v", calls, longest)
	if calls == 0 || longest > patience() {
		t.Errorf("the longest of %d calls took %v", calls, longest)
	}
}

// TestStopFailsNobody: a node that is told to stop hands over what it leads first. Callers of another node see a short wait
// and not one failed call, and nobody waits for an election.
func TestStopFailsNobody(t *testing.T) {
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.settled(3)
	c.await("leaders are spread", func(n *Node) bool { return n.led() >= 2 }) // or the one that stops has nothing to hand over
	wait := c.callers(0, 8)
	time.Sleep(500 * time.Millisecond)
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	counts := c.procs[1].node.cluster.control
	before, begun := counts.Transfers.Load(), time.Now()
	if err := c.procs[1].Shutdown(ctx); err != nil {
		t.Errorf("stop: %v", err)
	}
	took := time.Since(begun)
	if counts.Transfers.Load() == before {
		t.Error("the node handed nothing over")
	}
	c.procs[1] = nil
	time.Sleep(500 * time.Millisecond)
	calls, longest := wait()
	t.Logf("%d calls, the longest %v; the node stopped in %v", calls, longest, took)
	if longest > patience() {
		t.Errorf("a call took %v: somebody waited for an election", longest)
	}
}

// probeWire is an event for a probe, as clients send it.
func probeWire(t *testing.T, key string, value uint64) *granaryv1.Event {
	t.Helper()
	payload, err := proto.Marshal(&probev1.Append{Value: value})
	if err != nil {
		t.Fatal(err)
	}
	return &granaryv1.Event{Grain: "probe/" + key, Type: "granary.probe.v1.Append", Payload: &granaryv1.Event_Protobuf{Protobuf: payload}}
}
