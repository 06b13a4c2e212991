package sql

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// decisionPart is a column that is computed from one field of a decision.
type decisionPart struct {
	column
	field int32
	of    func(*appv1.Decision) any
}

func decisionField(name protoreflect.Name) int32 {
	return int32((&appv1.Decision{}).ProtoReflect().Descriptor().Fields().ByName(name).Number())
}

func part(name, declared string, field protoreflect.Name, of func(*appv1.Decision) any) decisionPart {
	c := column{name: name, declared: declared, rank: decisionRank}
	return decisionPart{c, decisionField(field), of}
}

func (p decisionPart) hidden() decisionPart { return decisionPart{p.hide(), p.field, p.of} }

func (p decisionPart) by(d dimension) decisionPart {
	return decisionPart{p.column.by(d), p.field, p.of}
}

var decisionParts = []decisionPart{
	part("id", typeText, "id", func(d *appv1.Decision) any { return d.Id }).by(byCase),
	part("version", typeInteger, "version", func(d *appv1.Decision) any { return int64(d.Version) }),
	part("outcome", typeText, "outcome", func(d *appv1.Decision) any { return d.Outcome }),
	part("rule", typeText, "rule", func(d *appv1.Decision) any { return orNull(d.Rule) }),
	part("shadow_outcome", typeText, "shadow", func(d *appv1.Decision) any { return orNull(d.Shadow.GetOutcome()) }),
	part("shadow_rule", typeText, "shadow", func(d *appv1.Decision) any { return orNull(d.Shadow.GetRule()) }),
	part("degraded", typeBoolean, "unavailable", func(d *appv1.Decision) any { return len(d.Unavailable) > 0 }),
	part("matched", typeJSON, "matched", func(d *appv1.Decision) any { return list(d.Matched) }),
	part("failed", typeJSON, "failed", func(d *appv1.Decision) any { return list(d.Failed) }),
	part("contributions", typeJSON, "contributions", contributions),
	part("shadow_matched", typeJSON, "shadow", func(d *appv1.Decision) any {
		return list(d.Shadow.GetMatched())
	}).hidden(),
	part("unavailable", typeJSON, "unavailable", func(d *appv1.Decision) any { return list(d.Unavailable) }).hidden(),
	part("listed", typeText, "listed", func(d *appv1.Decision) any { return orNull(d.Listed) }).hidden(),
	part("scores", typeJSON, "scores", scores).hidden(),
}

// stopColumns follow the older columns, also in the right to a name, so that none of those moves or is renamed.
func stopColumns(firstSlot int) []column {
	return []column{{name: "stopped", declared: typeBoolean, slot: firstSlot},
		{name: "holdout_weight", declared: typeReal, slot: firstSlot + 1}}
}

func appendStopValues(values []any, declared *appplan.Event, e training.Event) []any {
	return append(values, e.Stopped(declared), e.Weight())
}

const stopSlots = 2

// stopFields are those of a decision that the stopColumns need.
var stopFields = []int32{decisionField("outcome"), decisionField("stopped"), decisionField("holdout")}

func orNull(s string) any {
	if s == "" {
		return nil
	}
	return s
}

func list(names []string) []any {
	all := make([]any, len(names))
	for i, name := range names {
		all[i] = name
	}
	return all
}

func encoded(v any) any {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return string(data)
}

func contributions(d *appv1.Decision) any {
	all := []map[string]any{}
	for _, c := range d.Contributions {
		effect := max(-math.MaxFloat32, min(c.Effect, math.MaxFloat32)) // JSON has no infinity
		all = append(all,
			map[string]any{"model": c.Model, "feature": c.Feature, "value": appplan.FromProto(c.Value), "effect": effect})
	}
	return encoded(all)
}

func scores(d *appv1.Decision) any {
	all := map[string]*float64{}
	for _, s := range d.Scores {
		all[s.Model] = s.Value
	}
	return encoded(all)
}

func points(d *appv1.Decision) any {
	if d.Points == nil {
		return nil
	}
	return int64(*d.Points)
}

func scorePart(model string) decisionPart {
	p := part(model, typeReal, "scores", func(d *appv1.Decision) any {
		for _, s := range d.Scores {
			if s.Model == model && s.Value != nil {
				return *s.Value
			}
		}
		return nil
	})
	p.rank = addedRank
	return p
}

// decidedTime returns the time of the event in Unix nanoseconds, which the record of a Recheck lacks.
func decidedTime(row *scan.Row) int64 { return wire.Time(row.Value) * 1000 }

