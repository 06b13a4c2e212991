package admin

import (
	"bytes"
	"context"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	tea "charm.land/bubbletea/v2"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
	"github.com/granary-dev/granary/test/testkit"
)

// busyFrame is a frame of three nodes, 64 shards, some moves, and names that try to move the cursor.
func busyFrame() *topFrame {
	f := &topFrame{at: time.Unix(0, 0), by: "a:1",
		status: &granaryv1.StatusResponse{Health: granaryv1.ClusterHealth_CLUSTER_HEALTH_DEGRADED,
			Sentence: "degraded: \x1b[2Jnode 2 is down"}}
	for id := uint64(1); id <= 3; id++ {
		f.nodes = append(f.nodes, &granaryv1.Node{Id: id, Name: "n\x1b[H", Status: granaryv1.NodeStatus_NODE_STATUS_UP,
			Load: &granaryv1.NodeLoad{Load: 0.5, Work: shardLoad(id)}})
	}
	f.nodes[1].Load = nil
	for id := uint64(1); id <= 64; id++ {
		s := &granaryv1.Shard{Id: id, Leader: id%3 + 1, Load: shardLoad(id % 40)}
		if id%8 == 1 {
			s.Moves = []*granaryv1.Move{{Node: 3, What: "gets an image", BytesDone: id << 20, BytesTotal: 64 << 20}}
		}
		f.shards = append(f.shards, s)
	}
	f.shards[63].Load, f.shards[63].Leader = nil, 0
	for i := range uint64(20) {
		f.hot = append(f.hot, &granaryv1.HotGrain{Grain: "account/\x1b[2J" + strings.Repeat("9", 300), Shard: i, Node: 1,
			TurnsPerSecond: 300, ShareOfShard: 0.05})
	}
	f.silent = []uint64{2}
	return f
}

