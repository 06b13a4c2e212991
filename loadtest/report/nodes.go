package report

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	pollInterval = 500 * time.Millisecond
	pollTimeout  = 2 * time.Second
	// maxChanges bounds the result of a long run on a flapping cluster.
	maxChanges = 1000
)

// Cluster describes the nodes during a run.
type Cluster struct {
	// Nodes counts those that were up at the start, and Versions lists their releases.
	Nodes    int          `json:"nodes"`
	Versions []string     `json:"versions"`
	Changes  []NodeChange `json:"changes"`
	// Omitted counts the changes after the first 1,000.
	Omitted int `json:"omitted,omitempty"`
}

// NodeChange is a change that a poll observed.
type NodeChange struct {
	Time time.Time `json:"time"`
	// Node is a name or "node ID", or "cluster".
	Node   string `json:"node"`
	Change string `json:"change"`
	// Leadership is true if the change only lists how many shards the nodes lead.
	Leadership bool `json:"leadership,omitempty"`
}

// watcher derives changes from consecutive node lists.
type watcher struct {
	Cluster
	nodes    []*granaryv1.Node
	failures int // consecutive failed polls
}

// WatchNodes polls the node list until stop is called. stop returns nil if no poll succeeded, as when the caller lacks
// the permission.
func WatchNodes(ctx context.Context, service granaryv1.ClusterServiceClient) (stop func() *Cluster) {
	ctx, cancel := context.WithCancel(ctx)
	var w watcher
	poll := func() (again bool) {
		call, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		list, err := service.ListNodes(call, &granaryv1.ListNodesRequest{})
		if code := status.Code(err); ctx.Err() != nil || code == codes.PermissionDenied || code == codes.Unimplemented {
			return false
		}
		w.observe(time.Now().UTC(), list.GetNodes())
		return true
	}
	again, done := poll(), make(chan struct{})
	go func() {
		defer close(done)
		for ; again; again = poll() {
			retry.Sleep(ctx, pollInterval)
		}
	}()
	return func() *Cluster {
		cancel()
		<-done
		if w.nodes == nil {
			return nil
		}
		return &w.Cluster
	}
}

// observe takes the outcome of a poll. No nodes means that it failed.
func (w *watcher) observe(now time.Time, nodes []*granaryv1.Node) {
	// One failed poll only means that the client is switching to another node.
	const outage = 2
	if len(nodes) == 0 {
		if w.failures++; w.failures == outage {
			w.add(NodeChange{Time: now, Node: "cluster", Change: "unreachable"})
		}
		return
	}
	if w.failures >= outage {
		w.add(NodeChange{Time: now, Node: "cluster", Change: "reachable"})
	}
	before := w.nodes
	w.nodes, w.failures = nodes, 0
	if before == nil {
		w.start()
		return
	}
	var leaders []string
	for _, n := range nodes {
		old := find(before, n)
		if change := describeChange(old, n); change != "" {
			w.add(NodeChange{Time: now, Node: nodeName(n), Change: change})
		}
		if old.GetShardsLed() != n.GetShardsLed() {
			leaders = append(leaders, fmt.Sprintf("%s %d → %d", nodeName(n), old.GetShardsLed(), n.GetShardsLed()))
		}
	}
	if leaders != nil {
		w.add(NodeChange{now, "cluster", "shards led: " + strings.Join(leaders, ", "), true})
	}
	for _, n := range before {
		if find(nodes, n) == nil {
			w.add(NodeChange{Time: now, Node: nodeName(n), Change: "removed"})
		}
	}
}

func (w *watcher) start() {
	w.Changes = []NodeChange{}
	for _, n := range w.nodes {
		if n.GetStatus() == granaryv1.NodeStatus_NODE_STATUS_UP {
			w.Nodes++
		}
		if v := n.GetVersion(); v != "" && !slices.Contains(w.Versions, v) {
			w.Versions = append(w.Versions, v)
		}
	}
}

func (w *watcher) add(c NodeChange) {
	if len(w.Changes) == maxChanges {
		w.Omitted++
		return
	}
	w.Changes = append(w.Changes, c)
}

func describeChange(old, n *granaryv1.Node) string {
	switch {
	case old == nil:
		return "joined"
	case old.GetBootEpoch() != 0 && n.GetBootEpoch() > old.GetBootEpoch():
		return "restarted"
	case n.GetStatus() != old.GetStatus():
		return strings.ToLower(strings.TrimPrefix(n.GetStatus().String(), "NODE_STATUS_"))
	case n.GetDrain() != old.GetDrain():
		return map[granaryv1.DrainState]string{
			granaryv1.DrainState_DRAIN_STATE_UNSPECIFIED: "drain canceled",
			granaryv1.DrainState_DRAIN_STATE_UNDER_WAY:   "draining",
			granaryv1.DrainState_DRAIN_STATE_OVER:        "drained",
			granaryv1.DrainState_DRAIN_STATE_LEFT:        "left",
		}[n.GetDrain()]
	}
	return ""
}

func find(nodes []*granaryv1.Node, like *granaryv1.Node) *granaryv1.Node {
	if i := slices.IndexFunc(nodes, func(n *granaryv1.Node) bool { return n.GetId() == like.GetId() }); i >= 0 {
		return nodes[i]
	}
	return nil
}

func nodeName(n *granaryv1.Node) string {
	if n.GetName() != "" {
		return n.GetName()
	}
	return fmt.Sprintf("node %d", n.GetId())
}
