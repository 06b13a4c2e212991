package admin

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shardMove holds the flags of `granary shard move`.
type shardMove struct {
	granaryv1.MoveShardRequest
	wait bool
}

func shardMoveCommand(a *cli.App, t *cli.Target) *cobra.Command {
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
				return cli.Usage(cmd, "%s requires --from and --to", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			return moveShard(cmd.Context(), a, t, m)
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

func moveShard(ctx context.Context, a *cli.App, t *cli.Target, m *shardMove) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	r, err := granaryv1.NewClusterServiceClient(conn.Call("shard move")).MoveShard(ctx, &m.MoveShardRequest)
	if err != nil {
		return err
	}
	if m.wait {
		if err := awaitMove(ctx, a, conn, r); err != nil {
			return err
		}
	}
	if a.JSON() {
		return a.PrintJSON(shardMoveJSON{r.GetShard(), r.GetFrom(), r.GetTo(), r.GetVersion(), cli.JSONTime(r.GetHeldUntil()),
			m.wait})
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
func awaitMove(ctx context.Context, a *cli.App, conn *cli.Conn, r *granaryv1.MoveShardResponse) error {
	live := a.NewLiveLine()
	defer live.Clear()
	for {
		all, err := allShards(ctx, conn.Call("shard move"))
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(s *granaryv1.Shard) bool { return s.GetId() == r.GetShard() })
		if i < 0 {
			return cli.Fail("granary shard ls", "shard move: shard %d no longer exists", r.GetShard())
		}
		s := all[i]
		on := func(node uint64) bool {
			return slices.ContainsFunc(s.GetReplicas(), func(r *granaryv1.Replica) bool { return r.GetNode() == node })
		}
		switch {
		case s.GetVersion() > r.GetVersion() && len(s.GetWish()) == 0 && !on(r.GetTo()):
			return cli.Fail("granary plan", "shard move: superseded by another placement change; "+
				"shard %d has replicas on %s", r.GetShard(), replicasText(s))
		case s.GetVersion() >= r.GetVersion() && len(s.GetWish()) == 0 && on(r.GetTo()) && !on(r.GetFrom()):
			return nil
		}
		text := fmt.Sprintf("shard %d: %s", s.GetId(), shardNote(s))
		live.Show(withReason(ctx, conn.Call("shard move"), text, 0, s.GetId()))
		if !retry.Sleep(ctx, waitPoll) {
			return cli.Fail("granary top", "shard move: interrupted; the move continues in the background")
		}
	}
}
