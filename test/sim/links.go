package sim

import (
	"context"
	"errors"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/placement/reconciler"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/messaging/subscription"
)

// routerEvery is the beat of the router.
const routerEvery = 20 * time.Millisecond

// links are what a life of a node has to others. For one node alone there is nothing of it.
type links struct {
	router   *remote.Router
	requests routing.Router
	wires    map[uint64]*wire // by node; looked up only, as the order of a map is not the seed's
	ctx      context.Context  //nolint:containedctx // ends with the life
	cancel   context.CancelFunc
}

// wire carries requests and answers from one life of a node to one of another: in order, and whole until it breaks. While the
// network is cut, what was handed in waits, as in the buffers of a connection.
type wire struct {
	from, to *node
	at       time.Duration // when the last of it arrives
	held     []func()
	down     bool
	told     bool // from has heard that it is down
}

var errNoLink = errors.New("there is no link to the node")

// join sets up the routing of requests and, in a cluster, the reconciler.
func (n *node) join() {
	n.requests = n.replicas
	c := n.world.cluster
	if c == nil {
		return
	}
	n.wires, n.liveness = map[uint64]*wire{}, map[uint64]placement.NodeView{}
	n.ctx, n.cancel = context.WithCancel(context.Background())
	n.router = remote.New(remote.Options{Self: n.self, Boot: n.store.Identity().BootEpoch, Catalog: c.catalog,
		Local: n.replicas, Link: link{n}, Leader: n.replicas.Destination,
		Now: func() time.Duration { return c.now }, Go: func(f func()) bool { f(); return true }})
	n.requests, n.health.Recovery = n.router, time.Second
	n.reconciler = reconciler.New(n.self, n.dir, &n.replicas.Splits, c.between(200*time.Millisecond, 2*time.Second))
}

// greet links a node that has started with the others.
func (n *node) greet() {
	if n.world.cluster == nil {
		return
	}
	n.after(0, n.dial)
	n.after(0, n.boot)
	n.after(n.world.between(0, reconciler.Interval), n.reconcile)
	n.after(routerEvery, n.turn)
}

// turn is the beat of the router.
func (n *node) turn() {
	n.router.Tick()
	n.after(routerEvery, n.turn)
}

// leave stops the coroutines and breaks all links of a life that ends.
func (n *node) leave() {
	for _, stop := range n.coroutines {
		stop()
	}
	if n.world.cluster == nil {
		return
	}
	for _, o := range n.world.nodes {
		if o == nil || o == n {
			continue
		}
		if x := n.wires[o.self]; x != nil {
			x.lose()
		}
		if x := o.wires[n.self]; x != nil {
			x.lose()
		}
	}
	n.cancel()
}

// dial makes the links that are missing and can be.
func (n *node) dial() {
	c := n.world.cluster
	for _, o := range c.nodes {
		if o == nil || o == n || !o.alive || c.cut[n.id][o.id] || c.cut[o.id][n.id] {
			continue
		}
		if x := n.wires[o.self]; x != nil && (!x.down || !x.told) {
			continue
		}
		c.trace("n%d links with n%d", n.self, o.self)
		n.wires[o.self] = &wire{from: n, to: o}
		o.router.Lost(n.self)
	}
	n.after(c.between(50*time.Millisecond, 300*time.Millisecond), n.dial)
}

// lose breaks a wire. What is under way is lost.
func (x *wire) lose() {
	if x.down {
		return
	}
	x.down, x.held = true, nil
	w := x.from.world
	w.trace("n%d has no link to n%d any more", x.from.self, x.to.self)
	if x.to.alive {
		x.to.router.Lost(x.from.self)
	}
	x.from.after(w.between(time.Millisecond, 50*time.Millisecond), func() {
		x.told = true
		x.from.router.Lost(x.to.self)
		x.from.toRaft(multiraft.Unreachable{Node: x.to.self})
		x.from.replicas.LinkLost()
		// A dead host refuses nothing, and a firewall may refuse for a live process.
		if w.chance(0.2) == x.to.alive {
			x.from.toRaft(multiraft.Refused{Node: x.to.self})
		}
	})
}

// changed looks at all wires when the network was cut or mended. One that is cut for long enough is lost.
func (c *cluster) changed() {
	for a, n := range c.nodes {
		for b, o := range c.nodes {
			if n == nil || o == nil || a == b {
				continue
			}
			x := n.wires[o.self]
			switch {
			case x == nil || x.down:
			case !c.cut[a][b] && !c.cut[b][a]:
				held := x.held
				x.held = nil
				for _, fn := range held {
					x.pass(fn)
				}
			default:
				stir := c.stir
				c.after(c.between(300*time.Millisecond, 2*time.Second), func() {
					if c.stir == stir && (c.cut[a][b] || c.cut[b][a]) {
						x.lose()
					}
				})
			}
		}
	}
}

