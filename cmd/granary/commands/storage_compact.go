package commands

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	compactPoll = 250 * time.Millisecond
	// compactStall is how long --wait tolerates a node with a problem.
	compactStall = time.Minute
)

func (a *app) storageCompactCommand(t *target) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "compact",
		Short: "Seal, expire and erase history now",
		Long: `Seals every shard's log, applies retention policies, erases deleted grains, deletes unused segments and
compacts the store of every node. Nodes do this by themselves over time; force it to meet a deadline or to free
disk space. The cluster keeps serving.

With --wait, success means that every node has finished. The wait fails once a node has been down or failing for a
minute. It skips lost segments, and fails at the end if a corrupt one may still hold deleted grains.

JSON output: id, done, shards, shardsDone.`,
		Example: "  granary storage compact --wait",
		Args:    noArguments,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.compactStorage(cmd.Context(), t, wait) },
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until every node has finished")
	return cmd
}

func (a *app) compactStorage(ctx context.Context, t *target, wait bool) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	start := time.Now()
	r, err := conn.compact(ctx, 0)
	if err == nil && wait {
		r, err = a.awaitCompaction(ctx, conn, r)
	}
	switch {
	case err != nil:
	case a.format == formatJSON:
		err = a.printJSON(map[string]any{"id": r.Id, "done": r.Done, "shards": r.Shards, "shardsDone": r.ShardsDone})
	case r.Done:
		_, err = fmt.Fprintf(a.Out, "compacted %s in %.1f s\n", several(r.Shards, "shard"), time.Since(start).Seconds())
	default:
		_, err = fmt.Fprintln(a.Out, "compaction started; follow it with granary storage status")
	}
	if err == nil && r.Done {
		err = a.reportSkipped(ctx, conn)
	}
	return err
}

// reportSkipped names the lost segments, which a compaction leaves as they are.
func (a *app) reportSkipped(ctx context.Context, conn *nodeConn) error {
	ctx, cancel := conn.call(ctx)
	defer cancel()
	r, err := granaryv1.NewStorageServiceClient(conn).GetStorage(ctx, &granaryv1.GetStorageRequest{})
	if err != nil {
		return conn.callFailure("storage compact", err)
	}
	printLostSegments(a.Err, r)
	for _, s := range r.Shards {
		if s.DeferredErasures > 0 && slices.ContainsFunc(s.LostSegments, (*granaryv1.LostSegment).GetCorrupt) {
			return failed("", "storage compact: a corrupt segment of shard %d may still hold deleted grains", s.Shard)
		}
	}
	return nil
}

func (n *nodeConn) compact(ctx context.Context, id uint64) (*granaryv1.CompactStorageResponse, error) {
	ctx, cancel := n.call(ctx)
	defer cancel()
	r, err := granaryv1.NewStorageServiceClient(n).CompactStorage(ctx, &granaryv1.CompactStorageRequest{Id: id})
	if err != nil {
		f := n.callFailure("storage compact", err)
		if f.reason == "UPGRADE_PENDING" {
			f.next = "granary node ls shows the version of each node"
		}
		return nil, f
	}
	return r, nil
}

func (a *app) awaitCompaction(ctx context.Context, conn *nodeConn, r *granaryv1.CompactStorageResponse,
) (_ *granaryv1.CompactStorageResponse, err error) {
	live := a.newLiveLine()
	defer live.clear()
	for working := time.Now(); err == nil && !r.Done; r, err = conn.compact(ctx, r.Id) {
		text, stalled := compactionText(r)
		if !stalled {
			working = time.Now()
		} else if time.Since(working) > compactStall {
			return nil, failed("correct the problem, then repeat the command", "storage compact: %s", text)
		}
		if live.show(text); !pause(ctx, compactPoll) {
			return nil, failed("granary storage status", "storage compact: interrupted; the compaction continues")
		}
	}
	return r, err
}

func compactionText(r *granaryv1.CompactStorageResponse) (text string, stalled bool) {
	text = fmt.Sprintf("%d of %s sealed", r.ShardsDone, several(r.Shards, "shard"))
	for _, n := range r.Pending {
		if n.Problem != "" {
			return fmt.Sprintf("%s; node %d %s", text, n.Node, plain(n.Problem)), true
		}
	}
	if len(r.Pending) > 0 {
		text += fmt.Sprintf("; node %d is %s", r.Pending[0].Node, plain(r.Pending[0].Compaction))
	}
	return text, false
}
