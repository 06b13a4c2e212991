package commands

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) grainRepairCommand(t *target) *cobra.Command {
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
		ValidArgsFunction: a.completeGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &granaryv1.RepairRequest{Grain: args[0], DryRun: dryRun}
			if reset {
				req.Mode = granaryv1.RepairMode_REPAIR_MODE_RESET
			}
			return a.repairGrain(cmd.Context(), t, req)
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

func (a *app) repairGrain(ctx context.Context, t *target, req *granaryv1.RepairRequest) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	ctx, cancel := conn.call(ctx)
	defer cancel()
	grain := req.GetGrain()
	r, err := granaryv1.NewRepairServiceClient(conn).Repair(ctx, req)
	if err != nil {
		f := conn.callFailure("grain repair "+grain, err)
		switch f.reason {
		case "NOT_SUSPENDED":
			f.next = "granary grain suspended"
		case "UPGRADE_PENDING":
			f.next = "granary node ls"
		}
		return f
	}
	if a.format == formatJSON {
		return a.printJSON(repairJSON{grain, r.GetSeq(), r.GetBaseSeq(), r.GetReplayed(), r.GetSkipped()})
	}
	base := "the empty state"
	if r.GetBaseSeq() != 0 {
		base = fmt.Sprintf("the state at seq %d", r.GetBaseSeq())
	}
	how := fmt.Sprintf("from %s: %s replayed, %s skipped", base, several(r.GetReplayed(), "event"), count(r.GetSkipped()))
	if req.GetDryRun() {
		_, err = fmt.Fprintf(a.Out, "%s would be repaired %s\n", plain(grain), how)
		return err
	}
	_, err = fmt.Fprintf(a.Out, "%s repaired at seq %d %s\nnext: granary deadletter ls %s\n",
		plain(grain), r.GetSeq(), how, plain(shellQuote(grain)))
	return err
}
