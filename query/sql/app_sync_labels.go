package sql

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// retractedLabelsPrefix starts the name of a table with the retracted labels of another table's rows.
const retractedLabelsPrefix = SyncPrefix + "retracted:"

// retractedLabelsTable lets a copy correct the labels that it keeps beyond retention. A row names the synced table's
// columns with the id and the label, and has the retracted label's time and the label that is now in force, if any.
func (s *Synced) retractedLabelsTable() *Table {
	columns := []column{
		{name: "id_column", declared: typeText},
		{name: "id", declared: typeText},
		{name: "label_column", declared: typeText},
		{name: "old_time", declared: typeTimestamp},
		{name: "new_value", declared: typeInteger},
		{name: "new_time", declared: typeTimestamp},
	}
	for i := range columns {
		columns[i].slot = i
	}
	return &Table{Type: s.table.Type, Source: s.table.Source, App: s.table.App, NeedsHistory: true, unlisted: true,
		Scan:    eventlog.Request(s.app.name(), app.RetractEventType),
		columns: append(columns, timeColumn), source: s.retractedLabels}
}

func (s *Synced) retractedLabels(ctx context.Context, r *read) iter.Seq2[batch, error] {
	request, scanner := r.table.Scan, gapSkipper{s.app.Scanner}
	request.Time = r.Time
	return func(yield func(batch, error) bool) {
		for records, err := range scanner.Scan(ctx, request) {
			var b batch
			if err == nil {
				b, err = s.labelsRetractedBy(ctx, records)
			}
			if err != nil {
				yield(batch{}, err)
				return
			}
			if len(b.rows) > 0 && !yield(b, nil) {
				return
			}
		}
	}
}

// labelsRetractedBy takes RetractEvent records.
func (s *Synced) labelsRetractedBy(ctx context.Context, records []scan.Row) (b batch, _ error) {
	var keys []string
	var labels []*pb.Label
	for _, record := range records {
		e, err := eventlog.DecodeRetraction(&record, s.app.State)
		if err != nil {
			return batch{}, err
		}
		for _, l := range e.GetLabels() {
			if spec.Index(s.event.Labels, l.Label.GetName()) >= 0 && !appplan.IsClaim(l.Label) {
				b.rows, keys, labels = append(b.rows, record), append(keys, l.Key), append(labels, l.Label)
			}
		}
	}
	g := s.app.Services.Locate.Grains
	keys, err := entities.FollowAliases(ctx, g, s.app.Active, keys...)
	if err != nil {
		return batch{}, err
	}
	cases, err := entities.Cases(ctx, g, keys)
	for i, c := range cases {
		b.values = append(b.values, s.retractedValues(keys[i], c, labels[i]))
	}
	return b, err
}

func (s *Synced) retractedValues(caseKey string, c *pb.Case, retracted *pb.Label) []any {
	parts := strings.SplitN(caseKey, "/", 3)
	id := parts[len(parts)-1]
	if retracted.Item != 0 {
		id = fmt.Sprintf("%s/%016x", id, retracted.Item) // the id of a shown item
	}
	label := spec.Index(s.event.Labels, retracted.Name)
	idColumn := s.table.columns[slices.IndexFunc(s.table.columns, s.isLabelledID)]
	values := []any{idColumn.name, id, s.labelColumnNames()[label], time.UnixMicro(retracted.Time)}
	current := labelInForce(c, s.event.Labels[label].Id, retracted.Item)
	if current == nil {
		return append(values, nil, nil)
	}
	return append(values, current.Value, time.UnixMicro(current.Time))
}

// labelInForce returns the last change of a case's label, or nil.
func labelInForce(c *pb.Case, label uint32, item uint64) *pb.Label {
	for _, v := range c.Verdicts {
		if v.Label != label || v.Item != item {
			continue
		}
		if len(v.Received) == 0 {
			return v.Latest
		}
		return eval.Latest(eval.Timeline(v.Received), label)
	}
	return nil
}

// labelColumnNames has an element for each label of the event, unless the table has no labels.
func (s *Synced) labelColumnNames() (names []string) {
	for _, c := range s.table.columns {
		if s.isLabel(c) && c.declared == typeInteger {
			names = append(names, c.name)
		}
	}
	return names
}

// isLabelledID reports whether a column has the id that labels refer to.
func (s *Synced) isLabelledID(c column) bool {
	if s.kind == appplan.TrainingTable {
		return c.slot == idSlot && len(s.event.Labels) > 0
	}
	return s.kind == appplan.DecisionTable && c.slot == flagSlots // the first of the decisionParts
}
