package app

import (
	"context"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset/starter"
)

// checkRecommend refuses the flags that do not apply to the chosen type of app.
func (in *initializer) checkRecommend(cmd *cobra.Command) error {
	foreign, problem := []string{"catalog", "scale"}, "needs --recommend"
	if in.recommend {
		foreign = []string{"label", "id", "time", "amount", "entity", "roles", "type"}
		problem = "does not apply with --recommend; choose the user, product, time and rating with --map FIELD=COLUMN"
	}
	if i := slices.IndexFunc(foreign, cmd.Flags().Changed); i >= 0 {
		return cli.Usage(cmd, "--%s %s", foreign[i], problem)
	} else if in.path == "-" && in.catalog == "-" {
		return cli.Usage(cmd, "only one of --from and --catalog can be standard input")
	}
	catalog, _ := os.Stat(in.catalog)
	rejects, _ := os.Stat(in.file.Rejects)
	if os.SameFile(catalog, rejects) {
		return cli.Usage(cmd, "--rejects would overwrite the catalogue")
	}
	for field := range in.file.Set {
		if field != "event" {
			return cli.Usage(cmd, "--set can only name the event, as in --set event=view")
		}
	}
	return nil
}

func (in *initializer) runRecommend(ctx context.Context) error {
	var catalog *datafile.Flags
	if in.catalog != "" {
		catalog = in.file.TakeCatalog()
	}
	r := starter.NewRecommender(in.choices)
	err := in.read(ctx, r.Draft, r.Read)
	if err != nil {
		return err
	}
	var flags, catalogFlags []string
	for pair := range slices.Chunk(in.fileFlags, 2) {
		if pair[0] != "--map" && pair[0] != "--set" {
			flags = append(flags, pair...)
		}
		if slices.Contains(datafile.CatalogFlagNames, pair[0]) {
			catalogFlags = append(catalogFlags, pair...)
		}
	}
	flags = importFlags(r.Draft, flags)
	commands := []string{importCommand(r.Draft, in.path, flags)}
	if catalog != nil {
		products, err := datafile.ReadCatalog(ctx, in.app, in.catalog, catalog, r.ReadCatalog)
		if err != nil {
			return err
		}
		products.Close()
		catalogFlags = append(importFlags(r.Catalog, catalogFlags), "--complete")
		commands = slices.Insert(commands, 0, importCommand(r.Catalog, in.catalog, catalogFlags))
	}
	return in.print(r.Draft, r.Source(commands...), flags, commands...)
}
