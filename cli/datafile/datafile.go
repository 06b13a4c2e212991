// Package datafile reads the data files of import, load and eval, and defines the flags that describe them.
package datafile

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // --timezone must work in a minimal container

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset"
	"github.com/granary-dev/granary/dataset/tabular"
)

const maxListedRows = 10

// File is an open data file and its bad rows.
type File struct {
	app     *cli.App
	flags   *Flags
	Name    string
	IsStdin bool
	file    *os.File
	Line    *cli.LiveLine
	Rejects tabular.Rejects
}

// ReadTransactions reads and validates a file of transactions, and reports the skipped rows.
func ReadTransactions(
	ctx context.Context, a *cli.App, path string, in *Flags,
) (*dataset.Set[dataset.Transaction], error) {
	return readFile(ctx, a, path, in, dataset.ReadTransactions)
}

// ReadRatings reads and validates a file of ratings, and reports the skipped rows.
func ReadRatings(ctx context.Context, a *cli.App, path string, in *Flags) (*dataset.Set[dataset.Rating], error) {
	return readFile(ctx, a, path, in, dataset.ReadRatings)
}

func readFile[T any](
	ctx context.Context, a *cli.App, path string, flags *Flags, read dataset.Reader[T],
) (*dataset.Set[T], error) {
	in, err := Open(a, path, flags)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	set, err := ReadSet(ctx, in, read)
	if err != nil || a.JSON() {
		return set, err
	}
	if set.Bad > 0 {
		fmt.Fprintf(a.Err, "skipped %s; see %s\n", cli.Plural(set.Bad, "bad row"), cli.Plain(flags.Rejects))
	}
	if set.Filtered > 0 {
		fmt.Fprintf(a.Err, "--where left out %s\n", cli.Plural(set.Filtered, "row"))
	}
	if len(set.Unpaid) > 0 {
		fmt.Fprintf(a.Err, "left out as unpaid: %s\n", UnpaidText(set.Unpaid))
	}
	return set, nil
}

// Open opens a data file, or spools standard input for "-".
func Open(a *cli.App, path string, flags *Flags) (in *File, err error) {
	in = &File{app: a, flags: flags, Name: path, Line: a.NewLiveLine()}
	if path == "-" {
		in.Name, in.IsStdin = "standard input", true
		in.file, err = tabular.Spool(a.In)
	} else {
		in.file, err = tabular.OpenFile(path)
	}
	if err != nil {
		return nil, cli.Fail("pass a readable CSV, JSON, xlsx or Parquet file", "%w", err)
	}
	source, _ := in.file.Stat()
	if rejects, err := os.Stat(flags.Rejects); err == nil && os.SameFile(source, rejects) {
		in.Close()
		return nil, cli.Fail("pass another file to --rejects", "--rejects would overwrite the input %s", path)
	}
	return in, nil
}

// Reader returns the contents of the file.
func (in *File) Reader() io.ReaderAt { return in.file }

// Start returns the text of the first bytes of the file.
func (in *File) Start(limit int64) ([]byte, error) {
	text, err := tabular.Decode(io.NewSectionReader(in.file, 0, limit), in.flags.Encoding)
	if err != nil {
		return nil, err
	}
	return io.ReadAll(text)
}

// Close releases the file and its list of bad rows.
func (in *File) Close() {
	in.Line.Clear()
	in.Rejects.Close()
	in.file.Close()
}

// ReadSet reads and validates the whole file.
func ReadSet[T any](ctx context.Context, in *File, read dataset.Reader[T]) (*dataset.Set[T], error) {
	defer in.Line.Clear()
	o := in.flags.Options
	o.Reject = in.Rejects.Add
	o.Progress = func(line int) { in.Line.Show("reading line " + cli.Count(line)) }
	set, err := read(ctx, in.file, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.Name, err)
	}
	switch err = in.SaveRejects(set.Table); {
	case err != nil:
	case set.Bad > 0 && in.flags.Rejects == "" && !(in.flags.SkipFew && 10*set.Bad <= set.Rows):
		err = in.RowFailure("nothing was sent", "fix the file and run again, or skip bad rows with --rejects FILE")
	case set.Bad > 0 && set.Len == 0:
		err = in.RowFailure("nothing was sent", "no row is valid; fix the file and run again")
	default:
		in.reportTotals(&set.Summary)
		return set, nil
	}
	set.Close()
	return nil, err
}