// TestTopFits: on any screen no line is too long, none too many, and nothing of what the cluster says reaches the
// terminal as a control.
func TestTopFits(t *testing.T) {
	f := busyFrame()
	for _, width := range []int{1, 20, 40, 80, 200} {
		for _, height := range []int{1, 2, 5, 10, 24, 60, 200} {
			for skip := 0; skip < 70; skip += 23 {
				text := f.view(topScreen{width: width, height: height, skip: skip, live: true, trouble: "x\x1b[2J does not answer"})
				lines := strings.Split(text, "\n")
				if len(lines) > height && height > 2 {
					t.Errorf("%d × %d: %d lines", width, height, len(lines))
				}
				for _, line := range lines {
					if utf8.RuneCountInString(line) > width {
						t.Errorf("%d × %d: the line %q is too long", width, height, line)
					}
				}
				if strings.Contains(text, "\x1b") {
					t.Fatalf("%d × %d: a control reaches the terminal: %q", width, height, text)
				}
			}
		}
	}
	text := f.view(topScreen{width: 120, height: 50})
	for _, want := range []string{"shard 17 to node 3: gets an image  [#####...............] 27 %  17.0 MiB of " +
		"64.0 MiB", "and 3 more", "node 2 did not report", "HOTTEST GRAINS", "COMMIT P99"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

func TestTopNamesARefusedKeyOnce(t *testing.T) {
	f, refused := busyFrame(), &granaryv1.Warning{Condition: "key_overloaded", Message: `calls for the device "bot"`}
	f.status.Warnings = []*granaryv1.Warning{refused, refused}
	if text := f.view(topScreen{width: 120, height: 50}); strings.Count(text, refused.Message) != 1 {
		t.Error(text)
	}
}

// TestTopSorts: each order puts the right shard first, and backwards last.
func TestTopSorts(t *testing.T) {
	f := busyFrame()
	for order, first := range map[topOrder]uint64{topByTurns: 39, topByBytes: 39, topByQueue: 40, topByCommit: 40,
		topByID: 1} {
		if order == topByCommit { // by a load of nothing at all, which has the longest
			f.shards[39].Load.CommitP99Seconds = 9
		}
		forth, back := order.sorted(f.shards, false), order.sorted(f.shards, true)
		if forth[0].GetId() != first || back[63].GetId() != first || len(forth) != 64 {
			t.Errorf("by %s shard %d is first, want %d", topOrderNames[order], forth[0].GetId(), first)
		}
	}
}

// TestTopOutlivesNodes: while it runs, the node that is asked dies; another one is asked and that is said. When none
// answers, what is known stays, and that is said; when one is back, it goes on.
func TestTopOutlivesNodes(t *testing.T) {
	one, two := startBusyNode(t), startBusyNode(t)
	w := newTopWatch(&cli.Target{Addresses: []string{one.address, two.address}, Timeout: time.Second})
	defer w.close()
	m := &topModel{ctx: t.Context(), watch: w, every: time.Millisecond, asked: w.addresses[0],
		screen: topScreen{width: 200, height: 60, live: true}}
	m.Update(m.ask())
	if text := m.text(); !strings.Contains(text, "via "+one.address) || !strings.Contains(text, "account/42") {
		t.Fatal(text)
	}
	one.server.Stop()
	m.Update(m.ask())
	if text := m.text(); !strings.Contains(text, one.address+" is not responding; switched to "+two.address) {
		t.Error(text)
	}
	two.server.Stop()
	m.Update(m.ask())
	if text := m.text(); !strings.Contains(text, "no node is reachable, showing stale data") ||
		!strings.Contains(text, "account/42") {
		t.Error(text)
	}
	one.start(t)
	m.Update(m.ask())
	if text := m.text(); strings.Contains(text, "stale data") || !strings.Contains(text, "via "+one.address) {
		t.Error(text)
	}
}

// TestTopOnATerminal runs the whole program, with keys, and a screen that changes its size.
func TestTopOnATerminal(t *testing.T) {
	fake := startBusyNode(t)
	w := newTopWatch(&cli.Target{Addresses: []string{fake.address}, Timeout: time.Second})
	defer w.close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m := &topModel{ctx: ctx, watch: w, every: 10 * time.Millisecond, asked: w.addresses[0], screen: topScreen{live: true}}
	in, keys := io.Pipe()
	defer in.Close()
	var out hotGrainWatcher
	p := tea.NewProgram(m, tea.WithInput(in), tea.WithOutput(&out), tea.WithWindowSize(100, 40),
		tea.WithoutSignalHandler(), tea.WithEnvironment([]string{"TERM=xterm"}))
	done := make(chan error, 1)
	go func() { _, err := p.Run(); done <- err }()
	testkit.Eventually(t, "a frame is drawn", out.seen.Load)
	for _, key := range []string{"s", "r", "j", " ", " "} {
		if _, err := io.WriteString(keys, key); err != nil {
			t.Fatal(err)
		}
	}
	p.Send(tea.WindowSizeMsg{Width: 60, Height: 20})
	if _, err := io.WriteString(keys, "q"); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-done:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("q does not end it")
	}
	if m.screen.order != topByBytes || !m.screen.backwards || m.screen.paused {
		t.Errorf("behind the keys: %+v", m.screen)
	}
}

// hotGrainWatcher is a terminal that notices the hot grain of a busyNode.
type hotGrainWatcher struct{ seen atomic.Bool }

func (w *hotGrainWatcher) Write(p []byte) (int, error) {
	w.seen.CompareAndSwap(false, bytes.Contains(p, []byte("account/42")))
	return len(p), nil
}

// shardLoad rises with the id, while its queue and latency fall.
func shardLoad(id uint64) *granaryv1.ShardLoad {
	return &granaryv1.ShardLoad{EventsPerSecond: 1000 * float64(id), TurnsPerSecond: 2000 * float64(id),
		BytesPerSecond: float64(id << 20), QueuedEvents: 40 - id, CommitP99Seconds: 0.012 / float64(id)}
}

// busyNode serves busyFrame, with one hot grain.
type busyNode struct {
	granaryv1.UnimplementedClusterServiceServer
	server  *grpc.Server
	address string
}

func startBusyNode(t *testing.T) *busyNode {
	n := &busyNode{address: "127.0.0.1:0"}
	n.start(t)
	return n
}

func (n *busyNode) start(t *testing.T) {
	l, err := net.Listen("tcp", n.address)
	if err != nil {
		t.Fatal(err)
	}
	n.server, n.address = grpc.NewServer(), l.Addr().String()
	granaryv1.RegisterClusterServiceServer(n.server, n)
	go func(s *grpc.Server) { _ = s.Serve(l) }(n.server)
	t.Cleanup(n.server.Stop)
}

func (*busyNode) Status(context.Context, *granaryv1.StatusRequest) (*granaryv1.StatusResponse, error) {
	return busyFrame().status, nil
}

func (*busyNode) ListNodes(context.Context, *granaryv1.ListNodesRequest) (*granaryv1.ListNodesResponse, error) {
	return &granaryv1.ListNodesResponse{Nodes: busyFrame().nodes}, nil
}

func (*busyNode) ListShards(context.Context, *granaryv1.ListShardsRequest) (*granaryv1.ListShardsResponse, error) {
	return &granaryv1.ListShardsResponse{Shards: busyFrame().shards}, nil
}

func (*busyNode) ListHotGrains(context.Context, *granaryv1.ListHotGrainsRequest,
) (*granaryv1.ListHotGrainsResponse, error) {
	return &granaryv1.ListHotGrainsResponse{Grains: []*granaryv1.HotGrain{{Grain: "account/42"}}}, nil
}
