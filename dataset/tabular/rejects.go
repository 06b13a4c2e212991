package tabular

import (
	"cmp"
	"encoding/csv"
	"io"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/extsort"
)

// Rejects collects any number of bad rows, in any order. The zero value is ready to use.
type Rejects struct{ sorted extsort.Sorter }

// Add records a problem.
func (j *Rejects) Add(e *RowError) error {
	return j.sorted.Add(extsort.Record{}.Int(int64(e.Line)).Text(e.Column).Text(e.Problem))
}

// Close discards the problems.
func (j *Rejects) Close() { j.sorted.Close() }

// All yields one problem for each bad row, ordered by line.
func (j *Rejects) All() iter.Seq2[RowError, error] {
	return func(yield func(RowError, error) bool) {
		previous := 0
		for data, err := range j.sorted.All() {
			if err != nil {
				yield(RowError{}, err)
				return
			}
			r := extsort.Record(data)
			e := RowError{Line: int(r.NextInt()), Column: r.NextText(), Problem: r.NextText()}
			if e.Line != previous && !yield(e, nil) {
				return
			}
			previous = e.Line
		}
	}
}

// rejectColumns precede those of the original file.
var rejectColumns = []string{"rejected_line", "rejected_column", "rejected_reason"}

// Write writes the bad rows of t as CSV, each after its line, column and problem. A feed's rows are written as its file
// has them, with the other rows of their products, so that the corrected file describes whole products.
func (j *Rejects) Write(out io.Writer, t *Table) error {
	isRelated := func(*Row) bool { return false }
	if t.feed != nil {
		var err error
		isRelated, err = j.findProducts(t.feed)
		if err != nil {
			return err
		}
		t = t.feed.raw
	}
	w, first := csv.NewWriter(out), 0
	if t.IsRejects() {
		first = len(rejectColumns)
	}
	writeAsText(w, slices.Concat(rejectColumns, t.Header[first:]))
	err := j.join(t, func(r *Row, e RowError) {
		if e.Line != 0 || isRelated(r) {
			cells := r.Cells[min(first, len(r.Cells)):]
			writeAsText(w, append([]string{strconv.Itoa(r.Line), e.Column, e.Problem}, cells...))
		}
	})
	w.Flush()
	return cmp.Or(err, w.Error())
}

// join visits each row with its problem, which is zero for a good row. Without any problem, it does not read the file.
func (j *Rejects) join(t *Table, visit func(*Row, RowError)) error {
	next, stop := iter.Pull2(j.All())
	defer stop()
	e, err, more := next()
	if !more {
		return nil
	}
	for r, readErr := range t.Rows() {
		switch {
		case err != nil || readErr != nil:
			return cmp.Or(err, readErr)
		case more && r.Line >= e.Line:
			visit(r, e)
			e, err, more = next()
		default:
			visit(r, RowError{})
		}
	}
	return err
}

// findProducts returns a test for the rows of the products that have a bad row.
func (j *Rejects) findProducts(f *feedReader) (isRelated func(*Row) bool, _ error) {
	bad := map[string]bool{}
	namesOf := func(r *Row) []string {
		o := f.identify(r)
		return append(o.names, o.parent)
	}
	isRelated = func(r *Row) bool {
		return slices.ContainsFunc(namesOf(r), func(name string) bool { return name != "" && bad[name] })
	}
	mark := func(r *Row, e RowError) {
		if e.Line != 0 || isRelated(r) {
			for _, name := range namesOf(r) {
				bad[strings.Clone(name)] = true
			}
		}
	}
	err := j.join(f.raw, mark)
	if err == nil && f.parent != "" { // a variant has only one of its product's names
		err = j.join(f.raw, mark)
	}
	return isRelated, err
}

// IsRejects reports whether the file is from [Rejects.Write].
func (t *Table) IsRejects() bool {
	return len(t.Header) > len(rejectColumns) && slices.Equal(t.Header[:len(rejectColumns)], rejectColumns)
}

// undoRejects makes a file of rejects give the same rows as its original.
func (t *Table) undoRejects() {
	if !t.IsRejects() {
		return
	}
	clear(t.usable[:len(rejectColumns)])
	read := t.read
	t.read = func(yield func(*Row) bool) error {
		return read(func(r *Row) bool {
			for i, cell := range r.Cells {
				if strings.HasPrefix(cell, "'") && isFormula(cell[1:]) {
					r.Cells[i] = cell[1:]
				}
			}
			return yield(r)
		})
	}
}

func isFormula(cell string) bool {
	return strings.IndexAny(cell, "=+-@\t\r") == 0 && strings.Trim(cell[1:], "0123456789., ") != ""
}

// writeAsText keeps a spreadsheet from running cells as formulas.
func writeAsText(w *csv.Writer, cells []string) {
	for i, cell := range cells {
		if isFormula(cell) {
			cells[i] = "'" + cell
		}
	}
	_ = w.Write(cells) // reported by w.Error
}
