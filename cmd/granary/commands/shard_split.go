package commands

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) shardSplitCommand(t *target) *cobra.Command {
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
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 {
				return usageFailure(cmd, "%s takes one argument, a shard id; got %d", cmd.CommandPath(), len(args))
			}
			if id, err := strconv.ParseUint(args[0], 10, 64); err != nil || id == 0 {
				return usageFailure(cmd, "%s: invalid shard id %q: want a positive integer", cmd.CommandPath(), args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			id, _ := strconv.ParseUint(args[0], 10, 64) // looked at before
			return a.splitShard(cmd.Context(), t, id)
		},
	}
}

func (a *app) splitShard(ctx context.Context, t *target, shard uint64) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	call, cancel := conn.call(ctx)
	defer cancel()
	r, err := granaryv1.NewClusterServiceClient(conn).SplitShard(call, &granaryv1.SplitShardRequest{Shard: shard})
	if err != nil {
		f := conn.callFailure("shard split", err)
		switch f.code {
		case codeName(int32(codes.NotFound)):
			f.next = "granary shard ls"
		case codeName(int32(codes.DeadlineExceeded)): // the copies take their time, and are not given up
			f.next = "the split may still be running: check granary plan, and use a longer --timeout next time"
		}
		return f
	}
	if a.format == formatJSON {
		return a.printJSON(struct {
			Shard    uint64 `json:"shard"`
			NewShard uint64 `json:"newShard"`
		}{r.GetShard(), r.GetNewShard()})
	}
	_, err = fmt.Fprintf(a.Out, "split shard %d: the upper half of its hash range is now shard %d\n", r.GetShard(),
		r.GetNewShard())
	return err
}
