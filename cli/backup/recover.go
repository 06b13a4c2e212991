package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/node/backup/offline"
)

type recoverFlags struct {
	dir                 string
	from                []string
	yes, discardMissing bool
}

func recoverCommand(a *cli.App) *cobra.Command {
	var f recoverFlags
	cmd := &cobra.Command{
		Use:   "recover --data-dir DIR [--yes]",
		Short: "Form a new cluster from a survivor after quorum loss",
		Long: `Turns a stopped member into the only node of a new cluster, which empty nodes can join. Use it only when a
majority of some shard's replicas is lost for good, and stop all members first. Old members that reach the new
cluster by gossip shut down and do not start again.

It first prints what survives of each shard and what may be lost. Without --yes it stops there and exits with 1.

JSON output, printed before any change: cluster, fenced, missingSegments, sharedArchive, shards (shard, source,
lastIndex, lastRecord, lostEntries, quarantined).`,
		Example: "  granary recover --data-dir ./data\n  granary recover --data-dir ./data --from /mnt/node2 --yes",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.dir == "" {
				return cli.Usage(cmd, "%s requires --data-dir DIR", cmd.CommandPath())
			}
			plan, err := offline.Inspect(cmd.Context(), f.dir, f.from...)
			if err != nil {
				return err
			}
			return errors.Join(recoverCluster(cmd.Context(), a, plan, f), plan.Close())
		},
	}
	cmd.Flags().StringVar(&f.dir, "data-dir", "", "`directory` of the stopped survivor")
	cmd.Flags().StringArrayVar(&f.from, "from", nil, "another member's `directory`, for better replicas; repeatable")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "recover, and accept that acknowledged events may be lost")
	cmd.Flags().BoolVar(&f.discardMissing, "discard-missing-shards", false, "start shards without a replica empty")
	_ = cmd.MarkFlagDirname("data-dir")
	_ = cmd.MarkFlagDirname("from")
	return cmd
}

func recoverCluster(ctx context.Context, a *cli.App, plan *offline.Plan, f recoverFlags) error {
	if err := showRecovery(a, plan); err != nil {
		return err
	}
	if !f.discardMissing && slices.ContainsFunc(plan.Shards, func(s offline.ShardPlan) bool { return s.Source == "" }) {
		return cli.Fail("add other members' directories with --from, restore a backup, or pass --discard-missing-shards",
			"recover: some shards have no replica here; nothing was changed")
	}
	if !f.yes {
		return cli.Fail("copy the directory, then repeat the command with --yes",
			"recover: not confirmed; nothing was changed")
	}
	line := a.NewLiveLine()
	err := plan.Apply(ctx, func(shard uint64) { line.Show(fmt.Sprintf("shard %d of %d", shard, len(plan.Shards))) })
	if line.Clear(); err != nil {
		return cli.Fail("repeat the command", "recover: %w", err)
	}
	if !a.JSON() {
		_, err = fmt.Fprintf(a.Out, "\nrecovered %s\nnext: start this node, then join others with empty directories\n",
			cli.Plural(len(plan.Shards), "shard"))
	}
	return err
}

func showRecovery(a *cli.App, plan *offline.Plan) error {
	if a.JSON() {
		return a.PrintJSON(plan)
	}
	t := a.NewTable(">SHARD", "?SOURCE", ">LAST INDEX", "LAST RECORD", "KNOWN LOSS")
	for _, s := range plan.Shards {
		err := t.Row(cli.Count(s.Shard), cli.Dash(s.Source), cli.Count(s.LastIndex), lastRecordText(s.LastRecord),
			knownLoss(s))
		if err != nil {
			return err
		}
	}
	if err := t.Flush(); err != nil {
		return err
	}
	fmt.Fprint(a.Out, `
Events acknowledged after a shard's last record are lost. Their effects on other
shards may remain, and sends from that period may be lost or repeated.
`)
	for _, name := range plan.MissingSegments {
		fmt.Fprintf(a.Out, "Segment %s is missing: its history may be unreadable.\n", cli.Plain(name))
	}
	if plan.SharedArchive {
		fmt.Fprintln(a.Out, "History is in a shared archive: start the node with the same archive URL.")
	}
	_, err := fmt.Fprintln(a.Out, "Members that cannot rejoin:",
		cli.Plain(cmp.Or(strings.Join(plan.Fenced, ", "), "none")))
	return err
}

func knownLoss(s offline.ShardPlan) string {
	switch {
	case s.Source == "":
		return "ALL GRAINS"
	case s.Quarantined:
		return "quarantined: may be corrupt"
	case s.LostEntries > 0:
		return "up to index " + cli.Count(s.LastIndex+s.LostEntries)
	}
	return "-"
}
