package grain

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// settling is a way to settle dead letters.
type settling struct {
	// verb is the name of its command, past what was done then, and goal what every event is to become.
	verb, past, goal string
	one              func(context.Context, granaryv1.DeadLetterServiceClient, letterName) (settledJSON, error)
	// concurrency is how many --all settles at once. Retries run one at a time, because their order matters.
	concurrency int
}

func (s settling) asked(l letterName) string { return "deadletter " + s.verb + " " + l.String() }

func deadLetterRetryCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return settleCommand(a, t, settling{"retry", "retried", "folded", retryLetter, 1}, &cobra.Command{
		Short: "Run a dead letter's event again",
		Long: `Atomically resolves a dead letter and runs its event as a new record. Repeating the command reports
the earlier outcome. If the handler fails again, the new record becomes a dead letter. Exits 1 unless every
retried event was applied.

JSON output, one object per line: grain, seq, outcome, retriedAs, reason. The outcome is "folded" (applied),
"rejected", "dead-lettered" or "failed" (not run).`,
		Example: `  granary deadletter retry --all account
  # With a grain and seq from "granary deadletter ls":
  granary deadletter retry account/42 17`,
	})
}

func deadLetterDropCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return settleCommand(a, t, settling{"drop", "dropped", "dropped", dropLetter, 100}, &cobra.Command{
		Short: "Resolve a dead letter without running it",
		Long: `Resolves a dead letter without running its event. It stays in the grain's history but can no longer
be retried. --all includes dead letters addressed to unknown kinds.

JSON output, one object per line: grain, seq, outcome ("dropped" or "failed"), reason.`,
		Example: `  granary deadletter drop --all account
  # With a grain and seq from "granary deadletter ls":
  granary deadletter drop account/42 17`,
	})
}

// settleCommand completes a command that settles one dead letter, or many.
func settleCommand(a *cli.App, t *cli.Target, how settling, cmd *cobra.Command) *cobra.Command {
	var all, yes bool
	cmd.Use = how.verb + " KIND/KEY SEQ | --all [KIND[/PREFIX]]"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !all {
			return letterArgs(cmd, args)
		}
		if len(args) > 1 || len(args) == 1 && (args[0] == "" || strings.HasPrefix(args[0], "/")) {
			return cli.Usage(cmd,
				"%s --all takes an optional KIND or KIND/PREFIX, for example account or account/4", cmd.CommandPath())
		}
		if a.JSON() && !yes {
			return cli.Usage(cmd, "%s: cannot prompt with -o json; add --yes to %s all", cmd.CommandPath(), how.verb)
		}
		return nil
	}
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion,
		cobra.ShellCompDirective) {
		if all {
			return cli.CompleteGrain(t)(cmd, args, typed)
		}
		return completeLetter(t)(cmd, args, typed)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if all {
			return settleAll(cmd.Context(), a, t, how, strings.Join(args, ""), yes)
		}
		l, err := oneLetter(cmd, args)
		if err != nil {
			return err
		}
		return settleOne(cmd.Context(), a, t, how, l)
	}
	cmd.Flags().BoolVar(&all, "all", false, how.verb+" all matching open dead letters, prompting for each")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not prompt; required for --all with -o json")
	return cmd
}

// settledJSON is the form of what became of a dead letter under -o json.
type settledJSON struct {
	Grain     string `json:"grain"`
	Seq       uint64 `json:"seq"`
	Outcome   string `json:"outcome"`
	RetriedAs uint64 `json:"retriedAs,omitempty"`
	Reason    string `json:"reason,omitempty"`
}

func tellSettled(a *cli.App, s settledJSON) error {
	if a.JSON() {
		return a.PrintJSONLine(s)
	}
	text := fmt.Sprintf("%s #%d: %s", s.Grain, s.Seq, outcomeText(s.Outcome))
	if s.RetriedAs != 0 {
		text = fmt.Sprintf("%s #%d: retried as #%d: %s", s.Grain, s.Seq, s.RetriedAs, outcomeText(s.Outcome))
	}
	if s.Reason != "" {
		text += ": " + s.Reason
	}
	_, err := fmt.Fprintln(a.Out, cli.Plain(text))
	return err
}

