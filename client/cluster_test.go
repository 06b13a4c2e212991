package client

import (
	"context"
	"fmt"
	"hash/maphash"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// TestGrainHash: these values are what clients of all languages rely on; node compares them with the server's.
func TestGrainHash(t *testing.T) {
	for _, g := range []struct {
		kind, key string
		want      uint64
	}{
		{"account", "4711", 0x335909e938c418a9},
		{"probe", "p0", 0x446f67631e4ae25c},
		{"user", "käthe/2", 0x5f604c853462678a},
	} {
		if got := GrainHash(g.kind, g.key); got != g.want {
			t.Errorf("the hash of %s/%s is %#x; want %#x", g.kind, g.key, got, g.want)
		}
	}
}

// fakeNode answers as a node of a cluster of two, in which others lead.
type fakeNode struct {
	granaryv1.UnimplementedClusterServiceServer
	granaryv1.UnimplementedEventServiceServer
	granaryv1.UnimplementedGrainServiceServer

	address string
	server  *grpc.Server

	mu    sync.Mutex
	nodes []string
	table *granaryv1.TableResponse
	fails func(call int64) error // for unary calls about grains
	slow  time.Duration          // until it answers a batch

	calls, tables, streams, events atomic.Int64
}

func (n *fakeNode) ListNodes(context.Context, *granaryv1.ListNodesRequest) (*granaryv1.ListNodesResponse, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	out := &granaryv1.ListNodesResponse{}
	for i, a := range n.nodes {
		out.Nodes = append(out.Nodes, &granaryv1.Node{Id: uint64(i + 1), ApiAddress: a})
	}
	return out, nil
}

func (n *fakeNode) Table(_ context.Context, r *granaryv1.TableRequest) (*granaryv1.TableResponse, error) {
	n.tables.Add(1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if r.GetKnown() == n.table.GetVersion() {
		return &granaryv1.TableResponse{Version: r.GetKnown(), Unchanged: true}, nil
	}
	return n.table, nil
}

func (n *fakeNode) unary() error {
	call := n.calls.Add(1)
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.fails != nil {
		return n.fails(call)
	}
	return nil
}

func (n *fakeNode) Get(context.Context, *granaryv1.GetRequest) (*granaryv1.GetResponse, error) {
	return &granaryv1.GetResponse{}, n.unary()
}

func (n *fakeNode) Publish(_ context.Context, r *granaryv1.PublishRequest) (*granaryv1.PublishResponse, error) {
	return &granaryv1.PublishResponse{Results: make([]*granaryv1.Result, len(r.GetEvents()))}, n.unary()
}

func (n *fakeNode) PublishStream(s granaryv1.EventService_PublishStreamServer) error {
	n.streams.Add(1)
	for {
		r, err := s.Recv()
		if err != nil {
			return nil
		}
		n.events.Add(int64(len(r.Events)))
		n.mu.Lock()
		slow := n.slow
		n.mu.Unlock()
		time.Sleep(slow)
		if err := s.Send(&granaryv1.PublishStreamResponse{Floor: r.Batch, Batches: []*granaryv1.BatchResult{{Batch: r.Batch, Events: uint32(len(r.Events))}}}); err != nil {
			return nil
		}
	}
}

func (n *fakeNode) set(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// start lets the node answer, at the address that it had before if it had one.
func (n *fakeNode) start(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", n.address)
	if err != nil {
		t.Fatal(err)
	}
	server, served := grpc.NewServer(), make(chan struct{})
	granaryv1.RegisterClusterServiceServer(server, n)
	granaryv1.RegisterEventServiceServer(server, n)
	granaryv1.RegisterGrainServiceServer(server, n)
	n.address, n.server = l.Addr().String(), server
	go func() { defer close(served); _ = server.Serve(l) }()
	t.Cleanup(func() { server.Stop(); <-served })
}

// fakeNodes start, and know of each other. The first half of the hash is led by the first, the other by the second.
func fakeNodes(t *testing.T, count int) []*fakeNode {
	t.Helper()
	var nodes []*fakeNode
	var list []string
	for range count {
		n := &fakeNode{address: "127.0.0.1:0"}
		n.start(t)
		nodes, list = append(nodes, n), append(list, n.address)
	}
	for _, n := range nodes {
		n.set(func() { n.nodes, n.table = list, tableOf("1", 5, list[0], list[min(1, count-1)]) })
	}
	return nodes
}

func tableOf(version string, term uint64, first, second string) *granaryv1.TableResponse {
	return &granaryv1.TableResponse{Version: version, Shards: []*granaryv1.TableShard{
		{Id: 1, LastHash: 1<<63 - 1, Leader: 1, LeaderAddress: first, Term: term},
		{Id: 2, FirstHash: 1 << 63, LastHash: 1<<64 - 1, Leader: 2, LeaderAddress: second, Term: term},
	}}
}

// grainIn is a grain in a half of the hash.
func grainIn(half uint64) string {
	for i := 0; ; i++ {
		if key := fmt.Sprint("g", i); GrainHash("account", key)>>63 == half {
			return "account/" + key
		}
	}
}

func dialFakes(t *testing.T, targets ...string) *Cluster {
	t.Helper()
	c, err := DialCluster(targets)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// settled waits until calls about a grain go straight to an address.
func settled(t *testing.T, c *Cluster, grain, address string) {
	t.Helper()
	testkit.Eventually(t, grain+" is asked at its leader", func() bool {
		if a, ok := c.Leader(grain); !ok || a != address {
			return false
		}
		l := c.linkTo(grain)
		if l != nil {
			c.leave(l)
		}
		return l != nil
	})
}

// TestLeadersAreAsked: given one node, a cluster learns of the other, and asks each about what it leads.
func TestLeadersAreAsked(t *testing.T) {
	nodes := fakeNodes(t, 2)
	c := dialFakes(t, nodes[0].address)
	low, high := grainIn(0), grainIn(1)
	settled(t, c, low, nodes[0].address)
	settled(t, c, high, nodes[1].address)
	grains, events := granaryv1.NewGrainServiceClient(c), granaryv1.NewEventServiceClient(c)
	for range 3 {
		if _, err := grains.Get(t.Context(), &granaryv1.GetRequest{Grain: low}); err != nil {
			t.Fatal(err)
		}
		if _, err := events.Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: high}, {Grain: low}}}); err != nil {
			t.Fatal(err)
		}
	}
	if a, b := nodes[0].calls.Load(), nodes[1].calls.Load(); a != 3 || b != 3 {
		t.Errorf("the nodes were asked %d and %d times; want 3 each", a, b)
	}
	if got := c.Nodes(); !slices.Equal(got, []string{nodes[0].address, nodes[1].address}) {
		t.Errorf("knows %v", got)
	}
}

