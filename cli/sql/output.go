package sql

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/internal/sqlvalue"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const formatCSV cli.Format = "csv"

var rowFormats = []string{string(cli.FormatTable), string(cli.FormatJSON), string(formatCSV)}

// rowFormat is the --output flag of a command that prints SQL rows.
type rowFormat struct{ *cli.Format }

// Set is part of pflag.Value.
func (f rowFormat) Set(text string) error {
	if !slices.Contains(rowFormats, text) {
		return errors.New("want table, json or csv")
	}
	*f.Format = cli.Format(text)
	return nil
}

// rowWriter prints a SQL result.
type rowWriter interface {
	row(values []*sqlv1.Value) error
	// flush prints the buffered rows. More may follow.
	flush() error
}

func (c *sqlClient) newRowWriter(columns []*sqlv1.Column) rowWriter {
	out := rowOutput{c.App, c.rawText, c.Screen.OutTerminal, columns, bufio.NewWriter(c.Out)}
	switch c.Format {
	case cli.FormatJSON:
		return newJSONRows(out)
	case formatCSV:
		return newCSVRows(out)
	}
	return newTableRows(out)
}

type rowOutput struct {
	app      *cli.App
	rawText  bool
	terminal bool
	columns  []*sqlv1.Column
	buffer   *bufio.Writer
}

func (o rowOutput) flush() error { return o.buffer.Flush() }

func cellText(cell any) string {
	switch cell := cell.(type) {
	case nil:
		return "NULL"
	case []byte:
		return fmt.Sprintf("x'%x'", cell)
	}
	return fmt.Sprint(cell)
}

// maxCellWidth keeps one long value, such as a nested state, from pushing the other columns off a terminal.
const maxCellWidth = 80

type tableRows struct {
	rowOutput
	table *cli.Table
}

func newTableRows(o rowOutput) *tableRows {
	var titles []string
	for _, c := range o.columns {
		titles = append(titles, c.Name)
	}
	return &tableRows{o, o.app.NewPlainTable(o.buffer, titles)}
}

func (w *tableRows) row(values []*sqlv1.Value) error {
	cells := make([]string, len(values))
	for i, v := range values {
		cell := sqlvalue.Typed(w.columns[i], v)
		if _, number := cell.(json.Number); number {
			w.table.AlignRight(i)
		}
		cells[i] = strings.ReplaceAll(cellText(cell), "\t", `\u0009`)
		if w.terminal && !w.rawText && len(values) > 1 {
			cells[i] = cli.Clip(cells[i], maxCellWidth)
		}
	}
	return w.table.Row(cells...)
}

func (w *tableRows) flush() error {
	if err := w.table.Flush(); err != nil {
		return err
	}
	return w.buffer.Flush()
}

type jsonRows struct {
	rowOutput
	keys []string
}

func newJSONRows(o rowOutput) *jsonRows {
	keys := sqlvalue.UniqueNames(o.columns)
	for i, name := range keys {
		keys[i], _ = cli.JSONText(name, "") // a string always encodes
	}
	return &jsonRows{o, keys}
}

func (w *jsonRows) row(values []*sqlv1.Value) error {
	members := make([]string, len(values))
	for i, v := range values {
		text, err := cli.JSONText(sqlvalue.JSON(w.columns[i], v), "")
		if err != nil {
			return err
		}
		members[i] = w.keys[i] + ":" + text
	}
	_, err := fmt.Fprintf(w.buffer, "{%s}\n", strings.Join(members, ","))
	return err
}

// csvRows quotes all text, which encoding/csv cannot, so that it differs from numbers and from NULL.
type csvRows struct {
	rowOutput
	warned bool
}

func newCSVRows(o rowOutput) *csvRows {
	w := &csvRows{rowOutput: o}
	names := sqlvalue.UniqueNames(o.columns)
	for i, name := range names {
		names[i] = w.quote(name)
	}
	fmt.Fprintln(w.buffer, strings.Join(names, ",")) // the buffer keeps an error for the next call
	return w
}

func (w *csvRows) row(values []*sqlv1.Value) error {
	fields := make([]string, len(values))
	for i, v := range values {
		switch cell := sqlvalue.Typed(w.columns[i], v).(type) {
		case nil:
		case string:
			fields[i] = w.quote(cell)
		default:
			fields[i] = cellText(cell)
		}
	}
	_, err := fmt.Fprintln(w.buffer, strings.Join(fields, ","))
	return err
}

func (w *csvRows) quote(text string) string {
	if safe := cli.SpreadsheetSafe(text); !w.rawText && safe != text {
		if !w.warned {
			w.warned = true
			fmt.Fprintf(w.app.Err, "note: text such as %.20q gets a leading ' for spreadsheets; --raw omits it\n", text)
		}
		text = safe
	}
	if w.terminal {
		text = cli.Plain(text)
	}
	return cli.QuoteCSV(text)
}
