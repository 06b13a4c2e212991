package run

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/config"
	apps "github.com/granary-dev/granary/cli/demo"
	"github.com/granary-dev/granary/cli/demo/showcase"
	"github.com/granary-dev/granary/cli/fleet"
	"github.com/granary-dev/granary/internal/retry"
)

// Bounds of a demo.
const (
	maxDemoNodes = 9
	// demoStart is how long the nodes may take to be healthy.
	demoStart = time.Minute
	// demoShards is enough to see them spread, and few enough for a laptop.
	demoShards = 16
)

// demo holds the flags of `granary demo`, and what runs.
type demo struct {
	nodes  int
	listen string
	rate   float64
	run    time.Duration
	keep   bool
	app    *apps.App // nil without --app

	dir      string
	fleet    *fleet.Fleet
	examples *showcase.Showcase // nil with --app or without traffic
}

// demoCommand is `granary demo`.
func demoCommand(a *cli.App, h *Host) *cobra.Command {
	d := &demo{}
	var kind string
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a local cluster with sample traffic",
		Long: `Starts local node processes on free ports, and loads two example apps with generated history:
"cards" has a trained fraud model and open cases, and "store" runs a ranking experiment. Each then gets up to five
requests per second. Explore them in the console, whose address the demo prints.

The demo also sends --rate card transactions per second to the built-in kinds, and shows cluster health every second.
Use "granary node add", "kill", "restart" and "drain" in another terminal to try scaling and failover. Failed nodes
are not restarted automatically.

Ctrl-C stops the traffic, verifies every transaction, stops the nodes and removes their data. A second Ctrl-C exits
immediately.

With --app, the demo sends generated events to one built-in kind instead, and prints its query replies and up to
three messages per stream and second. Events are not verified on exit. The kinds are ` +
			strings.Join(apps.Kinds(), ", ") + `.

JSON output: once ready, dir and nodes (name, pid, listen, config, dataDir, log); on exit, the report of
"granary load run transactions". With --app, a line for every message or reply (stream or query, grain, payload);
on exit, acknowledged and messages.`,
		Example: `  granary demo --nodes 3
  granary demo --nodes 3 --rate 0 --listen 127.0.0.1:7080
  granary demo --rate 1000 --for 30s
  granary demo --app demand`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case d.nodes < 1 || d.nodes > maxDemoNodes:
				return cli.Usage(cmd, "%s: --nodes must be from 1 to %d", cmd.CommandPath(), maxDemoNodes)
			case !(d.rate >= 0 && d.rate <= 1e6):
				return cli.Usage(cmd, "%s: --rate must be from 0 to 1000000", cmd.CommandPath())
			case d.run < 0:
				return cli.Usage(cmd, "%s: --for must not be negative", cmd.CommandPath())
			case a.Executable == "":
				return cli.Fail("run granary by its full path", "demo: cannot locate this executable to start the nodes")
			}
			var err error
			if d.app, err = findApp(a, cmd, kind); err != nil {
				return err
			}
			// The demo chooses the port itself, because it must know the address and keep it across restarts.
			if strings.HasSuffix(d.listen, ":0") {
				d.listen = ""
			}
			if err := checkListen(cmd.Context(), d.listen); err != nil {
				return cli.Fail("stop the process that uses this port, or omit --listen to get a free one",
					"demo: cannot listen on %s: %w", d.listen, err)
			}
			ctx, cancel := context.WithCancel(cmd.Context())
			defer cancel()
			stop := onClosedOutput(a, cancel)
			defer stop()
			return startDemo(ctx, a, h, d)
		},
	}
	f := cmd.Flags()
	f.IntVar(&d.nodes, "nodes", 1, "`number` of nodes")
	f.StringVar(&d.listen, "listen", "", "loopback `HOST:PORT` of the first node's API (default: a free port)")
	f.Float64Var(&d.rate, "rate", 200, "event `rate` per second; 0 for an empty cluster without traffic")
	f.DurationVar(&d.run, "for", 0, "how long to run (default: until Ctrl-C)")
	f.BoolVar(&d.keep, "keep", false, "keep the nodes' data, configuration and logs")
	f.StringVar(&kind, "app", "", "run the application of the kind with this `name`")
	cli.CompleteFlag(cmd, "app", apps.Kinds()...)
	return cmd
}

