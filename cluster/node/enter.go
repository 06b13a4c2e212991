package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/internal/clusterversion"
	peerv1 "github.com/granary-dev/granary/proto/granary/peer/v1"
)

// enter makes a node of none a node of a cluster: it forms one where it is alone, or together with the others that are
// expected, and joins one otherwise.
func (c *cluster) enter(ctx context.Context) error {
	if c.birth == nil {
		c.formedAlone = time.Now()
		return c.form()
	}
	var told teller
	begun := time.Now()
	for {
		entered, err := c.tryToEnter(ctx)
		if entered {
			return nil
		}
		if c.ends(err, time.Since(begun)) {
			return refusedHere(err)
		}
		c.node.opts.Waiting("not in a cluster yet: " + c.birth.waiting())
		if text := c.birth.waiting(); told.due(text, err) {
			about := []any{"cluster", c.o.Name, "seeds", c.seedsText()}
			if err != nil {
				about = append(about, "error", err)
			}
			c.node.opts.Logger.Warn("not in a cluster yet: "+text, about...)
		}
		select {
		case <-time.After(joinRetry):
		case <-ctx.Done():
			return fmt.Errorf("cannot join or bootstrap a cluster: %w (%s)", ctx.Err(), c.birth.waiting())
		}
	}
}

// tryToEnter joins a member that gossip knows, or takes part in a birth. The error is why it did not come to one of them;
// that others are waited for is none.
func (c *cluster) tryToEnter(ctx context.Context) (entered bool, err error) {
	members := c.members.Members()
	join, err := c.birth.look(ctx, members)
	if err != nil || c.node.store.Identity().ClusterID != 0 {
		return err == nil, err
	}
	if !join {
		return false, nil
	}
	for _, m := range members {
		if m.Self || m.Cluster == 0 || !m.Status.Up() {
			continue
		}
		if err = c.join(ctx, m.PeerAddress); err == nil || c.ends(err, 0) && !stranger(err) {
			return err == nil, err
		}
		if stranger(err) {
			err = fmt.Errorf("%s, the last known address of node %d, now belongs to another cluster", m.PeerAddress,
				m.Node)
		}
	}
	return false, err
}

// join asks a member for a node id.
func (c *cluster) join(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	a, err := c.links.Join(ctx, addr, &peerv1.JoinRequest{Store: c.store[:], Place: c.place(),
		ClusterVersion: clusterversion.Latest})
	if err != nil {
		return err
	}
	if err := c.birth.enter(func() error {
		return c.node.store.Join(a.GetClusterId(), c.o.Name, a.GetNode(), int(a.GetShards()))
	}); err != nil {
		return err
	}
	c.identify()
	c.node.opts.Logger.Info("joined a cluster", "cluster", c.o.Name, "node", a.GetNode(), "by", addr)
	return nil
}

// form makes a cluster of this node.
func (c *cluster) form() error {
	var id [8]byte
	for binary.LittleEndian.Uint64(id[:]) == 0 {
		_, _ = rand.Read(id[:]) // never fails
	}
	shards := c.node.store.Identity().Shards
	if err := c.node.store.Join(binary.LittleEndian.Uint64(id[:]), c.o.Name, 1, shards); err != nil {
		return err
	}
	c.identify()
	c.node.opts.Logger.Info("bootstrapped a cluster", "cluster", c.o.Name, "node", 1, "shards", shards)
	return nil
}

func helloMessage(h transport.Hello) *peerv1.Hello {
	return &peerv1.Hello{ClusterId: h.ClusterID, ClusterName: h.ClusterName, Node: h.Node, Epoch: h.Epoch, Nonce: h.Nonce, Goarch: h.GOARCH, Version: h.Version}
}

// place is where this node is reached.
func (c *cluster) place() *peerv1.Place {
	return &peerv1.Place{Name: c.name(), PeerAddress: c.o.AdvertisePeer, GossipAddress: c.members.Address(), ClientAddress: c.apiAddress, Zone: c.o.Zone}
}
