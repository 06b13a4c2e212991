package columns

import (
	"iter"

	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Column gives the cells of one selected part of a table's records, for a reader that does not assemble them.
type Column struct {
	cells *cells
	info  *scanv1.CopyColumn
}

// Cell returns the cell of the table's current row.
func (c Column) Cell(t *Table) []byte { return c.cells.at(t.row) }

// Dictionary yields each distinct cell with its number. It yields nothing if the column has no dictionary, or if the
// table has fewer rows left, which are then cheaper to read one by one.
func (c Column) Dictionary(t *Table) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		if len(c.cells.ends) > t.left {
			return
		}
		for i := 0; c.cells.choices != nil && i < len(c.cells.ends); i++ {
			if !yield(i, c.cells.cell(i)) {
				return
			}
		}
	}
}

// Choice returns the number of the current row's cell in the dictionary.
func (c Column) Choice(t *Table) int { return int(c.cells.choices[t.row]) }

// HasEvents reports whether the rows are events of a type, and neither their marks nor their rechecks.
func (t *Table) HasEvents(name string) bool {
	return t.info.Type == name && !t.info.Marks && !t.info.Rechecks
}

var inputSources = map[scanv1.Source]source{
	scanv1.Source_SOURCE_EVENT: eventSource, scanv1.Source_SOURCE_ROUTING: routingSource,
	scanv1.Source_SOURCE_JUDGED: judgedSource, scanv1.Source_SOURCE_DECISION: decisionSource,
	scanv1.Source_SOURCE_VALUE: valueSource,
}

// Columns returns the selected columns of an input, in order of preference. There are none if no row has it. It reports
// false if only the assembled JSON has the value.
func (t *Table) Columns(in *scanv1.Input) (found []Column, ok bool) {
	for _, c := range t.selected {
		if source(c.info.Source) == inputSources[in.Source] && c.info.Number == in.Number {
			return []Column{c}, true
		}
	}
	for i := range in.Paths {
		for _, c := range t.selected {
			reached, inside := reaches(in.Paths[i:i+1], c.info.Path)
			if source(c.info.Source) != memberSource || !reached {
				continue
			}
			if inside {
				return nil, false
			}
			found = append(found, c)
		}
	}
	return found, len(in.Paths) == 0 || t.whole == nil
}
