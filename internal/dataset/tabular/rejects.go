package tabular

import (
	"encoding/csv"
	"io"
	"iter"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/internal/base/extsort"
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

// Write writes the bad rows of t as CSV, each after its line, column and problem.
func (j *Rejects) Write(out io.Writer, t *Table) error {
	w := csv.NewWriter(out)
	writeAsText(w, append([]string{"rejected_line", "rejected_column", "rejected_reason"}, t.Header...))
	next, stop := iter.Pull2(t.Rows())
	defer stop()
	for e, err := range j.All() {
		row, more := &Row{}, true
		for err == nil && more && row.Line < e.Line {
			row, err, more = next()
		}
		if err != nil {
			return err
		}
		cells := []string{strconv.Itoa(e.Line), e.Column, e.Problem}
		if more {
			cells = append(cells, row.Cells...)
		}
		writeAsText(w, cells)
	}
	w.Flush()
	return w.Error()
}

// writeAsText keeps a spreadsheet from running cells as formulas.
func writeAsText(w *csv.Writer, cells []string) {
	for i, cell := range cells {
		if strings.IndexAny(cell, "=+-@\t\r") == 0 && strings.Trim(cell[1:], "0123456789., ") != "" {
			cells[i] = "'" + cell
		}
	}
	_ = w.Write(cells) // reported by w.Error
}
