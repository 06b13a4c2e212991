package sql

import (
	"bytes"
	"context"
	"slices"

	"github.com/cespare/xxhash/v2"
	"github.com/ncruces/go-sqlite3"

	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/pace"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
	"github.com/granary-dev/granary/query/pushdown"
)

// groupable knows the parts of a record on which each column of a table of events or decisions depends.
type groupable struct {
	storedEvents
	parts []decisionPart
}

// groupableEvents returns nil for a label's own event, because some of its rows come from other records.
func groupableEvents(s storedEvents) *groupable {
	if rowLabelOf(s.event) != nil {
		return nil
	}
	return &groupable{storedEvents: s}
}

func (c *Catalog) groupableColumns(table string) (all []pushdown.Column) {
	t := c.Table(table)
	if t == nil || t.groupable == nil {
		return nil
	}
	for i := range t.columns {
		own := &t.columns[i]
		kind, _ := t.groupable.inputsOf(own)
		all = append(all, pushdown.Column{Name: own.name, Kind: kind, Indexed: own.dimension.findsKey()})
	}
	return all
}

var groupKinds = map[string]pushdown.Kind{
	typeText: pushdown.Text, typeInteger: pushdown.Integer, typeReal: pushdown.Real, typeTimestamp: pushdown.Time,
	typeBoolean: pushdown.Flag, typeJSON: pushdown.Opaque,
}

func fieldInputs(source scanv1.Source, numbers ...int32) (inputs []*scanv1.Input) {
	for _, number := range numbers {
		inputs = append(inputs, &scanv1.Input{Source: source, Number: uint32(number)})
	}
	return inputs
}

func timeInput(source scanv1.Source, number uint32) []*scanv1.Input {
	return []*scanv1.Input{{Source: source, Number: number, Type: int32(appv1.Type_TYPE_TIME)}}
}

var (
	decidedTimeInput = timeInput(scanv1.Source_SOURCE_ROUTING, wire.RoutingTime)
	stopInputs       = slices.Concat(fieldInputs(scanv1.Source_SOURCE_DECISION, stopFields...),
		fieldInputs(scanv1.Source_SOURCE_EVENT, wire.EventHistory))
	labelInputs = slices.Concat(stopInputs, fieldInputs(scanv1.Source_SOURCE_ROUTING, wire.RoutingRowLabels))
	// rowInputs decide whether a table has a record.
	rowInputs = slices.Concat(fieldInputs(scanv1.Source_SOURCE_ROUTING, wire.RoutingApplied),
		fieldInputs(scanv1.Source_SOURCE_JUDGED, 0))
)

// inputsOf returns exactly one input for a kind that leaders can compare.
func (g *groupable) inputsOf(c *column) (pushdown.Kind, []*scanv1.Input) {
	planned := c.slot - g.firstField
	switch {
	case c.dimension == byTime:
		return pushdown.Time, timeInput(scanv1.Source_SOURCE_TIME, 0)
	case c.dimension == byEventTime:
		return pushdown.Time, timeInput(scanv1.Source_SOURCE_EVENT_TIME, 0)
	case c.dimension == byRoutedTime:
		return pushdown.Time, decidedTimeInput
	case c.get != nil, g.decisions && c.slot < flagSlots:
	case c.label && c.declared != typeTimestamp:
		return pushdown.Flag, labelInputs
	case planned < 0:
		return partInputs(g.parts[c.slot-flagSlots])
	case planned < len(g.event.Columns):
		return g.plannedInputs(planned, groupKinds[c.declared])
	case planned == len(g.event.Columns):
		return pushdown.Flag, stopInputs
	case planned < len(g.event.Columns)+stopSlots:
		return pushdown.Weight, stopInputs
	}
	return pushdown.Unsupported, nil
}

func partInputs(p decisionPart) (pushdown.Kind, []*scanv1.Input) {
	inputs := fieldInputs(scanv1.Source_SOURCE_DECISION, p.field)
	switch {
	case p.dimension == byCase:
		return pushdown.Unique, nil
	case p.rank == addedRank:
		inputs[0].Model, inputs[0].Type = p.name, int32(appv1.Type_TYPE_DOUBLE)
		return pushdown.Real, inputs
	}
	return pushdown.Opaque, inputs
}

