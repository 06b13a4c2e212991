package grain

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func grainRepairCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var reset, dryRun bool
	cmd := &cobra.Command{
		Use:   "repair KIND/KEY",
		Short: "Replace a suspended grain's state and resume it",
		Long: `A grain is suspended when this binary cannot restore its state from the journal. If a handler was changed or a
message renamed, correct the kind instead (Version and Earlier, or Aliases): the grain then resumes and loses nothing.

Otherwise repair it. By default the new state is what the running handlers compute from the journal; events that they
cannot apply are skipped. With --reset it is the last good snapshot, or the empty state, and all later events are
skipped. A repair cannot be undone. History, dead letters and pending reminders stay, and nothing is sent again.

JSON output: grain, seq (0 for a dry run), baseSeq, replayed, skipped.`,
		Example: `  # With a grain from "granary grain suspended":
  granary grain repair account/42 --dry-run
  granary grain repair account/42`,
		Args:              oneGrain,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &granaryv1.RepairRequest{Grain: args[0], DryRun: dryRun}
			if reset {
				req.Mode = granaryv1.RepairMode_REPAIR_MODE_RESET
			}
			return repairGrain(cmd.Context(), a, t, req)
		},
	}
	cmd.Flags().BoolVar(&reset, "reset", false, "reset to the last good snapshot instead of replaying the journal")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "report what would be replayed and skipped, and change nothing")
	return cmd
}

type repairJSON struct {
	Grain    string `json:"grain"`
	Seq      uint64 `json:"seq"`
	BaseSeq  uint64 `json:"baseSeq"`
	Replayed uint64 `json:"replayed"`
	Skipped  uint64 `json:"skipped"`
}

func repairGrain(ctx context.Context, a *cli.App, t *cli.Target, req *granaryv1.RepairRequest) error {
	grain := req.GetGrain()
	r, err := granaryv1.NewRepairServiceClient(t.Call("grain repair "+grain)).Repair(ctx, req)
	if err != nil {
		f := cli.AsFailure(err)
		switch f.Reason {
		case "NOT_SUSPENDED":
			f.Next = "granary grain suspended"
		case "UPGRADE_PENDING":
			f.Next = "granary node ls"
		}
		return f
	}
	if a.JSON() {
		return a.PrintJSON(repairJSON{grain, r.GetSeq(), r.GetBaseSeq(), r.GetReplayed(), r.GetSkipped()})
	}
	base := "the empty state"
	if r.GetBaseSeq() != 0 {
		base = fmt.Sprintf("the state at seq %d", r.GetBaseSeq())
	}
	how := fmt.Sprintf("from %s: %s replayed, %s skipped", base, cli.Plural(r.GetReplayed(), "event"),
		cli.Count(r.GetSkipped()))
	if req.GetDryRun() {
		_, err = fmt.Fprintf(a.Out, "%s would be repaired %s\n", cli.Plain(grain), how)
		return err
	}
	_, err = fmt.Fprintf(a.Out, "%s repaired at seq %d %s\nnext: granary deadletter ls %s\n",
		cli.Plain(grain), r.GetSeq(), how, cli.Plain(cli.ShellQuote(grain)))
	return err
}

func grainSuspendedCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var limit uint64
	cmd := &cobra.Command{
		Use:   "suspended [KIND]",
		Short: "List suspended grains",
		Long: `Lists the grains whose state this binary cannot restore from the journal. A shard's leader finds them when it
loads them, so a grain that has not been used recently may be missing; granary verify checks every grain.

JSON output, one object per line: grain, reason.`,
		Example: `  granary grain suspended
  granary grain suspended account -o json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 {
				return cli.Usage(cmd, "%s takes at most one kind, for example account", cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return listSuspended(cmd.Context(), a, t, strings.Join(args, ""), limit)
		},
	}
	cmd.Flags().Uint64Var(&limit, "limit", 1000, "maximum `number` of grains; 0 for all")
	return cmd
}

func listSuspended(ctx context.Context, a *cli.App, t *cli.Target, kind string, limit uint64) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	client := granaryv1.NewRepairServiceClient(conn.Call("grain suspended"))
	// The table stays empty, because it would clip the reasons to the width of the terminal.
	table := a.NewTable()
	return cli.PrintPages(table, limit, "suspended grain",
		func(size uint32, token string) ([]*granaryv1.SuspendedGrain, string, error) {
			page, err := client.ListSuspended(ctx, &granaryv1.ListSuspendedRequest{Kind: kind, PageSize: size, PageToken: token})
			return page.GetGrains(), page.GetNextPageToken(), err
		}, func(g *granaryv1.SuspendedGrain) error {
			if a.JSON() {
				return a.PrintJSONLine(map[string]string{"grain": g.GetGrain(), "reason": g.GetReason()})
			}
			_, err := fmt.Fprintf(a.Out, "%s\n  %s\n", a.Screen.Out.Bold(cli.Plain(g.GetGrain())), cli.Plain(g.GetReason()))
			return err
		})
}
