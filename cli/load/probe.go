package load

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/loadtest/crowd"
	"github.com/granary-dev/granary/loadtest/workload"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// loadProbe is what `granary load run probe` is called in its messages.
const loadProbe = "load run probe"

// probe holds the flags of `granary load run probe`.
type probe struct {
	crowd.Options
	lasts time.Duration
}

func loadProbeCommand(a *cli.App) *cobra.Command {
	t, p := &cli.Target{}, probe{}
	cmd := &cobra.Command{
		Use:   "probe",
		Short: "Check linearizability and exactly-once delivery",
		Long: `Runs concurrent clients that append to, transfer between and read grains of kind probe. Half use
streams and half unary calls; all retry through node restarts.

A history checker then looks for lost, duplicated or reordered events, stale reads, wrong totals and states that
differ from replay. On a violation, it prints the grain's operations and exits 1. Ctrl-C skips to the check; a
second one exits.

JSON output: run, seed, seconds, judge_seconds, operations, ok, failed, unknown, contended, known, resent,
reconnects, refusals, latency, grains, values, received, second_opinions, found, violations, story.`,
		Example: `  granary load run probe --for 10s
  granary load run probe --for 10m --clients 32 --seed 7 -o json`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if p.Clients < 1 || p.Grains < 1 || p.lasts <= 0 || p.Pause < 0 {
				return cli.Usage(cmd, "%s: --clients, --grains and --for must be positive, "+
					"and --pause must not be negative", cmd.CommandPath())
			}
			return runProbe(cmd.Context(), a, t, p)
		},
	}
	t.AddTo(cmd)
	f := cmd.Flags()
	f.DurationVar(&p.lasts, "for", time.Minute, "how long to run")
	f.IntVar(&p.Clients, "clients", 12, "`number` of clients")
	f.IntVar(&p.Grains, "grains", 64, "`number` of grains in use at a time, in addition to 4 contended ones")
	f.DurationVar(&p.Pause, "pause", 0, "mean delay between a client's operations")
	f.Uint64Var(&p.Seed, "seed", 0, "random `seed`; 0 picks one")
	return cmd
}

func runProbe(ctx context.Context, a *cli.App, t *cli.Target, p probe) error {
	conns, err := t.DialSeveral(ctx, loadProbe, p.Clients, (*cli.Target).Dial)
	if err != nil {
		return err
	}
	defer cli.CloseAll(conns)
	if err := hasProbe(ctx, conns[0]); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	for _, c := range conns {
		p.Conns = append(p.Conns, denialGuard{c, cancel})
	}
	if p.Seed == 0 {
		p.Seed = rand.Uint64N(1e9) + 1
	}
	p.Patience = t.Timeout
	clients, err := crowd.New(p.Options)
	if err != nil {
		return cli.Fail("granary load run probe --help", loadProbe+": %w", err)
	}
	err = letWork(ctx, a, clients, p.lasts)
	if cause := context.Cause(ctx); cli.AccessDenied(cause) {
		err = cause
	}
	if err != nil {
		return conns[0].Failure(loadProbe, err)
	}
	// The judge is heard even if the load was interrupted: then it is most wanted.
	report, err := hearJudge(context.WithoutCancel(ctx), a, clients)
	if err := showProbe(a, report); err != nil {
		return err
	}
	if err != nil {
		return conns[0].Failure(loadProbe+": reading back", err)
	}
	return probeVerdict(report)
}

// hasProbe fails if the node does not run the kind.
func hasProbe(ctx context.Context, conn *cli.Conn) error {
	kinds, err := cli.FetchKinds(ctx, conn.Call(loadProbe))
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(kinds, func(k *granaryv1.Kind) bool { return k.GetName() == workload.Kind }) {
		return cli.Fail("list the available kinds with: granary kind ls",
			loadProbe+": the node at %s does not run the kind %s", conn.Target, workload.Kind)
	}
	return nil
}