func (in *File) reportTotals(s *dataset.Summary) {
	if s.TotalRows == 0 {
		return
	}
	rows := fmt.Sprintf("line %d, which has", s.FirstTotal)
	if s.TotalRows > 1 {
		rows = fmt.Sprintf("line %d and %s, which have", s.FirstTotal, cli.Plural(s.TotalRows-1, "later line"))
	}
	in.Line.Clear()
	fmt.Fprintf(in.app.Err, "%s: skipped %s totals of the rows above\n", cli.Plain(in.Name), rows)
}

// SaveRejects writes the file named by --rejects, if any.
func (in *File) SaveRejects(t *tabular.Table) error {
	if in.flags.Rejects == "" {
		return nil
	}
	out, err := os.OpenFile(in.flags.Rejects, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = errors.Join(in.Rejects.Write(out, t), out.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot write --rejects: %w", err)
	}
	return nil
}

// RowFailure lists the first bad rows.
func (in *File) RowFailure(consequence, next string) error {
	var listed []cli.FieldProblem
	rows := 0
	for e, err := range in.Rejects.All() {
		if err != nil {
			return err
		}
		if rows++; rows <= maxListedRows {
			place := strings.TrimSuffix(strings.TrimPrefix(e.Error(), "line "), ": "+e.Problem)
			listed = append(listed, cli.FieldProblem{Field: place, Problem: e.Problem})
		}
	}
	f := cli.Fail(next, "%s: %s; %s", in.Name, cli.Plural(rows, "bad row"), consequence)
	f.Noun, f.Fields = "line", listed
	return f
}

// UnpaidText lists rows by reason, as in "2 rows with Status=failed".
func UnpaidText(unpaid map[string]int) string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(unpaid)) {
		parts = append(parts, cli.Plural(unpaid[reason], "row")+" with "+reason)
	}
	return cli.Plain(tabular.List(parts))
}

// Flags are the flags of every command that reads a data file.
type Flags struct {
	dataset.Options
	Rejects string
	// SkipFew accepts a file with up to a tenth of bad rows, even without Rejects.
	SkipFew bool
}

// AddFileFlags adds the flags that apply to every data file.
func (in *Flags) AddFileFlags(cmd *cobra.Command) {
	in.Map, in.Set = map[string]string{}, map[string]string{}
	f := cmd.Flags()
	f.Func("map", "read a field from a column, as `field=column`; repeatable", in.setMap)
	f.Func("set", "give a field one value for all rows, as `field=value`; repeatable",
		func(text string) error { return AssignField(in.Set, text) })
	f.StringArrayVar(&in.Where, "where", nil, "read only rows that meet a `condition`, as in Status=Paid; repeatable")
	f.StringArrayVar(&in.Ignore, "ignore", nil, "do not use this `column`, even if it changes a row's meaning; repeatable")
	f.StringVar(&in.Sheet, "sheet", "", "`name` of the sheet in a workbook (default: the only one that fits)")
	f.StringVar(&in.Member, "member", "", "`name` of the file in a ZIP archive, or of the array in a JSON object")
	f.StringSliceVar(&in.Columns, "columns", nil, "column `names` of a file without a header")
	f.StringSliceVar(&in.Null, "null", nil, "`words` that mark a missing value (default: NULL, NaN and similar)")
	f.Func("delimiter", "cell `separator`, tab or spaces (default: detected)", in.setDelimiter)
	cli.ChoiceFlag(cmd, &in.Escape, "escape", "`mark` before a quote in a quoted cell", "quote", "backslash")
	f.StringVar(&in.Encoding, "encoding", "", "character `set`, such as windows-1252 (default UTF-8)")
	cli.ChoiceFlag(cmd, &in.Decimal, "decimal", "decimal `mark`", "point", "comma")
	cli.ChoiceFlag(cmd, &in.DateOrder, "date-order", "`order` of dates such as 03/04/2024", "dmy", "mdy", "ymd")
	cli.ChoiceFlag(cmd, &in.TimeUnit, "time-unit", "`unit` of numeric times",
		"s", "ms", "us", "ns", "days", "excel", "yymmdd")
	f.Func("timezone", "`zone` of times without an offset, such as Europe/Paris (default UTC)", in.setTimezone)
	f.StringVar(&in.Rejects, "rejects", "", "skip bad rows and write them to this CSV `file`")
}