// TestLeaderFails: what the leader does not do is asked at home, unless it might happen twice; and the table is asked for.
func TestLeaderFails(t *testing.T) {
	for name, test := range map[string]struct {
		err  error
		id   string
		home int64
	}{
		"lost with an id":         {status.Error(codes.Unavailable, "gone"), "a", 1},
		"lost without an id":      {status.Error(codes.Unavailable, "gone"), "", 0},
		"not the leader":          {status.ErrorProto(refusal(codes.Unavailable, "NOT_LEADER")), "", 1},
		"refused for good":        {status.Error(codes.FailedPrecondition, "no"), "a", 0},
		"overloaded, with an id":  {status.Error(codes.ResourceExhausted, "busy"), "a", 1},
		"overloaded, without one": {status.Error(codes.ResourceExhausted, "busy"), "", 0},
	} {
		t.Run(name, func(t *testing.T) {
			nodes := fakeNodes(t, 2)
			c := dialFakes(t, nodes[0].address)
			high := grainIn(1)
			settled(t, c, high, nodes[1].address)
			nodes[1].set(func() { nodes[1].fails = func(int64) error { return test.err } })
			tables := nodes[0].tables.Load()
			_, err := granaryv1.NewEventServiceClient(c).Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: high, Id: test.id}}})
			if got := nodes[0].calls.Load(); got != test.home || (err == nil) != (test.home == 1) {
				t.Errorf("home was asked %d times, want %d; %v", got, test.home, err)
			}
			if got := nodes[1].calls.Load(); got != 1 {
				t.Errorf("the leader was asked %d times", got)
			}
			if test.home == 1 {
				start := time.Now()
				testkit.Eventually(t, "the table is asked for again", func() bool { return nodes[0].tables.Load() > tables })
				if took := time.Since(start); took > refreshEvery/2 {
					t.Errorf("the table was asked for after %v", took)
				}
			}
		})
	}
}

