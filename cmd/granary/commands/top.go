package commands

import (
	"context"
	"errors"
	"fmt"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/spf13/cobra"
)

// topCommand is `granary top`.
func (a *app) topCommand() *cobra.Command {
	t := &target{}
	var once bool
	var every time.Duration
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show live node, shard and grain activity",
		Long: `Shows cluster health, node load, replica moves, and the busiest shards and grains over the last few
seconds. LOAD is the greater of CPU utilization and the fill level of the fullest queue. If the target fails, top
switches to another node.

Keys: q quits, s changes the sort column, r reverses the order, up and down scroll, space pauses.

JSON output: at, by, status, nodes and shards (as for "status", "node ls" and "shard ls"), hotGrains (grain,
shard, node, turnsPerSecond, mostTurnsPerSecond, shareOfShard), silentNodes.`,
		Example: `  granary top
  granary top -o json | jq -r '.hotGrains[0].grain'`,
		Args: noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every < 100*time.Millisecond {
				return usageFailure(cmd, "%s: --every: want at least 100ms, got %v", cmd.CommandPath(), every)
			}
			return a.top(cmd.Context(), t, once, every)
		},
	}
	t.addTo(cmd)
	cmd.Flags().BoolVar(&once, "once", false, "print once and exit; implied by -o json or without a terminal")
	cmd.Flags().DurationVar(&every, "every", time.Second, "refresh interval")
	return cmd
}

func (a *app) top(ctx context.Context, t *target, once bool, every time.Duration) error {
	w := newTopWatch(t)
	defer w.close()
	if once || a.format == formatJSON || a.screen.width == 0 || !a.screen.inTerminal {
		f, moved, err := w.frame(ctx)
		if err != nil {
			return err
		}
		for _, why := range moved {
			fmt.Fprintln(a.Err, plain(why+"; switched to another node"))
		}
		if a.format == formatJSON {
			return a.printJSON(f.json())
		}
		_, err = fmt.Fprintln(a.Out, f.view(topScreen{width: a.screen.width, paint: a.screen.out}))
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := &topModel{ctx: ctx, watch: w, every: every, asked: w.addresses[0], screen: topScreen{width: a.screen.width, live: true, paint: a.screen.out}}
	_, err := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(a.In), tea.WithOutput(unguarded(a.Out)),
		tea.WithEnvironment(a.Environ), tea.WithoutSignalHandler()).Run()
	if errors.Is(err, tea.ErrProgramKilled) && ctx.Err() != nil {
		return nil // a signal, which is how a view that has no end is ended
	}
	if accessDenied(m.failed) {
		return m.failed
	}
	return err
}

// topJSON is the form of a frame under -o json.
type topJSON struct {
	At          string         `json:"at"`
	By          string         `json:"by"`
	Status      statusJSON     `json:"status"`
	Nodes       []nodeJSON     `json:"nodes"`
	Shards      []shardJSON    `json:"shards"`
	HotGrains   []hotGrainJSON `json:"hotGrains"`
	SilentNodes []uint64       `json:"silentNodes,omitempty"`
}

type hotGrainJSON struct {
	Grain              string  `json:"grain"`
	Shard              uint64  `json:"shard"`
	Node               uint64  `json:"node"`
	TurnsPerSecond     float64 `json:"turnsPerSecond"`
	MostTurnsPerSecond float64 `json:"mostTurnsPerSecond"`
	ShareOfShard       float64 `json:"shareOfShard"`
}

func (f *topFrame) json() topJSON {
	out := topJSON{At: f.at.UTC().Format(time.RFC3339Nano), By: f.by, Status: statusOf(f.status), Nodes: []nodeJSON{}, Shards: []shardJSON{}, HotGrains: []hotGrainJSON{}, SilentNodes: f.silent}
	for _, n := range f.nodes {
		out.Nodes = append(out.Nodes, nodeOf(n))
	}
	for _, s := range f.shards {
		out.Shards = append(out.Shards, shardOf(s))
	}
	for _, g := range f.hot {
		out.HotGrains = append(out.HotGrains, hotGrainJSON{g.GetGrain(), g.GetShard(), g.GetNode(), g.GetTurnsPerSecond(), g.GetMostTurnsPerSecond(), g.GetShareOfShard()})
	}
	return out
}
