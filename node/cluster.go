package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/lifecycle/admin"
	"github.com/granary-dev/granary/cluster/lifecycle/bootstrap"
	"github.com/granary-dev/granary/cluster/lifecycle/versions"
	"github.com/granary-dev/granary/cluster/network/linkhealth"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/controller"
	"github.com/granary-dev/granary/cluster/placement/directory"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/retry"
	"github.com/granary-dev/granary/internal/tasks"
	"github.com/granary-dev/granary/persistence/datadir"
)

// See [controller.Config]. Tests shorten these.
var (
	recoveryTime   = 10 * time.Second
	rebalancePause = 5 * time.Second
)

// cluster has the parts that a standalone node lacks.
type cluster struct {
	net      *peer.Network
	endpoint *peer.Endpoint
	boot     *bootstrap.Bootstrapper
	versions *versions.Tracker
	control  *controller.Controller
}

// peerService combines the parts' shares of [transport.Control].
type peerService struct {
	*bootstrap.Bootstrapper
	*peer.Endpoint
	*controller.Controller
	*admin.Cluster
	dir datadir.Dir
}

func (n *Node) startMember(ctx context.Context, boot bootstrap.Config, peers peer.Config) error {
	e := n.engine
	network, err := peer.New(peers, e)
	if err != nil {
		return err
	}
	c := &cluster{net: network, endpoint: peer.NewEndpoint(network, e),
		boot: bootstrap.New(boot, n.store, n.dir, network), versions: versions.New(n.versions, n.dir, network)}
	c.control = controller.New(controller.Config{Engine: e, Network: network, Endpoint: c.endpoint,
		Versions: c.versions, Meter: n.meter, Recovery: recoveryTime, RebalancePause: rebalancePause})
	c.endpoint.ShareFlow(n.meter.Flow)
	operator := admin.NewCluster(e, n.meter, network, c.versions, &c.control.Health)
	n.cluster, n.admin = c, operator
	n.opts.Catalog = n.opts.Catalog.WithActive(c.versions.Kind).WithEventCheck(c.versions.CheckEvent)
	e.Meta.Changed = func(t *placement.Table) {
		e.Tasks.Fail(versions.Check(t, clusterversion.Latest))
		network.PlacementChanged(t)
		e.Changed.Notify()
	}

	service := peerService{c.boot, c.endpoint, c.control, operator, n.dataDir()}
	if err := network.Open(ctx, c.endpoint, service); err != nil {
		return err
	}
	if err := c.boot.Enter(ctx); err != nil {
		return err
	}
	if err := e.Open(c.endpoint, n.opts.Catalog); err != nil {
		return err
	}
	err = c.checkRelease(ctx) // before any shard leads, so that the node can return to its old binary
	if err != nil {
		return err
	}
	err = n.versions.Open(false)
	if err != nil {
		return err
	}
	if err := c.boot.CheckNotCopy(ctx); err != nil {
		return err
	}
	if err := n.checkSettings(); err != nil {
		return err
	}
	network.PingClocks(ctx)
	c.endpoint.StartRouter(n.opts.Catalog)
	n.run()
	if err := n.await(ctx, c.run(e, n.versions.Active())); err != nil {
		return err
	}
	return n.checkSettings() // a new member learns the cluster's settings only now
}

// checkSettings refuses a configuration that promises more safety than the cluster has.
func (n *Node) checkSettings() error {
	table, o := n.dir.Placement(), n.opts.Cluster
	switch {
	case table == nil || table.Cluster.ID == 0:
	case o.ReplicationFactor != 0 && o.ReplicationFactor != table.Cluster.ReplicationFactor:
		return fmt.Errorf("replication_factor is %d, but the cluster's was fixed at %d at bootstrap: set it to %[2]d, "+
			"or restore a backup as a new cluster with a factor of %[1]d", o.ReplicationFactor, table.Cluster.ReplicationFactor)
	case o.alone() && n.dir.Size() > 1:
		return errors.New("a member of a cluster with several nodes needs join, or a disk loss would make it start a " +
			"second cluster: set join to the gossip addresses of the members")
	}
	return nil
}

