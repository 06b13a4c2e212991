package bootstrap

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/network/transport"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/persistence"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// reasonRefused marks a relayed refusal of the meta group.
const reasonRefused = "CLUSTER_REFUSES"

var finalReasons = map[string]bool{transport.OtherProtocol: true, transport.OtherCluster: true,
	transport.OtherProcessor: true, transport.OtherVersion: true, transport.NotMember: true,
	transport.ClonedFolder: true, transport.OldEpoch: true, reasonRefused: true}

// relay proposes a command for another node.
func (b *Bootstrapper) relay(ctx context.Context, cmd *metav1.Command) (*metav1.Result, error) {
	result, err := b.net.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	if err := placement.Refusal(cmd, result); err != nil {
		return nil, &transport.Refusal{Code: codes.FailedPrecondition, Reason: reasonRefused, Message: err.Error(),
			Metadata: map[string]string{"outcome": result.GetOutcome().String()}}
	}
	return result, nil
}

// refusalOf returns an empty refusal for other errors.
func refusalOf(err error) *transport.Refusal {
	refusal := &transport.Refusal{}
	errors.As(err, &refusal)
	return refusal
}

// permanent reports whether retrying cannot help.
func permanent(err error, nameTimedOut bool) bool {
	outcome := refusalOf(err).Metadata["outcome"]
	var local *placement.Refused
	if errors.As(err, &local) {
		outcome = local.Outcome.String()
	}
	switch outcome {
	case metav1.Outcome_OUTCOME_NOT_BORN.String():
		return false
	case metav1.Outcome_OUTCOME_NAME_TAKEN.String():
		return nameTimedOut
	}
	return local != nil || finalReasons[refusalOf(err).Reason] || errors.Is(err, persistence.ErrIdentity)
}

// ignoreReusedAddress makes a refusal by another cluster retryable, because it says nothing about this node.
func ignoreReusedAddress(err error) error {
	if r := refusalOf(err); r.Reason == transport.OtherCluster {
		return errors.New("a member's last known address now belongs to another cluster: " + r.Message)
	}
	return err
}

func rejected(err error) error { return fmt.Errorf("the cluster rejected this node: %w", err) }