// plannedInputs takes the index of a field, feature or derived value.
func (g *groupable) plannedInputs(index int, kind pushdown.Kind) (pushdown.Kind, []*scanv1.Input) {
	e, c := g.event, &g.event.Columns[index]
	switch {
	case index >= len(e.Fields):
		return kind, []*scanv1.Input{{Source: scanv1.Source_SOURCE_VALUE, Number: c.ID, Type: int32(c.Type)}}
	case e.IsRead(index) && !c.List:
		return kind, []*scanv1.Input{{Source: scanv1.Source_SOURCE_MEMBER, Type: int32(c.Type), Trims: e.Trims(),
			Paths: columns.Paths(e.PathsOf([]int{index}))}}
	}
	return pushdown.Unsupported, nil
}

// groupingOf returns nil unless the leaders should group the records of a read.
func (a App) groupingOf(ctx context.Context, r *read, reader *history.Reader) (*scan.Grouping, error) {
	if !r.table.grouped || r.seeks() {
		return nil, nil
	}
	spec, err := a.groupsOf(ctx, r, reader, r.table.uses, r.table.columns)
	if spec == nil {
		return nil, err
	}
	return &scan.Grouping{Spec: spec}, nil
}

// groupsOf describes the records that agree in some uses, or returns nil if it cannot. Each use has a column.
func (a App) groupsOf(ctx context.Context, r *read, reader *history.Reader, uses []*pushdown.Use, used []column,
) (*scanv1.Grouping, error) {
	defer pace.Resume(ctx)
	g := r.table.groupable
	spec := &scanv1.Grouping{Event: g.event.Name}
	for _, input := range rowInputs {
		termOf(spec, input).Exact = true
	}
	for i, u := range uses {
		kind, inputs := g.inputsOf(&used[i])
		for _, input := range inputs {
			r.s.setTerm(termOf(spec, input), u, kind)
		}
	}
	ok, err := a.separateLabelled(ctx, r, spec)
	if ok {
		ok, err = reader.SeparateRetracted(ctx, spec, r.Time.From)
	}
	if !ok {
		return nil, err
	}
	for _, t := range spec.Terms {
		slices.Sort(t.Numbers)
		slices.SortFunc(t.Texts, bytes.Compare)
	}
	return spec, nil
}

// termOf adds a term, unless columns share its input.
func termOf(spec *scanv1.Grouping, input *scanv1.Input) *scanv1.Term {
	for _, t := range spec.Terms {
		if t.Input == input {
			return t
		}
	}
	t := &scanv1.Term{Input: input}
	spec.Terms = append(spec.Terms, t)
	return t
}

// setTerm describes the use of a column with the constants of the current run.
func (s *Statement) setTerm(t *scanv1.Term, u *pushdown.Use, kind pushdown.Kind) {
	constants := s.run.constants
	t.Exact, t.Measured = u.Exact, u.Measured
	for _, b := range u.Buckets {
		unit, zone := constants[b.Unit], constants[b.Zone]
		t.Buckets = append(t.Buckets, &scanv1.Bucket{Unit: unit.bytes, Zone: zone.bytes})
	}
	for _, i := range u.Compared {
		switch c := constants[i]; {
		case c.class == 0:
		case c.class == sqlite3.TEXT && kind == pushdown.Text:
			t.Texts = append(t.Texts, c.bytes)
		case c.class == sqlite3.TEXT && kind == pushdown.Time:
			t.Numbers = append(t.Numbers, float64(journalClock.search(string(s.times.stored(c.bytes)))))
		case c.isNumber() && (kind == pushdown.Integer || kind == pushdown.Real):
			t.Numbers = append(t.Numbers, float64(c.integer)+c.real) // no value lies between an integer and its rounding
		default: // SQLite would convert it
			t.Exact = true
		}
	}
}

// separateLabelled makes the records of a group agree in their labels. It reports false if that is not possible.
func (a App) separateLabelled(ctx context.Context, r *read, spec *scanv1.Grouping) (bool, error) {
	labels, err := a.labelsOf(ctx, r, r.table.groupable.event)
	if labels == nil {
		return err == nil, err
	}
	var hashes []uint64
	for id, err := range labels.IDs() {
		if err != nil || len(hashes) == group.MaxSeparate {
			return false, err
		}
		hashes = append(hashes, group.IDHash(xxhash.Sum64String(id)))
	}
	spec.SeparateIds = group.Filter(hashes)
	t := termOf(spec, decidedTimeInput[0])
	for _, cutoff := range labels.Cutoffs() {
		t.Numbers = append(t.Numbers, float64(cutoff))
	}
	return labels.SameTime, nil
}