// checkListen fails if the first node could not listen on the address that the user has chosen, if any.
func checkListen(ctx context.Context, address string) error {
	if address == "" {
		return nil
	}
	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	return l.Close()
}

func startDemo(ctx context.Context, a *cli.App, h *Host, d *demo) (err error) {
	if d.dir, err = os.MkdirTemp("", cli.DemoDirPrefix); err != nil {
		return cli.Fail("set TMPDIR to a writable directory with free space", "demo: %w", err)
	}
	defer endDemo(ctx, a, d)
	gone := make(chan string, maxDemoNodes)
	o := fleet.Options{Path: a.Executable, Environ: config.Without(a.Environ, h.Limits), Dir: d.dir, Nodes: d.nodes,
		Most: maxDemoNodes, Listen: d.listen, Shards: demoShards, Patience: shutdownTime,
		Gone: func(n *fleet.Node, how string) {
			select {
			case gone <- fmt.Sprintf("%s (PID %d) exited: %s; restart it with: granary node restart %s", n.Name,
				n.PID(), how, n.Name):
			default: // nobody listens any more
			}
		}}
	if d.fleet, err = fleet.New(ctx, o); err != nil {
		return cli.Fail("granary demo --help", "demo: cannot set up the nodes in %s: %w", d.dir, err)
	}
	a.BeforeExit(func() {
		d.fleet.Kill()
		d.remove()
	})
	if err := d.fleet.Start(); err != nil {
		return cli.Fail("granary demo --help", "demo: %w", err)
	}
	if err := awaitDemo(ctx, a, d); err != nil {
		return err
	}
	closeDoor, err := d.fleet.Serve()
	if err != nil {
		return cli.Fail("set TMPDIR to a shorter path", "demo: cannot open the control socket: %w", err)
	}
	defer closeDoor()
	if d.app == nil && d.rate > 0 {
		conn, err := targetOf(d.fleet.Nodes()[0]).DialCluster()
		if err != nil {
			return err
		}
		defer conn.Close()
		d.examples = showcase.New(conn)
		if err := loadExamples(ctx, a, d); err != nil {
			return err
		}
	}
	if err := announceDemo(a, d); err != nil {
		return err
	}
	return runDemo(ctx, a, d, gone)
}

func loadExamples(ctx context.Context, a *cli.App, d *demo) error {
	live := a.NewLiveLine()
	defer live.Clear()
	live.Show("loading the example apps and training their models")
	err := d.examples.Load(ctx)
	if err == nil || ctx.Err() != nil {
		return ctx.Err()
	}
	return cli.Fail("rerun with --keep to keep the node logs", "demo: cannot load the example apps: %w", err)
}

// endDemo stops what still runs, and cleans up.
func endDemo(ctx context.Context, a *cli.App, d *demo) {
	if d.fleet != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTime)
		defer cancel()
		for _, name := range d.fleet.Stop(ctx) {
			fmt.Fprintf(a.Err, "%s did not stop within %v and was killed\n", name, shutdownTime)
		}
	}
	d.remove()
	if d.keep {
		fmt.Fprintf(a.Err, "kept: %s\n", d.dir)
	}
}

func (d *demo) remove() {
	if !d.keep {
		removeFolder(d.dir)
	}
}

// targetOf is a node of the demo as commands call one.
func targetOf(n *fleet.Node) *cli.Target {
	return &cli.Target{Addresses: []string{n.API}, Timeout: time.Second}
}

