package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
)

// topCommand is `granary top`.
func topCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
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
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if every < 100*time.Millisecond {
				return cli.Usage(cmd, "%s: --every: want at least 100ms, got %v", cmd.CommandPath(), every)
			}
			return runTop(cmd.Context(), a, t, once, every)
		},
	}
	t.AddTo(cmd)
	cmd.Flags().BoolVar(&once, "once", false, "print once and exit; implied by -o json or without a terminal")
	cmd.Flags().DurationVar(&every, "every", time.Second, "refresh interval")
	return cmd
}

func runTop(ctx context.Context, a *cli.App, t *cli.Target, once bool, every time.Duration) error {
	w := newTopWatch(t)
	defer w.close()
	if once || a.JSON() || a.Screen.Width == 0 || !a.Screen.InTerminal {
		f, moved, err := w.frame(ctx)
		if err != nil {
			return err
		}
		for _, why := range moved {
			fmt.Fprintln(a.Err, cli.Plain(why+"; switched to another node"))
		}
		if a.JSON() {
			return a.PrintJSON(f.json())
		}
		_, err = fmt.Fprintln(a.Out, f.view(topScreen{width: a.Screen.Width, paint: a.Screen.Out}))
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	m := &topModel{ctx: ctx, watch: w, every: every, asked: w.addresses[0],
		screen: topScreen{width: a.Screen.Width, live: true, paint: a.Screen.Out}}
	_, err := tea.NewProgram(m, tea.WithContext(ctx), tea.WithInput(a.In), tea.WithOutput(cli.Unguarded(a.Out)),
		tea.WithEnvironment(a.Environ), tea.WithoutSignalHandler()).Run()
	if errors.Is(err, tea.ErrProgramKilled) && ctx.Err() != nil {
		return nil // a signal, which is how a view that has no end is ended
	}
	if cli.AccessDenied(m.failed) {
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
	out := topJSON{At: f.at.UTC().Format(time.RFC3339Nano), By: f.by, Status: statusOf(f.status), Nodes: []nodeJSON{},
		Shards: []shardJSON{}, HotGrains: []hotGrainJSON{}, SilentNodes: f.silent}
	for _, n := range f.nodes {
		out.Nodes = append(out.Nodes, nodeOf(n))
	}
	for _, s := range f.shards {
		out.Shards = append(out.Shards, shardOf(s))
	}
	for _, g := range f.hot {
		out.HotGrains = append(out.HotGrains, hotGrainJSON{g.GetGrain(), g.GetShard(), g.GetNode(), g.GetTurnsPerSecond(),
			g.GetMostTurnsPerSecond(), g.GetShareOfShard()})
	}
	return out
}

// topModel is `granary top` on a terminal: frames come one after the other, keys in between.
type topModel struct {
	ctx   context.Context
	watch *topWatch
	every time.Duration
	asked string // the first address, said until there is a frame

	screen topScreen
	frame  *topFrame
	// failed is why there is no newer frame, nil while frames come.
	failed error
}

// topFrameMsg is a frame that came, or why none did.
type topFrameMsg struct {
	frame *topFrame
	moved []string
	err   error
}

// topTickMsg asks for the next frame.
type topTickMsg struct{}

// Init implements [tea.Model].
func (m *topModel) Init() tea.Cmd { return m.ask }

// ask is run beside the program. There is one at a time: the next tick is made when its frame has come.
func (m *topModel) ask() tea.Msg {
	f, moved, err := m.watch.frame(m.ctx)
	return topFrameMsg{f, moved, err}
}

// Update implements [tea.Model].
func (m *topModel) Update(msg tea.Msg) (tea.Model, tea.Cmd) {
	switch msg := msg.(type) {
	case tea.WindowSizeMsg:
		m.screen.width, m.screen.height = msg.Width, msg.Height
	case tea.KeyPressMsg:
		return m, m.key(msg.String())
	case topFrameMsg:
		if m.failed = msg.err; cli.AccessDenied(msg.err) {
			return m, tea.Quit
		}
		if msg.err == nil {
			m.frame = msg.frame
			m.screen.trouble = ""
			if len(msg.moved) > 0 {
				m.screen.trouble = strings.Join(msg.moved, ", ") + "; switched to " + msg.frame.by
			}
		}
		return m, tea.Tick(m.every, func(time.Time) tea.Msg { return topTickMsg{} })
	case topTickMsg:
		if m.screen.paused {
			return m, tea.Tick(m.every, func(time.Time) tea.Msg { return topTickMsg{} })
		}
		return m, m.ask
	}
	return m, nil
}

func (m *topModel) key(key string) tea.Cmd {
	s := &m.screen
	switch key {
	case "q", "ctrl+c", "esc":
		return tea.Quit
	case "s":
		s.order, s.skip = (s.order+1)%topOrders, 0
	case "r":
		s.backwards, s.skip = !s.backwards, 0
	case "space":
		s.paused = !s.paused
	case "down", "j", "pgdown":
		if m.frame != nil {
			s.skip = min(s.skip+step(key), max(0, len(m.frame.shards)-1))
		}
	case "up", "k", "pgup":
		s.skip = max(0, s.skip-step(key))
	case "home", "g":
		s.skip = 0
	}
	return nil
}

func step(key string) int {
	if strings.HasPrefix(key, "pg") {
		return 10
	}
	return 1
}

// View implements [tea.Model].
func (m *topModel) View() tea.View {
	v := tea.NewView(m.text())
	v.AltScreen = true
	return v
}

func (m *topModel) text() string {
	s := m.screen
	if m.failed != nil {
		s.trouble = "no node is reachable, showing stale data: " + m.failed.Error()
	}
	switch {
	case m.frame != nil:
		return m.frame.view(s)
	case m.failed != nil:
		return s.paint.Red(s.cut(cli.Plain(m.failed.Error()))) + "\n\n" + s.cut("retrying; press q to quit")
	}
	return "connecting to " + m.asked + " …"
}
