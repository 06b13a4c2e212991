package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// maxShards is the most that a cluster can have.
const maxShards = 1 << 16

func shardSplitCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var id uint64
	var count int
	cmd := &cobra.Command{
		Use:   "split {SHARD | --to COUNT}",
		Short: "Split a shard in two, or split until there are enough",
		Long: `Moves the upper half of a shard's hash range to a new shard, online, and returns when the new shard
accepts events. A shard uses one CPU at a time, so splitting a busy one adds throughput. Clusters also split hot
shards automatically; see "granary plan".

With --to, splits the widest shards one at a time until the cluster has that many. It waits for moves and copies
without a timeout, and can be interrupted and repeated. "granary status" gives the count if nodes have nothing to lead.

Grains keep their state, history, reminders and deduplication data. Every replica copies the shard's state and
log; the halves share sealed history. A split cannot be undone.

JSON output: shard, newShard; with --to, one object per split and line.`,
		Example: `  granary shard split 3
  granary shard split --to 10`,
		Args: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case !cmd.Flags().Changed("to"):
				id, err = parseShard(cmd, args)
			case len(args) > 0:
				err = cli.Usage(cmd, "%s takes either a shard id or --to", cmd.CommandPath())
			case count < 1 || count > maxShards:
				err = cli.Usage(cmd, "%s: --to must be from 1 to %d", cmd.CommandPath(), maxShards)
			}
			return err
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			conn, err := t.Dial()
			if err != nil {
				return err
			}
			defer conn.Close()
			s := &splitter{app: a, conn: conn, calls: conn.Call("shard split"), line: a.NewLiveLine()}
			defer s.line.Clear()
			if count > 0 {
				return s.splitTo(cmd.Context(), count)
			}
			return s.splitOne(cmd.Context(), id)
		},
	}
	cmd.Flags().IntVar(&count, "to", 0, "split until the cluster has this `number` of shards")
	return cmd
}

type splitJSON struct {
	Shard    uint64 `json:"shard"`
	NewShard uint64 `json:"newShard"`
}

func (s splitJSON) String() string {
	return fmt.Sprintf("split shard %d: the upper half of its hash range is now shard %d", s.Shard, s.NewShard)
}

type splitter struct {
	app   *cli.App
	conn  *cli.Conn
	calls grpc.ClientConnInterface // with the timeout
	line  *cli.LiveLine
}

// split shows what the split waits for. Only ctx limits the call.
func (s *splitter) split(ctx context.Context, shard uint64) (splitJSON, error) {
	stop := s.line.Follow(ctx, func(ctx context.Context) string {
		return withReason(ctx, s.calls, fmt.Sprintf("splitting shard %d", shard), 0, shard)
	})
	defer stop()
	r, err := granaryv1.NewClusterServiceClient(s.conn).SplitShard(ctx, &granaryv1.SplitShardRequest{Shard: shard})
	if err != nil {
		return splitJSON{}, s.conn.Failure("shard split", err)
	}
	return splitJSON{r.GetShard(), r.GetNewShard()}, nil
}

func (s *splitter) splitOne(ctx context.Context, shard uint64) error {
	ctx, cancel := s.conn.WithTimeout(ctx)
	defer cancel()
	done, err := s.split(ctx, shard)
	if err == nil {
		return s.app.Result(done, done.String())
	}
	f := cli.AsFailure(err)
	switch {
	case f.HasCode(codes.NotFound):
		f.Next = "granary shard ls"
	case f.HasCode(codes.DeadlineExceeded): // the copies take their time, and are not given up
		f.Next = "the split may still be running: check granary plan, and use a longer --timeout next time"
	}
	return f
}

func (s *splitter) splitTo(ctx context.Context, count int) error {
	for {
		all, err := allShards(ctx, s.calls)
		if err != nil {
			return err
		}
		if len(all) >= count {
			text := "the cluster has " + cli.Plural(len(all), "shard")
			if len(all) > count {
				text += fmt.Sprintf(", more than %d: shards cannot be merged", count)
			}
			return s.print(nil, text)
		}
		shard := nextToSplit(all)
		done, err := s.split(ctx, shard)
		if err == nil {
			err = s.print(done, done.String())
		} else if f := cli.AsFailure(err); f.HasCode(codes.Aborted) { // by a move or another split
			text := fmt.Sprintf("%d of %d shards; %s", len(all), count, f.Problem)
			s.line.Show(withReason(ctx, s.calls, text, 0, shard))
			retry.Sleep(ctx, waitPoll) // the next call reports an interruption
			continue
		}
		if err != nil {
			return err
		}
	}
}

// print writes a line of text or, unless object is nil, of JSON.
func (s *splitter) print(object any, text string) (err error) {
	s.line.Clear()
	switch {
	case !s.app.JSON():
		_, err = fmt.Fprintln(s.app.Out, text)
	case object != nil:
		err = s.app.PrintJSONLine(object)
	}
	return err
}

// nextToSplit returns one of the widest shards, and one that is not moving if it can.
func nextToSplit(all []*granaryv1.Shard) uint64 {
	width := func(s *granaryv1.Shard) uint64 { return s.GetLastHash() - s.GetFirstHash() }
	return slices.MinFunc(all, func(a, b *granaryv1.Shard) int {
		return cmp.Or(cmp.Compare(width(b), width(a)), cmp.Compare(len(a.GetWish()), len(b.GetWish())))
	}).GetId()
}
