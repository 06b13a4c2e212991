package node

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit/testclient"
)

var (
	scaleRounds = flag.Int("scale-rounds", 1, "how often TestScale grows and shrinks the cluster, and TestRollingRestart goes round")
	scaleRate   = flag.Int("scale-rate", 100, "calls a second in TestScale and TestRollingRestart")
)

// stream is an open loop of calls: one begins at each beat, unless maxStreamCalls are in flight.
type stream struct {
	c      *three
	events granaryv1.EventServiceClient
	grains granaryv1.GrainServiceClient
	close  func() error
	stop   chan struct{}
	wg     sync.WaitGroup
	calls  atomic.Int64
	bad    atomic.Int64
	mu     sync.Mutex
	took   []time.Duration
}

// maxStreamCalls keeps a slow machine from piling up calls, whose retries would starve every cluster of the process.
const maxStreamCalls = 32

// grainsOfStream is how many grains the calls of a stream go to.
const grainsOfStream = 200

// flow begins a stream of calls by a client that knows some nodes and follows the published retry policy.
func (c *three) flow(nodes ...int) *stream {
	c.t.Helper()
	var list []string
	for _, i := range nodes {
		list = append(list, c.procs[i].Addr())
	}
	conn, err := testclient.Dial(strings.Join(list, ","))
	if err != nil {
		c.t.Fatal(err)
	}
	s := &stream{c: c, stop: make(chan struct{}), events: granaryv1.NewEventServiceClient(conn), grains: granaryv1.NewGrainServiceClient(conn), close: conn.Close}
	s.wg.Go(func() {
		beat := time.NewTicker(time.Second / time.Duration(*scaleRate))
		defer beat.Stop()
		inFlight := make(chan struct{}, maxStreamCalls)
		for i := 0; ; i++ {
			select {
			case <-s.stop:
				return
			case <-beat.C:
			}
			inFlight <- struct{}{}
			s.wg.Go(func() {
				s.call(i)
				<-inFlight
			})
		}
	})
	return s
}

func (s *stream) call(i int) {
	ctx, cancel := context.WithTimeout(s.c.t.Context(), time.Minute)
	defer cancel()
	e := probeWire(s.c.t, fmt.Sprint("f", i%grainsOfStream), uint64(i+1))
	e.Id, e.Source = fmt.Sprint(i), "/flow"
	begun := time.Now()
	r, err := s.events.Publish(ctx, &granaryv1.PublishRequest{Events: []*granaryv1.Event{e}})
	if err != nil || r.GetResults()[0].GetStatus().GetCode() != 0 {
		if s.bad.Add(1) <= 5 {
			s.c.t.Errorf("call %d failed after %v: %v %v", i, time.Since(begun), err, r)
		}
		return
	}
	s.calls.Add(1)
	s.mu.Lock()
	s.took = append(s.took, time.Since(begun))
	s.mu.Unlock()
}

// phase tells what the calls took since the last one.
func (s *stream) phase(name string, begun time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	slices.Sort(s.took)
	if n := len(s.took); n > 0 {
		s.c.t.Logf("%-14s %5.1f s, %5d calls, p99 %8v, longest %8v", name, time.Since(begun).Seconds(), n, s.took[n*99/100].Round(time.Millisecond/10), s.took[n-1].Round(time.Millisecond/10))
	}
	s.took = nil
}

// end stops the calls, and compares what was acknowledged with what is there: each event once.
func (s *stream) end() {
	t := s.c.t
	t.Helper()
	close(s.stop)
	s.wg.Wait()
	var there int64
	for i := range grainsOfStream {
		ctx, cancel := context.WithTimeout(t.Context(), hang)
		r, err := s.grains.Get(ctx, &granaryv1.GetRequest{Grain: fmt.Sprint("probe/f", i)})
		cancel()
		if err != nil {
			t.Errorf("read: %v", err)
		}
		there += int64(r.GetSeq())
	}
	t.Logf("%d calls acknowledged, %d failed, %d events there", s.calls.Load(), s.bad.Load(), there)
	if s.bad.Load() != 0 || there != s.calls.Load() {
		t.Errorf("%d calls failed; %d events are there, %d were acknowledged", s.bad.Load(), there, s.calls.Load())
	}
	if err := s.close(); err != nil {
		t.Error(err)
	}
}

