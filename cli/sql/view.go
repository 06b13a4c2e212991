package sql

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/sqlvalue"
	"github.com/granary-dev/granary/messaging/broker"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

var oneView = cli.ExactArgs(1, "one view name, for example totals")

const viewFields = `name, sql, parameters, source, window, lateness, settle, idle,
messages, rows, pending, late, outOfRange, looped, gaps, missed, bad, lastBad, skipsBadRows, watermark, lastMessage,
error, warnings`

type viewStatus struct {
	Name         string         `json:"name"`
	SQL          string         `json:"sql"`
	Parameters   map[string]any `json:"parameters,omitempty"`
	Source       string         `json:"source"`
	Window       string         `json:"window,omitempty"`
	Lateness     string         `json:"lateness,omitempty"`
	Settle       string         `json:"settle,omitempty"`
	Idle         string         `json:"idle,omitempty"`
	Messages     uint64         `json:"messages"`
	Rows         uint64         `json:"rows"`
	Pending      uint64         `json:"pending"`
	Late         uint64         `json:"late"`
	OutOfRange   uint64         `json:"outOfRange"`
	Looped       uint64         `json:"looped"`
	Gaps         uint64         `json:"gaps"`
	Missed       uint64         `json:"missed"`
	Bad          uint64         `json:"bad"`
	LastBad      string         `json:"lastBad,omitempty"`
	SkipsBadRows bool           `json:"skipsBadRows,omitempty"`
	Watermark    string         `json:"watermark,omitempty"`
	LastMessage  string         `json:"lastMessage,omitempty"`
	Error        string         `json:"error,omitempty"`
	Warnings     []string       `json:"warnings,omitempty"`
}

func statusOfView(v *sqlv1.View) viewStatus {
	q, p := cmp.Or(v.GetQuery(), &sqlv1.ContinuousQuery{}), cmp.Or(v.GetProgress(), &sqlv1.Progress{})
	parameters, position := map[string]any{}, 0
	for _, parameter := range q.Parameters {
		if parameter.Name == "" {
			position++
		}
		parameters[cmp.Or(parameter.Name, fmt.Sprint(position))] = sqlvalue.Typed(&sqlv1.Column{}, parameter.Value)
	}
	return viewStatus{
		Name: v.GetName(), SQL: q.Sql, Parameters: parameters, Source: q.Source, Window: cli.OptionalDuration(q.Window),
		Lateness: cli.OptionalDuration(q.Lateness), Settle: cli.OptionalDuration(q.Settle),
		Idle:     cli.OptionalDuration(q.Idle),
		Messages: p.Messages, Rows: p.Rows, Pending: p.Pending, Late: p.Late, OutOfRange: p.OutOfRange, Looped: p.Looped,
		Gaps: p.Gaps, Watermark: cli.JSONTime(p.Watermark), LastMessage: cli.JSONTime(p.LastMessageTime), Error: v.GetError(),
		Missed: p.Missed, Bad: p.Bad, LastBad: p.LastBad, SkipsBadRows: v.GetSkipsBadRows(), Warnings: v.GetWarnings(),
	}
}

// skippedText describes the input that a continuous query left out. It is empty if there is none.
func skippedText(p *sqlv1.Progress) string {
	var parts []string
	add := func(n uint64, noun, cause string) {
		if n > 0 {
			parts = append(parts, cli.Plural(n, noun)+cause)
		}
	}
	add(p.GetLate(), "late message", "")
	add(p.GetOutOfRange(), "message", " with an event time out of range")
	add(p.GetLooped(), "message", " in a feedback loop")
	add(p.GetBad(), "bad message", "")
	add(p.GetMissed(), "message", " lost to retention or deletion")
	add(p.GetGaps(), "range", " of expired or deleted history")
	return strings.Join(parts, ", ")
}

func viewCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:   "view",
		Short: "Manage continuous queries that publish to topics",
		Example: `  granary view create rate 'SELECT :window_start AS minute, count(*) AS n FROM orders' --window 1m
  granary tail rate`,
	}, viewCreateCommand(a, t), viewListCommand(a, t), viewShowCommand(a, t), viewSkipCommand(a, t),
		viewRemoveCommand(a, t))
}

func viewCreateCommand(a *cli.App, t *cli.Target) *cobra.Command {
	in, flags := &sqlInput{}, &continuousFlags{}
	cmd := &cobra.Command{
		Use:   "create NAME [STATEMENT]",
		Short: "Create a view",
		Long: `Makes the cluster follow a stream, topic or event table, and publish each row of the statement to the
topic NAME, exactly once, as a JSON object. A column named key becomes the message's key. Repeating the same command
succeeds. Try the statement first with "granary sql --follow". Rows that no result includes, such as late ones, go to
the topic NAME.dead.

` + windowHelp + `

JSON output: name, existed.`,
		Example: `  granary view create large 'SELECT key, amount_cents FROM account_charged WHERE amount_cents > 100000'
  granary view create rate -f rate.sql --window 1m --lateness 30s --from beginning`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) > 2 {
				return cli.Usage(cmd, "%s takes a name and a statement in quotes", cmd.CommandPath())
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			query, start, err := readContinuous(a, cmd, flags, in, args[1:])
			if err != nil {
				return err
			}
			req := &sqlv1.CreateViewRequest{View: args[0], Query: query, Start: start}
			r, err := sqlv1.NewViewServiceClient(t.For(cmd)).CreateView(cmd.Context(), req)
			switch {
			case err != nil:
				return err
			case r.Existed && cmd.Flags().Changed("from"):
				fmt.Fprintln(a.Err, "note: --from does not move an existing view")
			case !r.Existed && r.TopicExisted:
				fmt.Fprintf(a.Err, "note: topic %s already exists; the rows are added to its messages\n", args[0])
			}
			return a.Result(map[string]any{"name": args[0], "existed": r.Existed}, cli.CreatedText("view "+args[0], r.Existed))
		},
	}
	in.addTo(cmd)
	flags.addTo(cmd)
	return cmd
}

func viewListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "ls",
		Short: "List views and their progress",
		Long: `Lists views by name. PENDING counts the messages in open windows.

JSON output, one object per line: ` + viewFields + ".",
		Example: "  granary view ls",
		Args:    cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			table := a.NewTable("NAME", "SOURCE", "WINDOW", ">MESSAGES", ">PENDING", ">SKIPPED", ">ROWS", ">?GAPS",
				"?ERROR")
			r, err := sqlv1.NewViewServiceClient(t.For(cmd)).ListViews(cmd.Context(), &sqlv1.ListViewsRequest{})
			if err != nil {
				return err
			}
			return cli.PrintList(table, "view", r.GetViews(), func(view *sqlv1.View) error {
				v := statusOfView(view)
				return table.Item(v, v.Name, v.Source, cli.Dash(v.Window), cli.Count(v.Messages), cli.Count(v.Pending),
					cli.Count(v.Late+v.OutOfRange+v.Looped+v.Bad+v.Missed), cli.Count(v.Rows), cli.CountOrDash(v.Gaps),
					cli.Clip(cli.Dash(v.Error), 40))
			})
		},
	}
}

func viewShowCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "show NAME",
		Short: "Show a view's statement, progress and error",
		Long: `Shows a view. A failing view is retried, and skips nothing until you run "granary view skip".
The event-time watermark is the time up to which windows are closed.

JSON output: ` + viewFields + ".",
		Example: "  granary view show rate",
		Args:    oneView,
		RunE: func(cmd *cobra.Command, args []string) error {
			r, err := sqlv1.NewViewServiceClient(t.For(cmd)).GetView(cmd.Context(), &sqlv1.GetViewRequest{View: args[0]})
			if err != nil {
				return err
			}
			v := statusOfView(r.View)
			if a.JSON() {
				return a.PrintJSON(v)
			}
			_, err = fmt.Fprint(a.Out, v.text(skippedText(r.View.GetProgress())))
			return err
		},
	}
}

func (v viewStatus) text(skipped string) string {
	var out strings.Builder
	field := func(label, value string) {
		for line := range strings.Lines(strings.TrimSpace(value)) {
			fmt.Fprintf(&out, "%-14s%s\n", label, cli.Plain(strings.ReplaceAll(strings.TrimRight(line, "\r\n"), "\t", "  ")))
			label = ""
		}
	}
	field("view", v.Name)
	field("statement", v.SQL)
	if text, err := cli.JSONText(v.Parameters, ""); err == nil && len(v.Parameters) > 0 {
		field("parameters", text)
	}
	field("source", v.Source)
	if v.Window != "" {
		field("window", fmt.Sprintf("%s (lateness %s, settle %s, idle %s)", v.Window, v.Lateness, v.Settle, v.Idle))
		field("pending", cli.Count(v.Pending))
	}
	field("watermark", v.Watermark)
	field("messages", cli.Count(v.Messages))
	field("last message", v.LastMessage)
	field("skipped", skipped)
	if v.Late+v.OutOfRange+v.Looped+v.Bad > 0 {
		field("dead letters", "in topic "+broker.DeadLetterName(v.Name, v.Source))
	}
	field("last bad row", v.LastBad)
	if v.SkipsBadRows {
		field("bad rows", "always skipped")
	}
	field("rows", cli.Count(v.Rows))
	field("error", v.Error)
	field("warning", strings.Join(v.Warnings, "\n"))
	return out.String()
}

func viewSkipCommand(a *cli.App, t *cli.Target) *cobra.Command {
	req := &sqlv1.SkipViewRowsRequest{}
	cmd := &cobra.Command{
		Use:   "skip NAME",
		Short: "Skip the rows that make a view fail",
		Long: `Lets a failing view go on without the rows that its statement fails on, until it has caught up. All other rows
count, also those of the same window. The view resumes within 15 s, and "granary view show" counts the bad rows.

JSON output: name.`,
		Example: "  granary view skip rate",
		Args:    oneView,
		RunE: func(cmd *cobra.Command, args []string) error {
			req.View = args[0]
			if _, err := sqlv1.NewViewServiceClient(t.For(cmd)).SkipViewRows(cmd.Context(), req); err != nil {
				return err
			}
			return a.Result(map[string]string{"name": args[0]}, "view "+args[0]+" will skip bad rows")
		},
	}
	cmd.Flags().BoolVar(&req.Always, "always", false, "also skip all future bad rows")
	return cmd
}

func viewRemoveCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:     "rm NAME",
		Short:   "Delete a view",
		Long:    "Deletes a view and discards its open windows. Its topic stays.\n\nJSON output: name.",
		Example: "  granary view rm rate",
		Args:    oneView,
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &sqlv1.DeleteViewRequest{View: args[0]}
			if _, err := sqlv1.NewViewServiceClient(t.For(cmd)).DeleteView(cmd.Context(), req); err != nil {
				return err
			}
			return a.Result(map[string]string{"name": args[0]}, "deleted view "+args[0])
		},
	}
}