// awaitDemo waits until every node says that all is well with as many nodes as there are.
func awaitDemo(ctx context.Context, a *cli.App, d *demo) error {
	live := a.NewLiveLine()
	defer live.Clear()
	end := time.Now().Add(demoStart)
	for {
		well := 0
		last := ""
		for _, n := range d.fleet.Nodes() {
			if how, ended := n.Ended(); ended {
				return cli.Fail("see the node's log above", "demo: %s exited before the cluster was healthy: %s%s",
					n.Name, how, lastWords(a, n))
			}
			s, err := cli.FetchStatus(ctx, targetOf(n).Call(n.Name))
			switch {
			case err != nil:
				last = err.Error()
			case cli.Healthy(s) && int(s.GetNodes()) == d.nodes:
				well++
			default:
				last = fmt.Sprintf("%s: %s", n.Name, s.GetSentence())
			}
		}
		switch {
		case well == d.nodes:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case time.Now().After(end):
			return cli.Fail("rerun with --keep to keep the node logs", "demo: the nodes are not healthy after %v: %s%s",
				demoStart, last, lastWords(a, d.fleet.Nodes()[0]))
		}
		text := fmt.Sprintf("starting %s, %d healthy so far", cli.Plural(d.nodes, "node"), well)
		if last != "" {
			text += "; " + last
		}
		live.Show(text)
		if !retry.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}

// lastWords puts what a node said last on standard error, so that the failure is a line.
func lastWords(a *cli.App, n *fleet.Node) string {
	if words := strings.TrimSpace(n.LastWords()); words != "" {
		fmt.Fprintf(a.Err, "log of %s:\n", n.Name)
		for line := range strings.SplitSeq(words, "\n") {
			fmt.Fprintf(a.Err, "  %s\n", cli.Plain(line))
		}
	}
	return ""
}

// demoJSON is what a demo says under -o json when all is healthy.
type demoJSON struct {
	Dir   string        `json:"dir"`
	Nodes []fleet.State `json:"nodes"`
}

// announceDemo says what runs and what to try.
func announceDemo(a *cli.App, d *demo) error {
	nodes := d.fleet.Nodes()
	if a.JSON() {
		out := demoJSON{Dir: d.dir}
		for _, n := range nodes {
			out.Nodes = append(out.Nodes, n.State())
		}
		return a.PrintJSONLine(out)
	}
	bold := a.Screen.Out.Bold
	var b strings.Builder
	for _, n := range nodes {
		fmt.Fprintf(&b, "%s is listening on %s, PID %d\n", bold(n.Name), bold(n.API), n.PID())
	}
	kept := "removed on exit"
	if d.keep {
		kept = "kept"
	}
	fmt.Fprintf(&b, "data directory %s (%s)\n", d.dir, kept)
	first, victim := nodes[0], nodes[min(1, len(nodes)-1)]
	fmt.Fprintf(&b, "console at %s\n", bold("http://"+first.API+"/ui/"))
	if d.examples != nil {
		b.WriteString(showcase.Guide(first.API))
	}
	fmt.Fprintf(&b, "\nTry in another terminal:\n  granary top --target %[1]s\n"+
		"  granary status --target %[1]s\n  granary shard ls --target %[1]s\n", first.API)
	if d.app != nil {
		b.WriteString(appSuggestions(d.app, first.API))
	}
	fmt.Fprintf(&b, "  granary node add    # add a node and watch the cluster rebalance\n")
	fmt.Fprintf(&b, "  granary node kill %s    # simulate a crash, then check the status\n", victim.Name)
	fmt.Fprintf(&b, "  granary node restart %s    # bring the node back\n", victim.Name)
	fmt.Fprintf(&b, "\nPress Ctrl-C to stop.\n")
	if d.app != nil {
		fmt.Fprintf(&b, "\n%s\n", d.app.Summary)
	}
	_, err := fmt.Fprint(a.Out, b.String())
	return err
}
