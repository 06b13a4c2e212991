package admin

import (
	"context"
	"maps"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/tasks"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// versionsTask returns the versions in a member's binary.
const versionsTask = "versions"

// HoldUpgrade keeps the active versions, and returns those of this binary that stay inactive.
func (s *Standalone) HoldUpgrade(context.Context) (inactive []string, _ error) {
	err := s.versions.Hold()
	return s.versions.Inactive(), err
}

// FinalizeUpgrade ends a hold, and returns the versions that it has activated.
func (s *Standalone) FinalizeUpgrade(context.Context) (activated []string, _ error) {
	activated = s.versions.Inactive()
	return activated, s.versions.Finalize()
}

// HoldUpgrade keeps the active versions, and returns those of this binary that stay inactive.
func (c *Cluster) HoldUpgrade(ctx context.Context) (inactive []string, _ error) {
	err := c.setVersions(ctx, "hold", func(t *placement.Table) (*metav1.Command, error) {
		return c.versions.HoldCommand(t), nil
	})
	return c.versions.Inactive(), err
}

// FinalizeUpgrade ends a hold, and returns the versions that it has activated.
func (c *Cluster) FinalizeUpgrade(ctx context.Context) (activated []string, _ error) {
	err := c.setVersions(ctx, "end of the hold", func(t *placement.Table) (*metav1.Command, error) {
		activated = c.versions.Inactive()
		for m := range t.Members() {
			err := c.checkUpgraded(ctx, m)
			if err != nil {
				return nil, err
			}
		}
		return c.versions.FinalizeCommand(t), nil
	})
	return activated, err
}

// setVersions commits a command that is valid for one version of the table, and waits until this node has applied it.
// It starts again if the table has changed, because a node may have restarted with another binary.
func (c *Cluster) setVersions(ctx context.Context, what string,
	command func(*placement.Table) (*metav1.Command, error),
) error {
	for {
		t := c.dir.Placement()
		cmd, err := command(t)
		if err != nil {
			return err
		}
		result, err := c.record(ctx, what, cmd)
		if err != nil {
			return err
		}
		outdated := result.Outcome == metav1.Outcome_OUTCOME_OLD_VERSION
		err = placement.Refusal(cmd, result)
		if err != nil && !outdated {
			return err
		}
		if !tasks.Poll(ctx, pollInterval, func() bool { return c.dir.Placement().Version > t.Version }) {
			return ctx.Err()
		}
		if !outdated {
			return c.versions.Persist()
		}
	}
}

// checkUpgraded refuses unless a member responds with the versions of this binary.
func (c *Cluster) checkUpgraded(ctx context.Context, m *placement.Node) error {
	if m.ID == c.engine.Node {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	reply := &metav1.Versions{}
	err := c.RunTask(ctx, m.ID, versionsTask, nil, reply.UnmarshalVT)
	if err != nil {
		return refuse(codes.FailedPrecondition, answer.UpgradePending,
			"cannot finalize the upgrade: node %d (%s) does not respond; start or drain it first", m.ID, m.Name)
	}
	theirs, ours := placement.VersionsOf(reply), c.versions.Supported()
	if theirs.Cluster != ours.Cluster || !maps.Equal(theirs.Kinds, ours.Kinds) {
		return refuse(codes.FailedPrecondition, answer.UpgradePending,
			"cannot finalize the upgrade: node %d (%s) runs another binary; upgrade every node first", m.ID, m.Name)
	}
	return nil
}

func (c *Cluster) sendVersions(_ context.Context, _ []byte, send func([]byte) error) error {
	data, err := c.versions.Supported().Message().MarshalVT()
	if err != nil {
		return err
	}
	return send(data)
}