// letWork lets the clients work for a time and shows how they do.
func letWork(ctx context.Context, a *cli.App, clients *crowd.Crowd, lasts time.Duration) error {
	working, cancel := context.WithTimeout(ctx, lasts)
	defer cancel()
	live := a.NewLiveLine()
	defer live.Clear()
	start, worked := time.Now(), make(chan error, 1)
	go func() { worked <- clients.Work(working) }()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case err := <-worked:
			return err
		case <-ticker.C:
			n, elapsed := clients.Totals(), time.Since(start)
			live.Show(fmt.Sprintf("%s: %s done, %s failed, %s unknown, %s/s", elapsed.Round(time.Second),
				cli.Plural(n.OK, "operation"),
				cli.Count(n.Failed), cli.Count(n.Unknown), cli.Count(int(float64(n.OK)/elapsed.Seconds()))))
		}
	}
}

func hearJudge(ctx context.Context, a *cli.App, clients *crowd.Crowd) (*crowd.Report, error) {
	live := a.NewLiveLine()
	defer live.Clear()
	live.Show("checking: waiting for pending sends, then reading every grain")
	return clients.Finish(ctx)
}

func showProbe(a *cli.App, r *crowd.Report) error {
	if a.JSON() {
		return a.PrintJSON(r)
	}
	figures := []cli.Figure{
		{"seed", fmt.Sprint(r.Seed)},
		{"operations", fmt.Sprintf("%s, %d%% of them on contended grains", cli.Count(r.Operations),
			100*r.Contended/max(1, r.Operations))},
		{"ok", cli.Count(r.OK)},
		{"failed", cli.Count(r.Failed)},
		{"unknown", cli.Count(r.Unknown)},
	}
	if len(r.Refusals) > 0 {
		figures = append(figures, cli.Figure{"refusals", strings.Trim(cli.Listed(refusals(r)), " ()")})
	}
	figures = append(figures,
		cli.Figure{"rate", fmt.Sprintf("%s operations/s over %.1f s", cli.Count(int(float64(r.OK)/max(r.Seconds, 1e-3))),
			r.Seconds)},
		cli.Figure{"latency",
			fmt.Sprintf("%s p50, %s p99, %s max", cli.Millis(r.Latency.P50), cli.Millis(r.Latency.P99),
				cli.Millis(r.Latency.Max))},
		cli.Figure{"retries", fmt.Sprintf("%s deduplicated; %s resent by producers after %s", cli.Plural(r.Known, "event"),
			cli.Count(r.Resent), cli.Plural(r.Reconnects, "reconnect"))},
		cli.Figure{},
		cli.Figure{"checked", fmt.Sprintf("%s and their histories in %.1f s; %s also checked with Porcupine",
			cli.Plural(r.Grains, "grain"), r.JudgeSeconds, cli.Count(r.SecondOpinions))},
		cli.Figure{"values", fmt.Sprintf("%s appended, %s received", cli.Count(r.Values), cli.Plural(r.Received, "send"))},
		cli.Figure{"violations", cli.Count(r.Found)},
	)
	if err := a.PrintFigures(figures...); err != nil {
		return err
	}
	for _, v := range r.Violations {
		fmt.Fprintf(a.Out, "  %s\n", cli.Plain(v))
	}
	if r.Found > len(r.Violations) {
		fmt.Fprintf(a.Out, "  … and %s more\n", cli.Count(r.Found-len(r.Violations)))
	}
	if r.Story != "" {
		fmt.Fprintf(a.Out, "\n%s", r.Story)
	}
	if !r.Clean() || r.OK == 0 || r.Grains == 0 {
		return nil
	}
	_, err := fmt.Fprintln(a.Out,
		a.Screen.Out.Green("verified: no events or sends lost, duplicated or reordered; totals match"))
	return err
}

func refusals(r *crowd.Report) map[string]uint64 {
	by := map[string]uint64{}
	for reason, n := range r.Refusals {
		by[reason] = uint64(n)
	}
	return by
}

// probeVerdict is the failure of a run that did not show what it should.
func probeVerdict(r *crowd.Report) error {
	switch {
	case !r.Clean():
		return cli.Fail("stop the node, keep its data directory, and run: granary verify --data-dir DIR",
			loadProbe+": the history checker found %s (listed above)", cli.Plural(r.Found, "violation"))
	case r.OK == 0:
		return cli.Fail("check the cluster with: granary status", loadProbe+": nothing was acknowledged%s",
			cli.Listed(refusals(r)))
	}
	return nil
}
