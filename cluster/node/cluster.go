package node

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"

	"github.com/granary-dev/granary/cluster/membership"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/internal/clusterclock"
	"github.com/granary-dev/granary/internal/clusterversion"
	"github.com/granary-dev/granary/internal/fdlimit"
	"github.com/granary-dev/granary/internal/legacykinds"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// cluster is what a node needs to be one of several: gossip, links to the others, its replica of the meta group, and what
// it knows of who leads which shard.
type cluster struct {
	node    *Node
	o       ClusterOptions
	version string
	store   placement.StoreID
	nonce   uint64
	birth   *birth // of a folder that belonged to no cluster when the node started; nil where there is nothing to decide
	members *membership.Membership
	links   *transport.Transport
	meta    *metaRunner
	router  *remote.Router

	table       atomic.Pointer[placement.Table]
	changed     chan struct{} // the table is another one, or the groups are
	groups      atomic.Pointer[groups]
	open        atomic.Bool   // groups take messages
	leaving     atomic.Bool   // the node is about to stop, and leads nothing more
	left        atomic.Bool   // it was drained, and is no member any more
	emptied     chan struct{} // closed when it is drained and is to leave
	drainedOnce sync.Once
	heard       atomic.Pointer[time.Time] // when the leader of the meta group last took a report of this node
	clock       atomic.Int64              // how far the clocks of most nodes are ahead of this one's
	reports     reports
	warm        atomic.Pointer[warm] // what shards do
	// agreement counts what came of comparing replicas.
	agreement struct{ checks, differences, dropped atomic.Uint64 }
	counts    groupCounts
	transfers
	copies copies  // for a split
	images limiter // of those that this node sends

	apiAddress string
	served     sync.WaitGroup
	known      chan struct{} // closed when the node may serve clients

	time        *clusterclock.Clock
	supported   versionReports
	inferred    legacykinds.Versions
	started     time.Time   // for monotonic intervals only
	soleMember  atomic.Bool // the cluster has no other member and expects none
	foreignLink atomic.Bool // a member of another cluster has tried to link
	formedAlone time.Time   // when this process bootstrapped a single-node cluster
}

// joinRetry is the pause between two tries to join, or to register a start.
const joinRetry = 250 * time.Millisecond

