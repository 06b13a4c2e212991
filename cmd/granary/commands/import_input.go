package commands

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"time"
	_ "time/tzdata"

	"github.com/spf13/cobra"

	"github.com/granary-dev/granary/internal/dataset"
	"github.com/granary-dev/granary/internal/dataset/tabular"
)

const maxListedRows = 10

// inputFile is an open data file and its bad rows.
type inputFile struct {
	app     *app
	flags   *inputFlags
	name    string
	file    *os.File
	line    *liveLine
	rejects tabular.Rejects
}

func (a *app) readTransactions(
	ctx context.Context, path string, in *inputFlags,
) (*dataset.Set[dataset.Transaction], error) {
	return readFile(ctx, a, path, in, dataset.ReadTransactions)
}

func (a *app) readRatings(ctx context.Context, path string, in *inputFlags) (*dataset.Set[dataset.Rating], error) {
	return readFile(ctx, a, path, in, dataset.ReadRatings)
}

func readFile[T any](
	ctx context.Context, a *app, path string, flags *inputFlags, read dataset.Reader[T],
) (*dataset.Set[T], error) {
	in, err := a.openInput(path, flags)
	if err != nil {
		return nil, err
	}
	defer in.close()
	set, err := readSet(ctx, in, read)
	if err != nil || a.json() {
		return set, err
	}
	if set.Bad > 0 {
		fmt.Fprintf(a.Err, "skipped %s; see %s\n", several(set.Bad, "bad row"), plain(flags.rejects))
	}
	if set.Filtered > 0 {
		fmt.Fprintf(a.Err, "--where left out %s\n", several(set.Filtered, "row"))
	}
	if len(set.Unpaid) > 0 {
		fmt.Fprintf(a.Err, "left out as unpaid: %s\n", unpaidText(set.Unpaid))
	}
	return set, nil
}

func (a *app) openInput(path string, flags *inputFlags) (in *inputFile, err error) {
	in = &inputFile{app: a, flags: flags, name: path, line: a.newLiveLine()}
	if path == "-" {
		in.name = "standard input"
		in.file, err = tabular.Spool(a.In)
	} else {
		in.file, err = tabular.OpenFile(path)
	}
	if err != nil {
		return nil, failed("pass a readable CSV, JSON, xlsx or Parquet file", "%w", err)
	}
	source, _ := in.file.Stat()
	if rejects, err := os.Stat(flags.rejects); err == nil && os.SameFile(source, rejects) {
		in.close()
		return nil, failed("pass another file to --rejects", "--rejects would overwrite the input %s", path)
	}
	return in, nil
}

func (in *inputFile) close() {
	in.line.clear()
	in.rejects.Close()
	in.file.Close()
}

// readSet reads and validates the whole file.
func readSet[T any](ctx context.Context, in *inputFile, read dataset.Reader[T]) (*dataset.Set[T], error) {
	defer in.line.clear()
	o := in.flags.Options
	o.Reject = in.rejects.Add
	o.Progress = func(line int) { in.line.show("reading line " + count(line)) }
	set, err := read(ctx, in.file, o)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", in.name, err)
	}
	switch err = in.saveRejects(set.Table); {
	case err != nil:
	case set.Bad > 0 && (in.flags.rejects == "" || set.Len == 0):
		err = in.rowFailure("nothing was sent", "fix the file and run again, or skip bad rows with --rejects FILE")
	default:
		return set, nil
	}
	set.Close()
	return nil, err
}

