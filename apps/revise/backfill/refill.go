package backfill

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/casekind"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// An advance ends with the event that reaches maxAdvanceBytes.
	maxAdvanceBytes = 256 << 10
	// Beside calls, it ends with the event that reaches contendedSends. Each send may load a grain ahead of a call.
	contendedSends = 64
	// sendCPU is an estimate of what a send costs its target.
	sendCPU = 100 * time.Microsecond
	// An update ends with the event that reaches maxVisits, so that one turn can send its pairs.
	maxVisits = (grains.MaxEffects - spec.MaxPairings*aggregate.MaxListSends) / aggregate.MaxVisitSends
)

// refill turns a page of the journal into the samples and labels of a backfill.
type refill struct {
	since, now int64
	events     []missedEvent
	// aged has each key with a TTL that an event older than the TTL reaches.
	aged map[string]*pb.Entity
	// quoting says that some samples would outlive an owner that is deleted before they arrive.
	quoting bool
}

// missedEvent was routed without the series of the backfill.
type missedEvent struct {
	position entry.Position
	arrived  int64
	owner    uint64 // the hash of its grain key
	fact     plan.Fact
	// targets has those of the event, and of the items that it has shown.
	targets []missedTarget
	aliases []plan.Alias
	// opening is nil unless the event can get a new label. given has the new labels that it gives.
	opening *pb.Opening
	given   []*pb.Labelling
}

// missedTarget is a grain that an event reaches.
type missedTarget struct {
	*plan.Target
	key string
	row plan.Row
	at  int64
}

func (w *worker) addTargets(e *missedEvent, targets []*plan.Target, event *pb.Event) {
	if len(targets) == 0 {
		return
	}
	declared := w.app.Pending.Event(event.Type)
	fallback := cmp.Or(event.Time, e.arrived)
	row := declared.DefaultTime(declared.Read(event.Json), fallback)
	at := declared.Time(row, fallback)
	if cutoff := registrykind.CutoffOf(w.state.Cutoffs, event.Type); cutoff != 0 && at < cutoff {
		return
	}
	e.aliases = append(e.aliases, declared.Aliases(event.Json, row, plan.LostEntities(event))...)
	for _, t := range targets {
		if key := t.GrainKey(row); key != "" {
			e.targets = append(e.targets, missedTarget{t, key, row, at})
		}
		for key, item := range t.Lines(row) { // these may be gone too
			e.targets = append(e.targets, missedTarget{item, key, row, at})
		}
	}
}

// maxSends bounds what the event adds to an advance. The items of a list share most of their keys.
func (e *missedEvent) maxSends() int {
	keys := map[string]bool{}
	for _, t := range e.targets {
		keys[t.key] = true
	}
	return len(keys) + 1 + len(e.given)
}

func sendsOf(e *pb.Advance) int { return len(e.Deliveries) + len(e.Openings) + len(e.Labels) }