// pass carries something to the other end, behind all that was passed before.
func (x *wire) pass(fn func()) {
	w := x.from.world
	x.at = max(x.at, w.now+w.between(50*time.Microsecond, w.slowest()))
	w.at(x.at, func() {
		switch {
		case x.down || !x.to.alive:
		case len(x.held) > 0 || w.cluster.cut[x.from.id][x.to.id]:
			x.held = append(x.held, fn)
		default:
			fn()
		}
	})
}

// link is what the router of a node reaches others by.
type link struct{ *node }

// Request implements [remote.Link].
func (l link) Request(node, id uint64, data []byte) error {
	x := l.wires[node]
	if x == nil || x.down {
		return errNoLink
	}
	x.pass(func() { x.to.router.Serve(l.self, id, data) })
	return nil
}

// Answer implements [remote.Link].
func (l link) Answer(node, id uint64, data []byte) error {
	x := l.wires[node]
	if x == nil || x.down {
		return errNoLink
	}
	x.pass(func() { x.to.router.Answered(l.self, id, data) })
	return nil
}

// datagram carries something to a node that may be lost on the way, doubled and overtaken.
func (n *node) datagram(to uint64, fn func(o *node)) {
	w, c := n.world, n.world.cluster
	once := func() {
		w.after(w.between(50*time.Microsecond, w.slowest()), func() {
			machine, ok := c.on(to)
			if !ok || c.cut[n.id][machine] {
				return
			}
			if o := w.nodes[machine]; o != nil && o.alive {
				fn(o)
			}
		})
	}
	if machine, ok := c.on(to); !ok || c.cut[n.id][machine] {
		return
	}
	once()
}

// send lets messages of the groups leave.
func (n *node) send(messages []replication.Message) {
	w := n.world
	if p := w.planned; p != nil && p.of == n.disk && p.disk != nil && !p.after {
		return // the power failed in the sync before it
	}
	w.hears(messages)
	for _, m := range messages {
		again := false
		if !w.healed {
			if w.chance(w.o.Faults.Drop) {
				w.report.Faults["raft message dropped"]++
				continue
			}
			again = w.chance(w.o.Faults.Duplicate)
		}
		carry := func() {
			n.datagram(m.To, func(o *node) {
				o.toRaft(multiraft.Message{Shard: m.Shard, M: proto.CloneOf(m.M)})
			})
		}
		carry()
		if again {
			w.report.Faults["raft message twice"]++
			carry()
		}
	}
}

// sendInput carries a message between replicas.
func (n *node) sendInput(to, shard uint64, kind uint32, data []byte) error {
	if x := n.wires[to]; x == nil || x.told {
		return errNoLink
	}
	n.datagram(to, func(o *node) {
		if err := o.replicas.Receive(n.self, shard, kind, data); err != nil {
			n.world.fail("n%d s%d: message of kind %d from n%d: %v", o.self, shard, kind, n.self, err)
		}
	})
	return nil
}

// leader is the shard where it is led; nil if nobody does.
func (n *node) leader(shard uint64) *shard {
	if n.world.cluster == nil {
		return n.shards[shard-1]
	}
	return n.world.holder(shard)
}

// publish hands a client's batch to its shard, wherever that is led.
func (n *node) publish(shard uint64, b *actors.Batch) error {
	return n.requests.Publish(n.ctx, shard, b, false)
}

// read hands a read to its shard. One that is refused is answered at once.
func (n *node) read(shard uint64, r *actors.Read) {
	if err := n.requests.Read(shard, r); err != nil {
		r.Failed, r.Why = actors.Overloaded, err.Error()
		r.Done(r)
	}
}

// fetch reads committed entries where their shard is led. The router's call waits for them on a goroutine of its own, which
// runs only while the world does not.
func (c *subscribeCall) fetch(shard uint64, after routing.Place, upto uint64) {
	type page struct {
		entries []*entry.Reader
		behind  routing.Place
		err     error
	}
	c.busy = true
	n, w := c.node, c.node.world
	pages := make(chan page, 1)
	go func() {
		var p page
		ctx := routing.WithFilter(n.ctx, c.machine.Filter())
		p.entries, p.behind, p.err = n.router.Entries(ctx, shard, after, upto, subscription.PageBytes)
		pages <- p
	}()
	synctest.Wait()
	var look func()
	look = func() {
		n.after(w.between(200*time.Microsecond, 2*time.Millisecond), func() {
			select {
			case p := <-pages:
				if !c.open {
					return
				}
				c.busy = false
				c.took(shard, p.entries, p.behind, p.err)
				c.pump()
			default:
				look()
			}
		})
	}
	look()
}
