package backtest

import (
	"slices"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/internal/extsort"
)

const maxExamples = 3

// position orders the rows as a sorted pass would yield them.
type position [4]int64

func (p position) compare(other position) int { return slices.Compare(p[:], other[:]) }

func (p position) appendTo(r extsort.Record) extsort.Record {
	return r.Int(p[0]).Int(p[1]).Int(p[2]).Int(p[3])
}

func nextPosition(r *extsort.Record) position {
	return position{r.NextInt(), r.NextInt(), r.NextInt(), r.NextInt()}
}

// overtaken counts the live rows that [Query.ByArrival] puts after a past row whose windows may have them.
type overtaken struct {
	count      uint64
	latestPast int64
}

func (o *overtaken) note(row *training.Row) {
	switch {
	case !row.IsLive(row.Time):
		o.latestPast = max(o.latestPast, row.Time)
	case row.Time <= o.latestPast:
		o.count++
	}
}

// firstUses orders the entries and examples of a report by their first row, whichever order the rows come in.
type firstUses struct {
	// current is the row that is being counted.
	current  use
	entries  map[any]use
	examples map[*[]string][]position
}

type use struct {
	row position
	// n orders the uses by one row.
	n int
}

// note takes a pointer to an entry that the current row counts in.
func (f *firstUses) note(entry any) {
	f.current.n++
	if first, ok := f.entries[entry]; !ok || f.current.row.compare(first.row) < 0 {
		f.entries[entry] = f.current
	}
}

// offer adds the current row's id to a list if it is among the first.
func (f *firstUses) offer(examples *[]string, id string) {
	positions := f.examples[examples]
	i, _ := slices.BinarySearchFunc(positions, f.current.row, position.compare)
	if id == "" || i == maxExamples {
		return
	}
	kept := min(len(positions)+1, maxExamples)
	f.examples[examples] = slices.Insert(positions, i, f.current.row)[:kept]
	*examples = slices.Insert(*examples, i, id)[:kept]
}

func sortByFirstUse[E any](f *firstUses, entries []*E) {
	slices.SortFunc(entries, func(a, b *E) int {
		x, y := f.entries[a], f.entries[b]
		if x.row == y.row {
			return x.n - y.n
		}
		return x.row.compare(y.row)
	})
}
