package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/clipperhouse/displaywidth"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/internal/paging"
)

// Table prints rows in columns. Long lists are printed in parts, so that memory stays bounded: the columns of a later
// part are at least as wide as those of an earlier one.
//
// text/tabwriter cannot replace it: that misaligns wide characters, and aligns all columns to the same side.
type Table struct {
	app    *App
	out    io.Writer
	header []string
	// right marks the columns of numbers, and optional those that are left out where the screen is narrow.
	right    []bool
	optional []bool
	hidden   []bool
	widths   []int
	rows     [][]string
	begun    bool
}

// NewTable makes a table. A title that begins with ">" is of a column of numbers; one with "?", behind that, is of a
// column that may be left out, of which the last goes first.
func (a *App) NewTable(titles ...string) *Table {
	t := &Table{app: a, out: a.Out, widths: make([]int, len(titles)), hidden: make([]bool, len(titles))}
	for _, title := range titles {
		name, number := strings.CutPrefix(title, ">")
		name, optional := strings.CutPrefix(name, "?")
		t.header = append(t.header, name)
		t.right = append(t.right, number)
		t.optional = append(t.optional, optional)
	}
	t.measure(t.header)
	return t
}

// NewPlainTable makes a table that writes to out. Its titles may be any text: they have no layout marks.
func (a *App) NewPlainTable(out io.Writer, titles []string) *Table {
	t := a.NewTable(make([]string, len(titles))...)
	for i, title := range titles {
		t.header[i] = Plain(title)
	}
	t.measure(t.header)
	t.out = out
	return t
}

// AlignRight marks a column as one of numbers, unless rows have been printed.
func (t *Table) AlignRight(column int) { t.right[column] = t.right[column] || !t.begun }

// Item prints view as a line of JSON under -o json, and otherwise adds a row.
func (t *Table) Item(view any, cells ...string) error {
	if t.app.JSON() {
		return t.app.PrintJSONLine(view)
	}
	return t.Row(cells...)
}

// Row adds a row.
func (t *Table) Row(cells ...string) error {
	for i := range cells {
		cells[i] = Plain(cells[i])
	}
	t.measure(cells)
	t.rows = append(t.rows, cells)
	const part = 2000
	if len(t.rows) < part {
		return nil
	}
	return t.Flush()
}

func (t *Table) measure(cells []string) {
	for i, cell := range cells {
		t.widths[i] = max(t.widths[i], displaywidth.String(cell))
	}
}

// Flush prints what is left. A table without rows prints nothing.
func (t *Table) Flush() error {
	if len(t.rows) == 0 {
		return nil
	}
	if !t.begun {
		t.begun = true
		t.fit()
		if _, err := fmt.Fprintln(t.out, t.app.Screen.Out.Bold(t.line(t.header))); err != nil {
			return err
		}
	}
	for _, row := range t.rows {
		if _, err := fmt.Fprintln(t.out, t.line(row)); err != nil {
			return err
		}
	}
	t.rows = t.rows[:0]
	return nil
}

// fit leaves columns out until the rest has room.
func (t *Table) fit() {
	if t.app.Screen.Width == 0 {
		return
	}
	const gap = 2
	width := -gap
	for _, w := range t.widths {
		width += w + gap
	}
	for i := len(t.widths) - 1; i >= 0 && width > t.app.Screen.Width; i-- {
		if t.optional[i] {
			t.hidden[i] = true
			width -= t.widths[i] + gap
		}
	}
}

func (t *Table) line(cells []string) string {
	var b strings.Builder
	for i, cell := range cells {
		if t.hidden[i] {
			continue
		}
		gap := strings.Repeat(" ", t.widths[i]-displaywidth.String(cell))
		if t.right[i] {
			b.WriteString(gap + cell)
		} else {
			b.WriteString(cell + gap)
		}
		b.WriteString("  ")
	}
	return strings.TrimRight(b.String(), " ")
}

// MaxPage is the most a node answers on one page, and takes in one call.
const MaxPage = 1000

// PageFunc returns one page of a listing and the token of the next.
type PageFunc[T any] func(size uint32, token string) (items []T, next string, err error)

// PrintList is [PrintPages] for a listing that arrived in one response.
func PrintList[T any](t *Table, noun string, items []T, show func(T) error) error {
	return PrintPages(t, 0, noun, func(uint32, string) ([]T, string, error) { return items, "", nil }, show)
}

// PrintPages shows up to limit items, or all for 0, and flushes the table. It reports an empty or truncated listing.
func PrintPages[T any](t *Table, limit uint64, noun string, page PageFunc[T], show func(T) error) error {
	a := t.app
	printed, more, err := EachItem(limit, page, show)
	if flushed := t.Flush(); err == nil {
		err = flushed
	}
	if err != nil || a.JSON() {
		return err
	}
	switch {
	case printed == 0:
		fmt.Fprintf(a.Err, "no %ss\n", noun)
	case more:
		fmt.Fprintf(a.Err, "showing the first %s; use --limit 0 to show all\n", Plural(printed, noun))
	}
	return nil
}

// EachItem visits up to limit items, or all for 0. It returns how many it visited and whether more exist.
func EachItem[T any](limit uint64, page PageFunc[T], visit func(T) error) (printed uint64, more bool, err error) {
	fetch := func(token string) ([]T, string, error) {
		size := uint64(MaxPage)
		if limit > 0 {
			size = min(size, limit-printed)
		}
		items, next, err := page(uint32(size), token)
		printed += uint64(len(items))
		if limit > 0 && printed >= limit {
			more, next = next != "", ""
		}
		return items, next, err
	}
	for item, err := range paging.All(fetch) {
		if err == nil {
			err = visit(item)
		} else if errors.Is(err, paging.ErrRepeatedToken) {
			err = Fail(Hints[codes.Internal], "%v", err)
		}
		if err != nil {
			return 0, false, err
		}
	}
	return printed, more, nil
}
