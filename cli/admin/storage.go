package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/retry"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func storageCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{Use: "storage", Short: "Inspect and compact stored history",
		Example: "  granary storage status"}, storageStatusCommand(a, t), storageCompactCommand(a, t),
		storageAbandonCommand(a, t))
}

func storageStatusCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show log floors and sizes",
		Long: `Shows the storage of each shard and node. History up to a shard's log floor is in segments, either in
the data directories (LOCAL) or in the shared archive. ERASURES counts deleted grains whose records are still stored,
up to 10,000. Exits 1 if a segment is lost, or if a node has a storage problem or does not respond.

JSON output: shards (shard, floor, appliedIndex, logBytes, segments, localBytes, archiveBytes, pendingErasures,
deferredErasures, lostSegments, abandonedSegments) and
nodes (node, archive, storeBytes, segmentBytes, missingSegments, problem, compaction).`,
		Example: "  granary storage status",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return storageStatus(cmd.Context(), a, t) },
	}
}

type storageJSON struct {
	Shards []shardStorageJSON `json:"shards"`
	Nodes  []nodeStorageJSON  `json:"nodes"`
}

type shardStorageJSON struct {
	Shard           uint64 `json:"shard"`
	Floor           uint64 `json:"floor"`
	AppliedIndex    uint64 `json:"appliedIndex"`
	LogBytes        uint64 `json:"logBytes"`
	Segments        uint64 `json:"segments"`
	LocalBytes      uint64 `json:"localBytes"`
	ArchiveBytes    uint64 `json:"archiveBytes"`
	PendingErasures uint64 `json:"pendingErasures"`

	DeferredErasures  uint64            `json:"deferredErasures,omitempty"`
	LostSegments      []lostSegmentJSON `json:"lostSegments,omitempty"`
	AbandonedSegments []lostSegmentJSON `json:"abandonedSegments,omitempty"`
}

type nodeStorageJSON struct {
	Node            uint64 `json:"node"`
	Archive         string `json:"archive,omitempty"`
	StoreBytes      uint64 `json:"storeBytes"`
	SegmentBytes    uint64 `json:"segmentBytes"`
	MissingSegments uint64 `json:"missingSegments"`
	Problem         string `json:"problem,omitempty"`
	Compaction      string `json:"compaction,omitempty"`
	ColumnBytes     uint64 `json:"columnBytes"`
	PendingColumns  uint64 `json:"pendingColumns"`
}

func storageStatus(ctx context.Context, a *cli.App, t *cli.Target) error {
	r, err := granaryv1.NewStorageServiceClient(t.Call("storage status")).GetStorage(ctx, &granaryv1.GetStorageRequest{})
	if err != nil {
		return err
	}
	if a.JSON() {
		err = a.PrintJSON(storageOf(r))
	} else {
		err = printStorage(a, r)
	}
	for _, n := range r.Nodes {
		if err == nil && n.Problem != "" {
			err = &cli.Failure{Exit: cli.ExitFailed, Problem: n.Problem, Reported: true}
		}
	}
	for _, s := range r.Shards {
		if err == nil && len(s.LostSegments) > 0 {
			err = &cli.Failure{Exit: cli.ExitFailed, Problem: "a segment is lost", Reported: true}
		}
	}
	return err
}

func storageOf(r *granaryv1.GetStorageResponse) storageJSON {
	out := storageJSON{Shards: []shardStorageJSON{}}
	for _, s := range r.Shards {
		out.Shards = append(out.Shards, shardStorageJSON{s.Shard, s.Floor, s.AppliedIndex, s.LogBytes, s.Segments,
			s.LocalBytes, s.ArchiveBytes, s.PendingErasures, s.DeferredErasures, lostSegmentsOf(s.LostSegments),
			lostSegmentsOf(s.AbandonedSegments)})
	}
	for _, n := range r.Nodes {
		out.Nodes = append(out.Nodes, nodeStorageJSON{n.Node, n.Archive, n.StoreBytes, n.SegmentBytes,
			n.MissingSegments, n.Problem, n.Compaction, n.ColumnBytes, n.PendingColumns})
	}
	return out
}

