package grain

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/protoexport"
)

// ProtoCommand is `granary proto`.
func ProtoCommand(a *cli.App) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "proto",
		Short:   "Export protobuf definitions for clients",
		Example: "  granary proto export proto",
	}, protoExportCommand(a))
}

func protoExportCommand(a *cli.App) *cobra.Command {
	var force bool
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Write the .proto files of the API and of this binary's kinds",
		Long: `Write the .proto files of the API and of this binary's kinds to DIR, with their imports. No running
node is needed.

For each kind, the export covers the protobuf packages of its state, events and queries. Granary's own
files keep their comments; the others are rebuilt from the descriptors in the binary.

JSON output: dir, files.`,
		Example: `  granary proto export proto
  protoc -I proto --python_out=. $(find proto -name '*.proto')`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) != 1 || args[0] == "" {
				return cli.Usage(cmd, "%s requires one output directory", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			files, err := protoexport.Write(args[0], a.Catalog.Kinds(), force)
			switch {
			case errors.Is(err, protoexport.ErrDiffers):
				return cli.Fail("choose another directory, or add --force to overwrite", "proto export: %w", err)
			case err != nil:
				return err
			case a.JSON():
				return a.PrintJSON(map[string]any{"dir": args[0], "files": files})
			}
			_, err = fmt.Fprintf(a.Out, "wrote %d files to %s\n", len(files), args[0])
			return err
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "overwrite existing files that differ")
	return cmd
}
