package run

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/config"
)

// keyCommand is `granary key`.
func keyCommand(a *cli.App) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "key",
		Short:   "Manage the gossip encryption key",
		Example: "  granary key generate gossip.key",
	}, keyGenerateCommand(a))
}

func keyGenerateCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "generate FILE",
		Short: "Generate a gossip encryption key",
		Long: `Writes 32 random bytes in base64 to a new file that only its owner can read. An existing file is
never overwritten. Copy the file securely to every node and set gossip_key_file.

JSON output: file.`,
		Example: "  granary key generate gossip.key",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return cli.Usage(cmd, "%s takes one output file, for example gossip.key", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			switch err := config.GenerateKey(args[0]); {
			case errors.Is(err, config.ErrKeyExists):
				return cli.Fail("choose another file name, or move the existing file", "key generate %s: %w", args[0],
					err)
			case err != nil:
				return cli.Fail("choose a file in a writable directory", "key generate: %w", err)
			}
			if a.JSON() {
				return a.PrintJSON(struct {
					File string `json:"file"`
				}{args[0]})
			}
			_, err := fmt.Fprintf(a.Out, "wrote a new key to %s; copy it to every node and set gossip_key_file\n",
				args[0])
			return err
		},
	}
}