func printStorage(a *cli.App, r *granaryv1.GetStorageResponse) (err error) {
	shards := a.NewTable(">SHARD", ">FLOOR", ">APPLIED", ">UNSEALED", ">SEGMENTS", ">LOCAL", ">ARCHIVE", ">ERASURES")
	for _, s := range r.Shards {
		err = cmp.Or(err, shards.Row(fmt.Sprint(s.Shard), cli.Count(s.Floor), cli.Count(s.AppliedIndex),
			cli.BytesText(s.LogBytes),
			cli.Count(s.Segments), cli.BytesText(s.LocalBytes), cli.BytesText(s.ArchiveBytes), cli.Count(s.PendingErasures)))
	}
	err = cmp.Or(err, shards.Flush())
	fmt.Fprintln(a.Out)
	nodes := a.NewTable(">NODE", ">STORE", ">SEGMENTS", ">COLUMNS", ">MISSING", "ARCHIVE", "STATE")
	for _, n := range r.Nodes {
		state := "ok"
		if n.PendingColumns > 0 {
			state += ", " + cli.Plural(n.PendingColumns, "segment") + " without a columnar copy"
		}
		err = cmp.Or(err, nodes.Row(fmt.Sprint(n.Node), cli.BytesText(n.StoreBytes), cli.BytesText(n.SegmentBytes),
			cli.BytesText(n.ColumnBytes), cli.Count(n.MissingSegments), cli.Dash(n.Archive),
			cmp.Or(n.Problem, n.Compaction, state)))
	}
	err = cmp.Or(err, nodes.Flush())
	for _, s := range r.Shards {
		for _, gap := range s.AbandonedSegments {
			fmt.Fprintf(a.Out, "abandoned: shard %d, %s\n", s.Shard, segmentRange(gap))
		}
	}
	printLostSegments(a.Out, r)
	return err
}

const (
	compactPoll = 250 * time.Millisecond
	// compactStall is how long --wait tolerates a node with a problem.
	compactStall = time.Minute
)

func storageCompactCommand(a *cli.App, t *cli.Target) *cobra.Command {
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
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return compactStorage(cmd.Context(), a, t, wait) },
	}
	cmd.Flags().BoolVar(&wait, "wait", false, "wait until every node has finished")
	return cmd
}

func compactStorage(ctx context.Context, a *cli.App, t *cli.Target, wait bool) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	start := time.Now()
	r, err := callCompact(ctx, conn, 0)
	if err == nil && wait {
		r, err = awaitCompaction(ctx, a, conn, r)
	}
	switch {
	case err != nil:
	case a.JSON():
		err = a.PrintJSON(map[string]any{"id": r.Id, "done": r.Done, "shards": r.Shards, "shardsDone": r.ShardsDone})
	case r.Done:
		_, err = fmt.Fprintf(a.Out, "compacted %s in %.1f s\n", cli.Plural(r.Shards, "shard"), time.Since(start).Seconds())
	default:
		_, err = fmt.Fprintln(a.Out, "compaction started; follow it with granary storage status")
	}
	if err == nil && r.Done {
		err = reportSkipped(ctx, a, conn)
	}
	return err
}

// reportSkipped names the lost segments, which a compaction leaves as they are.
func reportSkipped(ctx context.Context, a *cli.App, conn *cli.Conn) error {
	r, err := granaryv1.NewStorageServiceClient(conn.Call("storage compact")).
		GetStorage(ctx, &granaryv1.GetStorageRequest{})
	if err != nil {
		return err
	}
	printLostSegments(a.Err, r)
	for _, s := range r.Shards {
		if s.DeferredErasures > 0 && slices.ContainsFunc(s.LostSegments, (*granaryv1.LostSegment).GetCorrupt) {
			return cli.Fail("", "storage compact: a corrupt segment of shard %d may still hold deleted grains", s.Shard)
		}
	}
	return nil
}

func callCompact(ctx context.Context, n *cli.Conn, id uint64) (*granaryv1.CompactStorageResponse, error) {
	r, err := granaryv1.NewStorageServiceClient(n.Call("storage compact")).
		CompactStorage(ctx, &granaryv1.CompactStorageRequest{Id: id})
	if err != nil {
		f := cli.AsFailure(err)
		if f.Reason == "UPGRADE_PENDING" {
			f.Next = "granary node ls shows the version of each node"
		}
		return nil, f
	}
	return r, nil
}

func awaitCompaction(ctx context.Context, a *cli.App, conn *cli.Conn, r *granaryv1.CompactStorageResponse,
) (_ *granaryv1.CompactStorageResponse, err error) {
	live := a.NewLiveLine()
	defer live.Clear()
	for working := time.Now(); err == nil && !r.Done; r, err = callCompact(ctx, conn, r.Id) {
		text, stalled := compactionText(r)
		if !stalled {
			working = time.Now()
		} else if time.Since(working) > compactStall {
			return nil, cli.Fail("correct the problem, then repeat the command", "storage compact: %s", text)
		}
		if live.Show(text); !retry.Sleep(ctx, compactPoll) {
			return nil, cli.Fail("granary storage status", "storage compact: interrupted; the compaction continues")
		}
	}
	return r, err
}

func compactionText(r *granaryv1.CompactStorageResponse) (text string, stalled bool) {
	text = fmt.Sprintf("%d of %s sealed", r.ShardsDone, cli.Plural(r.Shards, "shard"))
	for _, n := range r.Pending {
		if n.Problem != "" {
			return fmt.Sprintf("%s; node %d %s", text, n.Node, cli.Plain(n.Problem)), true
		}
	}
	if len(r.Pending) > 0 {
		text += fmt.Sprintf("; node %d is %s", r.Pending[0].Node, cli.Plain(r.Pending[0].Compaction))
	}
	return text, false
}
