package node

import (
	"errors"
	"fmt"
	"time"

	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/transport"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// namePatience is how long a node waits for its name. Who comes back with an empty folder is the same to the others until
// they hold the node dead that had the name.
const namePatience = time.Minute

// tellAfter is how long a node waits for one thing until it says so.
const tellAfter = 2 * time.Second

// final are the refusals that no waiting helps against.
var final = map[string]bool{transport.OtherProtocol: true, transport.OtherCluster: true, transport.OtherProcessor: true, transport.OtherVersion: true,
	transport.NotMember: true, transport.ClonedFolder: true, transport.OldEpoch: true, reasonRefused: true}

// ends tells whether an error ends the node: what it is or was started as does not go with its cluster, and waiting does not
// help. waited is how long it did.
func (c *cluster) ends(err error, waited time.Duration) bool {
	var command *placement.Refused
	var refused *transport.Refusal
	switch {
	case errors.Is(err, persistence.ErrIdentity):
		return true
	case errors.As(err, &command) && command.Outcome == metav1.Outcome_OUTCOME_NOT_BORN:
		return false // its birth is under way
	case errors.As(err, &command):
		return command.Outcome != metav1.Outcome_OUTCOME_NAME_TAKEN || waited > c.o.waitsForName()
	case errors.As(err, &refused) && refused.Metadata["outcome"] == metav1.Outcome_OUTCOME_NOT_BORN.String():
		return false
	case errors.As(err, &refused):
		return final[refused.Reason] && (refused.Metadata["outcome"] != metav1.Outcome_OUTCOME_NAME_TAKEN.String() || waited > c.o.waitsForName())
	}
	return false
}

// stranger tells that who answered at an address is not whose address it was: that says nothing about this node.
func stranger(err error) bool {
	var refused *transport.Refusal
	return errors.As(err, &refused) && refused.Reason == transport.OtherCluster
}

// refusedHere is the line that a node ends with.
func refusedHere(err error) error { return fmt.Errorf("the cluster rejected this node: %w", err) }

// teller tells a thing once, when it has been so for a while.
type teller struct {
	text  string
	since time.Time
	told  bool
}

// due tells whether what is waited for is to be told now: it is another thing than before, for tellAfter.
func (t *teller) due(text string, err error) bool {
	var refused *transport.Refusal
	if errors.As(err, &refused) {
		text += refused.Reason
	}
	if text != t.text {
		*t = teller{text: text, since: time.Now()}
	}
	if t.told || time.Since(t.since) < tellAfter {
		return false
	}
	t.told = true
	return true
}
