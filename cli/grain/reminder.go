package grain

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// reminderCommand is `granary reminder`.
func reminderCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:     "reminder",
		Short:   "Inspect reminders (durable timers)",
		Example: "  granary reminder ls account",
	}, reminderListCommand(a, t))
}

func reminderListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var limit uint64
	var exact bool
	cmd := &cobra.Command{
		Use:   "ls KIND[/PREFIX]",
		Short: "List pending reminders",
		Long: `Lists pending reminders in key order without activating grains. A reminder that is more than a
second overdue indicates a full disk, a node that is catching up, or a grain that cannot be loaded (check with
"granary grain get").

JSON output, one object per line: grain, id (unique per grain), due, every (if periodic), type, payload.`,
		Example: `  granary reminder ls account
  granary reminder ls account/42 --exact`,
		Args: func(cmd *cobra.Command, args []string) error {
			if err := kindAndPrefix(cmd, args); err != nil || !exact {
				return err
			}
			if _, err := grains.ParseRef(args[0]); err != nil {
				return cli.Usage(cmd, "%s --exact takes one KIND/KEY: %w", cmd.CommandPath(), err)
			}
			return nil
		},
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			return listReminders(cmd.Context(), a, t, args[0], exact, limit)
		},
	}
	cmd.Flags().Uint64Var(&limit, "limit", 1000, "maximum `number` of reminders; 0 for all")
	cmd.Flags().BoolVar(&exact, "exact", false, "match the whole key instead of a prefix")
	return cmd
}

// reminderJSON is the form of a reminder under -o json.
type reminderJSON struct {
	Grain   string          `json:"grain"`
	ID      uint64          `json:"id"`
	Due     string          `json:"due"`
	Every   string          `json:"every,omitempty"`
	Type    string          `json:"type"`
	Payload json.RawMessage `json:"payload,omitempty"`
}

func listReminders(ctx context.Context, a *cli.App, t *cli.Target, argument string, exact bool, limit uint64) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	client := granaryv1.NewGrainServiceClient(conn.Call("reminder ls " + argument))
	table := a.NewTable("GRAIN", ">ID", "DUE", "EVERY", "EVENT")
	kind, key, _ := cutGrain(argument)
	req := &granaryv1.ListRemindersRequest{Kind: kind, Prefix: key}
	if exact {
		req.Prefix, req.Key = "", key
	}
	return cli.PrintPages(table, limit, "reminder",
		func(size uint32, token string) ([]*granaryv1.Reminder, string, error) {
			req.PageSize, req.PageToken = size, token
			page, err := client.ListReminders(ctx, req)
			return page.GetReminders(), page.GetNextPageToken(), err
		}, func(r *granaryv1.Reminder) error {
			every, payload := cli.OptionalDuration(r.GetEvery()), payloadOf(r.GetPayload())
			return table.Item(reminderJSON{r.GetGrain(), r.GetId(), cli.JSONTime(r.GetDue()), every, r.GetType(), payload},
				r.GetGrain(), fmt.Sprint(r.GetId()), cli.TimeText(r.GetDue()), cli.Dash(every),
				cli.Clip(strings.TrimSpace(cli.LastPart(r.GetType())+" "+string(payload)), 80))
		})
}
