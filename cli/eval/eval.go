// Package eval is the command eval, which measures the quality of decisions and of recommendations on past data.
// Evaluation is prequential: a row is predicted before it is learned from.
//
// There are two evaluations, [detection] and [ranking]. Each reads the rows once to select the tested ones and compute
// the baselines, and then replays them through an adapter: a [detector] or a [recommender]. Each has one adapter for
// apps and one for the built-in kinds.
package eval

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/cli/run"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/internal/spelling"
)

// source is a data set in time order. It yields the same rows every time.
type source[T any] struct {
	name string
	rows iter.Seq2[T, error]
}

// fileSource converts the rows of a file.
func fileSource[T, V any](path string, set *dataset.Set[T], convert func(T) (V, error)) source[V] {
	return source[V]{filepath.Base(path), func(yield func(V, error) bool) {
		for row, err := range set.All() {
			var converted V
			if err == nil {
				converted, err = convert(row)
			}
			if !yield(converted, err) {
				return
			}
		}
	}}
}

// period selects the tested rows. Earlier rows are only learned from, and later ones are ignored.
type period struct {
	From time.Time `json:"testFrom,omitzero"`
	// Until is exclusive; zero means the end of the data.
	Until time.Time `json:"testUntil,omitzero"`
}

func (p period) over(t time.Time) bool { return !p.Until.IsZero() && !t.Before(p.Until) }

func (p period) describe() string {
	format := func(t time.Time, open string) string {
		if t.IsZero() {
			return open
		}
		return strings.TrimSuffix(t.UTC().Format(time.DateTime+" MST"), " 00:00:00 UTC")
	}
	return "from " + format(p.From, "the start") + " until " + format(p.Until, "the end")
}

// summary is the part of the JSON output that both evaluations have.
type summary struct {
	// Verdict is the conclusion in plain sentences.
	Verdict  string `json:"verdict"`
	Data     string `json:"data"`
	Replayed int    `json:"replayed"`
	Tested   int    `json:"tested"`
	rejections
	period
}

// result is a finished evaluation. It is also the JSON output.
type result interface{ report() *report }

// runner has what both evaluations take from the command line: the shared flags, a node and a progress line.
type runner struct {
	app       *cli.App
	startNode func(context.Context) (*localNode, error)
	progress  progress

	input      datafile.Flags
	period     period
	seed       uint64
	reportFile output
}

func newRunner(a *cli.App, h *run.Host) *runner {
	return &runner{app: a, reportFile: output{flag: "--report"},
		startNode: func(ctx context.Context) (*localNode, error) { return startNode(ctx, a, h) }}
}

func (r *runner) addFlags(cmd *cobra.Command, defaultFrom string) {
	f := cmd.Flags()
	f.Func("test-from", "test the rows from this UTC `time` on (default: "+defaultFrom+")", setMoment(&r.period.From))
	f.Func("test-until", "stop before this UTC `time`", setMoment(&r.period.Until))
	f.StringVar(&r.reportFile.path, "report", "", "also write an HTML report with curves to this `file`")
}

func setMoment(t *time.Time) func(string) error {
	return func(text string) (err error) {
		*t, err = cli.ParseMoment(text, time.Now())
		return err
	}
}

// addSeed lets simulated data replace the file.
func (r *runner) addSeed(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&r.seed, "seed", 0, "instead of a file, use simulated data from this `seed`")
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if len(args) > 1 || (len(args) == 1) == cmd.Flags().Changed("seed") {
			return cli.Usage(cmd, "%s takes either one FILE or --seed", cmd.CommandPath())
		}
		return nil
	}
}

// check validates the shared flags. It fails before the replay if an output could not be written after it.
func (r *runner) check(cmd *cobra.Command, inputs []string, others ...output) error {
	if r.period.over(r.period.From) {
		return usage(cmd, "--test-from must be before --test-until")
	}
	return checkOutputs(r.app, inputs, append(others, r.reportFile, output{"--rejects", r.input.Rejects}))
}

func usage(cmd *cobra.Command, problem string) error {
	return cli.Usage(cmd, "%s: %s", cmd.CommandPath(), problem)
}

// present shows the progress of an evaluation, and then its result.
func (r *runner) present(ctx context.Context, evaluate func(context.Context) (result, error)) error {
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGPIPE) // a closed pipe must not skip the cleanup
	defer cancel()
	start := time.Now()
	r.progress.set("selecting the tested rows", 0, 0)
	stop := r.app.NewLiveLine().Follow(ctx, func(context.Context) string {
		return fmt.Sprintf("%v: %s", time.Since(start).Round(time.Second), r.progress.text())
	})
	result, err := evaluate(ctx)
	stop()
	if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	cancel()
	report := result.report()
	if r.app.JSON() {
		err = r.app.PrintJSON(result)
	} else {
		err = report.print(r.app)
	}
	return cmp.Or(err, saveOutput(r.app, r.reportFile, report.writeHTML))
}

// progress is the current phase of an evaluation.
type progress struct {
	mu          sync.Mutex
	phase       string
	done, total int
}

// set takes a number of rows, with a total of 0 for a phase that counts none.
func (p *progress) set(phase string, done, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.phase, p.done, p.total = phase, done, total
}

func (p *progress) text() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total == 0 {
		return p.phase
	}
	return fmt.Sprintf("%s %s of %s (%d%%)", p.phase, cli.Count(p.done), cli.Plural(p.total, "row"), 100*p.done/p.total)
}

// choose returns the part of an app that a flag names, or else the only one.
func choose(what, flag, chosen string, known []string) (string, error) {
	switch {
	case len(known) == 0:
		return "", fmt.Errorf("the app has no %s", what)
	case chosen == "" && len(known) > 1:
		return "", fmt.Errorf("choose the %s with %s: %s", what, flag, strings.Join(known, ", "))
	case chosen != "" && !slices.Contains(known, chosen):
		return "", fmt.Errorf("%s: %s", flag, spelling.Unknown(what, chosen, known))
	}
	return cmp.Or(chosen, known[0]), nil
}

func column[T, V any](rows []T, value func(T) V) []V {
	values := make([]V, len(rows))
	for i, row := range rows {
		values[i] = value(row)
	}
	return values
}

func indicator(b bool) int {
	if b {
		return 1
	}
	return 0
}
