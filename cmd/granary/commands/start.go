package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cmd/granary/config"
)

// startCommand is `granary start`.
func (a *app) startCommand(h *nodeHost) *cobra.Command {
	var file string
	var show bool
	cmd := &cobra.Command{
		Use:   "start",
		Short: "Start a node from flags or a configuration file",
		Long: `Starts a node. Flags override environment variables such as GRANARY_LISTEN_API, which override the
configuration file. docs/configuration.md describes every key.

On SIGINT or SIGTERM, the node refuses new events with a retryable error, commits those in flight and exits. A
second signal exits immediately. Neither loses acknowledged events.

A supervisor process restarts the node after a crash, unless it crashes too often. An event that crashes the node
twice or exceeds --turn-limit becomes a dead letter.
` + limitTable(h) + `
JSON output: as for "granary dev". With --print-config, one object per line: key, value, origin.`,
		Example: `  granary start --data-dir ./data --print-config > granary.yaml
  granary start --config granary.yaml`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := configuration(cmd, h, config.Sources{Form: config.Clustered, File: file, Environ: a.Environ})
			if err != nil {
				return err
			}
			if show {
				return a.printConfiguration(c)
			}
			return a.runNode(cmd.Context(), h, "start", c)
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

func (a *app) printConfiguration(c *config.Effective) error {
	if !a.json() {
		_, err := fmt.Fprint(a.Out, c.YAML())
		return err
	}
	for _, s := range c.Settings() {
		if err := a.printJSONLine(settingJSON{s.Key, s.Value, string(s.Origin)}); err != nil {
			return err
		}
	}
	return nil
}

// devCommand is `granary dev`.
func (a *app) devCommand(h *nodeHost) *cobra.Command {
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
			c, err := configuration(cmd, h, config.Sources{Form: config.Alone})
			if err != nil {
				return err
			}
			return a.runNode(cmd.Context(), h, "dev", c)
		},
	}
	bindConfiguration(cmd, true)
	return cmd
}
