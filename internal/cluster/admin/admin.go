// Package admin serves the operator's view of a cluster, and drains, moves and splits. [Cluster] and [Standalone]
// implement gateway.Cluster.
package admin

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/base/pace"
	"github.com/granary-dev/granary/internal/base/problem"
	"github.com/granary-dev/granary/internal/cluster/directory"
	"github.com/granary-dev/granary/internal/cluster/engine"
	"github.com/granary-dev/granary/internal/cluster/flow"
	"github.com/granary-dev/granary/internal/cluster/leadership"
	"github.com/granary-dev/granary/internal/cluster/lookup"
	"github.com/granary-dev/granary/internal/cluster/metrics"
	"github.com/granary-dev/granary/internal/cluster/peer"
	"github.com/granary-dev/granary/internal/cluster/versions"
	"github.com/granary-dev/granary/persistence/entry"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

const pollInterval = 5 * time.Millisecond

// Cluster serves a cluster member.
type Cluster struct {
	storage
	engine   *engine.Engine
	dir      *directory.Directory
	meter    *metrics.Meter
	net      *peer.Network
	versions *versions.Tracker
	health   *leadership.Health
	tasks    sync.Map // shardcall.Task by name
}

// NewCluster returns the service of a member. Except for Heat, its methods need a placement table.
func NewCluster(e *engine.Engine, m *metrics.Meter, n *peer.Network, v *versions.Tracker, h *leadership.Health,
) *Cluster {
	c := &Cluster{storage: storage{e}, engine: e, dir: e.Directory, meter: m, net: n, versions: v, health: h}
	c.HandleTask(versionsTask, c.sendVersions)
	return c
}

// Flow returns the flow control for the node's gateway.
func (c *Cluster) Flow() *flow.Controller { return c.meter.Flow }

// Lookups returns the node's copies of grains.
func (c *Cluster) Lookups() *lookup.Reader { return c.engine.Lookups }

// SetObserver passes f each record that the node commits as a leader from now on. It must not block.
func (c *Cluster) SetObserver(f func(*entry.Record)) { c.engine.Observer.Store(&f) }

// Budget returns the node's budget for background work.
func (c *Cluster) Budget() pace.Budget { return c.engine.Admission }

// Problems returns the node's problem board.
func (c *Cluster) Problems() *problem.Board { return c.meter.Problems() }

// record commits a command to the meta group. The result may be a refusal.
func (c *Cluster) record(ctx context.Context, what string, cmd *metav1.Command) (*metav1.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	result, err := c.net.Propose(ctx, cmd)
	if err != nil {
		return nil, retryable(refuse(codes.Unavailable, answer.MetaNoAnswer, "cannot record the %s: %v", what, err))
	}
	return result, nil
}

// findNode looks a node up by id or name. A member takes precedence over former members with its name.
func findNode(t *placement.Table, name string) (*placement.Node, error) {
	id, _ := strconv.ParseUint(name, 10, 64)
	var former *placement.Node
	for n := range t.Nodes() {
		if n.Name == name {
			former = n
		}
	}
	if n := cmp.Or(t.Node(id), t.Named(name), former); n != nil {
		return n, nil
	}
	name = answer.Text(name, 64)
	return nil, refuse(codes.NotFound, answer.UnknownNode, "the cluster has no node %q", name).With("node", name)
}

func checkShard(routes routing.Table, shard uint64) error {
	if shard < 1 || shard > uint64(routes.Len()) {
		return refuse(codes.NotFound, answer.UnknownShard, "shard %d does not exist: valid shards are 1 to %d",
			shard, routes.Len())
	}
	return nil
}

func refuse(code codes.Code, reason, format string, args ...any) *answer.Refusal {
	return &answer.Refusal{Code: code, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func retryable(r *answer.Refusal) *answer.Refusal {
	r.RetryAfter = time.Second
	return r
}
