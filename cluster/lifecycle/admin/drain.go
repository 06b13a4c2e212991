package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/network/membership"
	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/tasks"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Drain starts or cancels the drain of a node. The planner then moves its leaders and replicas away.
func (c *Cluster) Drain(ctx context.Context, name string, force, cancel bool) (overview.Drain, error) {
	n, err := findNode(c.dir.Placement(), name)
	switch {
	case err != nil:
	case n.Status == metav1.Status_STATUS_REPLACED:
		err = refuse(codes.NotFound, answer.UnknownNode, "node %d was replaced by node %d", n.ID, n.ReplacedBy).
			With("node", answer.Text(name, 64))
	case !n.Member() && !cancel:
		return overview.Drain{Node: n.ID, Name: n.Name, State: overview.Left}, nil
	case !n.Member():
		err = refuse(codes.FailedPrecondition, answer.NodeDrained,
			"node %d has left the cluster: to add it again, start it with an empty data directory", n.ID).
			With("node", fmt.Sprint(n.ID))
	case !cancel && !force && !n.Draining():
		err = c.checkSpare(n)
	}
	if err != nil {
		return overview.Drain{}, err
	}
	return c.setDrain(ctx, n, force, cancel)
}

func (c *Cluster) setDrain(ctx context.Context, n *placement.Node, force, cancel bool) (overview.Drain, error) {
	ctx, stop := context.WithTimeout(ctx, peer.CallTimeout)
	defer stop()
	drain := &metav1.DrainNode{Node: n.ID, Force: force}
	out := overview.Drain{Node: n.ID, Name: n.Name, State: overview.Stays}
	if !cancel {
		drain.To = metav1.Drain_DRAIN_UNDER_WAY
		out.State = drainState(cmp.Or(n.Drain, drain.To))
	}
	cmd := &metav1.Command{Why: drainReason(n, force, cancel), What: &metav1.Command_DrainNode{DrainNode: drain}}
	result, err := c.record(ctx, "drain", cmd)
	if err == nil {
		err = drainRefusal(cmd, result)
	}
	if err != nil {
		return overview.Drain{}, err
	}
	tasks.Poll(ctx, pollInterval, func() bool { // the caller's next request must see the change
		now := c.dir.Placement().Node(n.ID)
		return !now.Member() || now.Draining() != cancel
	})
	out.Replicas, out.Leaders = c.View().Holds(n.ID)
	if out.Changed = result.GetValue() == 1; out.Changed {
		c.engine.Logger.Info("drain requested", "node", n.ID, "force", force, "cancel", cancel)
	}
	return out, nil
}

func drainReason(n *placement.Node, force, cancel bool) string {
	switch {
	case n.Draining() != cancel:
		return ""
	case cancel:
		return n.Label() + ": drain canceled on request"
	case force:
		return n.Label() + ": forced drain requested"
	}
	return n.Label() + ": drain requested"
}

// checkSpare refuses a drain that leaves too few live nodes. The meta group itself only counts members.
func (c *Cluster) checkSpare(n *placement.Node) error {
	view := c.net.PlannerInput()
	left, down, factor := 0, []string(nil), view.Table.Cluster.ReplicationFactor
	suspect := map[uint64]bool{} // unlike the planner's suspects, without new nodes that gossip has not seen yet
	for _, m := range c.net.Seen() {
		suspect[m.Node] = !m.Self && m.Status == membership.Suspect
	}
	for m := range view.Table.Members() {
		switch {
		case m.ID == n.ID || m.Draining():
		case view.Nodes[m.ID].Liveness == placement.Dead || suspect[m.ID]:
			down = append(down, m.Label())
		default:
			left++
		}
	}
	if len(down) == 0 || left >= factor {
		return nil
	}
	return refuse(codes.FailedPrecondition, answer.NodeNeeded,
		"cannot drain node %d while %s is down or not responding: "+
			"%d nodes would remain for a replication factor of %d; "+
			"recover or add a node first, or force the drain and accept lower fault tolerance",
		n.ID, strings.Join(down, ", "), left, factor).With("node", fmt.Sprint(n.ID)).With("left", fmt.Sprint(left))
}

func notDraining(node string) error {
	node = answer.Text(node, 64)
	return refuse(codes.FailedPrecondition, answer.NotDraining,
		"node %s is not draining, so there is nothing to cancel", node).With("node", node)
}

func drainRefusal(cmd *metav1.Command, r *metav1.Result) error {
	err := placement.Refusal(cmd, r)
	if err == nil {
		return nil
	}
	node := fmt.Sprint(cmd.GetDrainNode().Node)
	out := &answer.Refusal{Code: codes.FailedPrecondition, Message: err.Error()}
	switch r.GetOutcome() {
	case metav1.Outcome_OUTCOME_LAST_NODE:
		out.Reason = answer.LastNode
	case metav1.Outcome_OUTCOME_NEEDED:
		out.Reason = answer.NodeNeeded
		out = out.With("left", fmt.Sprint(r.GetValue()))
	case metav1.Outcome_OUTCOME_NOT_DRAINING:
		return notDraining(node)
	case metav1.Outcome_OUTCOME_DRAINED, metav1.Outcome_OUTCOME_NODE_REMOVED:
		out.Reason = answer.NodeDrained
	case metav1.Outcome_OUTCOME_UNKNOWN_NODE:
		out.Code, out.Reason = codes.NotFound, answer.UnknownNode
	default:
		out.Code, out.Reason = codes.Internal, answer.InternalError
	}
	return out.With("node", node)
}

func drainState(d metav1.Drain) overview.DrainState {
	switch d {
	case metav1.Drain_DRAIN_UNDER_WAY:
		return overview.Draining
	case metav1.Drain_DRAIN_OVER:
		return overview.Drained
	default:
		return overview.Stays
	}
}
