package admin

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// planCommand is `granary plan`.
func planCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	var limit int
	cmd := &cobra.Command{
		Use:   "plan",
		Short: "Show planned and recent placement changes",
		Long: `Shows planned, waiting and recent changes to replica and leader placement, each with its reason,
including manual drains and moves. The plan is the target node's view; the meta group's leader applies it
within seconds. "granary top" shows the progress of moves.

JSON output: next (why, shard), waits, recent (why, shard, time).`,
		Example: `  granary plan
  granary plan -o json | jq -r '.next[].why'`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if limit < 0 {
				return cli.Usage(cmd, "%s: --limit must not be negative", cmd.CommandPath())
			}
			return showPlan(cmd.Context(), a, t, limit)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().IntVar(&limit, "limit", 20, "maximum `number` of changes per section; 0 for all")
	return cmd
}

// planJSON is the form of a plan under -o json.
type planJSON struct {
	Next   []plannedJSON `json:"next"`
	Waits  []string      `json:"waits"`
	Recent []plannedJSON `json:"recent"`
}

type plannedJSON struct {
	Why   string `json:"why"`
	Shard uint64 `json:"shard,omitempty"`
	Time  string `json:"time,omitempty"`
}

func showPlan(ctx context.Context, a *cli.App, t *cli.Target, limit int) error {
	p, err := granaryv1.NewClusterServiceClient(t.Call("plan")).Plan(ctx, &granaryv1.PlanRequest{})
	if err != nil {
		return err
	}
	if a.JSON() {
		return a.PrintJSON(planJSON{plannedOf(p.GetNext(), limit), append([]string{}, first(p.GetWaits(), limit)...),
			plannedOf(p.GetRecent(), limit)})
	}
	bold := a.Screen.Out.Bold
	var b strings.Builder
	part := func(title, none string, lines []string) {
		if len(lines) == 0 {
			if none != "" {
				fmt.Fprintf(&b, "%s\n", none)
			}
			return
		}
		fmt.Fprintf(&b, "%s\n", bold(title))
		for _, line := range first(lines, limit) {
			fmt.Fprintf(&b, "  %s\n", cli.Plain(line))
		}
		if more := len(lines) - len(first(lines, limit)); more > 0 {
			fmt.Fprintf(&b, "  and %d more\n", more)
		}
	}
	part("planned changes", "no planned changes", plannedLines(p.GetNext()))
	part("waiting", "", p.GetWaits())
	part("recent changes", "no recent changes", plannedLines(p.GetRecent()))
	_, err = fmt.Fprint(a.Out, b.String())
	return err
}

// first are the first of a list; 0: all.
func first[T any](all []T, limit int) []T {
	if limit == 0 {
		return all
	}
	return all[:min(limit, len(all))]
}

func plannedOf(all []*granaryv1.PlannedChange, limit int) []plannedJSON {
	out := []plannedJSON{}
	for _, c := range first(all, limit) {
		out = append(out, plannedJSON{c.GetWhy(), c.GetShard(), cli.JSONTime(c.GetTime())})
	}
	return out
}

func plannedLines(all []*granaryv1.PlannedChange) (lines []string) {
	for _, c := range all {
		line := c.GetWhy()
		if c.GetTime() != nil {
			line = c.GetTime().AsTime().UTC().Format("2006-01-02 15:04:05Z") + "  " + line
		}
		lines = append(lines, line)
	}
	return lines
}
