package plan

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Lacking returns the series of either version that need a supplied value for an event with some journaled values.
func (a *App) Lacking(event string, values []byte) (series []*Aggregated) {
	for _, e := range []*Event{a.Active.Event(event), a.Pending.Event(event)} {
		for i := 0; e != nil && i < len(e.Aggregated); i++ {
			if e.Lacks(values, e.Aggregated[i]) {
				series = append(series, e.Aggregated[i])
			}
		}
	}
	return series
}

// Supplies describes the series for which backfills may have supplied values, oldest first.
type Supplies []supply

type supply struct {
	*Aggregated
	// Event is the type of the events, and columnID the id of their column.
	Event    string
	columnID uint32
}

// SuppliesOf covers the series of some versions, which may be nil, that were added after a time and are wanted.
func SuppliesOf(versions []*Version, after int64, wanted func(event string, columnID uint32) bool) (all Supplies) {
	for _, v := range versions {
		for i := 0; v != nil && i < len(v.Events); i++ {
			e := v.Events[i]
			for _, a := range e.Aggregated {
				if id := e.Columns[a.Column].ID; a.Since > after && wanted(e.Name, id) {
					all = append(all, supply{a, e.Name, id})
				}
			}
		}
	}
	slices.SortStableFunc(all, func(a, b supply) int { return cmp.Compare(a.Since, b.Since) })
	return all
}

// Needed reports whether the journaled values of an event lack that of any series.
func (s Supplies) Needed(event string, values []byte) bool {
	return slices.ContainsFunc(s, func(s supply) bool { return s.Event == event && findValue(values, s.columnID) == nil })
}

// Backfilled gives an event's supplied values ids that also hold in a draft, whose series have other numbers. A value
// that depends on a list also gets the id of its column, because it cannot be computed again.
func (s Supplies) Backfilled(supplied []byte) (values []byte) {
	for _, series := range s {
		value := findValue(supplied, series.suppliedID)
		values = withValue(values, series.featureID(series.columnID), value)
		if series.lookedUp {
			values = withValue(values, series.columnID, value)
		}
	}
	return values
}

// SuppliedTo returns those of the [Supplies.Backfilled] values that some series have taken, as [Event.Supply] does.
func (e *Event) SuppliedTo(series []*Aggregated, backfilled []byte) (values []byte) {
	for _, a := range series {
		values = withValue(values, a.suppliedID, findValue(backfilled, a.featureID(e.Columns[a.Column].ID)))
	}
	return values
}

func (a *Aggregated) featureID(columnID uint32) uint32 {
	return columnID ^ uint32(xxhash.Sum64String(a.Entity+"."+a.Features[0]))
}

// withValue appends a result of [findValue], unless it is nil or the id has a value already.
func withValue(values []byte, id uint32, value []byte) []byte {
	if value == nil || findValue(values, id) != nil {
		return values
	}
	return append(binary.LittleEndian.AppendUint32(values, id), value...)
}

// ReadsList reports whether the series' column depends on a list.
func (a *Aggregated) ReadsList() bool { return a.lookedUp }

// WithoutBackfilled removes some columns from the result of [Supplies.Backfilled], also for the series that take them.
func (e *Event) WithoutBackfilled(backfilled []byte, ids []uint32) []byte {
	for _, a := range e.Aggregated {
		if id := e.Columns[a.Column].ID; slices.Contains(ids, id) {
			ids = append(slices.Clip(ids), a.featureID(id))
		}
	}
	return WithoutValues(backfilled, ids)
}
