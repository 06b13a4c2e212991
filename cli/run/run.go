// Package run holds the commands that start nodes and create their keys: dev, start, demo, mock-bank, cert and key.
package run

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/config"
)

// Commands returns the top-level commands of this group.
func Commands(a *cli.App, h *Host) []*cobra.Command {
	return []*cobra.Command{devCommand(a, h), startCommand(a, h), demoCommand(a, h), mockBankCommand(a),
		certCommand(a), keyCommand(a)}
}

// startCommand is `granary start`.
func startCommand(a *cli.App, h *Host) *cobra.Command {
	var file string
	var show bool
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start a node from flags or a configuration file",
		Long: `Starts a node. Flags override environment variables such as GRANARY_LISTEN_API, which override the
configuration file. docs/reference/configuration.md describes every key.

On SIGINT or SIGTERM, the node refuses new events with a retryable error, commits those in flight and exits. A
second signal exits immediately. Neither loses acknowledged events.

A supervisor process restarts the node after a crash, unless it crashes too often. An event that crashes the node
twice or exceeds --turn-limit becomes a dead letter.
` + limitTable(h) + `
JSON output: as for "granary dev". With --print-config, one object per line: key, value, origin.`,
		Example: `  granary start --data-dir ./data --print-config > granary.yaml
  granary start --config granary.yaml`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := configuration(cmd, h, config.Sources{Form: config.Clustered, File: file, Environ: a.Environ})
			if err != nil {
				return err
			}
			if show {
				return printConfiguration(a, c)
			}
			return runNode(cmd.Context(), a, h, "start", c)
		},
	}
	f := cmd.Flags()
	f.StringVar(&file, "config", "", "YAML configuration `file`")
	f.BoolVar(&show, "print-config", false,
		"print the effective configuration with the source of each value, then exit")
	bindConfiguration(cmd, false)
	f.Lookup("data-dir").Usage = "data `directory`"
	_ = cmd.MarkFlagFilename("config", "yaml", "yml")
	return cmd
}

// settingJSON is the form of a setting under -o json.
type settingJSON struct {
	Key    string `json:"key"`
	Value  string `json:"value"`
	Origin string `json:"origin"`
}

func printConfiguration(a *cli.App, c *config.Effective) error {
	if !a.JSON() {
		_, err := fmt.Fprint(a.Out, c.YAML())
		return err
	}
	for _, s := range c.Settings() {
		if err := a.PrintJSONLine(settingJSON{s.Key, s.Value, string(s.Origin)}); err != nil {
			return err
		}
	}
	return nil
}

// devCommand is `granary dev`.
func devCommand(a *cli.App, h *Host) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Start a single node for development",
		Long: `Starts a single node that serves gRPC and JSON on one port. Without --data-dir, its data is removed
on exit. "granary start --help" describes shutdown, supervision and the gateway limits.

JSON output, each time the node becomes ready: listen, dataDir, temporary.`,
		Example: `  granary dev
  granary dev --data-dir ./data --listen 127.0.0.1:7180`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := configuration(cmd, h, config.Sources{Form: config.Alone})
			if err != nil {
				return err
			}
			return runNode(cmd.Context(), a, h, "dev", c)
		},
	}
	bindConfiguration(cmd, true)
	return cmd
}
