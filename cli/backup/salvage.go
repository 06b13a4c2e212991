package backup

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/persistence"
)

func salvageCommand(a *cli.App) *cobra.Command {
	var dir string
	var accept, member bool
	cmd := &cobra.Command{
		Use:   "salvage --data-dir DIR --accept-data-loss",
		Short: "Recover a corrupt data directory, with data loss",
		Long: `Discards the write-ahead log of a stopped node from its first missing or corrupt byte on, and recreates
missing marker files. Acknowledged events after that point are lost. The original logs are kept in DIR/damaged-N.
A corrupt MANIFEST or table cannot be salvaged. Use this only when there is no copy of the directory.

A cluster member rebuilds itself from its peers when it starts. Salvage one only if it refuses to, and stop all nodes
first: it keeps its identity but forgets votes and entries, so other replicas can lose events or diverge.

JSON output: dir, changes.`,
		Example: "  granary salvage --data-dir ./data --accept-data-loss",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dir == "" {
				return cli.Usage(cmd, "%s requires --data-dir DIR", cmd.CommandPath())
			}
			if !accept {
				return cli.Usage(cmd, "salvage can discard acknowledged events: confirm with --accept-data-loss")
			}
			return salvage(cmd.Context(), a, dir, member)
		},
	}
	cmd.Flags().StringVar(&dir, "data-dir", "", "`directory` to salvage")
	cmd.Flags().BoolVar(&accept, "accept-data-loss", false, "confirm that acknowledged events may be discarded")
	cmd.Flags().BoolVar(&member, "unsafe-cluster-member", false, "salvage a node that has peers")
	_ = cmd.MarkFlagDirname("data-dir")
	return cmd
}

func salvage(ctx context.Context, a *cli.App, dir string, member bool) error {
	recovery, err := persistence.Recover(persistence.Options{Dir: dir})
	if err != nil {
		return cli.Fail("pass the data directory of a stopped node to --data-dir", "salvage: %w", err)
	}
	defer recovery.Close()
	if id := recovery.Identity(); !member && (len(id.Peers) > 0 || id.NodeID > 1) {
		return cli.Fail("start the node to rebuild it from its peers; if it refuses, see granary salvage --help",
			"salvage: %s is a member of the cluster %q, which needs --unsafe-cluster-member", dir, id.ClusterName)
	}
	changes, err := recovery.Salvage(ctx)
	if a.JSON() {
		if err := a.PrintJSON(map[string]any{"dir": dir, "changes": append([]string{}, changes...)}); err != nil {
			return err
		}
	} else {
		for _, change := range changes {
			fmt.Fprintln(a.Out, change)
		}
		if err == nil {
			fmt.Fprintf(a.Out, "%s; next: granary verify --data-dir %s\n", cli.Plural(uint64(len(changes)), "change"), dir)
		}
	}
	if err != nil {
		return cli.Fail("restore the directory from a copy, or move it away to start without its data",
			"salvage: %s cannot be salvaged: %w", dir, err)
	}
	return nil
}
