package node

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/granary-dev/granary/cluster/lifecycle/statefulset"
)

// openStatefulSet returns nil unless the node is to follow a StatefulSet.
func (o *ProcessOptions) openStatefulSet() (*statefulset.Client, error) {
	if o.KubernetesDir == "" {
		return nil, nil
	}
	if !o.Cluster.company() {
		return nil, errors.New("kubernetes_dir: a standalone node cannot follow a StatefulSet; set join")
	}
	set, err := statefulset.NewClient(o.KubernetesDir, o.Cluster.NodeName, os.Getenv)
	if err != nil {
		return nil, fmt.Errorf("kubernetes_dir: %w", err)
	}
	return set, nil
}

// follow makes a member's cluster follow the size of its StatefulSet.
func (n *Node) follow(set *statefulset.Client) *statefulset.Follower {
	network := n.cluster.net
	f := &statefulset.Follower{Set: set, Cluster: n.admin, Left: network.Left.Load, Logger: n.opts.Logger,
		Peers: network, Announce: network.Members.SetTerminating}
	n.tasks.Go(f.Run)
	return f
}

// PrepareStop precedes Shutdown, and returns at once without KubernetesDir. It drains a node whose StatefulSet has
// shrunk, and otherwise waits until the cluster can spare the node. It gives up when ctx is done or the node fails.
func (p *Process) PrepareStop(ctx context.Context) {
	if p.follower == nil {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-p.failed:
			cancel()
		case <-ctx.Done():
		}
	}()
	p.follower.PrepareStop(ctx)
}