// TestHomesAreSpread: who loses a node goes to any of the others, not all to the one that all were given; to one that is leaving only at
// last; and to one that calls itself by a name that was not given only where none of the given ones answers.
func TestHomesAreSpread(t *testing.T) {
	node := func(address string, drain granaryv1.DrainState) *granaryv1.Node {
		return &granaryv1.Node{ApiAddress: address, Drain: drain}
	}
	var nodes []*granaryv1.Node
	for _, a := range []string{"a:1", "b:1", "c:1", "d:1"} {
		nodes = append(nodes, node(a, 0))
	}
	nodes = append(nodes, node("e:1", granaryv1.DrainState_DRAIN_STATE_UNDER_WAY), node("0.0.0.0:1", 0))
	first := map[string]int{}
	for range 400 {
		list := homes([]string{"e:1", "a:1"}, "e:1", nodes, maphash.MakeSeed())
		if len(list) != 5 || list[4] != "e:1" {
			t.Fatalf("%v", list)
		}
		first[list[0]]++
	}
	for _, a := range []string{"a:1", "b:1", "c:1", "d:1"} {
		if n := first[a]; n < 50 || n > 150 { // 100 by the mean; less than one run in a million is so far from it
			t.Errorf("%s is the first of %d of 400 clients", a, n)
		}
	}
	if list := homes([]string{"proxy:443"}, "proxy:443", nodes, maphash.MakeSeed()); len(list) != 6 || list[0] != "proxy:443" {
		t.Errorf("behind a proxy: %v", list)
	}
}

// TestFirstTargetIsHome: clients that are given the targets in different orders have different homes, whatever they learn of.
func TestFirstTargetIsHome(t *testing.T) {
	nodes := fakeNodes(t, 3)
	for i := range 12 {
		first := nodes[i%3].address
		c := dialFakes(t, first, nodes[(i+1)%3].address)
		testkit.Eventually(t, "it knows three nodes", func() bool { return len(c.Nodes()) == 3 })
		if got := c.Nodes(); got[0] != first {
			t.Errorf("%s was given first; home is looked for in %v", first, got)
		}
	}
}

// TestHomeDies: calls and the streams of producers go to another node, one that was learnt of.
func TestHomeDies(t *testing.T) {
	nodes := fakeNodes(t, 3)
	for _, n := range nodes {
		n.set(func() { n.table = tableOf("2", 5, "", "") }) // no leader is known: all goes home
	}
	c := dialFakes(t, nodes[0].address)
	p, err := NewProducer(c, ProducerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	publish := func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := p.Publish(ctx, grainEvent(1, 1), nil); err != nil {
			t.Fatal(err)
		}
		if err := p.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		if _, err := granaryv1.NewGrainServiceClient(c).Get(ctx, &granaryv1.GetRequest{Grain: "account/1"}); err != nil {
			t.Fatal(err)
		}
	}
	publish()
	testkit.Eventually(t, "it knows three nodes", func() bool { return len(c.Nodes()) == 3 })
	start := time.Now()
	nodes[0].server.Stop()
	publish()
	if took := time.Since(start); took > refreshEvery/2 {
		t.Errorf("it took %v to go on", took)
	}
	next := nodes[1]
	if next.streams.Load() == 0 {
		next = nodes[2]
	}
	next.server.Stop()
	publish()
	if a, b, z := nodes[0].streams.Load(), nodes[1].streams.Load(), nodes[2].streams.Load(); a != 1 || b != 1 || z != 1 {
		t.Errorf("streams went to the nodes %d, %d, %d times; want 1 each", a, b, z)
	}
}