// retryLetter runs a dead letter again. It fails when nothing was run.
func retryLetter(ctx context.Context, c granaryv1.DeadLetterServiceClient, l letterName) (settledJSON, error) {
	out := settledJSON{Grain: l.grain, Seq: l.seq, Outcome: "folded"}
	got, err := c.Retry(ctx, &granaryv1.RetryRequest{Grain: l.grain, Seq: l.seq})
	if err != nil {
		return out, letterFailure(l, err)
	}
	out.RetriedAs = got.GetResult().GetSeq()
	if st := got.GetResult().GetStatus(); st != nil {
		f := cli.StatusFailure(st)
		out.Reason = f.Problem
		if out.Outcome = "rejected"; f.Reason == "DEAD_LETTERED" {
			out.Outcome = "dead-lettered"
		}
	}
	return out, nil
}

// dropLetter settles a dead letter without running it.
func dropLetter(ctx context.Context, c granaryv1.DeadLetterServiceClient, l letterName) (settledJSON, error) {
	out := settledJSON{Grain: l.grain, Seq: l.seq, Outcome: "dropped"}
	if _, err := c.Drop(ctx, &granaryv1.DropRequest{Grain: l.grain, Seq: l.seq}); err != nil {
		return out, letterFailure(l, err)
	}
	return out, nil
}

func settleOne(ctx context.Context, a *cli.App, t *cli.Target, how settling, l letterName) error {
	s, err := how.one(ctx, granaryv1.NewDeadLetterServiceClient(t.Call(how.asked(l))), l)
	if err != nil {
		return err
	}
	if err := tellSettled(a, s); err != nil {
		return err
	}
	switch s.Outcome {
	case "dead-lettered":
		return cli.Fail("granary deadletter show "+letterName{l.grain, s.RetriedAs}.arguments(),
			"deadletter retry %v: the handler failed again (record #%d)", l, s.RetriedAs)
	case "rejected":
		return cli.Fail("granary grain history "+cli.ShellQuote(l.grain)+" --newest --limit 5",
			"deadletter retry %v: the grain rejected the event (record #%d)", l, s.RetriedAs)
	}
	return nil
}

// settleTally counts what became of the dead letters of `granary deadletter retry --all` and `drop --all`.
type settleTally struct {
	how settling
	// done are those that became what they were to.
	done, rejected, dead, failed, left int
	// before are the seqs that failed again in the grain that is at hand: they come again on a later page.
	grain  string
	before map[uint64]bool
}

func (r *settleTally) String() string {
	text := cli.Plural(r.done+r.rejected+r.dead, "dead letter") + " " + r.how.past
	if r.how.goal != r.how.past {
		text += ": " + cli.Count(r.done) + " " + outcomeText(r.how.goal)
	}
	for _, more := range []struct {
		n    int
		what string
	}{{r.rejected, "rejected"}, {r.dead, "dead-lettered again"}} {
		if more.n > 0 {
			text += fmt.Sprintf(", %s %s", cli.Count(more.n), more.what)
		}
	}
	if r.failed > 0 {
		text += fmt.Sprintf("; %s not %s", cli.Count(r.failed), r.how.past)
	}
	if r.left > 0 {
		text += fmt.Sprintf("; %s skipped", cli.Plural(r.left, "dead letter"))
	}
	return text
}

var errEnough = errors.New("enough")

