package commands

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) storageCommand() *cobra.Command {
	t := &target{}
	cmd := &cobra.Command{Use: "storage", Short: "Inspect and compact stored history", Example: "  granary storage status"}
	t.addTo(cmd)
	return a.group(cmd, a.storageStatusCommand(t), a.storageCompactCommand(t), a.storageAbandonCommand(t))
}

func (a *app) storageStatusCommand(t *target) *cobra.Command {
	return &cobra.Command{
		Use:   "status",
		Short: "Show floors and sizes",
		Long: `Shows the storage of each shard and node. History up to a shard's floor is in segments, either in the
data directories (LOCAL) or in the shared archive. ERASURES counts deleted grains whose records are still stored, up
to 10,000. Exits 1 if a segment is lost, or if a node has a storage problem or does not respond.

JSON output: shards (shard, floor, appliedIndex, logBytes, segments, localBytes, archiveBytes, pendingErasures,
deferredErasures, lostSegments, abandonedSegments) and
nodes (node, archive, storeBytes, segmentBytes, missingSegments, problem, compaction).`,
		Example: "  granary storage status",
		Args:    noArguments,
		RunE:    func(cmd *cobra.Command, _ []string) error { return a.storageStatus(cmd.Context(), t) },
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
}

func (a *app) storageStatus(ctx context.Context, t *target) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := conn.call(ctx)
	defer cancel()
	r, err := granaryv1.NewStorageServiceClient(conn).GetStorage(ctx, &granaryv1.GetStorageRequest{})
	if err != nil {
		return conn.callFailure("storage status", err)
	}
	if a.format == formatJSON {
		err = a.printJSON(storageOf(r))
	} else {
		err = a.printStorage(r)
	}
	for _, n := range r.Nodes {
		if err == nil && n.Problem != "" {
			err = &failure{exit: ExitFailed, problem: n.Problem, told: true}
		}
	}
	for _, s := range r.Shards {
		if err == nil && len(s.LostSegments) > 0 {
			err = &failure{exit: ExitFailed, problem: "a segment is lost", told: true}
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
			n.MissingSegments, n.Problem, n.Compaction})
	}
	return out
}

func (a *app) printStorage(r *granaryv1.GetStorageResponse) (err error) {
	shards := a.newTable(">SHARD", ">FLOOR", ">APPLIED", ">UNSEALED", ">SEGMENTS", ">LOCAL", ">ARCHIVE", ">ERASURES")
	for _, s := range r.Shards {
		err = cmp.Or(err, shards.row(fmt.Sprint(s.Shard), count(s.Floor), count(s.AppliedIndex), bytesText(s.LogBytes),
			count(s.Segments), bytesText(s.LocalBytes), bytesText(s.ArchiveBytes), count(s.PendingErasures)))
	}
	err = cmp.Or(err, shards.flush())
	fmt.Fprintln(a.Out)
	nodes := a.newTable(">NODE", ">STORE", ">SEGMENTS", ">MISSING", "ARCHIVE", "STATE")
	for _, n := range r.Nodes {
		err = cmp.Or(err, nodes.row(fmt.Sprint(n.Node), bytesText(n.StoreBytes), bytesText(n.SegmentBytes),
			count(n.MissingSegments), cmp.Or(n.Archive, "-"), cmp.Or(n.Problem, n.Compaction, "ok")))
	}
	err = cmp.Or(err, nodes.flush())
	for _, s := range r.Shards {
		for _, gap := range s.AbandonedSegments {
			fmt.Fprintf(a.Out, "abandoned: shard %d, %s\n", s.Shard, segmentRange(gap))
		}
	}
	printLostSegments(a.Out, r)
	return err
}
