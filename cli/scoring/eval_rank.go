package scoring

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	appcli "github.com/granary-dev/granary/cli/app"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/eval"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

func (e *appEvaluation) addRankFlags(cmd *cobra.Command) {
	addRecommendFlags(cmd, &e.recommend)
	e.input.AddScaleFlag(cmd)
	f := cmd.Flags()
	f.StringVar(&e.rank, "rank", "", "`name` of the ranking to measure (default: the only one, if no event is decided)")
	f.StringVar(&e.variant, "variant", "", "`name` of the ranking's variant to measure (default: the first)")
	f.StringVar(&e.catalog, "catalog", "", "`file` with the items of a ranking")
	f.Lookup("test-from").Usage = "test the rows from this UTC `time` on (default: the last 20%, or all for a ranking)"
}

// measuresRanking refuses the flags of the other type of evaluation.
func (e *appEvaluation) measuresRanking(cmd *cobra.Command, s *appv1.Spec) (bool, error) {
	ranks := e.rank != "" || len(s.Rank) > 0 && len(s.Decide) == 0
	foreign := []string{"variant", "catalog", "min-rating", "include-seen", "sample", "scale"}
	subject := "a ranking; choose one with --rank"
	if ranks {
		foreign, subject = []string{"label", "labels", "label-delay", "exclude-known-from", "scores"}, "decisions"
	}
	if i := slices.IndexFunc(foreign, cmd.Flags().Changed); i >= 0 {
		return false, cli.Usage(cmd, "%s: --%s applies only to %s", cmd.CommandPath(), foreign[i], subject)
	}
	return ranks, checkRecommendFlags(cmd, e.recommend)
}

func (e *appEvaluation) runRanking(ctx context.Context, a *cli.App, h *run.Host, file *appcli.File, data string) error {
	app, err := eval.NewRankApp(file.Spec,
		eval.RankChoices{Rank: e.rank, Event: e.event, Variant: e.variant, Catalog: e.catalog != ""})
	if err != nil {
		return cli.Fail("", "eval app: %w", err)
	}
	in := eval.RankInput{Source: file.Source, Request: datafile.TakeScoped(e.input.Set, app.Request.Name)}
	if app.Catalog != nil {
		schema := &dataset.AppSchema{Warn: e.file.Schema.Warn, Required: []string{app.Item}}
		schema.UseDraft(app.CatalogRows)
		in.Catalog, err = datafile.ReadCatalog(ctx, a, e.catalog, e.input.TakeCatalog(), schema.Read)
		if err != nil {
			return err
		}
		defer in.Catalog.Close()
	}
	if spec.Index(app.Event.Fields, "event") < 0 {
		delete(e.input.Set, "event") // so that the flags of eval recommend work
	}
	e.file.Schema.UseDraft(app.Event)
	e.file.Schema.Required = []string{app.Event.EventSpec.Time, app.User, app.Item}
	rows, err := e.file.Read(ctx, a, data, &e.input)
	if err != nil {
		return err
	}
	defer rows.Close()
	e.recommend.Period = e.period
	plan, err := eval.PlanRecommend(ctx, app.Data(filepath.Base(data), rows, e.input.Scale), e.recommend)
	if err != nil {
		return cmp.Or[error](ctx.Err(), cli.Fail(otherRatings, "eval app: %w", err))
	}
	return evaluate(ctx, a, h, recommendShards, e.report, func(ctx context.Context, _ *cli.Target, conn *cli.Conn,
		progress eval.Progress) (evalResult, error) {
		in.Models, err = file.ModelFiles(ctx, conn)
		if err != nil {
			return nil, err
		}
		return app.Run(ctx, conn, plan, in, progress)
	})
}