// The values of a decision are the flags, the parts, the columns of the event's plan, the stopColumns, and the labels.
func (a App) decisionTable(e *appplan.Event) *Table {
	parts := slices.Clip(decisionParts)
	for _, m := range a.Active.Spec.Models {
		if slices.Contains(m.Events, e.Name) {
			parts = append(parts, scorePart(m.Name))
		}
	}
	if e.Decider != nil && spec.HasPoints(e.Decider.DecideSpec) {
		parts = append(parts, part("points", typeInteger, "points", points))
	}
	columns := append(slices.Clip(flagColumns), ownerColumn.by(byOwner), positionColumn, timeColumn,
		metadata("event_time", typeTimestamp, func(r *scan.Row, b *[]byte) value {
			return timestamp(b, time.Unix(0, decidedTime(r)))
		}).by(byRoutedTime), jsonColumn)
	firstLabel := flagSlots + len(parts) + len(e.Columns) + stopSlots
	columns = append(columns, labelColumns(e, firstLabel)...)
	for i, p := range parts {
		p.slot = flagSlots + i
		columns = append(columns, p.column)
	}
	stops := stopColumns(flagSlots + len(parts) + len(e.Columns))
	planned := planColumns(e, flagSlots+len(parts))
	stored := storedEvents{App: a, event: e, decisions: true, firstField: flagSlots + len(parts)}
	stored.markFields(planned)
	if i := spec.Index(e.Fields, e.Id); e.Id == "id" { // the decision has it
		planned = slices.Delete(planned, i, i+1)
	}
	return &Table{
		Description: fmt.Sprintf("Decisions of the app %s on each %s, with the features that they saw", a.name(), e.Name),
		Type:        sqlv1.TableType_TABLE_TYPE_EVENT, Scan: eventlog.Request(a.name(), app.EventType, app.RecheckType),
		columns: resolveNames(slices.Concat(columns, planned, stops)), unlisted: e.Decider == nil, eventTime: decidedTime,
		has:    func(row *scan.Row) bool { return isDecision(row, e) && a.owns(row) },
		narrow: stored.narrow, groupable: &groupable{stored, parts},
		source: func(ctx context.Context, r *read) iter.Seq2[batch, error] {
			r.Fields = append(r.Fields, wire.RecheckEvent, wire.EventHistory)
			r.ValueFields = append(r.ValueFields, wire.RoutingTime, wire.RoutingJudgment)
			selectDecisions(r, e, parts)
			return a.labelledDecisions(ctx, r, e, firstLabel, decisionValues(r, e, parts))
		},
	}
}

func isDecision(row *scan.Row, e *appplan.Event) bool {
	return wire.Decided(row.Value) && string(eventOf(row).Type()) == e.Name
}

// usesFeatures reports whether a read of decisions needs their journaled values. first is the slot of the first field.
func usesFeatures(r *read, e *appplan.Event, first int) bool {
	return r.usesAny(0, flagSlots) || r.usesAny(first+len(e.Fields), first+len(e.Columns))
}

// selectDecisions narrows a read to the fields and values of decisions that the statement uses.
func selectDecisions(r *read, e *appplan.Event, parts []decisionPart) {
	fields, first := slices.Clone(stopFields), flagSlots+len(parts)
	for i, p := range parts {
		if r.uses(flagSlots + i) {
			fields = append(fields, p.field)
		}
	}
	r.Columns.DecisionFields = fields
	if !usesFeatures(r, e, first) {
		r.DecisionFields = r.Columns.DecisionFields
		return
	}
	r.Columns.AllValues = r.usesAny(0, flagSlots)
	for i, c := range e.Columns {
		if r.uses(first+i) && !e.IsRead(i) {
			r.Columns.Values = append(r.Columns.Values, c.ID)
		}
	}
}

// decisionValues computes only what the statement uses. A journaled value is what the decision saw, so reading an
// incomplete one does not fail.
func decisionValues(r *read, e *appplan.Event, parts []decisionPart) func(*scan.Row) ([]any, error) {
	flagger, first := newFlagger(r), flagSlots+len(parts)
	flagger.allowIncomplete = true
	used := make([]bool, first+len(e.Columns))
	for slot := range used {
		used[slot] = r.uses(slot)
	}
	parse := slices.Contains(used[first:first+len(e.Fields)], true)
	features := usesFeatures(r, e, first)
	stops := r.usesAny(len(used), len(used)+stopSlots)
	switch {
	case features, stops:
	case parse:
		used = used[:first+len(e.Fields)]
	default:
		used = used[:first]
	}
	judged := features || stops || slices.Contains(used[:first], true)
	judgment, decision := &pb.Judgment{}, &appv1.Decision{}
	precisions := make([]aggregate.Precision, len(e.Columns))
	return func(row *scan.Row) ([]any, error) {
		values := make([]any, len(used), len(used)+stopSlots)
		if judged {
			*decision, *judgment = appv1.Decision{}, pb.Judgment{Decision: decision}
			err := judgment.UnmarshalVTUnsafe(wire.Judgment(row.Value))
			if err != nil {
				return nil, err
			}
		}
		for i, p := range parts {
			if used[flagSlots+i] {
				values[flagSlots+i] = p.of(judgment.Decision)
			}
		}
		var fields appplan.Row
		if parse {
			fields = e.Read(string(eventOf(row).JSON()))
			copy(values[first:], fields)
		}
		if features {
			clear(precisions)
			e.SetJournaled(values[first:], precisions, judgment.Values)
			for i, precision := range precisions {
				flagger.flag(values, first+i, precision)
			}
			for i := range fields {
				if e.IsRead(i) { // a field has one value, whatever else the statement reads
					values[first+i] = fields[i]
				}
			}
		}
		if !stops {
			return values, nil
		}
		return appendStopValues(values, e, training.Event{History: eventOf(row).IsHistory(), Judgment: judgment}), nil
	}
}