// saveRejects writes the file named by --rejects, if any.
func (in *inputFile) saveRejects(t *tabular.Table) error {
	if in.flags.rejects == "" {
		return nil
	}
	out, err := os.OpenFile(in.flags.rejects, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err == nil {
		err = errors.Join(in.rejects.Write(out, t), out.Close())
	}
	if err != nil {
		return fmt.Errorf("cannot write --rejects: %w", err)
	}
	return nil
}

// rowFailure lists the first bad rows.
func (in *inputFile) rowFailure(consequence, next string) error {
	var listed []fieldProblem
	rows := 0
	for e, err := range in.rejects.All() {
		if err != nil {
			return err
		}
		if rows++; rows <= maxListedRows {
			place := strings.TrimSuffix(strings.TrimPrefix(e.Error(), "line "), ": "+e.Problem)
			listed = append(listed, fieldProblem{Field: place, Problem: e.Problem})
		}
	}
	f := failed(next, "%s: %s; %s", in.name, several(rows, "bad row"), consequence)
	f.noun, f.fields = "line", listed
	return f
}

// unpaidText lists rows by reason, as in "2 rows with Status=failed".
func unpaidText(unpaid map[string]int) string {
	var parts []string
	for _, reason := range slices.Sorted(maps.Keys(unpaid)) {
		parts = append(parts, several(unpaid[reason], "row")+" with "+reason)
	}
	return plain(tabular.List(parts))
}

// inputFlags are the flags of every command that reads a data file.
type inputFlags struct {
	dataset.Options
	rejects string
}

func (in *inputFlags) addFileFlags(cmd *cobra.Command) {
	in.Map, in.Set = map[string]string{}, map[string]string{}
	f := cmd.Flags()
	f.Func("map", "read a field from a column, as `field=column`; repeatable", in.setMap)
	f.Func("set", "give a field one value for all rows, as `field=value`; repeatable",
		func(text string) error { return assignField(in.Set, text) })
	f.StringArrayVar(&in.Where, "where", nil, "read only rows that meet a `condition`, as in Status=Paid; repeatable")
	f.StringArrayVar(&in.Ignore, "ignore", nil, "do not use this `column`, even if it changes a row's meaning; repeatable")
	f.StringVar(&in.Sheet, "sheet", "", "`name` of the sheet in a workbook (default: the only one that fits)")
	f.StringVar(&in.Member, "member", "", "`name` of the file in a ZIP archive, or of the array in a JSON object")
	f.StringSliceVar(&in.Columns, "columns", nil, "column `names` of a file without a header")
	f.StringSliceVar(&in.Null, "null", nil, "`words` that mark a missing value (default: NULL, NaN and similar)")
	f.Func("delimiter", "cell `separator`, or tab (default: detected)", in.setDelimiter)
	f.StringVar(&in.Encoding, "encoding", "", "character `set` other than UTF-8 or UTF-16, such as windows-1252")
	choiceFlag(cmd, &in.Decimal, "decimal", "decimal `mark`", "point", "comma")
	choiceFlag(cmd, &in.DateOrder, "date-order", "`order` of dates such as 03/04/2024", "dmy", "mdy", "ymd")
	choiceFlag(cmd, &in.TimeUnit, "time-unit", "`unit` of numeric times", "s", "ms", "us", "ns", "excel", "yymmdd")
	f.Func("timezone", "`zone` of times without an offset, such as Europe/Paris (default UTC)", in.setTimezone)
	f.StringVar(&in.rejects, "rejects", "", "skip bad rows and write them to this CSV `file`")
}

func (in *inputFlags) addTransactionFlags(cmd *cobra.Command) {
	in.addFileFlags(cmd)
	choiceFlag(cmd, &in.AmountUnit, "amount-unit", "`unit` of amounts, as in dollars or cents", "major", "minor")
	choiceFlag(cmd, &in.Charges, "charges", "`sign` or side of purchases", "positive", "negative", "debit", "credit")
	cmd.Flags().StringArrayVar(&in.RefundIf, "refund-if", nil, "`condition` that marks a refund, as for --where")
	cmd.Flags().BoolVar(&in.Round, "round", false, "round amounts to the currency's minor unit")
}

func (in *inputFlags) addRatingFlags(cmd *cobra.Command) {
	in.addFileFlags(cmd)
	cmd.Flags().UintVar(&in.Scale, "scale", 5, "highest possible `rating`")
}

// setMap also accepts a comma-separated list, unless the comma belongs to a column name.
func (in *inputFlags) setMap(text string) error {
	pairs := strings.Split(text, ",")
	if strings.Count(text, "=") != len(pairs) {
		pairs = []string{text}
	}
	for _, pair := range pairs {
		if err := assignField(in.Map, pair); err != nil {
			return err
		}
	}
	return nil
}

func assignField(to map[string]string, pair string) error {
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

func (in *inputFlags) setDelimiter(text string) error {
	if text == "" || strings.ContainsAny(text, "\"\r\n") {
		return errors.New("want a separator such as ';' or tab")
	}
	if in.Delimiter = text; text == "tab" || text == `\t` {
		in.Delimiter = "\t"
	}
	return nil
}

func (in *inputFlags) setTimezone(text string) (err error) {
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

func (in *inputFile) showProgress(phase string, done, total int) {
	if total == 0 {
		in.line.show(phase + ": " + several(done, "event"))
		return
	}
	in.line.show(fmt.Sprintf("%s: %s of %s (%d%%)", phase, count(done), several(total, "event"), 100*done/total))
}
