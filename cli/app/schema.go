package app

import (
	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains/app/schema"
)

const (
	schemaFile     = "app.schema.json"
	schemaModeline = "# yaml-language-server: $schema=" + schemaFile
)

func schemaCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print the JSON Schema of app files, for editors",
		Long: `Prints a JSON Schema with which an editor completes, describes and checks the keys of an app file. It needs no
node. Save it beside the app, and start the app with this line:

  ` + schemaModeline + `

The schema does not check expressions or references to names; "granary app apply --dry-run" does.`,
		Example: "  granary app schema > " + schemaFile,
		Args:    cli.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			_, err := a.Out.Write(schema.JSON())
			return err
		},
	}
}
