package grain

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/grains"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// deadLetterCommand is `granary deadletter`.
func deadLetterCommand(a *cli.App) *cobra.Command {
	t := &cli.Target{}
	return t.Group(&cobra.Command{
		Use:   "deadletter",
		Short: "Inspect, retry and drop failed events",
		Long: `An event becomes a dead letter when its handler panics or returns an error other than a rejection,
or when it is sent to a grain that does not handle it. The grain's state is unchanged. The dead letter stays open
until you retry or drop it. Usually you fix the handler, deploy it and retry.`,
		Example: `  granary deadletter ls
  granary deadletter retry --all account`,
	}, deadLetterListCommand(a, t), deadLetterShowCommand(a, t), deadLetterRetryCommand(a, t), deadLetterDropCommand(a, t))
}

// letterName is a dead letter as the command line names it.
type letterName struct {
	grain string
	seq   uint64
}

func (l letterName) String() string { return fmt.Sprintf("%s #%d", l.grain, l.seq) }

// arguments are what names the dead letter behind a command.
func (l letterName) arguments() string { return fmt.Sprintf("%s %d", cli.ShellQuote(l.grain), l.seq) }

// oneLetter is the arguments KIND/KEY SEQ.
func oneLetter(cmd *cobra.Command, args []string) (l letterName, err error) {
	if len(args) != 2 {
		return l, cli.Usage(cmd, "%s takes KIND/KEY and a sequence number, for example account/42 17; got %s",
			cmd.CommandPath(), cli.Plural(len(args), "argument"))
	}
	if _, err := grains.ParseRef(args[0]); err != nil {
		return l, cli.Usage(cmd, "%s: %w", cmd.CommandPath(), err)
	}
	seq, err := strconv.ParseUint(strings.TrimPrefix(args[1], "#"), 10, 64)
	if err != nil || seq == 0 {
		return l,
			cli.Usage(cmd, "%s: invalid sequence number %q: want a positive integer", cmd.CommandPath(), args[1])
	}
	return letterName{args[0], seq}, nil
}

func letterArgs(cmd *cobra.Command, args []string) error {
	_, err := oneLetter(cmd, args)
	return err
}

// letterFailure adds the next step for a dead letter to the error of a call.
func letterFailure(l letterName, err error) *cli.Failure {
	f := cli.AsFailure(err)
	kind, _, _ := cutGrain(l.grain)
	switch f.Reason {
	case "NOT_OPEN":
		f.Next = "granary deadletter show " + l.arguments()
		if seq, err := strconv.ParseUint(f.Values["retried_as"], 10, 64); err == nil && f.Values["outcome"] == "dead letter" {
			f.Next = "granary deadletter show " + letterName{l.grain, seq}.arguments()
		}
	case "NO_DEAD_LETTER":
		f.Next = "granary deadletter ls " + kind
	case "NOT_RUNNABLE":
		f.Next = "deploy a binary that handles this event and retry, or run: granary deadletter drop " + l.arguments()
	case "LOGIC_MISSING":
		f.Next = "deploy a binary that includes this version of kind " + kind + ", then retry"
	}
	return f
}

// completeLetter offers the grains that have open dead letters, and behind a grain the numbers of those.
func completeLetter(t *cli.Target) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) (names []cobra.Completion, _ cobra.ShellCompDirective) {
		const none = cobra.ShellCompDirectiveNoFileComp
		if len(args) > 1 {
			return nil, none
		}
		wanted := typed
		if len(args) == 1 {
			wanted = args[0]
		}
		req := &granaryv1.DeadLetterServiceListRequest{PageSize: 200}
		if kind, prefix, ok := cutGrain(wanted); ok {
			req.Kind, req.Prefix = kind, prefix
		}
		page, _ := granaryv1.NewDeadLetterServiceClient(t.For(cmd)).List(cmd.Context(), req) // a failure offers nothing
		for _, d := range page.GetDeadLetters() {
			name := d.GetGrain()
			if len(args) == 1 {
				if name != args[0] {
					continue
				}
				name = fmt.Sprint(d.GetSeq())
			}
			if strings.HasPrefix(name, typed) && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		return names, none
	}
}

