package commands

import (
	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cmd/granary/config"
)

// devCommand is `granary dev`.
func (a *app) devCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Start a single node for development",
		Long: `Starts a single node that serves gRPC and JSON on one port. Without --data-dir, its data is removed
on exit. "granary start --help" describes shutdown, supervision and the gateway limits.

JSON output, each time the node becomes ready: listen, dataDir, temporary.`,
		Example: `  granary dev
  granary dev --data-dir ./data --listen 127.0.0.1:7180`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.configuration(cmd, config.Sources{Form: config.Alone})
			if err != nil {
				return err
			}
			return a.runNode(cmd.Context(), "dev", c)
		},
	}
	bindConfiguration(cmd, true)
	return cmd
}
