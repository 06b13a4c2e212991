package app

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/export"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// backtester holds the flags of a backtest.
type backtester struct {
	app         *cli.App
	target      *cli.Target
	request     appv1.BacktestAppRequest
	from, until string
	editTime    string
	to          string
	force, json bool
}

func backtestCommand(a *cli.App, t *cli.Target) *cobra.Command {
	b := &backtester{app: a, target: t}
	cmd := &cobra.Command{
		Use:   "backtest FILE",
		Short: "Report what an app file would have decided on past events",
		Long: `Decides on the stored events as a file would have, and as the active version would have. It changes nothing.
Features that did not exist then are computed from the events before each one.

The report separates the outcomes that the edit changes from those in which the active version already differs from
the decisions at the time, and gives the cause of each. An unchanged learnt model keeps its journaled scores. A new or
changed one is trained as the labels arrived. A block counts from its own time. Counts and money are split by a label:
true, false (or mature), and unlabelled. Young labels are estimated if their delays are known, and marked with ~.
If the file has costs, the report starts with what the edit gains or loses per month, and with its doubts.

Features of earlier decisions count the file's own decisions, so a range needs all events before it. --edit-time
assumes instead that the file was applied at that time, which reads less history.

JSON output: the message granary.app.v1.BacktestReport, with counts as numbers. It has app, event, label, otherwise,
firstTime, lastTime, activeVersion, tested, editChanges and otherChanges (fromOutcome, toOutcome, cause, events,
examples), changes (from the decisions at the time to the file's), money, outcomes, rules, models and warnings.
Estimates are in estimate, estimatedMoney, young and youngPositive, and costs in summary, doubts, gains and curves.
A gain that could not be priced is null.`,
		Example: `  granary app backtest app.yaml
  granary app backtest app.yaml --from 30d --to changed.csv`,
		Args: cli.ExactArgs(1, "one app file, or - for standard input"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if b.json {
				a.Format = cli.FormatJSON
			}
			err := b.run(cmd, args[0])
			if errors.Is(err, fs.ErrExist) {
				return cli.Fail("choose another name, or replace the file with --force", "%w", err)
			}
			return err
		},
	}
	f := cmd.Flags()
	f.StringVar(&b.request.Event, "event", "", "`type` of event, if the file decides on several")
	f.StringVar(&b.request.Label, "label", "", "`name` of the label to count (default: the first with a trainer)")
	f.StringVar(&b.from, "from", "", "test the events from this event `time` or age on")
	f.StringVar(&b.until, "until", "", "test the events before this event `time` or age")
	f.StringVar(&b.editTime, "edit-time", "", "count the stored decisions before this `time` or age; at most --from")
	f.StringVar(&b.to, "to", "", "write the changed decisions to this CSV `file`")
	f.BoolVar(&b.request.WithEdited, "with-edited", false, "--to also gets those that only the edit changes")
	f.BoolVar(&b.request.NoEstimate, "no-estimate", false, "leave young events unlabelled, which reads less history")
	f.BoolVar(&b.force, "force", false, "replace that file if it exists")
	f.BoolVar(&b.json, "json", false, "the same as -o json")
	return cmd
}

func timeFlag(cmd *cobra.Command, name, text string) (*timestamppb.Timestamp, error) {
	t, err := cli.TimeFlag(cmd, name, text)
	if err != nil || t.IsZero() {
		return nil, err
	}
	return timestamppb.New(t), nil
}

func (b *backtester) prepare(cmd *cobra.Command, path string) (err error) {
	req := &b.request
	if req.From, err = timeFlag(cmd, "from", b.from); err != nil {
		return err
	} else if req.Until, err = timeFlag(cmd, "until", b.until); err != nil {
		return err
	} else if req.WithChanged = cmd.Flags().Changed("to"); req.WithChanged && (b.to == "" || b.to == "-") {
		return cli.Usage(cmd, "--to needs the name of a CSV file")
	}
	if req.WithEdited && !req.WithChanged {
		return cli.Usage(cmd, "--with-edited needs --to")
	}
	req.EditTime = req.From // the same age would be a later time by now
	if b.editTime != b.from {
		req.EditTime, err = timeFlag(cmd, "edit-time", b.editTime)
	}
	if err != nil {
		return err
	}
	file, err := ReadFile(b.app, path)
	if err != nil {
		return err
	}
	req.Source = file.Source
	req.Files, err = file.ModelFiles(cmd.Context(), b.target.For(cmd))
	return err
}

func (b *backtester) run(cmd *cobra.Command, path string) (err error) {
	if err := b.prepare(cmd, path); err != nil {
		return err
	}
	var file *export.File
	changed := bufio.NewWriter(io.Discard)
	if b.request.WithChanged {
		if file, err = export.Create(b.to, b.force); err != nil {
			return err
		}
		defer file.Discard()
		b.app.BeforeExit(file.Discard)
		changed.Reset(file)
	}
	report, err := b.receive(cmd, changed)
	if err == nil && file != nil {
		err = file.Commit()
	}
	if err != nil {
		return err
	}
	return printBacktest(b.app, report)
}

// receive shows the progress, and writes the changed decisions.
func (b *backtester) receive(cmd *cobra.Command, changed *bufio.Writer) (*appv1.BacktestReport, error) {
	conn, err := b.target.Dial()
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	line := b.app.NewLiveLine()
	defer line.Clear()
	fmt.Fprintln(changed, "id,event_time,actual_outcome,actual_rule,outcome,rule,label,event,"+
		"active_outcome,active_rule,edit_cause,other_cause")
	stream, err := appv1.NewBacktestServiceClient(conn).BacktestApp(cmd.Context(), &b.request)
	for err == nil {
		var res *appv1.BacktestAppResponse
		if res, err = stream.Recv(); err != nil {
			break
		}
		for _, d := range res.Changed {
			writeChanged(changed, d)
		}
		if err := changed.Flush(); err != nil || res.Report != nil {
			return res.Report, err
		}
		line.Show(fmt.Sprintf("backtest: read %s, tested %s (%s)", cli.Plural(res.Read, "record"),
			cli.Plural(res.Tested, "event"), cli.Plural(res.Steps, "step")))
	}
	f := conn.Failure("app backtest", err)
	switch f.Reason {
	case "UNKNOWN_EVENT":
		f.Next = "name an event under decide with --event"
	case "SQL_LIMIT_EXCEEDED":
		f.Next = "test fewer events with --from, --until and --edit-time, or raise the limit with the node's --limit flag"
	}
	return nil, f
}

func writeChanged(w io.Writer, d *appv1.ChangedDecision) {
	text := func(s string) string { return cli.QuoteCSV(cli.SpreadsheetSafe(s)) }
	label := ""
	if d.Label != nil {
		label = strconv.FormatBool(*d.Label)
	}
	fmt.Fprintf(w, "%s,%s,%s,%s,%s,%s,%s,%s,%s,%s,%s,%s\n", text(d.Id), cli.JSONTime(d.Time), text(d.ActualOutcome),
		text(d.ActualRule), text(d.Outcome), text(d.Rule), label, text(d.Json), text(d.ActiveOutcome),
		text(d.ActiveRule), text(d.EditCause.GetReason()), text(d.OtherCause.GetReason()))
}