func settleAll(ctx context.Context, a *cli.App, t *cli.Target, how settling, argument string, yes bool) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	asked := strings.TrimSpace("deadletter " + how.verb + " --all " + argument)
	answers := bufio.NewReader(a.In)
	tally := &settleTally{how: how}
	page := deadLetterPages(ctx, conn.Call(asked), argument)
	small := func(_ uint32, token string) ([]*granaryv1.DeadLetter, string, error) { return page(100, token) }
	var pending []letterName
	flush := func() error {
		letters := pending
		pending = nil
		return settleMany(ctx, a, conn, letters, tally)
	}
	_, _, err = cli.EachItem(0, small, func(d *granaryv1.DeadLetter) (err error) {
		if d.GetGrain() != tally.grain {
			tally.grain, tally.before = d.GetGrain(), map[uint64]bool{}
		}
		if tally.before[d.GetSeq()] {
			return nil
		}
		if !yes {
			var meant bool
			if meant, yes, err = askSettle(a, answers, how, d); err != nil {
				return err
			}
			if !meant {
				tally.left++
				return nil
			}
		}
		pending = append(pending, letterName{d.GetGrain(), d.GetSeq()})
		if yes && len(pending) < how.concurrency {
			return nil
		}
		return flush()
	})
	if err == nil {
		err = flush()
	}
	if !a.JSON() {
		fmt.Fprintln(a.Err, tally)
	}
	if err != nil && !errors.Is(err, errEnough) {
		return err
	}
	if tally.rejected+tally.dead+tally.failed > 0 {
		return cli.Fail(strings.TrimSpace("granary deadletter ls "+argument), "%s: not every event was %s", asked,
			outcomeText(how.goal))
	}
	return nil
}

// settleMany settles dead letters concurrently, so that they share commits, and reports them in order.
func settleMany(ctx context.Context, a *cli.App, conn *cli.Conn, letters []letterName, tally *settleTally) error {
	settled, errs := make([]settledJSON, len(letters)), make([]error, len(letters))
	var calls sync.WaitGroup
	for i, l := range letters {
		client := granaryv1.NewDeadLetterServiceClient(conn.Call(tally.how.asked(l)))
		calls.Go(func() { settled[i], errs[i] = tally.how.one(ctx, client, l) })
	}
	calls.Wait()
	for i := range letters {
		errs[i] = tally.add(a, settled[i], errs[i])
	}
	return cmp.Or(errs...)
}

// add counts and prints one outcome. It fails where the next dead letter would fail as well.
func (r *settleTally) add(a *cli.App, s settledJSON, err error) error {
	var f *cli.Failure
	switch {
	case errors.As(err, &f) && (f.Reason == "NOT_OPEN" || f.Reason == "NO_DEAD_LETTER"):
		r.left++ // somebody else was here meanwhile
		s.Outcome, s.Reason = "failed", f.Problem
	case errors.As(err, &f) && (f.Reason == "NOT_RUNNABLE" || f.Reason == "JOURNAL_CORRUPT"):
		r.failed++
		s.Outcome, s.Reason = "failed", f.Problem
	case err != nil:
		return err
	case s.Outcome == r.how.goal:
		r.done++
	case s.Outcome == "rejected":
		r.rejected++
	default:
		r.dead++
		r.before[s.RetriedAs] = true
	}
	return tellSettled(a, s)
}

// askSettle asks whether a dead letter is meant: yes, no, all from here on, or nothing more.
func askSettle(a *cli.App, answers *bufio.Reader, how settling, d *granaryv1.DeadLetter) (meant, all bool, err error) {
	for {
		fmt.Fprintf(a.Err, "%s %s? [y]es, [n]o, [a]ll, [q]uit: ", how.verb, cli.Plain(fmt.Sprintf("%s #%d %s (%s)",
			d.GetGrain(), d.GetSeq(), cli.LastPart(d.GetType()), cli.Clip(d.GetReason(), 60))))
		line, err := answers.ReadString('\n')
		switch strings.ToLower(strings.TrimSpace(line)) {
		case "y", "yes":
			return true, false, nil
		case "n", "no":
			return false, false, nil
		case "a", "all":
			return true, true, nil
		case "q", "quit":
			return false, false, errEnough
		}
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(a.Err)
			return false, false, cli.Fail("add --yes to run without prompts",
				"deadletter %s --all: standard input ended without an answer", how.verb)
		}
		if err != nil {
			return false, false, err
		}
	}
}