// newRefill parses the rows that a range has not used yet.
func (w *worker) newRefill(ctx context.Context, rows []scan.Row, r *pb.Range) (*refill, error) {
	b := &refill{since: w.part.Since, now: w.Apps.Now().UnixMicro(), aged: map[string]*pb.Entity{}}
	b.quoting = len(w.app.Quoting()) > 0
	version, used := w.app.Pending, entry.Position{Index: r.UsedIndex, Ordinal: r.UsedOrdinal}
	targets, labels := newTargets(version, b.since), w.app.FillsLabels()
	needsDecisions := slices.ContainsFunc(version.Entities, func(e *plan.Entity) bool {
		return slices.ContainsFunc(e.Features, spec.OfDecisions)
	})
	rows, err := w.withoutRetracted(ctx, rows)
	if err != nil {
		return nil, err
	}
	for i := range rows {
		pace.Yield(ctx)
		row := &rows[i]
		record, err := eventlog.Decode(row)
		if err != nil {
			return nil, err
		}
		if record == nil || !Missed(record, b.since) || !used.Less(row.Position) {
			continue
		}
		if record.Applied == 0 || !record.BelongsTo(w.app.State) { // no version of this app has taken it
			continue
		}
		if needsDecisions {
			err = w.recoverDecision(ctx, record)
		}
		if err != nil {
			return nil, err
		}
		stored := record.Event
		arrived := cmp.Or(stored.GetMark().GetArrived(), record.Arrived)
		e := missedEvent{position: row.Position, arrived: arrived, owner: app.KeyHash(record.Owner),
			fact: plan.FactOf(stored, record.Decision, record.Values)}
		w.addTargets(&e, targets[stored.GetType()], stored)
		if shown := targets[spec.ShownEvent(stored.GetType())]; len(shown) > 0 {
			for i := range stored.GetRanked().GetRanking().GetItems() {
				w.addTargets(&e, shown, plan.Shown(stored, i))
			}
		}
		if labels {
			w.addLabels(&e, record)
		}
		if len(e.targets)+len(targets[stored.GetType()]) == 0 && e.opening == nil && len(e.given) == 0 {
			continue
		}
		b.events = append(b.events, e)
		for _, t := range e.targets {
			if b.predatesTTL(t, arrived) {
				b.aged[t.key] = nil
			}
		}
	}
	return b, entities.Inspect(ctx, w.Grains, b.aged)
}

func (w *worker) withoutRetracted(ctx context.Context, rows []scan.Row) ([]scan.Row, error) {
	if !w.retractions {
		return rows, nil
	}
	all := make([]int, len(rows))
	for i := range all {
		all[i] = i
	}
	return eventlog.Remaining(ctx, w.Grains, rows, all)
}

// recoverDecision completes a Recheck from its case. Earlier versions of the entity kind passed less of the decision on
// to it.
func (w *worker) recoverDecision(ctx context.Context, e *eventlog.Event) error {
	if e.Values != nil || !e.DecidedEarlier() || e.CaseID == "" {
		return nil
	}
	c := &pb.Case{}
	err := w.Grains.Get(ctx, app.CaseGrain(plan.CaseKey(w.part.App, e.Type, e.CaseID)), c)
	if c.Opened.GetOwner() == e.Owner && c.Opened.Arrived == e.Arrived {
		e.Decision, e.Values = cmp.Or(c.Opened.Judgment.GetDecision(), e.Decision), c.Opened.Judgment.GetValues()
	}
	return err
}

// addLabels adds what the owner's turn would have sent to cases for the labels of the backfill.
func (w *worker) addLabels(e *missedEvent, record *eventlog.Event) {
	stored := w.app.Read(record.Event, e.arrived)
	id, expected, given := stored.Labels(w.part.Since - 1)
	entitykind.SetOrigins(given, record.Event)
	e.given = given
	id = cmp.Or(id, record.CaseID)
	if len(expected) == 0 || id == "" {
		return
	}
	open := &pb.Open{Event: record.Event, Time: stored.Time, Arrived: e.arrived, Owner: record.Owner,
		Judgment: record.Judgment, Labels: expected, Backfill: true, RowLabels: w.rowLabels(record),
		Flag: casekind.ReviewDefinitions(w.app.Pending.Event(record.Type))}
	e.opening = &pb.Opening{Key: plan.CaseKey(w.part.App, record.Type, id), Open: open}
}

// rowLabels returns those of a record with their ids in the pending version.
func (w *worker) rowLabels(record *eventlog.Event) (labels []*pb.RowLabel) {
	for _, l := range record.RowLabels {
		if declared := w.app.Pending.Label(l.Name); declared != nil {
			labels = append(labels, &pb.RowLabel{Id: declared.Id, Name: l.Name, Time: l.Time})
		}
	}
	return labels
}

// newTargets returns, for each type of event, the entities in which it feeds a series of a backfill.
func newTargets(v *plan.Version, since int64) map[string][]*plan.Target {
	targets := map[string][]*plan.Target{}
	for _, series := range v.Series {
		event := plan.FeatureOf(v.Spec, series).Event
		entities := plan.EntitiesOf(v.Spec, series)
		for _, t := range v.Event(event).Targets {
			if slices.Contains(entities, t.Name) && series.Since == since && !slices.Contains(targets[event], t) {
				targets[event] = append(targets[event], t)
			}
		}
	}
	return targets
}

