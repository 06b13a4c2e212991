package columns

import (
	"context"
	"math"
	"slices"
	"strings"

	"github.com/parquet-go/parquet-go/bloom"

	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// tableOverhead is the memory of a table in a [Lookup], without its filters.
const tableOverhead = 256

// Lookup has the filters of one field in a copy. It outlives its reader, so that a later search for another value can
// skip groups without reading the copy. It is safe for concurrent use.
type Lookup struct {
	// tables are in journal order. Those that lack the field are missing.
	tables []lookupTable
	// Size estimates its memory.
	Size int
}

type lookupTable struct {
	// info has no columns.
	info *scanv1.CopyTable
	// after is the last entry of the previous group, and last that of its own.
	after, last uint64
	// filters has one for each column of the field. An empty one matches every value.
	filters []bloom.SplitBlockFilter
}

// Lookup reads the filters of the field with some paths.
func (r *Reader) Lookup(ctx context.Context, paths []*scanv1.Path) (*Lookup, error) {
	l, after := &Lookup{Size: tableOverhead}, uint64(0)
	for _, group := range r.Groups() {
		for _, info := range group.Tables {
			filters, err := r.filtersOf(ctx, info, paths)
			if err != nil {
				return nil, r.report(err)
			}
			l.add(info, lookupTable{after: after, last: group.Last, filters: filters})
		}
		after = group.Last
	}
	return l, nil
}

func (r *Reader) filtersOf(ctx context.Context, info *scanv1.CopyTable, paths []*scanv1.Path,
) (filters []bloom.SplitBlockFilter, _ error) {
	described, matchAll := &scanv1.CopyColumns{}, []bloom.SplitBlockFilter{nil}
	err := described.UnmarshalVTUnsafe(info.Columns)
	if err != nil {
		return nil, ErrCorrupt
	}
	if info.Rechecks || described.Irregular {
		return matchAll, nil
	}
	for _, c := range described.Columns {
		reached, inside := reaches(paths, c.Path)
		if source(c.Source) != memberSource || !reached {
			continue
		}
		if inside {
			return matchAll, nil
		}
		data, err := r.section(ctx, r.filters, c.Filter)
		if err != nil {
			return nil, err
		}
		filters = append(filters, openFilter(data))
	}
	return filters, nil
}

// add copies the description of a table, whose memory belongs to the reader.
func (l *Lookup) add(info *scanv1.CopyTable, t lookupTable) {
	if t.filters == nil {
		return
	}
	t.info = &scanv1.CopyTable{App: strings.Clone(info.App), Type: strings.Clone(info.Type), Marks: info.Marks,
		Rechecks: info.Rechecks, MinEventTime: info.MinEventTime, MaxEventTime: info.MaxEventTime,
		MinTime: info.MinTime, MaxTime: info.MaxTime}
	l.tables, l.Size = append(l.tables, t), l.Size+tableOverhead
	for _, f := range t.filters {
		l.Size += len(f) * bloom.BlockSize
	}
}

// Skip returns the index up to which no entry after a given one has a row with the value in a wanted table.
func (l *Lookup) Skip(after uint64, e *scanv1.Equality, wants func(*scanv1.CopyTable) bool) uint64 {
	matches := func(f bloom.SplitBlockFilter) bool { return mayHave(f, e) }
	for _, t := range l.tables {
		if t.last > after && slices.ContainsFunc(t.filters, matches) && wants(t.info) {
			return max(after, t.after)
		}
	}
	return math.MaxUint64
}
