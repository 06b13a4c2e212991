package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	upgradev1 "github.com/granary-dev/granary/proto/granary/upgrade/v1"
)

func upgradeCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	hold := &cobra.Command{
		Use:   "hold",
		Short: "Keep new versions inactive, so that nodes can be rolled back",
		Long: `Keeps the active cluster version and kind versions until "granary upgrade finalize". Every node can then run
the new binary and still return to the previous one. Features that need the new versions wait.

Take a backup first, and hold before the last node is upgraded. With TLS it needs the admin role.

JSON output: inactive.`,
		Example: "  granary upgrade hold",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return holdUpgrade(cmd.Context(), a, t) },
	}
	finalize := &cobra.Command{
		Use:   "finalize",
		Short: "End a hold and activate the new versions",
		Long: `Ends a hold and activates the versions of the nodes' binary. This cannot be undone: the previous binary can no
longer serve. The command changes nothing unless every node is up and has the same versions. With TLS it needs the
admin role.

JSON output: activated.`,
		Example: "  granary upgrade finalize",
		Args:    cli.NoArgs,
		RunE:    func(cmd *cobra.Command, _ []string) error { return finalizeUpgrade(cmd.Context(), a, t) },
	}
	return t.Group(&cobra.Command{Use: "upgrade", Short: "Hold or finalize an upgrade",
		Long: `By default, a release's new versions become active once every node runs it, which rules out a rollback.
A hold postpones that; see docs/operations/upgrades.md.`,
		Example: "  granary upgrade hold\n  granary upgrade finalize"}, hold, finalize)
}

func holdUpgrade(ctx context.Context, a *cli.App, t *cli.Target) error {
	client := upgradev1.NewUpgradeServiceClient(t.Call("upgrade hold"))
	r, err := client.HoldUpgrade(ctx, &upgradev1.HoldUpgradeRequest{})
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(map[string][]string{"inactive": append([]string{}, r.GetInactive()...)})
	}
	text := "the versions of this node's binary are already active; the next upgrade is held"
	if len(r.GetInactive()) > 0 {
		text = "the upgrade is held; inactive: " + strings.Join(r.GetInactive(), ", ")
	}
	_, err = fmt.Fprintf(a.Out, "%s\nend the hold with: granary upgrade finalize\n", cli.Plain(text))
	return err
}

func finalizeUpgrade(ctx context.Context, a *cli.App, t *cli.Target) error {
	client := upgradev1.NewUpgradeServiceClient(t.Call("upgrade finalize"))
	r, err := client.FinalizeUpgrade(ctx, &upgradev1.FinalizeUpgradeRequest{})
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(map[string][]string{"activated": append([]string{}, r.GetActivated()...)})
	}
	text := "no upgrade is held any more, and every version was already active"
	if len(r.GetActivated()) > 0 {
		text = "the upgrade is final; activated: " + strings.Join(r.GetActivated(), ", ")
	}
	_, err = fmt.Fprintln(a.Out, cli.Plain(text))
	return err
}