// newCluster opens the ports of gossip and of the other nodes, forms or joins a cluster if the store belongs to none, and
// returns when the node has its id.
func newCluster(ctx context.Context, n *Node, o ClusterOptions) (_ *cluster, err error) {
	c := &cluster{node: n, o: o, version: n.opts.Version, apiAddress: n.opts.APIAddress, changed: make(chan struct{}, 1), known: make(chan struct{}), emptied: make(chan struct{}), images: limiter{rate: imageRate, nap: n.opts.nap}}
	c.groups.Store(&groups{})
	c.started = time.Now()
	localTime := n.opts.Now
	c.time = clusterclock.New(localTime)
	n.opts.Now, n.opts.Catalog = c.time.Now, n.opts.Catalog.WithActive(c.activeVersion)
	var nonce [8]byte
	_, _ = rand.Read(nonce[:]) // never fails
	c.nonce = binary.LittleEndian.Uint64(nonce[:])
	id := n.store.Identity()
	raw, err := hex.DecodeString(id.StoreID)
	if err != nil || len(raw) != len(c.store) {
		return nil, fmt.Errorf("data directory %s: store id %q is corrupt", n.opts.DataDir, id.StoreID)
	}
	copy(c.store[:], raw)
	if id.ClusterID != 0 && id.ClusterName != o.Name {
		return nil, fmt.Errorf("data directory %s belongs to cluster %q, but the configuration specifies %q: "+
			"correct cluster.name or use another directory", n.opts.DataDir, id.ClusterName, o.Name)
	}
	c.birth, c.meta = newBirth(c), newMetaRunner(c)
	defer func() {
		if err != nil {
			c.close(true) // the others need not find out
		}
	}()
	var lc net.ListenConfig
	listener, err := lc.Listen(ctx, "tcp", o.ListenPeer)
	if err != nil {
		return nil, fmt.Errorf("cannot listen for other nodes: %w", err)
	}
	c.o.AdvertisePeer = o.advertised(o.AdvertisePeer, listener.Addr().String())
	listener = netutil.LimitListener(listener, fdlimit.Current().Peer)
	if c.links, err = transport.New(transport.Options{Self: c.hello(), Listener: listener, Resolve: c.peerAddress, Check: c.check,
		ClientCredentials: o.TLS.PeerCredentials(), ServerCredentials: o.TLS.PeerCredentials(),
		Linked: c.compareClocks, Outvoted: c.time.Outvoted, Foreign: func() { c.foreignLink.Store(true) },
		Receiver: c, Control: control{c}, Logger: n.opts.Logger, Now: localTime}); err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	c.served.Add(1)
	go func() {
		defer c.served.Done()
		if err := c.links.Serve(); err != nil {
			n.fail(fmt.Errorf("peer listener: %w", err))
		}
	}()
	var keys [][]byte
	if o.GossipKey != nil {
		keys = [][]byte{o.GossipKey}
	}
	advertise := o.advertisedGossip()
	if c.members, err = membership.Start(membership.Options{Cluster: o.Name, Keys: keys, Insecure: o.Insecure, Bind: o.ListenGossip, Advertise: advertise,
		Encryption: o.Gossip,
		Seeds:      o.Seeds, Known: id.Peers, Remember: c.remember, Store: id.StoreID, Epoch: id.BootEpoch, Node: id.NodeID, ClusterID: id.ClusterID, Joins: c.o.founders() == 0,
		PeerAddress: c.o.AdvertisePeer, APIAddress: c.apiAddress, Zone: o.Zone, Version: c.version, Logger: n.opts.Logger}); err != nil {
		return nil, err
	}
	if id.ClusterID == 0 {
		if err := c.enter(ctx); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// remember keeps the addresses of the others for the next start.
func (c *cluster) remember(addresses []string) {
	if err := c.node.store.SetPeers(addresses); err != nil {
		c.node.opts.Logger.Warn("cannot save peer addresses", "error", err)
	}
}

// hello is who this node says it is.
func (c *cluster) hello() transport.Hello {
	id := c.node.store.Identity()
	h := transport.Hello{ClusterID: id.ClusterID, ClusterName: c.o.Name, Epoch: id.BootEpoch, Nonce: c.nonce, GOARCH: c.o.processor(), Version: c.version}
	if id.ClusterID != 0 {
		h.Node = id.NodeID
	}
	return h
}

// info is what this node says of itself to the meta group.
func (c *cluster) info() *metav1.NodeInfo {
	return &metav1.NodeInfo{StoreId: c.store[:], Name: c.name(), PeerAddress: c.o.AdvertisePeer, ClientAddress: c.apiAddress,
		GossipAddress: c.members.Address(), Zone: c.o.Zone, Version: c.version, Goarch: c.o.processor()}
}

// name is what people call this node: that of the configuration, or the start of its data folder's id.
func (c *cluster) name() string {
	if c.o.NodeName != "" {
		return c.o.NodeName
	}
	return "node-" + c.store.String()[:8]
}

// identify tells gossip and links that this node has its id.
func (c *cluster) identify() {
	id := c.node.store.Identity()
	c.links.Identify(c.hello())
	c.members.SetNode(id.NodeID, id.ClusterID)
}

// setTable lets the node see a newer table.
func (c *cluster) setTable(t *placement.Table) {
	for s := range t.Shards() { // first, as whoever has the table asks for its shards
		if s.Parent != 0 {
			c.node.route(s.Parent, routing.Half{Shard: s.ID, Middle: s.FirstHash, Index: s.SplitIndex})
		}
	}
	c.table.Store(t)
	c.soleMember.Store(t.BootstrapVoters == 0 && t.Member(c.node.id) != nil && !c.company())
	if err := checkClusterVersion(t, clusterversion.Latest); err != nil {
		c.node.fail(err)
	}
	for n := range t.Nodes() {
		if n.ID != c.node.id && !n.Member() {
			go c.links.Forget(n.ID) // it waits for the link's goroutine
		}
	}
	c.poke()
}

// poke lets the steward look again.
func (c *cluster) poke() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// fellows are the nodes of this cluster that gossip knows, this one included. Nodes of another cluster of the same name may take part
// in it, and have the same numbers.
func (c *cluster) fellows() []membership.Member {
	own := c.node.store.Identity().ClusterID
	return slices.DeleteFunc(c.members.Members(), func(m membership.Member) bool { return m.Node == 0 || m.Cluster != own })
}

// peerAddress is where a node is reached: what it says of itself in gossip, or what it said when it last registered.
func (c *cluster) peerAddress(node uint64) (string, bool) {
	if c.left.Load() {
		return "", false // the others would refuse the link, and say so as an error
	}
	t := c.table.Load()
	if t != nil && t.Node(node) != nil && !t.Node(node).Member() {
		return "", false // another node may answer there
	}
	if c.members != nil {
		for _, m := range c.fellows() {
			if m.Node == node && m.PeerAddress != "" && m.Status.Up() {
				return m.PeerAddress, true
			}
		}
	}
	if t != nil {
		if n := t.Node(node); n != nil && n.Peer != "" {
			return n.Peer, true
		}
	}
	return "", false
}

// check tells why a node may not link. What this node does not know yet, it does not hold against another: the table of a
// node that has just joined is on its way.
func (c *cluster) check(h transport.Hello) error {
	if h.ClusterID == 0 || h.Node == 0 {
		return fmt.Errorf("%v is not a member yet", h)
	}
	if id := c.node.store.Identity(); id.ClusterID != h.ClusterID {
		return fmt.Errorf("%v belongs to another cluster", h)
	}
	t := c.table.Load()
	if t == nil {
		return nil
	}
	n := t.Node(h.Node)
	switch {
	case n == nil:
		return nil
	case !n.Member():
		return fmt.Errorf("%v left the cluster (drained, removed or replaced): "+
			"start with an empty data directory to join as a new node", h)
	case h.Epoch < n.Epoch:
		return fmt.Errorf("%v previously started with epoch %d but now reports %d: "+
			"its data directory is a copy or was rolled back", h, n.Epoch, h.Epoch)
	case h.Epoch == n.Epoch && n.Nonce != h.Nonce:
		return fmt.Errorf("%v is running twice, on copies of the same data directory", h)
	}
	return nil
}

// propose hands a command to the meta group, wherever it is led, until it is applied. The result may be a refusal.
func (c *cluster) propose(ctx context.Context, cmd *metav1.Command) (*metav1.Result, error) {
	for {
		r, err := c.proposeOnce(ctx, cmd)
		if err == nil || errors.Is(err, placement.ErrInvalid) {
			return r, err
		}
		select {
		case <-time.After(joinRetry):
		case <-ctx.Done():
			return nil, fmt.Errorf("the meta group did not accept the command: %w (last error: %w)", ctx.Err(), err)
		case <-c.node.stop:
			return nil, fmt.Errorf("the node is stopping: %w", err)
		}
	}
}

func (c *cluster) proposeOnce(ctx context.Context, cmd *metav1.Command) (*metav1.Result, error) {
	leader, ok := c.leader(persistence.MetaShard)
	if !ok {
		return nil, errNoLeader
	}
	if leader == c.node.id {
		p := &placement.Command{Request: cmd}
		if err := c.meta.ask(ctx, p); err != nil {
			return nil, err
		}
		return p.Result, nil
	}
	addr, ok := c.peerAddress(leader)
	if !ok {
		return nil, fmt.Errorf("the address of the meta group leader, node %d, is unknown", leader)
	}
	return c.proposeAt(ctx, addr, cmd)
}

// decide proposes a decision of the meta leader once and reports whether it took effect. A failed one is made again
// from newer reports.
func (c *cluster) decide(ctx context.Context, cmd *metav1.Command) bool {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	cmd.Id = commandID()
	c.node.opts.Logger.Info("desired placement changed", "why", cmd.Why)
	r, err := c.proposeOnce(ctx, cmd)
	if err == nil {
		err = placement.Refusal(cmd, r)
	}
	if err != nil {
		c.node.opts.Logger.Debug("placement decision was not applied", "why", cmd.Why, "error", err)
	}
	return err == nil
}

// commandID is 16 random bytes.
func commandID() []byte {
	id := make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	return id
}

// close ends gossip and links. With leave the others hear that this node goes.
func (c *cluster) close(leave bool) {
	if c.members != nil {
		end := c.members.Kill
		if leave {
			end = c.members.Close
		}
		_ = end()
	}
	if c.links != nil {
		_ = c.links.Close()
	}
	c.served.Wait()
}

// seedsText is for people.
func (c *cluster) seedsText() string { return strings.Join(c.o.Seeds, ", ") }