func deadLetterListCommand(a *cli.App, t *cli.Target) *cobra.Command {
	var limit uint64
	cmd := &cobra.Command{
		Use:   "ls [KIND[/PREFIX]]",
		Short: "List open dead letters",
		Long: `Lists open dead letters by grain and sequence number.

JSON output, one object per line: grain, seq, position, time, type, reason, sender (if a grain sent it).`,
		Example: `  granary deadletter ls
  granary deadletter ls account/40 --limit 0 -o json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 1 || len(args) == 1 && (args[0] == "" || strings.HasPrefix(args[0], "/")) {
				return cli.Usage(cmd, "%s takes an optional KIND or KIND/PREFIX, for example account or account/4",
					cmd.CommandPath())
			}
			return nil
		},
		ValidArgsFunction: cli.CompleteGrain(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			return listDeadLetters(cmd.Context(), a, t, strings.Join(args, ""), limit)
		},
	}
	cmd.Flags().Uint64Var(&limit, "limit", 1000, "maximum `number` of dead letters; 0 for all")
	return cmd
}

// deadLetterJSON is the form of a listed dead letter under -o json.
type deadLetterJSON struct {
	Grain    string `json:"grain"`
	Seq      uint64 `json:"seq"`
	Position string `json:"position"`
	Time     string `json:"time"`
	Type     string `json:"type"`
	Reason   string `json:"reason"`
	Sender   string `json:"sender,omitempty"`
}

func listDeadLetters(ctx context.Context, a *cli.App, t *cli.Target, argument string, limit uint64) error {
	conn, err := t.Dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	const most = 60
	table := a.NewTable("GRAIN", ">SEQ", "TIME", "TYPE", "FROM", "REASON")
	pages := deadLetterPages(ctx, conn.Call(strings.TrimSpace("deadletter ls "+argument)), argument)
	return cli.PrintPages(table, limit, "open dead letter", pages, func(d *granaryv1.DeadLetter) error {
		view := deadLetterJSON{d.GetGrain(), d.GetSeq(), d.GetPosition(), cli.JSONTime(d.GetTime()), d.GetType(),
			d.GetReason(), d.GetSender()}
		return table.Item(view, d.GetGrain(), fmt.Sprint(d.GetSeq()), cli.TimeText(d.GetTime()), cli.LastPart(d.GetType()),
			cli.Dash(d.GetSender()), cli.Clip(d.GetReason(), most))
	})
}

// deadLetterPages lists the open dead letters of KIND[/PREFIX], or all.
func deadLetterPages(ctx context.Context, c grpc.ClientConnInterface, of string) cli.PageFunc[*granaryv1.DeadLetter] {
	kind, prefix, _ := cutGrain(of)
	return func(size uint32, token string) ([]*granaryv1.DeadLetter, string, error) {
		req := &granaryv1.DeadLetterServiceListRequest{Kind: kind, Prefix: prefix, PageSize: size, PageToken: token}
		page, err := granaryv1.NewDeadLetterServiceClient(c).List(ctx, req)
		return page.GetDeadLetters(), page.GetNextPageToken(), err
	}
}

func deadLetterShowCommand(a *cli.App, t *cli.Target) *cobra.Command {
	return &cobra.Command{
		Use:   "show KIND/KEY SEQ",
		Short: "Show a dead letter and why it failed",
		Long: `Shows an open or resolved dead letter with its event, sender and failure. A payload of unknown type
is shown only by its size.

JSON output: grain, open, settled ("retried" or "dropped"; omitted if open or resolved long ago), retriedAs, and
the fields of "granary grain history".`,
		Example: `  # With a grain and seq from "granary deadletter ls":
  granary deadletter show account/42 17`,
		Args:              letterArgs,
		ValidArgsFunction: completeLetter(t),
		RunE: func(cmd *cobra.Command, args []string) error {
			l, err := oneLetter(cmd, args)
			if err != nil {
				return err
			}
			return showDeadLetter(cmd.Context(), a, t, l)
		},
	}
}

// shownLetterJSON is the form of a dead letter under -o json.
type shownLetterJSON struct {
	Grain     string `json:"grain"`
	Open      bool   `json:"open"`
	Settled   string `json:"settled,omitempty"`
	RetriedAs uint64 `json:"retriedAs,omitempty"`
	recordJSON
}

func showDeadLetter(ctx context.Context, a *cli.App, t *cli.Target, l letterName) error {
	req := &granaryv1.DeadLetterServiceGetRequest{Grain: l.grain, Seq: l.seq}
	got, err := granaryv1.NewDeadLetterServiceClient(t.Call("deadletter show "+l.String())).Get(ctx, req)
	if err != nil {
		return letterFailure(l, err)
	}
	r := got.GetRecord()
	if a.JSON() {
		return a.PrintJSON(shownLetterJSON{got.GetGrain(), got.GetOpen(), got.GetSettled(), got.GetRetriedAs(), recordOf(r)})
	}
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(a.Out, "%s  %s\n", a.Screen.Out.Bold(fmt.Sprintf("%-8s", name)), cli.Plain(value))
		}
	}
	line("grain", got.GetGrain())
	line("seq", fmt.Sprint(r.GetSeq()))
	line("time", cli.TimeText(r.GetTime()))
	line("type", r.GetType())
	line("from", cameFrom(r))
	line("id", r.GetId())
	line("version", logicText(r.GetLogicVersion()))
	line("position", r.GetPosition())
	line("reason", r.GetReason())
	line("status", letterStatus(got))
	if r.GetPayload() == nil {
		line("payload", cli.Plural(len(r.GetPayloadProtobuf()), "byte")+" of protobuf")
		return nil
	}
	return a.PrintJSON(cli.Object(r.GetPayload()))
}

func logicText(version uint32) string {
	if version == 0 {
		return "" // no logic ran
	}
	return fmt.Sprint(version)
}

func letterStatus(got *granaryv1.DeadLetterServiceGetResponse) string {
	switch {
	case got.GetOpen():
		return "open"
	case got.GetRetriedAs() != 0:
		return fmt.Sprintf("retried as #%d", got.GetRetriedAs())
	case got.GetSettled() != "":
		return got.GetSettled()
	}
	return "resolved (retried or dropped)"
}