// Missed reports whether a backfill must add a record: it is its event's last turn, and did not know the new series.
func Missed(record *eventlog.Event, since int64) bool {
	return !record.Provisional && record.Applied < since
}

func (b *refill) predatesTTL(t missedTarget, arrived int64) bool {
	return eval.Predates(arrived, b.now, t.TtlMicros)
}

// take moves the sends of the next events into an advance, and notes the last of them in a range. It reports whether
// no events remain.
func (b *refill) take(e *pb.Advance, r *pb.Range, deleted map[uint64]int64, sends int) (last bool) {
	builders, owners := map[string]*updateBuilder{}, map[uint64]bool{}
	for bytes := 0; len(b.events) > 0 && bytes < maxAdvanceBytes && sendsOf(e) < sends; {
		event := &b.events[0]
		if sendsOf(e)+event.maxSends() >= grains.MaxEffects { // the reply is an effect too
			break
		}
		b.events, e.Events = b.events[1:], e.Events+1
		r.UsedIndex, r.UsedOrdinal = event.position.Index, event.position.Ordinal
		erased := event.arrived <= deleted[event.owner]
		if o := event.opening; o != nil && !erased {
			e.Openings, bytes = append(e.Openings, o), bytes+o.SizeVT()
		}
		for _, l := range event.given {
			e.Labels, bytes = append(e.Labels, l), bytes+l.SizeVT()
		}
		if b.quoting && erased {
			continue
		}
		if b.quoting && !owners[event.owner] {
			owners[event.owner] = true
			e.Owners, bytes = append(e.Owners, event.owner), bytes+8
		}
		event.fact.Gone = b.goneKeys(event, deleted)
		bytes += b.addSamples(e, event, builders)
	}
	return len(b.events) == 0
}

// goneKeys returns the keys of an event that were deleted or have expired since.
func (b *refill) goneKeys(event *missedEvent, deleted map[uint64]int64) []string {
	isDeleted := func(key string) bool { return len(deleted) > 0 && event.arrived <= deleted[app.KeyHash(key)] }
	keys := plan.DeletedByAlias(event.aliases, isDeleted)
	for _, t := range event.targets {
		expired := b.predatesTTL(t, event.arrived) &&
			eval.Predates(event.arrived, cmp.Or(b.aged[t.key].GetBorn(), b.now), t.TtlMicros)
		if expired || isDeleted(t.key) {
			keys = append(keys, t.key)
		}
	}
	return keys
}

// updateBuilder is the update of one key that still takes samples.
type updateBuilder struct {
	aggregate.Builder
	visits int
}

// addSamples returns the number of bytes that an event's samples have added to an advance.
func (b *refill) addSamples(e *pb.Advance, event *missedEvent, builders map[string]*updateBuilder) (bytes int) {
	for _, t := range event.targets {
		if slices.Contains(event.fact.Gone, t.key) {
			continue
		}
		builder := cmp.Or(builders[t.key], &updateBuilder{})
		before := len(builder.Update.GetSamples())
		t.Sample(&builder.Builder, t.row, event.fact, t.at, b.since-1)
		u := builder.Update
		if len(u.GetSamples()) == before {
			continue
		} else if before == 0 {
			builders[t.key], bytes = builder, bytes+len(t.key)
			e.Deliveries = append(e.Deliveries, &pb.Delivery{Key: t.key, Update: u})
		}
		bytes += len(u.Samples) - before
		u.Backfill, u.OnlyExisting = true, u.OnlyExisting || b.predatesTTL(t, event.arrived)
		if t.TtlMicros == 0 {
			u.Arrived = min(cmp.Or(u.Arrived, event.arrived), event.arrived)
		}
		builder.visits += aggregate.Visits(u.Samples[before:])
		if builder.visits >= maxVisits {
			delete(builders, t.key)
		}
	}
	return bytes
}
