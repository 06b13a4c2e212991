package grain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/cli/datafile"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/importer"
	"github.com/granary-dev/granary/grains/system/importlog"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const importHelp = `

FILE is CSV, TSV, JSON, JSON Lines, xlsx or Parquet, plain, gzip or ZIP; - is standard input. The whole file is
checked before anything is sent, in time order. Rows that the cluster has already imported are skipped, so it is safe
to run the command again.

JSON output: importId, file, part, otherParts, dryRun, columns, ignoredColumns, first, last, firstRows, totals. The
members rows, duplicates, invalid, skipped, filtered, unpaid and unpaidBy count rows; published, alreadyImported and
refused count events.`

// ImportCommand is `granary import`.
func ImportCommand(a *cli.App) *cobra.Command {
	return cli.Group(&cobra.Command{
		Use:     "import",
		Short:   "Import a CSV, JSON, Excel or Parquet file",
		Example: "  granary import app payments payment payments.csv --dry-run",
	}, importTransactionsCommand(a), importRatingsCommand(a), importEventsCommand(a), importAppCommand(a),
		importListCommand(a), importUndoCommand(a))
}

func importTransactionsCommand(a *cli.App) *cobra.Command {
	r := &importRun{app: a, options: importer.Options{Kind: "account"}}
	delay := dataset.DefaultLabelDelay
	cmd := r.command(&cobra.Command{
		Use:   "transactions FILE",
		Short: "Import card transactions and fraud labels",
		Long: `Imports transactions into accounts. The fields are id, time, account, merchant, amount, and optionally
currency, fraud, amountRefunded and refundTime. Negative amounts, credits and rows of a type such as "refund" are
refunds. Failed and pending payments are left out.

Unless you pass --history, their fraud alerts reach live subscriptions and webhooks.` + historyHelp,
		Example: `  granary import transactions payments.csv --map account=card --history`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runImport(cmd.Context(), r, args[0], dataset.ReadTransactions,
				func(s *dataset.Set[dataset.Transaction]) importer.Input { return importer.Transactions(s, delay) })
		},
	})
	r.input.AddTransactionFlags(cmd)
	r.input.Totals = true
	cmd.Flags().Var((*dayDuration)(&delay), "label-delay", "time from a charge to its fraud label")
	r.addModeFlags(cmd, "train the model without fraud alerts or drift reports")
	return cmd
}

func importRatingsCommand(a *cli.App) *cobra.Command {
	r := &importRun{app: a, options: importer.Options{Kind: "user"}}
	cmd := r.command(&cobra.Command{
		Use:   "ratings FILE",
		Short: "Import product ratings, views and purchases",
		Long: `Imports ratings, views and purchases into users. The fields are user, product, time, and rating or event or
both. An event is a word such as view, click, purchase, buy or order.`,
		Example: `  granary import ratings ratings.csv
  granary import ratings orders.csv --set event=purchase`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runImport(cmd.Context(), r, args[0], dataset.ReadRatings, importer.Ratings)
		},
	})
	r.input.AddRatingFlags(cmd)
	return cmd
}

// dayDuration is a flag for a non-negative duration that may be given in days.
type dayDuration time.Duration

func (d *dayDuration) Type() string { return "delay" }

func (d *dayDuration) String() string {
	return strconv.FormatFloat(time.Duration(*d).Hours()/24, 'f', -1, 64) + "d"
}

func (d *dayDuration) Set(text string) error {
	if days, err := strconv.ParseFloat(strings.TrimSuffix(text, "d"), 64); err == nil && strings.HasSuffix(text, "d") {
		text = strconv.FormatFloat(24*days, 'f', -1, 64) + "h"
	}
	parsed, err := time.ParseDuration(text)
	if err != nil || parsed < 0 {
		return errors.New("want a duration such as 7d, 36h or 0")
	}
	*d = dayDuration(parsed)
	return nil
}

// importRun is what the import commands share.
type importRun struct {
	app     *cli.App
	target  cli.Target
	input   datafile.Flags
	options importer.Options
	// live is the flag that confirms old events as live ones.
	live bool
	// id is set once the import has sent events.
	id string
	// useSchema is set if reading the file needs the kind's schema.
	useSchema func(*granaryv1.DescribeResponse) error
}

// importFile is a file that has been read.
type importFile struct {
	in     *datafile.File
	flags  *datafile.Flags
	events importer.Input
	// eventType is set if the import has several files.
	eventType string
	// onlyDeclared says that the app drops the columns that would be kept.
	onlyDeclared bool
	// unmatched counts the labels that name no event. It is nil if none were checked.
	unmatched *int
	// report is nil until the cluster has been asked.
	report *importer.Report
}

func (r *importRun) command(cmd *cobra.Command) *cobra.Command {
	cmd.Long += importHelp
	checkArgs := cmd.Args
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if checkArgs != nil {
			if err := checkArgs(cmd, args); err != nil {
				return err
			}
		} else if len(args) != 1 {
			return cli.Usage(cmd, "%s requires one file, or - for standard input", cmd.CommandPath())
		}
		if r.live && r.options.History {
			return cli.Usage(cmd, "choose one of --history and --live")
		}
		if len(r.options.Source) > 200 || !utf8.ValidString(r.options.Source) {
			return cli.Usage(cmd, "--source must be at most 200 bytes of UTF-8")
		}
		return nil
	}
	r.target.AddTo(cmd)
	f := cmd.Flags()
	f.BoolVar(&r.options.DryRun, "dry-run", false, "check the file and send nothing")
	f.BoolVar(&r.options.Force, "force", false, "send what is refused because it may count twice")
	f.StringVar(&r.options.Source, "source", "", "`name` that separates this data from other imports with the same ids")
	addRetryFor(cmd, &r.options.RetryFor)
	return cmd
}

