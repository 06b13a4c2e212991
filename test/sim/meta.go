package sim

import (
	"errors"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

const (
	joinRetry       = 500 * time.Millisecond
	proposePatience = 5 * time.Second
	// suspectAfter is how long a node must be unreachable until another one takes it for dead.
	suspectAfter = 2 * time.Second
)

var errNoAnswer = errors.New("the meta group did not answer")

// propose takes a command to the node that leads the meta group, as far as this one knows.
func (n *node) propose(cmd *metav1.Command, done func(*metav1.Result, error)) {
	over := false
	end := func(r *metav1.Result, err error) {
		if !over {
			over = true
			done(r, err)
		}
	}
	n.after(proposePatience, func() { end(nil, errNoAnswer) })
	ask := func(o *node, answer func(*metav1.Result, error)) {
		o.meta.Post(&placement.Command{Request: cmd, Done: func(c *placement.Command) { answer(c.Result, c.Err) }})
	}
	leader, ok := n.dir.Leader(persistence.MetaShard)
	switch {
	case !ok:
		n.after(joinRetry, func() { end(nil, errNoAnswer) })
	case leader == n.self:
		ask(n, end)
	default:
		n.datagram(leader, func(o *node) {
			ask(o, func(r *metav1.Result, err error) {
				o.datagram(n.self, func(back *node) {
					if back == n {
						end(r, err)
					}
				})
			})
		})
	}
}

// birth journals the cluster that this node has formed, when it leads the meta group.
func (n *node) birth() {
	if c := n.world.cluster; n.meta.Leading() {
		n.propose(c.command(&metav1.Command{What: &metav1.Command_Birth{Birth: &metav1.Birth{ClusterId: clusterID, ClusterName: clusterName,
			Shards: uint32(c.o.Shards), ReplicationFactor: replicas, First: c.info(n.id)}}}), func(*metav1.Result, error) {}) //nolint:gosec // some shards
	}
}

// boot registers a start of the node until it is. That it is refused can only be wrong.
func (n *node) boot() {
	id := n.store.Identity()
	cmd := n.world.cluster.command(&metav1.Command{What: &metav1.Command_Boot{Boot: &metav1.Boot{Node: id.NodeID, Epoch: id.BootEpoch, Nonce: n.world.rnd.Uint64(),
		Info: n.world.cluster.info(n.id)}}})
	var try func()
	try = func() {
		n.propose(cmd, func(r *metav1.Result, err error) {
			switch {
			case err != nil || r.GetOutcome() == metav1.Outcome_OUTCOME_NOT_BORN:
				n.after(joinRetry, try)
			case r.GetOutcome() == metav1.Outcome_OUTCOME_NODE_REMOVED:
				n.left() // it was drained, and died before it could leave by itself
			case r.GetOutcome() != metav1.Outcome_OUTCOME_DONE:
				n.world.fail("n%d may not start: %v", n.self, placement.Refusal(cmd, r))
			}
		})
	}
	try()
}

// enter makes a machine with an empty disk a node of the cluster: some node takes it to the meta group, which gives it its id.
func (c *cluster) enter(machine int) {
	store := c.stores[machine]
	var try func()
	try = func() {
		if c.ids[machine] != 0 || c.stores[machine] != store {
			return
		}
		c.after(c.between(joinRetry, 3*joinRetry), try)
		o := c.nodes[c.machine()]
		if o == nil || !o.alive || o.dir.Placement() == nil {
			return
		}
		v := o.view()
		r := &metav1.RegisterNode{Node: c.info(machine), Replaces: v.Replaces(c.info(machine).GetName())}
		cmd := c.command(&metav1.Command{What: &metav1.Command_RegisterNode{RegisterNode: r}})
		o.propose(cmd, func(r *metav1.Result, err error) {
			if err != nil || r.GetOutcome() != metav1.Outcome_OUTCOME_DONE || c.ids[machine] != 0 || c.stores[machine] != store {
				return
			}
			if c.used[r.GetNode()] {
				c.fail("the node of machine %d gets the id %d, which there was before", machine, r.GetNode())
			}
			c.ids[machine], c.used[r.GetNode()] = r.GetNode(), true
			c.trace("the machine %d joins as n%d", machine, r.GetNode())
			c.start(machine)
		})
	}
	try()
}

// command gives a command an id.
func (c *cluster) command(cmd *metav1.Command) *metav1.Command {
	for range 16 {
		cmd.Id = append(cmd.Id, byte(c.rnd.IntN(256)))
	}
	return cmd
}

// info is what a machine's node tells of itself.
func (c *cluster) info(machine int) *metav1.NodeInfo {
	name := string(rune('a' + machine))
	return &metav1.NodeInfo{StoreId: c.stores[machine][:], Name: name, PeerAddress: name + ":1", ClientAddress: name + ":2", GossipAddress: name + ":3", Version: "sim", Goarch: "sim"}
}
