package backup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/node/backup"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

func repeatErasuresCommand(a *cli.App) *cobra.Command {
	var t cli.Target
	var yes bool
	cmd := &cobra.Command{
		Use:   "repeat-erasures FILE",
		Short: "Repeat the deletions that a restore has undone",
		Long: `Deletes the grains, entities and apps in the file erasures.jsonl, which "granary restore" writes to the data
directory. First remove the lines of the deletions that were mistakes. Run it before clients use the restored cluster,
because it also deletes what they have added to those keys. If the command is interrupted, run it again.

JSON output: repeated.`,
		Example: "  granary backup repeat-erasures ./data/erasures.jsonl --yes",
		Args:    cli.NamedArgs("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			data, err := os.ReadFile(args[0])
			if err != nil {
				return cli.Usage(cmd, "%w", err)
			}
			erasures, err := backup.ParseErasures(data)
			if err != nil {
				return cli.Usage(cmd, "%s: %w", cli.Plain(args[0]), err)
			}
			count := cli.Plural(len(erasures), "deletion")
			if !yes {
				return cli.Usage(cmd, "repeating %s cannot be undone; add --yes to confirm", count)
			}
			conn, err := t.Dial()
			if err != nil {
				return err
			}
			defer conn.Close()
			for _, e := range erasures {
				err := repeatErasure(cmd.Context(), conn.Call("backup repeat-erasures"), e)
				if err != nil {
					fmt.Fprintf(a.Err, "stopped at %s\n", cli.Plain(e.String()))
					return err
				}
			}
			return a.Result(map[string]int{"repeated": len(erasures)}, "repeated "+count)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "confirm the deletions; required")
	return cmd
}

// repeatErasure succeeds if the grain or app is already gone.
func repeatErasure(ctx context.Context, conn grpc.ClientConnInterface, e backup.Erasure) error {
	if e.App == "" {
		_, err := granaryv1.NewRetentionServiceClient(conn).DeleteGrain(ctx, &granaryv1.DeleteGrainRequest{Grain: e.Grain})
		return err
	}
	_, err := appv1.NewAppServiceClient(conn).DeleteApp(ctx, &appv1.DeleteAppRequest{App: e.App})
	var failure *cli.Failure
	if errors.As(err, &failure) && failure.HasCode(codes.NotFound) {
		return nil
	}
	return err
}
