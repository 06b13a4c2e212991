package node

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/gateway/overview"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// A drain goes so: an operator asks any node; the meta group notes it; the planner moves leaders and replicas away; when nothing
// is left, it notes that the drain is over, which nobody takes back; the node sees that in its table, closes the door to its
// clients, who go on with other nodes, and takes itself out of the members. It runs on without holding anything, until it is
// stopped.

const (
	// drainPatience is how long the meta group may take to note a drain.
	drainPatience = 5 * time.Second
	// drainLook is the time between two looks whether this node knows of it.
	drainLook = 5 * time.Millisecond
	// doorPatience is how long clients of a node that leaves may take to get their answers.
	doorPatience = 10 * time.Second
)

// Drain implements [gateway.Cluster].
func (v *clusterView) Drain(ctx context.Context, node string, force, cancel bool) (overview.Drain, error) {
	c := v.node.cluster
	if c == nil {
		if cancel {
			return overview.Drain{}, notDraining(node)
		}
		return overview.Drain{}, &answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.LastNode,
			Message: "cannot drain a standalone node: no other node can take its data"}
	}
	t := c.table.Load()
	n := named(t, node)
	switch {
	case n == nil:
		return overview.Drain{}, (&answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownNode, Message: fmt.Sprintf("the cluster has no node %q", answer.Text(node, 64))}).With("node", answer.Text(node, 64))
	case n.Status == metav1.Status_STATUS_REPLACED:
		return overview.Drain{}, (&answer.Refusal{Code: codes.NotFound, Reason: answer.UnknownNode, Message: fmt.Sprintf("node %d was replaced by node %d", n.ID, n.ReplacedBy)}).With("node", answer.Text(node, 64))
	case !n.Member() && !cancel:
		return overview.Drain{Node: n.ID, Name: n.Name, State: overview.Left}, nil
	case !n.Member():
		return overview.Drain{}, (&answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NodeDrained,
			Message: fmt.Sprintf("node %d has left the cluster: to add it again, "+
				"start it with an empty data directory", n.ID)}).With("node", strconv.FormatUint(n.ID, 10))
	case !cancel && !force && !n.Draining():
		if err := c.needed(t, n); err != nil {
			return overview.Drain{}, err
		}
	}
	to := metav1.Drain_DRAIN_UNDER_WAY
	if cancel {
		to = metav1.Drain_DRAIN_UNSPECIFIED
	}
	cmd := &metav1.Command{Id: commandID(), Why: drainWhy(n, force, cancel), What: &metav1.Command_DrainNode{DrainNode: &metav1.DrainNode{Node: n.ID, To: to, Force: force}}}
	ctx, end := context.WithTimeout(ctx, drainPatience)
	defer end()
	r, err := c.propose(ctx, cmd)
	if err != nil {
		return overview.Drain{}, &answer.Refusal{Code: codes.Unavailable, Reason: answer.MetaNoAnswer,
			Message: "cannot record the drain: " + err.Error(), RetryAfter: time.Second}
	}
	if err := drainRefusal(n, cmd, r); err != nil {
		return overview.Drain{}, err
	}
	// This node is to know it too: who asks it next how the drain goes must not hear that there is none.
	for now := n; now.Member() && now.Draining() == cancel && ctx.Err() == nil; now = c.table.Load().Node(n.ID) {
		pause(ctx, drainLook)
	}
	out := overview.Drain{Node: n.ID, Name: n.Name, Changed: r.GetValue() == 1, State: drainState(n.Drain)}
	switch {
	case cancel:
		out.State = overview.Stays
	case !n.Draining():
		out.State = overview.Draining
	}
	out.Replicas, out.Leaders = v.View().Holds(n.ID)
	if out.Changed {
		v.node.opts.Logger.Info("drain requested", "node", n.ID, "force", force, "cancel", cancel)
	}
	return out, nil
}

// drainWhy is what is remembered of a drain that changes something.
func drainWhy(n *placement.Node, force, cancel bool) string {
	switch {
	case cancel && !n.Draining() || !cancel && n.Draining():
		return ""
	case cancel:
		return n.Label() + ": drain canceled on request"
	case force:
		return n.Label() + ": forced drain requested"
	}
	return n.Label() + ": drain requested"
}

// named is a node by its id or its name, a former member if there is no other.
func named(t *placement.Table, node string) *placement.Node {
	if id, err := strconv.ParseUint(node, 10, 64); err == nil {
		if n := t.Node(id); n != nil {
			return n
		}
	}
	if n := t.Named(node); n != nil {
		return n
	}
	var last *placement.Node
	for n := range t.Nodes() {
		if n.Name == node {
			last = n
		}
	}
	return last
}

