package node

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/persistence"
)

// newStoreID is the id of a data folder that is made.
func newStoreID() string {
	var id [16]byte
	_, _ = rand.Read(id[:]) // never fails
	return hex.EncodeToString(id[:])
}

// founder tells whether this node forms its groups by itself: it is on its own, or the first node of its cluster.
func (n *Node) founder() bool { return n.id == 1 }

// openShard opens what this node has of a shard. A node that joined a cluster has nothing until a leader sends it an image.
func (n *Node) openShard(host *replication.Host, r *runner) error {
	voter := uint64(0)
	if n.founder() && r.id <= uint64(n.store.Identity().Shards) { //nolint:gosec // some shards
		voter = n.id
	}
	index, err := n.store.OpenIndex(r.id, voter)
	if err != nil {
		return err
	}
	replica := ownReplica(index.Conf(), n.id)
	if replica == 0 {
		return n.leftover(r.id)
	}
	if lifted, err := n.store.LiftKindQuarantine(r.id, replica); err != nil {
		return err
	} else if lifted {
		n.opts.Logger.Info("reopening a replica that was quarantined for a fault in a kind", "shard", r.id)
	}
	if err := n.store.Usable(r.id, replica); err != nil {
		if !errors.Is(err, persistence.ErrReplicaOver) {
			return err
		}
		if applied, _ := index.Applied(); applied == 0 {
			return nil // it was removed, and all that it held with it
		}
		r.hold(replica)
		r.mu.Lock()
		r.lasting = true
		r.mu.Unlock()
		return overText(err)
	}
	r.hold(replica)
	log, err := n.store.OpenLog(r.id, voter)
	if err != nil {
		return err
	}
	applied, _ := index.Applied()
	if err := host.Add(r.id, replica, log, applied); err != nil {
		return err
	}
	r.shard = n.machine(r, index)
	return nil
}

// openMeta is the same for the meta group.
func (n *Node) openMeta(host *replication.Host) error {
	voter := uint64(0)
	if n.founder() {
		voter = n.id
	}
	log, err := n.store.OpenLog(persistence.MetaShard, voter)
	if err != nil {
		return fmt.Errorf("meta group: %w", err)
	}
	_, conf, err := log.InitialState()
	if err != nil {
		return err
	}
	replica := ownReplica(conf, n.id)
	if replica == 0 {
		return nil
	}
	if err := n.cluster.meta.open(voter); err != nil {
		return fmt.Errorf("meta group: %w", err)
	}
	applied, _ := n.cluster.meta.index.Applied()
	return host.Add(persistence.MetaShard, replica, log, applied)
}

// begin lets messages of others in, and starts what keeps the node a part of its cluster. What it returns is closed when the
// node knows the table.
func (c *cluster) begin() <-chan struct{} {
	n := c.node
	c.open.Store(true)
	n.spawn(c.meta.run)
	n.spawn((&steward{cluster: c, tried: map[uint64]time.Time{}, gone: map[uint64]int64{}, since: map[uint64]ledSince{}, asked: map[uint64]*hottest{},
		passes: make(chan struct{}, 1)}).run)
	n.spawn(c.tick)
	n.spawn(func() {
		if err := c.boot(n.context()); err != nil && !n.stopped() {
			n.fail(err)
		}
	})
	return c.known
}

// routerEvery is the beat of the router.
const routerEvery = 50 * time.Millisecond

// tick moves the router on, while it has anything to do: a beat of its own would be a third of what a node costs that has nothing
// to do.
func (c *cluster) tick() {
	t := time.NewTicker(routerEvery)
	defer t.Stop()
	for {
		idle := c.router.Idle()
		if idle != nil {
			t.Stop()
		}
		select {
		case <-idle:
			t.Reset(routerEvery)
		case <-t.C:
			c.router.Tick()
		case <-c.node.stop:
			c.router.Stop()
			return
		}
	}
}

// wakeUp lets the goroutines look at node.stop.
func (c *cluster) wakeUp() { c.meta.wakeUp() }

// context ends when the node stops.
func (n *Node) context() context.Context { return n.ctx }