// TestHomeReturns: a producer that lost its home goes back when that answers again, and nothing is cut off by that.
func TestHomeReturns(t *testing.T) {
	t.Parallel()
	nodes := fakeNodes(t, 2)
	c := dialFakes(t, nodes[0].address)
	p, err := NewProducer(c, ProducerOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	var failed, published atomic.Int64
	at := func(n *fakeNode) func() bool {
		before := n.streams.Load()
		return func() bool {
			c.poke()
			for range 100 {
				err := p.Publish(t.Context(), grainEvent(1, 1), func(r Result) {
					if r.Err != nil {
						failed.Add(1)
					}
				})
				if err != nil {
					t.Fatal(err)
				}
				published.Add(1)
			}
			return n.streams.Load() > before
		}
	}
	testkit.Eventually(t, "it publishes at home", at(nodes[0]))
	settled(t, c, grainIn(1), nodes[1].address)
	away, back := at(nodes[1]), at(nodes[0])
	nodes[0].server.Stop()
	testkit.Eventually(t, "it publishes elsewhere", away)
	flush := func() {
		t.Helper()
		if err := p.Flush(t.Context()); err != nil || failed.Load() > 0 {
			t.Errorf("%d events failed; %v", failed.Load(), err)
		}
	}
	flush()
	twice := func() int64 { return nodes[0].events.Load() + nodes[1].events.Load() - published.Load() }
	before := twice() // what was on its way when the node died
	nodes[1].set(func() { nodes[1].slow = 30 * time.Millisecond })
	nodes[0].start(t)
	testkit.Eventually(t, "it is back at home", back)
	flush()
	if again := twice() - before; again != 0 {
		t.Errorf("%d events came twice; want none: what was sent is answered", again)
	}
	for range 3 { // it stays
		streams := nodes[0].streams.Load() + nodes[1].streams.Load()
		if at(nodes[0])(); nodes[0].streams.Load()+nodes[1].streams.Load() > streams {
			t.Error("a stream was opened again at home")
		}
		time.Sleep(refreshSoon)
	}
}

// TestDialSeveral: a list is a connection to one of them.
func TestDialSeveral(t *testing.T) {
	nodes := fakeNodes(t, 2)
	nodes[0].server.Stop()
	conn, err := Dial(nodes[0].address + ", " + nodes[1].address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := granaryv1.NewGrainServiceClient(conn).Get(t.Context(), &granaryv1.GetRequest{Grain: "account/1"}); err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"a:1,b", "a:1,", ",a:1", "a:1,:2"} {
		if _, err := Dial(bad); err == nil {
			t.Errorf("%q is dialed", bad)
		}
	}
	if _, err := DialCluster(nil); err == nil {
		t.Error("no target is dialed")
	}
}

// TestWithoutIDOnce: a call that might publish twice is sent once, over whichever connection, and others are repeated.
func TestWithoutIDOnce(t *testing.T) {
	for id, want := range map[string]int64{"": 1, "a": 3} {
		nodes := fakeNodes(t, 1)
		nodes[0].set(func() {
			nodes[0].fails = func(call int64) error {
				if call < 3 {
					return status.Error(codes.Unavailable, "not now")
				}
				return nil
			}
		})
		conn, err := Dial(nodes[0].address)
		if err != nil {
			t.Fatal(err)
		}
		_, err = granaryv1.NewEventServiceClient(conn).Publish(t.Context(), &granaryv1.PublishRequest{Events: []*granaryv1.Event{{Grain: "account/1", Id: id}}})
		if got := nodes[0].calls.Load(); got != want || (err == nil) != (id != "") {
			t.Errorf("with the id %q it was sent %d times, want %d; %v", id, got, want, err)
		}
		_ = conn.Close()
	}
}

// TestOlderTable: what is known of a newer term is not forgotten for a table of an older one.
func TestOlderTable(t *testing.T) {
	l := leaders{}.newer(tableOf("1", 5, "a:1", "b:1").GetShards())
	old := tableOf("2", 4, "c:1", "c:1")
	old.Shards[1].Term = 6
	l = l.newer(old.GetShards())
	for half, want := range []string{"a:1", "c:1"} {
		if got, ok := l.of(grainIn(uint64(half))); !ok || got != want {
			t.Errorf("the leader of half %d is %q, want %q", half, got, want)
		}
	}
	if a, ok := l.of("account"); ok {
		t.Errorf("no grain is led by %q", a)
	}
	for _, bad := range []string{"", "0.0.0.0:1", "[::]:1", "a", "a:0", ":1"} {
		if callable(bad) {
			t.Errorf("%q counts as an address", bad)
		}
	}
}
