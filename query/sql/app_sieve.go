package sql

import (
	"context"
	"math"

	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/history/scan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
	"github.com/granary-dev/granary/query/pushdown"
)

const (
	// maxExactInteger bounds the integers that leaders can compare as reals.
	maxExactInteger = 1 << 53
	// maxCompared bounds the values of an IN, because leaders compare a record with each.
	maxCompared = 64
)

// comparedInput returns nil unless leaders can compare a column with constants. lacking is set if the column has a
// value even where the record lacks the input.
func (t *Table) comparedInput(column int) (_ *scanv1.Input, lacking bool) {
	if t.groupable == nil {
		return nil, false
	}
	c := &t.columns[column]
	kind, inputs := t.groupable.inputsOf(c)
	switch {
	case kind >= pushdown.Text:
		return inputs[0], c.dimension == byRoutedTime
	case c.rank == decisionRank && (c.name == "outcome" || c.name == "rule"):
		inputs[0].Type = int32(appv1.Type_TYPE_STRING)
		return inputs[0], c.name == "outcome"
	}
	return nil, false
}

// sieve returns the read's sieve, which it adds if necessary.
func (r *read) sieve() *scanv1.Sieve {
	if r.Sieve == nil {
		r.Sieve = &scanv1.Sieve{Event: r.table.groupable.event.Name}
	}
	return r.Sieve
}

// addCondition lets leaders drop the records for which a term holds with none of some values.
func (r *read) addCondition(t term, bound bool, values []value) {
	input, lacking := r.table.comparedInput(t.column)
	if input == nil || len(values) == 0 || len(values) > maxCompared || len(r.s.run.Overlays) > 0 {
		return
	}
	c := &scanv1.Condition{Input: input, KeepsNull: lacking}
	for _, v := range values {
		ranges := rangesOf(t, appv1.Type(input.Type), v, bound)
		if ranges == nil {
			return
		}
		c.Ranges = append(c.Ranges, ranges...)
	}
	r.sieve().Conditions = append(r.sieve().Conditions, c)
}

// rangesOf returns at least the values of a type for which a term holds, or nil if SQLite may convert either side.
func rangesOf(t term, of appv1.Type, v value, bound bool) []*scanv1.Range {
	switch {
	case of == appv1.Type_TYPE_TIME:
		if v.class == sqlite3.TEXT && t.op != opNE {
			return timeRange(t.op, string(v.bytes))
		}
	case of == appv1.Type_TYPE_STRING:
		if v.class == sqlite3.TEXT && (t.op == opEQ || t.literal || bound) { // a range may have numeric affinity
			return textRanges(t.op, string(v.bytes))
		}
	case v.isNumber() && -maxExactInteger < v.integer && v.integer < maxExactInteger && !t.isPattern():
		return numberRanges(t.op, float64(v.integer)+v.real)
	}
	return nil
}

func timeRange(op sqlite3.IndexConstraintOp, text string) []*scanv1.Range {
	var times scan.Interval
	journalClock.narrow(&times, op, text)
	r := &scanv1.Range{Least: float64(times.From), Greatest: float64(times.To - 1)}
	if times.To == 0 {
		r.Greatest = math.Inf(1)
	}
	return []*scanv1.Range{r}
}

func textRanges(op sqlite3.IndexConstraintOp, text string) []*scanv1.Range {
	if op == opNE {
		return append(textRanges(opLT, text), textRanges(opGT, text)...)
	}
	keys := keyRange(op, text)
	return []*scanv1.Range{{From: []byte(keys.From), To: []byte(keys.To)}}
}

func numberRanges(op sqlite3.IndexConstraintOp, n float64) []*scanv1.Range {
	r := &scanv1.Range{Least: math.Inf(-1), Greatest: math.Inf(1)}
	switch op {
	case opNE:
		return append(numberRanges(opLT, n), numberRanges(opGT, n)...)
	case opEQ:
		r.Least, r.Greatest = n, n
	case opGE:
		r.Least = n
	case opGT:
		r.Least = math.Nextafter(n, r.Greatest)
	case opLE:
		r.Greatest = n
	case opLT:
		r.Greatest = math.Nextafter(n, r.Least)
	}
	return []*scanv1.Range{r}
}

// addTop lets leaders drop the records that follow enough others, if the statement needs only its first rows.
func (a App) addTop(ctx context.Context, r *read, reader *history.Reader) error {
	wanted := r.table.top
	if wanted == nil || r.seeks() {
		return nil
	}
	var count int64
	for _, i := range wanted.Top.Counts {
		c := r.s.run.constants[i]
		count += c.integer
		if c.class != sqlite3.INTEGER || c.integer < 0 || c.integer > group.MaxTop || count > group.MaxTop {
			return nil
		}
	}
	groups, err := a.groupsOf(ctx, r, reader, wanted.Uses, r.table.columnsOf(wanted.Uses))
	if groups == nil {
		return err
	}
	order, lacking := r.table.comparedInput(wanted.Top.Column)
	r.sieve().Top = &scanv1.Top{Grouping: groups, Order: order, Descending: wanted.Top.Descending,
		KeepsNull: wanted.Top.NullsFirst || lacking, Count: uint32(count)}
	return nil
}
