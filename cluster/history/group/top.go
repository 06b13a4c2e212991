package group

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/cluster/history/columns"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// MaxTop bounds the count of a [scanv1.Top]. A page has few more rows anyway.
const MaxTop = 2048

// top drops a record once the page has enough others of its group that precede it. The caller keeps either all of those
// or none, so the record is not among its first.
type top struct {
	*scanv1.Top
	groups *Grouper
	order  input
	// first has the places of each group's first records, ascending.
	first map[string]*places
}

// places are values of the order, negated if it descends.
type places []float64

// newTop returns nil if there is none, or if this release cannot apply it.
func newTop(spec *scanv1.Top) *top {
	groups := New(spec.GetGrouping())
	if groups == nil || !isKnown(spec.Order) || spec.Count == 0 {
		return nil
	}
	return &top{Top: spec, groups: groups, order: input{Input: spec.Order}, first: map[string]*places{}}
}

// offer reports whether a record may be among the first. If so, and if counts agrees, it may displace others.
func (t *top) offer(r *Record, table *columns.Table, counts func() bool) bool {
	v, ok := t.order.read(r, table)
	if !ok || !t.groups.classify(r) {
		return true
	}
	first := t.first[string(t.groups.key)]
	if first == nil {
		first = new(places)
		t.first[string(t.groups.key)] = first
	}
	full, place := len(*first) == int(t.Count), v.number
	if t.Descending {
		place = -place
	}
	switch {
	case v.kind == null:
		return t.KeepsNull || !full
	case full && place >= (*first)[t.Count-1]:
		return place == (*first)[t.Count-1]
	case counts():
		at, _ := slices.BinarySearch(*first, place)
		*first = slices.Insert((*first)[:min(len(*first), int(t.Count)-1)], at, place)
	}
	return true
}

// narrow is the part of [Sieve.Narrow] that follows the conditions.
func (t *top) narrow(ctx context.Context, table *columns.Table, selected func() bool) (narrowed bool, _ error) {
	err := cmp.Or(table.LoadRows(ctx), table.LoadInput(ctx, t.Order))
	for _, term := range t.groups.terms {
		err = cmp.Or(err, table.LoadInput(ctx, term.Input))
	}
	if len(t.groups.ids) > 0 {
		err = cmp.Or(err, table.LoadInput(ctx, t.groups.id.Input))
	}
	if err != nil || !t.order.bind(table) || !t.groups.Bind(table) {
		return false, err
	}
	defer t.groups.Unbind()
	keep := func(counts func() bool) {
		table.Keep(func() bool {
			row := table.Row()
			r := Record{Key: row.Key, Seq: row.Seq, Time: row.Time, EventTime: cmp.Or(row.EventTime, row.Time*1000)}
			return t.offer(&r, table, counts)
		})
	}
	keep(selected)
	keep(func() bool { return false }) // later rows have displaced some
	return true, nil
}
