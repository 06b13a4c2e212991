package commands

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) grainSuspendedCommand(t *target) *cobra.Command {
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
				return usageFailure(cmd, "%s takes at most one kind, for example account", cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: cobra.NoFileCompletions,
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.listSuspended(cmd.Context(), t, strings.Join(args, ""), limit)
		},
	}
	cmd.Flags().Uint64Var(&limit, "limit", 1000, "maximum `number` of grains; 0 for all")
	return cmd
}

func (a *app) listSuspended(ctx context.Context, t *target, kind string, limit uint64) error {
	conn, err := t.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	client := granaryv1.NewRepairServiceClient(conn)
	// The table stays empty, because it would clip the reasons to the width of the terminal.
	return a.pages(a.newTable(), limit, "suspended grain", func(size uint32, token string) (int, string, error) {
		ctx, cancel := conn.call(ctx)
		defer cancel()
		page, err := client.ListSuspended(ctx, &granaryv1.ListSuspendedRequest{Kind: kind, PageSize: size, PageToken: token})
		if err != nil {
			return 0, "", conn.callFailure("grain suspended", err)
		}
		for _, g := range page.GetGrains() {
			if a.format == formatJSON {
				err = a.printJSONLine(map[string]string{"grain": g.GetGrain(), "reason": g.GetReason()})
			} else {
				_, err = fmt.Fprintf(a.Out, "%s\n  %s\n", a.screen.out.bold(plain(g.GetGrain())), plain(g.GetReason()))
			}
			if err != nil {
				return 0, "", err
			}
		}
		return len(page.GetGrains()), page.GetNextPageToken(), nil
	})
}
