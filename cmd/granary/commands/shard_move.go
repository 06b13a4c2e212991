package commands

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shardMove holds the flags of `granary shard move`.
type shardMove struct {
	granaryv1.MoveShardRequest
	wait bool
}

func (a *app) shardMoveCommand(t *target) *cobra.Command {
	m := &shardMove{}
	cmd := &cobra.Command{
		Use:   "move SHARD --from NODE --to NODE",
		Short: "Move a replica to another node",
		Long: `Moves a replica in the background while the shard keeps serving. The new replica catches up from a
Raft snapshot, becomes a voter and replaces the old one, including as leader. It is pinned for an hour, unless its
node fails or is drained.

The destination must be up, not draining, have enough disk space, and neither hold a replica of the shard nor
share a zone with one that stays. The shard must have no other change in progress.

JSON output: shard, from, to, version, heldUntil, done.`,
		Example: `  # If "granary shard ls" shows shard 3 on node 1 but not on node 4:
  granary shard move 3 --from 1 --to 4 --wait`,
		Args: func(cmd *cobra.Command, args []string) (err error) {
			if m.Shard, err = parseShard(cmd, args); err != nil {
				return err
			}
			if m.From == "" || m.To == "" {
				return usageFailure(cmd, "%s requires --from and --to", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.moveShard(cmd.Context(), t, m)
		},
	}
	f := cmd.Flags()
	f.StringVar(&m.From, "from", "", "source `node`, by id or name")
	f.StringVar(&m.To, "to", "", "destination `node`, by id or name")
	f.BoolVar(&m.wait, "wait", false, "wait until the move is complete")
	return cmd
}

// shardMoveJSON is the form of a move under -o json.
type shardMoveJSON struct {
	Shard     uint64 `json:"shard"`
	From      uint64 `json:"from"`
	To        uint64 `json:"to"`
	Version   uint64 `json:"version"`
	HeldUntil string `json:"heldUntil"`
	Done      bool   `json:"done"`
}

func (a *app) moveShard(ctx context.Context, t *target, m *shardMove) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := granaryv1.NewClusterServiceClient(conn.call("shard move")).MoveShard(ctx, &m.MoveShardRequest)
	if err != nil {
		return err
	}
	if m.wait {
		if err := a.awaitMove(ctx, conn, r); err != nil {
			return err
		}
	}
	if a.json() {
		return a.printJSON(shardMoveJSON{r.GetShard(), r.GetFrom(), r.GetTo(), r.GetVersion(), jsonTime(r.GetHeldUntil()), m.wait})
	}
	how := "is moving"
	if m.wait {
		how = "has moved"
	}
	_, err = fmt.Fprintf(a.Out, "a replica of shard %d %s from node %d to node %d and is pinned until %s\n",
		r.GetShard(), how, r.GetFrom(), r.GetTo(), r.GetHeldUntil().AsTime().UTC().Format("15:04:05Z"))
	return err
}

// awaitMove waits until the replicas of a shard are where they should be.
func (a *app) awaitMove(ctx context.Context, conn *nodeConn, r *granaryv1.MoveShardResponse) error {
	live := a.newLiveLine()
	defer live.clear()
	for {
		all, err := allShards(ctx, conn.call("shard move"))
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(s *granaryv1.Shard) bool { return s.GetId() == r.GetShard() })
		if i < 0 {
			return failed("granary shard ls", "shard move: shard %d no longer exists", r.GetShard())
		}
		s := all[i]
		on := func(node uint64) bool {
			return slices.ContainsFunc(s.GetReplicas(), func(r *granaryv1.Replica) bool { return r.GetNode() == node })
		}
		switch {
		case s.GetVersion() > r.GetVersion() && len(s.GetWish()) == 0 && !on(r.GetTo()):
			return failed("granary plan", "shard move: superseded by another placement change; "+
				"shard %d has replicas on %s", r.GetShard(), replicasText(s))
		case s.GetVersion() >= r.GetVersion() && len(s.GetWish()) == 0 && on(r.GetTo()) && !on(r.GetFrom()):
			return nil
		}
		live.show(plain(fmt.Sprintf("shard %d: %s", s.GetId(), shardNote(s))))
		if !pause(ctx, drainEvery) {
			return failed("granary top", "shard move: interrupted; the move continues in the background")
		}
	}
}

func (a *app) shardSplitCommand(t *target) *cobra.Command {
	var id uint64
	return &cobra.Command{
		Use:   "split SHARD",
		Short: "Split a shard in two",
		Long: `Moves the upper half of a shard's hash range to a new shard, online, and returns when the new shard
accepts events. A shard uses one CPU at a time, so splitting a busy one adds throughput. Clusters also split hot
shards automatically; see "granary plan".

Grains keep their state, history, reminders and deduplication data. Every replica copies the shard's state and
log; the halves share sealed history. A split cannot be undone.

JSON output: shard, newShard.`,
		Example: `  granary shard split 3`,
		Args: func(cmd *cobra.Command, args []string) (err error) {
			id, err = parseShard(cmd, args)
			return err
		},
		RunE: func(cmd *cobra.Command, _ []string) error { return a.splitShard(cmd.Context(), t, id) },
	}
}

func (a *app) splitShard(ctx context.Context, t *target, shard uint64) error {
	r, err := granaryv1.NewClusterServiceClient(t.call("shard split")).SplitShard(ctx, &granaryv1.SplitShardRequest{Shard: shard})
	if err != nil {
		f := asFailure(err)
		switch {
		case f.hasCode(codes.NotFound):
			f.next = "granary shard ls"
		case f.hasCode(codes.DeadlineExceeded): // the copies take their time, and are not given up
			f.next = "the split may still be running: check granary plan, and use a longer --timeout next time"
		}
		return f
	}
	if a.json() {
		return a.printJSON(struct {
			Shard    uint64 `json:"shard"`
			NewShard uint64 `json:"newShard"`
		}{r.GetShard(), r.GetNewShard()})
	}
	_, err = fmt.Fprintf(a.Out, "split shard %d: the upper half of its hash range is now shard %d\n", r.GetShard(),
		r.GetNewShard())
	return err
}
