package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cmd/granary/config"
)

// startCommand is `granary start`.
func (a *app) startCommand() *cobra.Command {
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
` + a.limitTable() + `
JSON output: as for "granary dev". With --print-config, one object per line: key, value, origin.`,
		Example: `  granary start --data-dir ./data --print-config > granary.yaml
  granary start --config granary.yaml`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := a.configuration(cmd, config.Sources{Form: config.Clustered, File: file, Environ: a.Environ})
			if err != nil {
				return err
			}
			if show {
				return a.printConfiguration(c)
			}
			return a.runNode(cmd.Context(), "start", c)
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
	if a.format != formatJSON {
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