func addRetryFor(cmd *cobra.Command, d *time.Duration) {
	*d = time.Minute
	cmd.Flags().Var((*cli.PositiveDuration)(d), "retry-for", "how long to retry while the cluster is unavailable")
}

func runImport[T any](
	ctx context.Context, r *importRun, path string, read dataset.Reader[T],
	events func(*dataset.Set[T]) importer.Input,
) error {
	in, err := datafile.Open(r.app, path, &r.input)
	if err != nil {
		return err
	}
	defer in.Close()
	err = r.describe(ctx)
	f, _ := errors.AsType[*cli.Failure](err)
	offline := f != nil && f.Exit == cli.ExitUnreachable && r.options.DryRun && r.useSchema == nil
	if err != nil && !offline {
		return err
	}
	set, err := datafile.ReadSet(ctx, in, read)
	if err != nil {
		return err
	}
	defer set.Close()
	file := &importFile{in: in, flags: &r.input, events: events(set)}
	if offline {
		return r.show(file)
	}
	return r.send(ctx, file)
}

// describe checks the cluster before a large file is read.
func (r *importRun) describe(ctx context.Context) error {
	kinds := granaryv1.NewKindServiceClient(r.target.Call("import"))
	kind, err := kinds.Describe(ctx, &granaryv1.DescribeRequest{Kind: r.options.Kind})
	if err != nil {
		return err
	}
	_, err = kinds.Describe(ctx, &granaryv1.DescribeRequest{Kind: importlog.Kind.Name})
	if code := status.Code(err); code == codes.NotFound || code == codes.InvalidArgument {
		return cli.Fail("add that kind to the nodes' binary",
			"import: the cluster lacks the kind %s, which records imported rows", importlog.Kind.Name)
	}
	if r.options.IDWindow = kind.GetKind().GetIdWindow().AsDuration(); r.useSchema != nil {
		return r.useSchema(kind)
	}
	return nil
}

func inputsOf(files []*importFile) (inputs []importer.File) {
	for _, f := range files {
		inputs = append(inputs, importer.File{Input: f.events, Name: f.in.Name, Reject: f.in.Rejects.Add})
	}
	return inputs
}

func (r *importRun) send(ctx context.Context, files ...*importFile) error {
	conn, err := r.target.DialCluster()
	if err != nil {
		return err
	}
	defer conn.Close()
	o, first := r.options, files[0].in
	o.Timeout, conn.Timeout = conn.Timeout, o.RetryFor
	o.Conn, o.Progress = conn, first.ShowProgress
	if !r.live {
		o.AskHistory = func(old importer.OldEvents) (bool, error) { return r.askHistory(ctx, old, files) }
	}
	own, reports, err := importer.Merge(ctx, inputsOf(files), o)
	first.Line.Clear()
	if f, ok := errors.AsType[*cli.Failure](err); ok && f.Reason == oldEvents {
		return f
	}
	if errors.Is(err, importer.ErrAlreadyImported) {
		return cli.Fail("pass --force to send its rows again; they may then count twice", "%s: %w", first.Name, err)
	}
	if errors.Is(err, importer.ErrPartlyUndone) {
		return cli.Fail("if the undo cannot finish, --force sends the rows again; some may then count twice", "%s: %w",
			first.Name, err)
	}
	if own.Summary != nil {
		r.id = own.ID
	}
	var rowErr, saveErr error
	for i, f := range files {
		f.report = &reports[i]
		if f.report.Refused > 0 {
			saveErr = cmp.Or(saveErr, f.in.SaveRejects(f.events.Summary.Table))
			rowErr = cmp.Or(rowErr, f.rowFailure())
		}
	}
	outputErr := r.show(files...)
	if own.Undoable() && !r.app.JSON() {
		fmt.Fprintln(r.app.Err, "to undo:", own.UndoCommand())
	}
	if err == nil {
		return cmp.Or(rowErr, saveErr, outputErr)
	}
	if incomplete, ok := errors.AsType[*importer.IncompleteError](err); ok {
		return cli.Fail(incomplete.Remedy, "%w", err)
	}
	f := conn.Failure("import", err)
	if !cli.AccessDenied(err) {
		f.Next = "run the command again; rows that were already imported are skipped"
	}
	return f
}

// rowFailure returns nil if the refused rows are in the file of --rejects, and others were accepted.
func (f *importFile) rowFailure() error {
	switch {
	case f.flags.Rejects == "":
		return f.in.RowFailure("the other rows are not affected", "pass --rejects FILE for a complete list")
	case f.report.Published+f.report.AlreadyImported == 0:
		return f.in.RowFailure("every event was refused", "see "+cli.ShellQuote(f.flags.Rejects))
	}
	return nil
}