// run starts a member's background tasks. The result is closed when the node may serve clients. A new cluster
// starts with the initial versions.
func (c *cluster) run(e *engine.Engine, initial placement.Versions) <-chan struct{} {
	c.net.CompareClocks()
	c.control.CheckHealth()
	e.Tasks.Go(c.control.Run)
	e.Tasks.Every(linkhealth.Interval, c.control.ProbeLinks)
	e.Tasks.Every(time.Second, e.ProbeDisk)
	e.Tasks.Go(func(ctx context.Context) {
		e.Tasks.Fail(c.boot.Register(ctx))
		e.Tasks.Fail(c.boot.WatchMembership(ctx, c.control.LastReport, c.control.Drained))
	})
	if !c.net.ExpectsPeers {
		e.Tasks.Every(peer.RetryInterval, func() {
			if c.boot.Duplicated(e.Meta.Leading()) && !e.Stopping.Swap(true) {
				e.Tasks.Fail(c.boot.MarkDuplicate())
			}
		})
	}
	e.Tasks.Every(time.Second, func() {
		if c.boot.Superseded() && !e.Stopping.Swap(true) {
			e.Tasks.Fail(c.boot.Fence())
		}
	})
	e.Tasks.Go(func(ctx context.Context) {
		for retry.Sleep(ctx, directory.ReportInterval) {
			c.syncVersions(ctx, e)
		}
	})
	e.Tasks.Go(func(ctx context.Context) { // a new node learns the cluster's versions only now
		if tasks.Poll(ctx, 20*time.Millisecond, c.versions.Current) {
			e.Tasks.Fail(c.checkRelease(ctx))
		}
	})
	ready := make(chan struct{})
	e.Tasks.Go(func(ctx context.Context) {
		if !c.boot.AwaitReady(ctx, e.Meta.Leading, initial) {
			return
		}
		if c.syncAtStart(ctx, e) {
			close(ready)
		}
	})
	return ready
}

// checkRelease refuses a rolling upgrade of a cluster whose versions are below the floor.
func (c *cluster) checkRelease(ctx context.Context) error {
	if !c.versions.BelowFloor() {
		return nil
	}
	return c.boot.CheckSameRelease(ctx)
}

// syncAtStart checks and announces the node's fields before it serves. Without a quorum, that is left for later.
func (c *cluster) syncAtStart(ctx context.Context, e *engine.Engine) (fit bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*directory.ReportInterval)
	defer cancel()
	return !tasks.Poll(ctx, 5*time.Millisecond, c.versions.MaySync) || c.syncVersions(ctx, e)
}

// syncVersions stops a node that would misread the cluster's data.
func (c *cluster) syncVersions(ctx context.Context, e *engine.Engine) (fit bool) {
	err := c.versions.Conflict()
	if err != nil {
		e.Tasks.Fail(err)
		return false
	}
	err = c.versions.Sync(ctx)
	if err != nil {
		e.Logger.Info("cannot record the active versions yet; retrying", "error", err)
	}
	return true
}

// Leaving tells the other nodes that this one is about to stop, so that they give it nothing more to lead.
func (n *Node) Leaving() {
	if n.cluster != nil {
		n.cluster.control.AnnounceStop()
	}
}

// HandOver transfers the node's leaderships to other nodes where possible, until ctx is done.
func (n *Node) HandOver(ctx context.Context) {
	if n.cluster != nil {
		n.cluster.control.Resign(ctx)
	}
}

// Drained is closed when the node holds nothing and should leave: its owner stops the gateway and calls Leave. It is
// nil on a standalone node.
func (n *Node) Drained() <-chan struct{} {
	if n.cluster == nil {
		return nil
	}
	return n.cluster.control.Drained
}

// Leave removes a drained node from its cluster.
func (n *Node) Leave(ctx context.Context) error { return n.cluster.boot.Leave(ctx, n.tasks.Done()) }
