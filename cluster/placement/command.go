package placement

import (
	"errors"
	"fmt"

	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Why a command has no result. With all but ErrUnknown nothing was journaled.
var (
	// ErrNotLeading: this replica of the meta group does not lead it; ask the one that does.
	ErrNotLeading = errors.New("this node does not lead the meta group")
	// ErrUnknown: leadership was lost while the command was under way. It may or may not take effect: ask again with the same
	// id.
	ErrUnknown = errors.New("the meta group lost its leader before the command was committed: retry with the same id")
	// ErrOverloaded: too many commands wait.
	ErrOverloaded = errors.New("too many commands are queued for the meta group")
	// ErrInvalid: the command cannot be journaled.
	ErrInvalid = errors.New("invalid command")
)

// Command is a command on its way through the meta group.
type Command struct {
	// Request to be journaled. It must not be changed any more.
	Request *metav1.Command
	// Result when it was applied, a refusal too. It must not be changed. Nil with Err.
	Result *metav1.Result
	// Err tells why there is no result: one of ErrNotLeading, ErrUnknown, ErrOverloaded and ErrInvalid is at its root.
	Err error
	// Done is called once by whoever drives the machine, when the command comes out of it. It must not block.
	Done func(*Command)
}

// Refused is a command that was applied and refused.
type Refused struct {
	Outcome metav1.Outcome
	// Why in words.
	Why string
}

func (r *Refused) Error() string { return r.Why }

// Refusal is what a result means for who wanted the command: nil where it was done, otherwise a *[Refused].
func Refusal(c *metav1.Command, r *metav1.Result) error {
	if r.Outcome == metav1.Outcome_OUTCOME_DONE {
		return nil
	}
	return &Refused{Outcome: r.Outcome, Why: why(c, r)}
}

func why(c *metav1.Command, r *metav1.Result) string {
	info := c.GetRegisterNode().GetNode()
	if info == nil {
		info = c.GetBoot().GetInfo()
	}
	shard := shardName(subject(c))
	switch r.Outcome {
	case metav1.Outcome_OUTCOME_NOT_BORN:
		return "the cluster is not bootstrapped yet"
	case metav1.Outcome_OUTCOME_BORN:
		return "the meta group already belongs to another cluster"
	case metav1.Outcome_OUTCOME_INVALID:
		return "the command has a missing or out-of-range value"
	case metav1.Outcome_OUTCOME_UNKNOWN_NODE:
		if c.GetDrainNode() != nil {
			return fmt.Sprintf("the cluster has no node %d", r.Node)
		}
		return fmt.Sprintf("node %d is unknown to this cluster: "+
			"its data directory belongs to another cluster or is newer than this one", r.Node)
	case metav1.Outcome_OUTCOME_NODE_REMOVED:
		if c.GetBoot() != nil && r.Value != 0 {
			return fmt.Sprintf("node %d was replaced by node %d of the same name: "+
				"start with an empty data directory and another name to join as a new node", r.Node, r.Value)
		}
		if c.GetDrainNode() != nil {
			return fmt.Sprintf("node %d is no longer a member", r.Node)
		}
		return fmt.Sprintf("node %d left the cluster (drained or removed): "+
			"start with an empty data directory to join as a new node", r.Node)
	case metav1.Outcome_OUTCOME_NAME_TAKEN:
		return fmt.Sprintf("the name %q belongs to node %d, a current member: choose another name, "+
			"or stop that node to replace it", info.GetName(), r.Node)
	case metav1.Outcome_OUTCOME_OTHER_GOARCH:
		return fmt.Sprintf("this binary is built for %s, but the cluster runs on another architecture: "+
			"all nodes must use the same one", info.GetGoarch())
	case metav1.Outcome_OUTCOME_OTHER_STORE:
		return fmt.Sprintf("the data directory is not the one that node %d registered with", r.Node)
	case metav1.Outcome_OUTCOME_OLD_EPOCH:
		return fmt.Sprintf("node %d previously started with epoch %d, but this data directory is at epoch %d: "+
			"it is a copy or was rolled back", r.Node, r.Value, c.GetBoot().GetEpoch())
	case metav1.Outcome_OUTCOME_UNKNOWN_SHARD:
		return shard + " does not exist"
	case metav1.Outcome_OUTCOME_OLD_VERSION:
		if c.GetSetVersions() != nil {
			return "the table changed after the members reported their versions"
		}
		return fmt.Sprintf("the replicas of %s were changed concurrently: the current version is %d", shard, r.Value)
	case metav1.Outcome_OUTCOME_BAD_REPLICAS:
		return fmt.Sprintf("invalid desired placement for %s (see node %d): it needs distinct nodes, "+
			"new serials for new replicas, 1 to %d voters, and a voter as preferred leader", shard, r.Node, maxVoters)
	case metav1.Outcome_OUTCOME_LAST_NODE:
		if c.GetDrainNode() != nil {
			return fmt.Sprintf("cannot drain node %d: it is the last node that can hold the data; add a node first",
				r.Node)
		}
		return fmt.Sprintf("node %d is the last member of the cluster", r.Node)
	case metav1.Outcome_OUTCOME_NEEDED:
		return fmt.Sprintf("cannot drain node %d: %d non-draining nodes would remain, fewer than the replication "+
			"factor; add a node first, or force the drain and accept lower fault tolerance", r.Node, r.Value)
	case metav1.Outcome_OUTCOME_NOT_DRAINING:
		return fmt.Sprintf("node %d is not draining or still holds replicas", r.Node)
	case metav1.Outcome_OUTCOME_DRAINED:
		return fmt.Sprintf("node %d is fully drained and about to leave: it is too late to cancel", r.Node)
	case metav1.Outcome_OUTCOME_DRAINING:
		return fmt.Sprintf("node %d is draining and cannot receive replicas", r.Node)
	case metav1.Outcome_OUTCOME_SPLITTING:
		return fmt.Sprintf("%s is being split and only one split runs at a time: wait for it to finish",
			shardName(r.Value))
	case metav1.Outcome_OUTCOME_OTHER_COMMAND:
		return "the id was already used for a different command"
	}
	return r.Outcome.String()
}
