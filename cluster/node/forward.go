package node

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/persistence"
)

// Kinds of inputs that shards have for each other.
const (
	inputSends = 1
	inputAck   = 2
	// about agreement, see there
	inputQuestion = 3
	inputAnswer   = 4
	inputVerdict  = 5
	// how far the sends of the shard were taken in, see actors.TakenIn
	inputTakenIn = 6
	// that a node has its copy of the shard, which is being split
	inputCopied = 7
)

// leads tells whether this node leads a shard, as far as it knows.
func (n *Node) leader(shard uint64) (node uint64, ok bool) {
	if n.cluster == nil {
		return n.id, true
	}
	return n.cluster.leader(shard)
}

// follows is the other node that leads a shard, as this node's replica of it knows; 0: there is no replica, or no such node.
func (n *Node) follows(shard uint64) uint64 {
	if n.cluster == nil {
		return 0
	}
	if leader := placement.NodeOf(n.cluster.groups.Load().leaders[shard].replica); leader != n.id {
		return leader
	}
	return 0
}

// send hands the sends of one shard to another. What is lost on the way is sent again by its outbox, but only after seconds. What cannot
// leave, as nobody leads that shard for a moment or there is no link yet, is refused here: then it is sent again soon.
func (n *Node) send(in *actors.Inbound) {
	leader, ok := n.leader(in.To)
	switch {
	case ok && leader == n.id:
		n.runner(in.To).takeSends(in)
	case !ok || n.cluster.links.Input(leader, in.To, inputSends, remote.EncodeInbound(in)) != nil:
		n.ack(&actors.Ack{From: in.To, To: in.From, Lineage: in.Lineage, Refused: true})
	}
}

// ack hands an answer to a shard that had sent something. One that is lost is asked for again.
func (n *Node) ack(a *actors.Ack) {
	leader, ok := n.leader(a.To)
	switch {
	case !ok:
	case leader == n.id:
		n.runner(a.To).post(a)
	default:
		_ = n.cluster.links.Input(leader, a.To, inputAck, remote.EncodeAck(a))
	}
}

// tellTakenIn tells the replicas of a shard that follow how far its sends were taken in.
func (r *runner) tellTakenIn(index uint64) {
	c := r.node.cluster
	if c == nil || r.derived == nil {
		return
	}
	data := binary.BigEndian.AppendUint64(nil, index)
	conf := r.derived.Conf()
	for _, id := range slices.Concat(conf.GetVoters(), conf.GetLearners()) {
		if node := placement.NodeOf(id); node != r.node.id {
			_ = c.links.Input(node, r.id, inputTakenIn, data) // lost: there is another one soon
		}
	}
}

// Input implements [transport.Receiver].
func (c *cluster) Input(from, shard uint64, kind uint32, data []byte) {
	if !c.open.Load() || shard < 1 || shard > uint64(c.node.Table().Len()) {
		return
	}
	var in any
	var err error
	switch kind {
	case inputSends:
		var sends *actors.Inbound
		if sends, err = remote.DecodeInbound(data); err == nil && sends.To == shard {
			c.node.runner(shard).takeSends(sends)
			return
		}
	case inputAck:
		var a *actors.Ack
		if a, err = remote.DecodeAck(data); err == nil && a.To == shard {
			in = a
		}
	case inputCopied:
		if len(data) == 8 {
			c.copies.note(from, binary.BigEndian.Uint64(data), c.node.now())
			return
		}
	case inputTakenIn:
		if len(data) == 8 {
			in = actors.TakenIn{Index: binary.BigEndian.Uint64(data)}
		}
	}
	if in == nil && err == nil {
		in, err = agreementInput(from, kind, data)
	}
	if err != nil || in == nil {
		c.node.opts.Logger.Error("cannot decode a message from a peer", "node", from, "shard", shard, "kind", kind,
			"error", err)
		return
	}
	c.node.runner(shard).post(in)
}

// toGroup hands an input to whoever drives a group.
func (n *Node) toGroup(shard uint64, in any) {
	if shard == persistence.MetaShard {
		n.cluster.meta.post(in)
		return
	}
	n.runner(shard).post(in)
}

// Raft implements [transport.Receiver].
func (c *cluster) Raft(from uint64, messages []transport.RaftMessage) {
	if c.open.Load() {
		c.node.commit.take(from, messages)
	}
}

// Request implements [transport.Receiver].
func (c *cluster) Request(from, id uint64, data []byte) {
	if c.open.Load() {
		c.router.Serve(from, id, data)
	}
}

// Answer implements [transport.Receiver].
func (c *cluster) Answer(from, id uint64, data []byte) {
	if c.open.Load() {
		c.router.Answered(from, id, data)
	}
}

// Up implements [transport.Receiver].
func (c *cluster) Up(peer transport.Hello) {
	c.node.opts.Logger.Info("peer is available", "node", peer.Node, "epoch", peer.Epoch, "version", peer.Version)
}

// Down implements [transport.Receiver].
func (c *cluster) Down(node uint64) {
	c.node.opts.Logger.Info("peer is no longer available", "node", node)
	if c.open.Load() {
		c.router.Lost(node)
		c.Unreachable(node)
	}
}

// Unreachable implements [transport.Receiver].
func (c *cluster) Unreachable(node uint64) {
	if c.open.Load() {
		c.node.commit.post(work{unreachable: node})
	}
}

// link is how the router reaches other nodes.
type link struct{ *cluster }

// Request implements [remote.Link].
func (l link) Request(node, id uint64, data []byte) error {
	err := l.links.Request(node, id, data)
	if errors.Is(err, transport.ErrOverloaded) {
		return routing.ErrOverloaded
	}
	return err
}

// Answer implements [remote.Link].
func (l link) Answer(node, id uint64, data []byte) error { return l.links.Answer(node, id, data) }

// maxBeside is how many requests that may block run at once beside the links.
const maxBeside = 64

// newRouter makes the router of the node.
func (c *cluster) newRouter() *remote.Router {
	n := c.node
	start := time.Now()
	beside := make(chan struct{}, maxBeside)
	return remote.New(remote.Options{Self: n.id, Boot: n.store.Identity().BootEpoch, Catalog: n.opts.Catalog, Local: n, Link: link{c},
		Leader: c.leads, Now: func() time.Duration { return time.Since(start) },
		Go: func(f func()) bool {
			select {
			case beside <- struct{}{}:
			default:
				return false
			}
			n.spawn(func() {
				defer func() { <-beside }()
				f()
			})
			return true
		}})
}

// leads is who leads a shard and in which term; this node only while the shard takes events here.
func (c *cluster) leads(shard uint64) (node, term uint64) {
	node, term, ok := c.leading(shard)
	if !ok || node == c.node.id && (!c.node.runner(shard).takes.Load() || c.node.runner(shard).fleeing.Load()) {
		return 0, 0
	}
	return node, term
}

// Router takes requests for all shards of the cluster.
func (n *Node) Router() routing.Router {
	if n.cluster == nil {
		return n
	}
	return n.cluster.router
}
