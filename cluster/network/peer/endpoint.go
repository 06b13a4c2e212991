package peer

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/remote"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/tasks"
)

const (
	routerInterval = 50 * time.Millisecond
	// maxBlocking is how many forwarded requests that may block run at once.
	maxBlocking = 64
)

// Endpoint implements [engine.Peers] and [transport.Receiver]. It drops what arrives before the engine runs.
type Endpoint struct {
	// Router reaches every shard of the cluster. It is valid after StartRouter.
	Router *remote.Router

	net       *Network
	engine    *engine.Engine
	flow      *flow.Controller // may be nil
	rerouted  tasks.Signal
	outgoing  map[uint64][]transport.RaftMessage // by node; owned by the Raft loop
	snapshots sync.Map                           // snapshotKey to SnapshotProgress
}

var _ transport.RefusalReceiver = (*Endpoint)(nil)

// NewEndpoint joins an engine to a network.
func NewEndpoint(n *Network, e *engine.Engine) *Endpoint {
	return &Endpoint{net: n, engine: e, rerouted: tasks.NewSignal(), outgoing: map[uint64][]transport.RaftMessage{}}
}

// StartRouter must be called after the engine opens and before it starts.
func (p *Endpoint) StartRouter(catalog *grains.Catalog) {
	e, blocking := p.engine, make(chan struct{}, maxBlocking)
	spawn := func(task func()) bool {
		if !e.Tasks.Enter() {
			return false
		}
		defer e.Tasks.Leave()
		select {
		case blocking <- struct{}{}:
			e.Tasks.Go(func(context.Context) { task(); <-blocking })
			return true
		default:
			return false
		}
	}
	p.Router = remote.New(remote.Options{Self: e.Node, Boot: p.net.Self().Epoch, Catalog: catalog, Local: e,
		Link: routerLink{p.net.Links}, Leader: e.Destination, Go: spawn,
		Now: func() time.Duration { return time.Since(p.net.Started) }})
	e.Tasks.Go(p.tickRouter)
}

// tickRouter stops its ticker while the router is idle, which saves a third of an idle node's CPU time.
func (p *Endpoint) tickRouter(ctx context.Context) {
	ticker := time.NewTicker(routerInterval)
	defer ticker.Stop()
	defer p.Router.Stop()
	for {
		if idle := p.Router.Idle(); idle != nil {
			select {
			case <-idle:
				ticker.Reset(routerInterval)
			case <-ctx.Done():
			}
		}
		select {
		case <-ticker.C:
		case <-p.rerouted:
		case <-ctx.Done():
			return
		}
		p.Router.Tick()
	}
}

type routerLink struct{ *transport.Transport }

func (l routerLink) Request(node, id uint64, data []byte) error {
	err := l.Transport.Request(node, id, data)
	if errors.Is(err, transport.ErrOverloaded) {
		return routing.ErrOverloaded
	}
	return err
}

// RoutesChanged implements [engine.Peers].
func (p *Endpoint) RoutesChanged() { p.rerouted.Notify() }

// Disconnect implements [engine.Peers].
func (p *Endpoint) Disconnect(node uint64) { p.net.Links.Disconnect(node) }

// SendRaft implements [engine.Peers].
func (p *Endpoint) SendRaft(messages []replication.Message) {
	for _, m := range messages {
		p.outgoing[m.To] = append(p.outgoing[m.To], transport.RaftMessage{Shard: m.Shard, M: m.M})
	}
	for node, batch := range p.outgoing {
		if len(batch) == 0 {
			continue
		}
		p.net.Links.Raft(node, batch)
		clear(batch)
		p.outgoing[node] = batch[:0]
	}
}

// SendInput implements [engine.Peers].
func (p *Endpoint) SendInput(node, shard uint64, kind uint32, data []byte) error {
	return p.net.Links.Input(node, shard, kind, data)
}

// Raft implements [transport.Receiver].
func (p *Endpoint) Raft(from uint64, messages []transport.RaftMessage) {
	if p.engine.Running() {
		p.engine.ReceiveRaft(from, messages)
	}
}

// Input implements [transport.Receiver].
func (p *Endpoint) Input(from, shard uint64, kind uint32, data []byte) {
	if !p.engine.Running() {
		return
	}
	var err error
	switch {
	case shard == flowShard && kind == flowKind:
		p.observeFlow(from, data)
	case shard == flowShard && kind == probeKind:
		p.net.receiveProbe(from, data)
	default:
		err = p.engine.Receive(from, shard, kind, data)
	}
	if err != nil {
		p.net.log.Error("cannot decode a message from a peer", "node", from, "shard", shard, "kind", kind, "error", err)
	}
}

// Request implements [transport.Receiver].
func (p *Endpoint) Request(from, id uint64, data []byte) {
	if p.engine.Running() {
		p.Router.Serve(from, id, data)
	}
}

// Answer implements [transport.Receiver].
func (p *Endpoint) Answer(from, id uint64, data []byte) {
	if p.engine.Running() {
		p.Router.Answered(from, id, data)
	}
}

// Up implements [transport.Receiver].
func (p *Endpoint) Up(h transport.Hello) {
	p.net.log.Info("peer is available", "node", h.Node, "epoch", h.Epoch, "version", h.Version)
}

// Down implements [transport.Receiver].
func (p *Endpoint) Down(node uint64) {
	p.net.log.Info("peer is no longer available", "node", node)
	if p.engine.Running() {
		p.Router.Lost(node)
		p.Unreachable(node)
		p.engine.LinkLost()
	}
}

// Refused implements [transport.RefusalReceiver].
func (p *Endpoint) Refused(node uint64) {
	if p.engine.Running() {
		p.engine.Submit(multiraft.Refused{Node: node})
	}
}

// Unreachable implements [transport.Receiver].
func (p *Endpoint) Unreachable(node uint64) {
	if p.engine.Running() {
		p.engine.Submit(multiraft.Unreachable{Node: node})
	}
}
