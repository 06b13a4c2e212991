package sql

import (
	"context"
	"iter"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/scan"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/internal/pace"
)

// labelSlots counts the values of a label: its truth, its time and its maturity.
const labelSlots = 3

// labelColumns returns those of decisions. They must be among the first 63, whose use SQLite reports singly.
func labelColumns(e *appplan.Event, firstSlot int) (all []column) {
	add := func(name, declared string, slot int) {
		all = append(all, column{name: name, declared: declared, slot: slot, label: true}.hide())
	}
	for i, l := range e.Labels {
		add(l.Name, typeInteger, firstSlot+labelSlots*i)
	}
	for i, l := range e.Labels {
		add(l.Name+"_time", typeTimestamp, firstSlot+labelSlots*i+1)
		if l.OtherwiseFalse {
			add(l.Name+spec.MatureSuffix, typeBoolean, firstSlot+labelSlots*i+2)
		}
	}
	return all
}

func setLabelValues(values []any, e *appplan.Event, row *training.Row) {
	for i, label := range row.Labels {
		own := values[labelSlots*i:]
		if value, known := row.Truth(e, i); known {
			own[0] = value
		}
		if label != nil {
			own[1] = time.UnixMicro(label.Time)
		}
		own[2] = row.Mature(e.Labels[i])
	}
}

// LabelColumn returns the name of a column with the labels of decisions that the statement reads, or "".
func (s *Statement) LabelColumn() string {
	for _, p := range s.plans {
		if name := p.labelColumn(); name != "" {
			return name
		}
	}
	return ""
}

func (p *plan) labelColumn() string {
	for _, i := range p.columns {
		if c := &p.table.columns[i]; c.label {
			return c.name
		}
	}
	return ""
}

// tableLabels has the labels of a table's decisions from an event time on.
type tableLabels struct {
	*history.Labels
	table *Table
	from  int64
}

func (r *run) closeLabels() {
	for _, l := range r.labels {
		l.Close()
	}
}

// labelsOf returns nil if a read of decisions uses no label. A run reads a table's labels at most twice.
func (a App) labelsOf(ctx context.Context, r *read, e *appplan.Event) (*history.Labels, error) {
	if r.labelColumn() == "" {
		return nil, nil
	}
	run := r.s.run
	var from int64
	if len(r.AppEvents) > 0 {
		from = max(0, r.AppEvents[0].EventTime.From)
	}
	for _, l := range run.labels {
		if l.table.Source != r.table.Source {
			continue
		}
		if l.from <= from {
			return l.Labels, nil
		}
		from = 0
	}
	defer pace.Resume(ctx)
	reader := &history.Reader{App: a.App, Locate: a.Services.Locate, Scanner: a.Scanner, At: r.At,
		Scanned: run.Scanned, Reserve: r.s.files.reserve}
	labels, err := reader.Labels(ctx, e, from)
	if err != nil {
		return nil, TempFileError(err)
	}
	run.labels = append(run.labels, tableLabels{labels, r.table, from})
	return labels, nil
}

// selectLabelInputs widens a read of decisions by what [history.Labels.Of] needs of each record.
func selectLabelInputs(r *read, e *appplan.Event, labels *history.Labels) {
	r.Fields = append(r.Fields, wire.RecheckArrived)
	r.ValueFields = append(r.ValueFields, wire.RoutingRowLabels)
	r.Columns.DecisionFields = slices.Concat(r.Columns.DecisionFields, []int32{wire.DecisionID})
	if r.DecisionFields != nil {
		r.DecisionFields = r.Columns.DecisionFields
	}
	if !labels.SameTime {
		r.Fields = append(r.Fields, wire.EventJSON, wire.EventTime)
		r.Columns.Paths = append(r.Columns.Paths, columns.Paths(training.NeedsOf(e, e.EventSpec.Time).Paths)...)
	}
}

// labelledDecisions is [App.computedBy] for decisions. It adds their labels from a slot on, if the statement uses any.
func (a App) labelledDecisions(ctx context.Context, r *read, e *appplan.Event, firstSlot int,
	compute func(*scan.Row) ([]any, error),
) iter.Seq2[batch, error] {
	if r.labelColumn() == "" {
		return a.computedBy(ctx, r, scanned, compute)
	}
	return func(yield func(batch, error) bool) {
		labels, err := a.labelsOf(ctx, r, e)
		if err != nil {
			yield(batch{}, err)
			return
		}
		selectLabelInputs(r, e, labels)
		a.computedBy(ctx, r, scanned, func(record *scan.Row) ([]any, error) {
			row, err := labels.Of(record)
			if err != nil {
				return nil, TempFileError(err)
			}
			others, err := compute(record)
			values := make([]any, firstSlot+labelSlots*len(e.Labels))
			copy(values, others)
			setLabelValues(values[firstSlot:], e, row)
			return values, err
		})(yield)
	}
}
