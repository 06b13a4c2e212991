package admin

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cluster/network/peer"
	"github.com/granary-dev/granary/cluster/placement"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/tasks"
	metav1 "github.com/granary-dev/granary/proto/granary/meta/v1"
)

// Cordon sets or clears the cordon of a member, given by id or name. The planner then moves the leaders.
func (c *Cluster) Cordon(ctx context.Context, name string, cordoned bool) (node uint64, changed bool, _ error) {
	n, err := findNode(c.dir.Placement(), name)
	if err != nil {
		return 0, false, err
	}
	cordon := &metav1.CordonNode{Node: n.ID, Cordoned: cordoned}
	cmd := &metav1.Command{What: &metav1.Command_CordonNode{CordonNode: cordon}}
	switch {
	case cordoned && !n.Cordoned:
		cmd.Why = n.Label() + ": cordoned on request"
	case !cordoned && n.Cordoned:
		cmd.Why = n.Label() + ": uncordoned on request"
	}
	result, err := c.operate(ctx, "cordon", cmd,
		func(t *placement.Table) bool { return t.Node(n.ID).Cordoned == cordoned })
	if result.GetOutcome() == metav1.Outcome_OUTCOME_NODE_REMOVED {
		err = refuse(codes.NotFound, answer.UnknownNode, "node %d is no longer a member", n.ID).
			With("node", answer.Text(name, 64))
	}
	return n.ID, result.GetValue() == 1, err
}

// SetLeaderZones replaces the preferred zones for leaders.
func (c *Cluster) SetLeaderZones(ctx context.Context, zones []string) error {
	cmd := &metav1.Command{What: &metav1.Command_SetLeaderZones{SetLeaderZones: &metav1.SetLeaderZones{Zones: zones}}}
	applied := func(t *placement.Table) bool { return slices.Equal(t.LeaderZones, zones) }
	if !applied(c.dir.Placement()) {
		cmd.Why = "preferred zones for leaders: " + cmp.Or(strings.Join(zones, ", "), "none")
	}
	_, err := c.operate(ctx, "preferred zones", cmd, applied)
	return err
}

// RecordBackup notes the time of a complete backup.
func (c *Cluster) RecordBackup(ctx context.Context, at time.Time) error {
	backup := &metav1.RecordBackup{Time: min(at.UnixMicro(), c.dir.Now())}
	cmd := &metav1.Command{What: &metav1.Command_RecordBackup{RecordBackup: backup}}
	_, err := c.operate(ctx, "backup", cmd, func(t *placement.Table) bool { return t.LastBackup == backup.Time })
	return err
}

// operate commits a command, and waits until this node has applied it, so that the caller's next request sees it.
func (c *Cluster) operate(ctx context.Context, what string, cmd *metav1.Command, applied func(*placement.Table) bool,
) (*metav1.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, peer.CallTimeout)
	defer cancel()
	result, err := c.record(ctx, what, cmd)
	if err != nil {
		return nil, err
	}
	err = placement.Refusal(cmd, result)
	if err == nil {
		tasks.Poll(ctx, pollInterval, func() bool { return applied(c.dir.Placement()) })
	}
	return result, err
}

// Cordon always refuses.
func (*Standalone) Cordon(context.Context, string, bool) (node uint64, changed bool, _ error) {
	return 0, false, noOtherLeader()
}

// SetLeaderZones always refuses.
func (*Standalone) SetLeaderZones(context.Context, []string) error { return noOtherLeader() }

// RecordBackup notes the time of a complete backup.
func (s *Standalone) RecordBackup(_ context.Context, at time.Time) error {
	if !s.engine.Tasks.Enter() {
		return answer.Stopping()
	}
	defer s.engine.Tasks.Leave()
	return s.engine.Store.SetLastBackup(min(at.UnixMicro(), s.engine.Directory.Now()))
}

func noOtherLeader() error {
	return refuse(codes.FailedPrecondition, answer.LastNode, "a standalone node leads every shard: it has no peers")
}

// backupTime maps 0, which stands for no backup, to the zero time.
func backupTime(micros int64) time.Time {
	if micros == 0 {
		return time.Time{}
	}
	return time.UnixMicro(micros)
}
