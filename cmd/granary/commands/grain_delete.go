package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func (a *app) grainDeleteCommand(t *target) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:     "delete KIND/KEY",
		Aliases: []string{"rm"},
		Short:   "Delete a grain and erase its history",
		Long: `Deletes a grain's state, history, reminders and dead letters at once. This cannot be undone. The bytes leave
every replica and the archive in the background; "granary storage compact --wait" erases them now.

What the grain sent to other grains stays there, and existing backups keep their copy. A later event for the same key
starts a new grain. Deleting a grain that does not exist is an error.

JSON output: grain, records, position.`,
		Example:           "  granary grain delete account/42 --yes",
		Args:              oneGrain,
		ValidArgsFunction: a.completeGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			grain := args[0]
			if !yes {
				return usageFailure(cmd, "deleting %s cannot be undone; add --yes to confirm", plain(grain))
			}
			r, err := callRetention(cmd, t, retentionClient.DeleteGrain, &granaryv1.DeleteGrainRequest{Grain: grain})
			switch kind, _, _ := cutGrain(grain); {
			case err != nil:
				return err
			case r.GetRecords() == 0:
				return failed("granary grain ls "+kind, "grain delete: %s does not exist", plain(grain))
			case a.format == formatJSON:
				return a.printJSON(map[string]any{"grain": grain, "records": r.GetRecords(), "position": r.GetPosition()})
			}
			_, err = fmt.Fprintf(a.Out, "deleted %s and its %s\nto erase the bytes now: granary storage compact --wait\n",
				plain(grain), several(r.GetRecords(), "record"))
			return err
		},
	}
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletion; required")
	return cmd
}