// stopNode stops a node as SIGTERM does.
func (c *three) stopNode(i int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), hang)
	defer cancel()
	p := c.procs[i]
	c.procs[i] = nil
	if err := p.Shutdown(ctx); err != nil {
		c.t.Errorf("node %d: stop: %v", i+1, err)
	}
}

// grow makes room for one more node, which joins.
func (c *three) grow() int {
	more := newThree(c.t, 1, c.shards)
	c.dirs, c.gossip, c.procs = append(c.dirs, more.dirs[0]), append(c.gossip, more.gossip[0]), append(c.procs, nil)
	c.change = func(_ int, o *ProcessOptions) { o.Cluster.Expect = 0 }
	return len(c.procs) - 1
}

// allUp waits until no node takes another one for dead. One that gets no processor for some seconds seems to be, and then nobody is drained whom the
// others would need without it.
func (c *three) allUp() {
	c.t.Helper()
	c.await("no node seems to be down", func(n *Node) bool {
		t := n.dir.Placement()
		view := n.cluster.net.PlannerInput()
		for m := range t.Members() {
			if view.Nodes[m.ID].Liveness == placement.Dead {
				return false
			}
		}
		return true
	})
}

// TestScale: a cluster grows from three nodes to five and shrinks to three again, by joins and drains, under a steady stream of
// calls: none fails, each has its effect once, and all is balanced each time. Those that are drained are two of the three
// nodes that the client knows.
func TestScale(t *testing.T) {
	if underRace {
		t.Skip("it takes a minute under the race detector, which sees joins and drains in TestDrain and TestOneBecomesThree")
	}
	t.Parallel()
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.level(3)
	s := c.flow(0, 1, 2)
	begun := time.Now()
	time.Sleep(time.Second)
	s.phase("three", begun)
	up := []int{0, 1, 2}
	for range *scaleRounds {
		begun = time.Now()
		for range 2 {
			up = append(up, c.grow())
		}
		c.start(up[3:]...)
		c.level(5)
		s.phase("three to five", begun)
		begun = time.Now()
		// the third stays, for the client would know nobody else
		going := []int{up[0], up[1]}
		if up[0] == 2 {
			going = up[1:3]
		}
		var ids []uint64
		for _, i := range going {
			ids = append(ids, c.id(i))
			c.allUp()
			if _, err := c.cluster(2).DrainNode(t.Context(), &granaryv1.DrainNodeRequest{Node: fmt.Sprint(c.id(i))}); err != nil {
				t.Fatal(err)
			}
		}
		for n, id := range ids {
			c.hasLeft(id)
			<-c.procs[going[n]].node.Drained()
			c.stopNode(going[n])
			up = slices.DeleteFunc(up, func(i int) bool { return i == going[n] })
		}
		c.level(3)
		s.phase("five to three", begun)
	}
	s.end()
}

// TestRollingRestart: three nodes are stopped and started one after the other under a steady stream of calls, and none fails.
func TestRollingRestart(t *testing.T) {
	if underRace {
		t.Skip("the race detector sees hand-overs in TestMovingLeads, and restarts in TestClientsSurviveANode")
	}
	t.Parallel()
	c := newThree(t, 3, 8)
	c.start(0, 1, 2)
	c.level(3)
	var at []string
	for _, p := range c.procs {
		at = append(at, p.Addr())
	}
	c.change = func(i int, o *ProcessOptions) { o.Listen = at[i] }
	s := c.flow(0, 1, 2)
	begun := time.Now()
	time.Sleep(time.Second)
	s.phase("before", begun)
	for i := range 3 * *scaleRounds {
		begun = time.Now()
		c.stopNode(i % 3)
		c.start(i % 3)
		c.level(3)
		s.phase(fmt.Sprint("node ", i%3+1), begun)
	}
	s.end()
}