// needed refuses the drain of a node if too few others would be left that are up. The meta group itself counts all members.
func (c *cluster) needed(t *placement.Table, n *placement.Node) error {
	view := c.view(t)
	left, down := 0, []string(nil)
	for m := range t.Members() {
		switch {
		case m.ID == n.ID || m.Draining():
		case view.Nodes[m.ID].Liveness == placement.Dead:
			down = append(down, m.Label())
		default:
			left++
		}
	}
	if len(down) == 0 || left >= t.Cluster.ReplicationFactor {
		return nil
	}
	return (&answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NodeNeeded, Message: fmt.Sprintf(
		"cannot drain node %d while %s is down: %d nodes would remain for a replication factor of %d; "+
			"recover or add a node first, or force the drain and accept lower fault tolerance",
		n.ID, strings.Join(down, ", "), left, t.Cluster.ReplicationFactor)}).With("node", strconv.FormatUint(n.ID, 10)).With("left", strconv.Itoa(left))
}

func notDraining(node string) *answer.Refusal {
	return (&answer.Refusal{Code: codes.FailedPrecondition, Reason: answer.NotDraining,
		Message: fmt.Sprintf("node %s is not draining, so there is nothing to cancel",
			answer.Text(node, 64))}).With("node", answer.Text(node, 64))
}

// drainRefusal is what the meta group's refusal says to a client.
func drainRefusal(n *placement.Node, cmd *metav1.Command, r *metav1.Result) error {
	err := placement.Refusal(cmd, r)
	if err == nil {
		return nil
	}
	out := &answer.Refusal{Code: codes.FailedPrecondition, Message: err.Error()}
	switch r.GetOutcome() {
	case metav1.Outcome_OUTCOME_LAST_NODE:
		out.Reason = answer.LastNode
	case metav1.Outcome_OUTCOME_NEEDED:
		out.Reason = answer.NodeNeeded
		out = out.With("left", strconv.FormatUint(r.GetValue(), 10))
	case metav1.Outcome_OUTCOME_NOT_DRAINING:
		return notDraining(strconv.FormatUint(n.ID, 10))
	case metav1.Outcome_OUTCOME_DRAINED, metav1.Outcome_OUTCOME_NODE_REMOVED:
		out.Reason = answer.NodeDrained
	case metav1.Outcome_OUTCOME_UNKNOWN_NODE:
		out.Code, out.Reason = codes.NotFound, answer.UnknownNode
	default:
		out.Code, out.Reason = codes.Internal, answer.InternalError
	}
	return out.With("node", strconv.FormatUint(n.ID, 10))
}

func drainState(d metav1.Drain) overview.DrainState {
	switch d {
	case metav1.Drain_DRAIN_UNDER_WAY:
		return overview.Draining
	case metav1.Drain_DRAIN_OVER:
		return overview.Drained
	case metav1.Drain_DRAIN_UNSPECIFIED:
	}
	return overview.Stays
}

// drained closes the node's channel of that name when the table says that its drain is over.
func (s *steward) drained(t *placement.Table) {
	if n := t.Node(s.node.id); n != nil && n.Drain == metav1.Drain_DRAIN_OVER {
		s.drainedOnce.Do(func() { close(s.emptied) })
	}
}

// Drained is closed when the node holds nothing more and is to leave: its owner closes the door to clients and calls Leave.
// A node on its own never is.
func (n *Node) Drained() <-chan struct{} {
	if n.cluster == nil {
		return nil
	}
	return n.cluster.emptied
}

// Leave takes a drained node out of the members of its cluster, and says so.
func (n *Node) Leave(ctx context.Context) error {
	c := n.cluster
	c.members.SetLeaving()
	cmd := &metav1.Command{Id: commandID(), What: &metav1.Command_RemoveNode{RemoveNode: &metav1.RemoveNode{Node: n.id, Drained: true}}}
	for {
		r, err := c.proposeOnce(ctx, cmd)
		if err == nil {
			err = placement.Refusal(cmd, r)
		}
		var refused *transport.Refusal
		var not *placement.Refused
		switch {
		case err == nil, errors.As(err, &refused) && refused.Reason == transport.NotMember: // the others know it before the answer came
			c.left.Store(true)
			n.opts.Logger.Warn("this node is drained and has left the cluster; "+
				"it holds no replicas and can be stopped", "cluster", c.o.Name, "node", n.id)
			return nil
		case errors.As(err, &not):
			return err
		}
		select {
		case <-time.After(joinRetry):
		case <-ctx.Done():
			return fmt.Errorf("the node is drained but could not leave the cluster: %w (last error: %w)", ctx.Err(),
				err)
		case <-n.stop:
			return err
		}
	}
}