// AddTransactionFlags adds the flags for a file of transactions.
func (in *Flags) AddTransactionFlags(cmd *cobra.Command) {
	in.AddFileFlags(cmd)
	cli.ChoiceFlag(cmd, &in.AmountUnit, "amount-unit", "`unit` of amounts, as in dollars or cents", "major", "minor")
	cli.ChoiceFlag(cmd, &in.Charges, "charges", "`sign` or side of purchases", "positive", "negative", "debit", "credit")
	cmd.Flags().StringArrayVar(&in.RefundIf, "refund-if", nil, "`condition` that marks a refund, as for --where")
	cmd.Flags().BoolVar(&in.Round, "round", false, "round amounts to the currency's minor unit")
}

// AddRatingFlags adds the flags for a file of ratings.
func (in *Flags) AddRatingFlags(cmd *cobra.Command) {
	in.AddFileFlags(cmd)
	in.AddScaleFlag(cmd)
}

// AddScaleFlag adds the flag for the range of ratings.
func (in *Flags) AddScaleFlag(cmd *cobra.Command) {
	cmd.Flags().UintVar(&in.Scale, "scale", 5, "highest possible `rating`")
}

// setMap also accepts a comma-separated list, unless the comma belongs to a column name.
func (in *Flags) setMap(text string) error {
	pairs := strings.Split(text, ",")
	if strings.Count(text, "=") != len(pairs) {
		pairs = []string{text}
	}
	for _, pair := range pairs {
		if err := AssignField(in.Map, pair); err != nil {
			return err
		}
	}
	return nil
}

// AssignField stores a FIELD=VALUE pair, and refuses a second value for a field.
func AssignField(to map[string]string, pair string) error {
	field, value, ok := strings.Cut(pair, "=")
	if !ok {
		return errors.New("want a field name followed by =")
	}
	if _, taken := to[field]; taken {
		return fmt.Errorf("field %s is given twice", field)
	}
	to[field] = value
	return nil
}

func (in *Flags) setDelimiter(text string) error {
	if text == "" || strings.ContainsAny(text, "\"\r\n") {
		return errors.New("want a separator such as ';' or tab")
	}
	if in.Delimiter = text; text == "tab" || text == `\t` {
		in.Delimiter = "\t"
	}
	return nil
}

func (in *Flags) setTimezone(text string) (err error) {
	if at, err := time.Parse("-07:00", text); err == nil {
		_, offset := at.Zone()
		in.Location = time.FixedZone(text, offset)
		return nil
	}
	if in.Location, err = time.LoadLocation(text); err != nil {
		return errors.New("want a zone such as Europe/Paris, Local or +02:00")
	}
	return nil
}

// ShowProgress shows how many events a phase has handled. The total is 0 if it is unknown.
func (in *File) ShowProgress(phase string, done, total int) {
	if total == 0 {
		in.Line.Show(phase + ": " + cli.Plural(done, "event"))
		return
	}
	in.Line.Show(fmt.Sprintf("%s: %s of %s (%d%%)", phase, cli.Count(done), cli.Plural(total, "event"), 100*done/total))
}
