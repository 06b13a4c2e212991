// Package grain holds the commands that send events to grains, inspect them and manage their history.
package grain

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App) []*cobra.Command {
	return []*cobra.Command{publishCommand(a), askCommand(a), grainCommand(a),
		kindCommand(a), tailCommand(a), reminderCommand(a), deadLetterCommand(a), retentionCommand(a)}
}

// grainCommand is `granary grain`.
func grainCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:   "grain",
		Short: "Inspect, query, repair and delete grains",
		Example: `  granary grain ls account
  granary grain get account/42
  granary grain history account/42`,
	}, grainGetCommand(a, t), grainQueryCommand(a, t), grainHistoryCommand(a, t), grainListCommand(a, t),
		grainSuspendedCommand(a, t), grainRepairCommand(a, t), grainDeleteCommand(a, t))
}

// oneGrain is the argument KIND/KEY.
func oneGrain(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return cli.Usage(cmd, "%s takes one KIND/KEY, for example account/42; got %s", cmd.CommandPath(),
			cli.Plural(len(args), "argument"))
	}
	if _, err := grains.ParseRef(args[0]); err != nil {
		return cli.Usage(cmd, "%s: %w", cmd.CommandPath(), err)
	}
	return nil
}

// grainFailure adds the next step for a grain to the error of a call.
func grainFailure(grain string, err error) *cli.Failure {
	f := cli.AsFailure(err)
	if f.HasCode(codes.OutOfRange) {
		f.Next = "granary grain history " + cli.ShellQuote(grain) + " --newest --limit 1"
	}
	return f
}

// kindAndPrefix accepts the argument KIND[/PREFIX].
func kindAndPrefix(cmd *cobra.Command, args []string) error {
	if len(args) != 1 || args[0] == "" || strings.HasPrefix(args[0], "/") {
		return cli.Usage(cmd, "%s takes a KIND or KIND/PREFIX, for example account or account/4", cmd.CommandPath())
	}
	return nil
}

func grainListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var limit uint64
	cmd := &cobra.Command{
		Use:   "ls KIND[/PREFIX]",
		Short: "List the grains of a kind",
		Long: `Lists grains in key order without activating them.

JSON output, one object per line: grain, and the seq and time of its last record.`,
		Example: `  granary grain ls account
  granary grain ls account/40 --limit 0 -o json`,
		Args:              kindAndPrefix,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			return listGrains(cmd.Context(), a, t, args[0], limit)
		},
	}
	cmd.Flags().Uint64Var(&limit, "limit", 1000, "maximum `number` of grains; 0 for all")
	return cmd
}

// grainJSON is the form of a listed grain under -o json.
type grainJSON struct {
	Grain string `json:"grain"`
	Seq   uint64 `json:"seq"`
	Time  string `json:"time,omitempty"`
}

func listGrains(ctx context.Context, a *cli.App, t *cli.Target, argument string, limit uint64) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	client := granaryv1.NewGrainServiceClient(conn.Call("grain ls " + argument))
	table := a.NewTable("GRAIN", ">SEQ", "TIME")
	kind, prefix, _ := cutGrain(argument)
	return cli.PrintPages(table, limit, "grain",
		func(size uint32, token string) ([]*granaryv1.GrainSummary, string, error) {
			page, err := client.List(ctx, &granaryv1.ListRequest{Kind: kind, Prefix: prefix, PageSize: size, PageToken: token})
			return page.GetGrains(), page.GetNextPageToken(), err
		}, func(g *granaryv1.GrainSummary) error {
			view := grainJSON{g.GetGrain(), g.GetSeq(), cli.JSONTime(g.GetTime())}
			return table.Item(view, g.GetGrain(), fmt.Sprint(g.GetSeq()), cli.TimeText(g.GetTime()))
		})
}

// cutGrain cuts KIND/KEY, or KIND alone.
func cutGrain(s string) (kind, key string, hasKey bool) { return strings.Cut(s, "/") }

func grainDeleteCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "delete KIND/KEY",
		Short: "Delete a grain and erase its history",
		Long: `Deletes a grain's state, history, reminders and dead letters at once. This cannot be undone. The bytes leave
every replica and the archive in the background; "granary storage compact --wait" erases them now.

What the grain sent to other grains stays there, and existing backups keep their copy. A later event for the same key
starts a new grain. Deleting a grain that does not exist is an error.

JSON output: grain, records, position.`,
		Example:           "  granary grain delete account/42 --yes",
		Args:              oneGrain,
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			grain := args[0]
			if !yes {
				return cli.Usage(cmd, "deleting %s cannot be undone; add --yes to confirm", cli.Plain(grain))
			}
			r, err := granaryv1.NewRetentionServiceClient(t.For(cmd)).
				DeleteGrain(cmd.Context(), &granaryv1.DeleteGrainRequest{Grain: grain})
			switch kind, _, _ := cutGrain(grain); {
			case err != nil:
				return err
			case r.GetRecords() == 0:
				return cli.Fail("granary grain ls "+kind, "grain delete: %s does not exist", cli.Plain(grain))
			case a.JSON():
				return a.PrintJSON(map[string]any{"grain": grain, "records": r.GetRecords(), "position": r.GetPosition()})
			}
			_, err = fmt.Fprintf(a.Out, "deleted %s and its %s\nto erase the bytes now: granary storage compact --wait\n",
				cli.Plain(grain), cli.Plural(r.GetRecords(), "record"))
			return err
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required")
	return cmd
}
