package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/membership"
	"github.com/granary-dev/granary/cluster/placement"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

const (
	// bootPatience is how long one try to register a start may take.
	bootPatience = 5 * time.Second
	// helloPatience is how long who may run on the same data folder has to answer.
	helloPatience = time.Second
	// unheardAfter is how long the leader of the meta group takes no report of a node until that asks whether it is a member yet.
	unheardAfter = 10 * time.Second
	// foreignPatience is how long behind its start a node looks whether those that it was told to join are another cluster.
	foreignPatience = 5 * time.Second
)

// boot registers this start. A refusal means that the folder is a copy or of another cluster, or that the node was removed:
// then it must not run. It returns when the node stops, and asks again where nobody takes the node's reports: who was taken out of the
// cluster while it was cut off, or stood still, does not hear of it otherwise.
func (c *cluster) boot(ctx context.Context) error {
	id := c.node.store.Identity()
	cmd := func() *metav1.Command { // a new id each time, or the answer would be the old one
		return &metav1.Command{Id: commandID(), What: &metav1.Command_Boot{Boot: &metav1.Boot{Node: id.NodeID, Epoch: id.BootEpoch, Nonce: c.nonce, Info: c.info()}}}
	}
	begun, registered := time.Now(), time.Time{}
	for registered.IsZero() || c.o.Several() && time.Since(registered) < foreignPatience {
		if err := c.foreign(ctx); err != nil {
			return err
		}
		if registered.IsZero() {
			err := c.bootOnce(ctx, cmd())
			switch {
			case err == nil:
				registered = time.Now()
				c.node.opts.Logger.Info("registered with the cluster", "cluster", c.o.Name, "node", id.NodeID, "epoch", id.BootEpoch)
			case c.ends(err, time.Since(begun)):
				return refusedHere(err)
			}
		}
		select {
		case <-time.After(joinRetry):
		case <-ctx.Done():
			return fmt.Errorf("cannot register the node's start with the cluster: %w", ctx.Err())
		}
	}
	for {
		select {
		case <-time.After(unheardAfter / 2):
		case <-c.emptied: // it leaves by itself
			return nil
		case <-ctx.Done():
			return nil
		}
		if heard := c.heard.Load(); heard != nil && time.Since(*heard) < unheardAfter {
			continue
		}
		if err := c.bootOnce(ctx, cmd()); err != nil && c.ends(err, 0) {
			return refusedHere(err)
		}
	}
}

// bootOnce registers this start where the meta group is led. Who is refused by all never hears who leads it, so then any
// member is asked.
func (c *cluster) bootOnce(ctx context.Context, cmd *metav1.Command) error {
	ctx, cancel := context.WithTimeout(ctx, bootPatience)
	defer cancel()
	r, err := c.proposeOnce(ctx, cmd)
	if err == nil {
		return placement.Refusal(cmd, r)
	}
	if stranger(err) {
		err = errNoLeader // somebody else has the address now that the leader had
	}
	if c.ends(err, 0) {
		return err
	}
	id := c.node.store.Identity()
	for _, m := range c.members.Members() {
		if m.Self || !m.Status.Up() || m.Cluster != id.ClusterID || m.Node == id.NodeID {
			continue
		}
		if _, err = c.links.Boot(ctx, m.PeerAddress, &peerv1.BootRequest{Store: c.store[:], Place: c.place()}); err == nil || c.ends(err, 0) && !stranger(err) {
			return err
		}
		if stranger(err) {
			err = errNoLeader
		}
	}
	return err
}

// foreign tells that the nodes that this one was told to join are all of another cluster of the same name. It says so only if
// each of them is there and says it: where one is down, or slow to answer, it may be of this node's cluster.
func (c *cluster) foreign(ctx context.Context) error {
	members := c.members.Members()
	own := c.node.store.Identity().ClusterID
	if !c.o.Several() || !slices.ContainsFunc(members, func(m membership.Member) bool { return m.Cluster != own && m.Cluster != 0 }) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, helloPatience)
	defer cancel()
	var seeds []string
	for _, seed := range c.o.Seeds {
		host, port, err := net.SplitHostPort(seed)
		if err != nil {
			return nil //nolint:nilerr // what cannot be looked up is no evidence
		}
		addresses, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return nil //nolint:nilerr // see above
		}
		for _, a := range addresses {
			seeds = append(seeds, net.JoinHostPort(a, port))
		}
	}
	other := elsewhere(own, seeds, members)
	if other == 0 {
		return nil
	}
	return fmt.Errorf("data directory %s belongs to cluster %q (%016x), but the nodes at %s belong to a different "+
		"cluster with that name (%016x): correct join or use an empty directory",
		c.node.opts.DataDir, c.o.Name, own, c.seedsText(), other)
}

// elsewhere is another cluster that a node at each of the seeds, beside this node itself, says it belongs to; 0 if one of them
// does not answer or belongs to none, or one of the own cluster was ever heard of.
func elsewhere(own uint64, seeds []string, members []membership.Member) (other uint64) {
	at := map[string]uint64{}
	self := ""
	for _, m := range members {
		switch {
		case m.Self:
			self = m.Address
		case m.Cluster == own:
			return 0
		case m.Status == membership.Alive:
			at[m.Address] = m.Cluster
		}
	}
	for _, seed := range seeds {
		if seed == self {
			continue
		}
		if other = at[seed]; other == 0 {
			return 0
		}
	}
	return other
}

// single refuses to run beside another process on the same data folder, or on what it was copied from: it would take the
// place of that in the cluster, as a newer start of the same node. It asks where the node was when it last registered.
func (c *cluster) single(ctx context.Context) error {
	id, t := c.node.store.Identity(), c.table.Load()
	if t == nil || t.Node(id.NodeID) == nil || t.Node(id.NodeID).Peer == "" {
		return nil
	}
	at := t.Node(id.NodeID).Peer
	ctx, cancel := context.WithTimeout(ctx, helloPatience)
	defer cancel()
	h, err := c.links.Hello(ctx, at)
	if err != nil || h.ClusterID != id.ClusterID || h.Node != id.NodeID || h.Nonce == c.nonce {
		return nil //nolint:nilerr // nobody answers, so nobody is there, or another node is
	}
	return fmt.Errorf("data directory %s is a copy: its owner, node %d, is running at %s; to add a node, "+
		"start with an empty directory and a different node.name",
		c.node.opts.DataDir, id.NodeID, at)
}
