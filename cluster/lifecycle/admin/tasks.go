package admin

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
)

var (
	_ shardcall.Tasks       = (*Cluster)(nil)
	_ transport.TaskControl = (*Cluster)(nil)
)

// HandleTask implements [shardcall.Tasks].
func (c *Cluster) HandleTask(name string, t shardcall.Task) { c.tasks.Store(name, t) }

// OtherLeader implements [shardcall.Tasks].
func (c *Cluster) OtherLeader(shard uint64) uint64 {
	node, known := c.dir.Leader(shard)
	if !known || node == c.engine.Node || !c.net.Linked(node) {
		return 0
	}
	return node
}

// OtherLeaders implements [shardcall.Tasks]. It leaves out a leader that gossip has declared dead.
func (c *Cluster) OtherLeaders() map[uint64]string {
	alive := map[uint64]bool{}
	for _, m := range c.net.Seen() {
		alive[m.Node] = alive[m.Node] || m.Status.Up()
	}
	leaders := map[uint64]string{}
	for _, r := range c.engine.All() {
		node, known := c.dir.Leader(r.Shard)
		if known && node != c.engine.Node && alive[node] {
			leaders[node] = c.net.Label(node)
		}
	}
	return leaders
}

// RunTask implements [shardcall.Tasks].
func (c *Cluster) RunTask(ctx context.Context, node uint64, name string, request []byte, receive func([]byte) error,
) error {
	addr, ok := c.net.Address(node)
	if !ok {
		return transport.ErrUnlinked
	}
	return c.net.Links.RunTask(ctx, addr, name, request, receive)
}

// ServeTask implements [transport.TaskControl].
func (c *Cluster) ServeTask(ctx context.Context, name string, request []byte, send func([]byte) error) error {
	t, ok := c.tasks.Load(name)
	if !ok {
		return fmt.Errorf("this node does not run the task %.64q", name)
	}
	return t.(shardcall.Task)(ctx, request, send)
}
