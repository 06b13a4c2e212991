package sql

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/internal/pace"
)

// source yields the rows of a table. It may ignore any condition of a read but its argument.
type source func(context.Context, *read) iter.Seq2[batch, error]

// batch is some rows of a table.
type batch struct {
	rows []scan.Row
	// values has the computed values of each row, by the slots of the columns. It is nil if the table has none.
	values [][]any
}

// read is one pass over a table.
type read struct {
	// Request is the table's scan, narrowed by the statement.
	scan.Request
	*plan
	// argument is what the statement equates with the table's byArgument column, or NULL.
	argument value
	// These are for [Table.narrow]. The times are in Unix microseconds.
	routedTime, timeField scan.Interval
	equalities            []equality
}

// equality is the value that a column has in all wanted rows.
type equality struct {
	column int
	value
}

// seeks reports whether the read is a cheap one of a single grain.
func (r *read) seeks() bool { return r.table.seekable() && r.Keys == scan.Key(r.Keys.From) }

// uses reports whether the statement may read a computed value.
func (r *read) uses(slot int) bool { return r.usesAny(slot, slot+1) }

// usesAny is [read.uses] for the slots from one up to but excluding another.
func (r *read) usesAny(from, to int) bool {
	return slices.ContainsFunc(r.columns, func(i int) bool {
		c := &r.table.columns[i]
		return c.get == nil && from <= c.slot && c.slot < to
	})
}

// under returns a scan for whole states, if the table's keys are those of its grains without a prefix.
func (r *read) under(prefix string) scan.Request {
	request := r.Request
	request.Keys = scan.KeyRange{From: prefix + r.Keys.From, To: prefix + cmp.Or(r.Keys.To, "\xff")}
	request.Project = false
	return request
}

// scan runs a scan for the table, and counts its rows.
func (r *read) scan(ctx context.Context, request scan.Request) iter.Seq2[[]scan.Row, error] {
	return func(yield func([]scan.Row, error) bool) {
		if keys := request.Keys; keys.To != "" && keys.From >= keys.To {
			return
		}
		scanner, ok := r.s.run.Overlays[r.table]
		if !ok {
			scanner = r.s.run.Scanner
		}
		for rows, err := range scanner.Scan(ctx, request) {
			pace.Resume(ctx) // the leader pays for the page
			var count int64
			for i := range rows {
				count += rows[i].Count()
			}
			r.s.run.Scanned.Add(uint64(count))
			if !yield(rows, err) {
				return
			}
		}
	}
}

// scanned is the source of a table whose columns are read from the rows of its scan.
func scanned(ctx context.Context, r *read) iter.Seq2[batch, error] {
	return func(yield func(batch, error) bool) {
		pages := r.scan(ctx, r.Request)
		if r.Grouping != nil {
			pages = r.Grouping.Merge(ctx, pages)
		}
		for rows, err := range pages {
			if !yield(batch{rows: r.table.keep(rows)}, err) {
				return
			}
		}
	}
}

// keep returns the rows that the table has. It does not modify them, because a scanner may yield them again.
func (t *Table) keep(rows []scan.Row) []scan.Row {
	for i := range rows {
		if !t.Has(&rows[i]) {
			kept := append(make([]scan.Row, 0, len(rows)-1), rows[:i]...)
			for i++; i < len(rows); i++ {
				if t.Has(&rows[i]) {
					kept = append(kept, rows[i])
				}
			}
			return kept
		}
	}
	return rows
}

// listed returns the source of a system table.
func listed(list Lister) source {
	return func(ctx context.Context, r *read) iter.Seq2[batch, error] {
		return func(yield func(batch, error) bool) {
			var seq uint64
			for m, err := range list(ctx) {
				var data []byte
				if seq++; err == nil {
					r.s.run.Scanned.Add(1)
					data, err = proto.Marshal(m)
				}
				if !yield(batch{rows: []scan.Row{{Seq: seq, Data: data}}}, err) {
					return
				}
			}
		}
	}
}

// computed converts a value of a batch. An error stands for a value that must not be read.
func computed(v any, buffer *[]byte) (value, error) {
	switch v := v.(type) {
	case error:
		return value{}, v
	case string:
		return textIn(buffer, v), nil
	case int64:
		return integer(v), nil
	case float64:
		return float(v), nil
	case bool:
		return boolean(v), nil
	case time.Time:
		return timestamp(buffer, v), nil
	case []any:
		*buffer = appendComputed((*buffer)[:0], v)
		return text(*buffer), nil
	}
	return value{}, nil
}
