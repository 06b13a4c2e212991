package retract

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/apps/barrier"
	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/internal/query/scan"
	"github.com/granary-dev/granary/persistence/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// ownedEvent is an event as its owner has journaled it.
type ownedEvent struct {
	entities.RecordID
	arrived    int64
	source, id string
	event      *pb.Event
	// routings has the value of its first turn, and then those of the rechecks with these seqs.
	routings []*pb.Routing
	rechecks []uint64
	// rowLabel, if set, is all that is retracted of the event. The seq is then an [app.RowLabelSeq].
	rowLabel *pb.RowLabel
	// remainingLabels counts the labels that the record held before this call.
	remainingLabels uint32
	// retractedNow says that this call has retracted it.
	retractedNow bool
}

// decodeOwned returns nil for a mark, and for an event of a deleted app.
func decodeOwned(a *registry.App, row *scan.Row) (*ownedEvent, error) {
	event, routing := &pb.Event{}, &pb.Routing{}
	err := errors.Join(event.UnmarshalVT(row.Data), routing.UnmarshalVT(row.Value))
	if err != nil || event.Mark != nil || routing.Applied != 0 && routing.Applied < a.State.Created {
		return nil, err
	}
	return &ownedEvent{RecordID: entities.RecordID{Owner: string(row.Key), Seq: row.Seq}, arrived: row.Time,
		source: string(row.Source),
		id:     string(row.ID), event: event, routings: []*pb.Routing{routing}}, nil
}

// eventScan reads the events of an app, one shard after another.
type eventScan struct {
	grains *shardcall.Grains
	app    *registry.App
	// event is a type, or empty for all.
	event   string
	arrived scan.Interval
	// cursor is nil after the last page.
	cursor  *scanv1.Cursor
	expired bool
}

func (s *eventScan) nextPage(ctx context.Context) (events []*ownedEvent, _ error) {
	name := s.app.Active.Spec.App
	page, err := scan.ReadPage(ctx, s.grains.Caller, scan.Request{Source: scan.Events, Name: app.EntityKind,
		Types: []string{app.EventType}, Keys: scan.Prefix(name + "/"), Time: s.arrived, Details: true,
		AppEvents: []scan.AppEvents{{App: name, Type: s.event}}}, s.cursor)
	if err != nil {
		return nil, err
	}
	s.expired = s.expired || page.ExpiredBefore >= max(s.app.State.Created, s.arrived.From)
	s.cursor = entities.CursorAfter(s.grains, page)
	for i := range page.Rows {
		if page.Rows[i].Outcome != scan.Applied {
			continue
		}
		e, err := decodeOwned(s.app, &page.Rows[i])
		if err != nil {
			return nil, err
		} else if e != nil {
			events = append(events, e)
		}
	}
	return events, nil
}

// idSearch finds the events of one type that have some ids.
type idSearch struct {
	grains  *shardcall.Grains
	barrier *barrier.Waiter
	app     *registry.App
	event   *plan.Event
	// owner is as in the request.
	owner string
	// found has an entry for each wanted id.
	found map[string][]*ownedEvent
	seen  map[entities.RecordID]*ownedEvent
	// repeated says that an id may name several events of any age.
	repeated bool
	// expired says that the search has met a gap in the history.
	expired bool
}

func (s *Service) findByID(ctx context.Context, a *registry.App, event *plan.Event, ids []string, owner string,
) (*idSearch, error) {
	f := &idSearch{grains: s.Grains, barrier: s.Barrier, app: a, event: event, found: map[string][]*ownedEvent{},
		seen: map[entities.RecordID]*ownedEvent{}}
	for _, id := range ids {
		f.found[id] = nil
	}
	f.repeated, f.owner = f.byTarget(), owner
	if event.Decider != nil || len(event.Labels) > 0 {
		if err := f.askCases(ctx, ids); err != nil {
			return nil, err
		}
	}
	if f.complete() {
		return f, nil
	}
	return f, f.scan(ctx)
}

// byTarget reports whether the events go by the ids that they label, because they have none of their own.
func (f *idSearch) byTarget() bool { return f.event.Id == "" && len(f.event.Gives) > 0 }

func (f *idSearch) complete() bool {
	for id, events := range f.found {
		if len(events) == 0 || f.owner != "" && !slices.Contains(f.ownersOf(id), f.owner) {
			return false
		}
	}
	return !f.repeated
}

// events returns each event that was found, in a deterministic order.
func (f *idSearch) events() []*ownedEvent {
	return slices.SortedFunc(maps.Values(f.seen), func(a, b *ownedEvent) int {
		return cmp.Or(cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Seq, b.Seq))
	})
}

// consider accepts nil.
func (f *idSearch) consider(e *ownedEvent) {
	if e == nil || e.event.Type != f.event.Name || f.seen[e.RecordID] != nil {
		return
	}
	ids := []string{cmp.Or(f.event.ID(f.event.Read(e.event.Json)), e.id), e.routings[0].Id}
	if f.byTarget() {
		for _, source := range f.event.Gives {
			target, _ := source.Read(e.event.Json, e.arrived)
			ids = append(ids, target)
		}
	}
	for _, id := range slices.Compact(ids) {
		if events, wanted := f.found[id]; wanted {
			f.found[id], f.seen[e.RecordID] = append(events, e), e
		}
	}
}

// scan reads all history, because an id is stored again once it is no longer remembered.
func (f *idSearch) scan(ctx context.Context) error {
	pages := eventScan{grains: f.grains, app: f.app, event: f.event.Name, cursor: entities.CursorAt(f.grains, 0)}
	for pages.cursor != nil {
		events, err := pages.nextPage(ctx)
		if err != nil {
			return err
		}
		for _, e := range events {
			f.consider(e)
		}
	}
	f.expired = f.expired || pages.expired
	return nil
}

func (f *idSearch) askCases(ctx context.Context, ids []string) error {
	if err := f.barrier.AwaitAll(ctx); err != nil {
		return err
	}
	keys := make([]string, len(ids))
	for i, id := range ids {
		keys[i] = plan.CaseKey(f.app.Active.Spec.App, f.event.Name, id)
	}
	cases, err := openedCases(ctx, f.grains, keys)
	for i := 0; err == nil && i < len(cases); i++ {
		f.repeated = f.repeated || cases[i].Repeats > 0
		err = f.readOwner(ctx, cases[i].Opened)
	}
	return err
}

// openedCases returns those among some cases that have an event.
func openedCases(ctx context.Context, g *shardcall.Grains, keys []string) ([]*pb.Case, error) {
	cases, err := entities.Cases(ctx, g, keys)
	return slices.DeleteFunc(cases, func(c *pb.Case) bool { return c.Opened == nil }), err
}

// readOwner considers the records that have the journal time of a case's event.
func (f *idSearch) readOwner(ctx context.Context, o *pb.Open) (err error) {
	seq := o.Seq
	if seq == 0 {
		seq, err = f.firstSeqAt(ctx, o.Owner, o.Arrived)
	}
	for ; err == nil && f.seen[entities.RecordID{Owner: o.Owner, Seq: seq}] == nil; seq++ {
		var r *actors.HistoryRecord
		r, err = entities.Record(ctx, f.grains, o.Owner, seq)
		if r == nil || r.Time != o.Arrived {
			break
		}
		if r.Type != entry.Input || r.Event != app.EventType {
			continue
		}
		var e *ownedEvent
		e, err = decodeOwned(f.app, &scan.Row{Key: []byte(o.Owner), Seq: seq, Time: r.Time, Data: r.Payload,
			Value: r.Value(), Source: []byte(r.Source), ID: r.ID})
		f.consider(e)
	}
	return err
}

// firstSeqAt returns the seq of an entity's first record from a journal time on.
func (f *idSearch) firstSeqAt(ctx context.Context, key string, at int64) (uint64, error) {
	get, err := f.grains.StartGet(ctx, app.EntityGrain(key))()
	if err != nil {
		return 0, err
	}
	from, to := uint64(1), get.Seq
	for from < to {
		middle := from + (to-from)/2
		r, err := entities.Record(ctx, f.grains, key, middle)
		switch {
		case err != nil:
			return 0, err
		case r == nil || r.Time < at:
			from = middle + 1
		default:
			to = middle
		}
	}
	return from, nil
}

// readRechecks completes a provisional event whose rechecks have ended. claimed has the rechecks of equal events.
func (s *Service) readRechecks(ctx context.Context, e *ownedEvent, claimed map[entities.RecordID]bool) error {
	shard := s.Grains.Table().Shard("", app.EntityKind, e.Owner)
	for r, err := range s.Grains.Records(ctx, shard, app.EntityKind, actors.History{Key: e.Owner, From: e.Seq}) {
		if err != nil {
			return err
		}
		if r.Type != entry.Input || r.Event != app.RecheckType || claimed[entities.RecordID{Owner: e.Owner, Seq: r.Seq}] {
			continue
		}
		recheck, routing := &pb.Recheck{}, &pb.Routing{}
		if err := errors.Join(recheck.UnmarshalVT(r.Payload), routing.UnmarshalVT(r.Value())); err != nil {
			return err
		}
		if recheck.Arrived != e.arrived || int(recheck.Attempts) != len(e.rechecks) ||
			recheck.Id != e.lastRouting().Id || !proto.Equal(recheck.Event, e.event) {
			continue
		}
		claimed[entities.RecordID{Owner: e.Owner, Seq: r.Seq}] = true
		e.routings, e.rechecks = append(e.routings, routing), append(e.rechecks, r.Seq)
		if !routing.Provisional {
			return nil
		}
	}
	return answer.Outcome(actors.Unavailable, "an event still waits for the shard of its app; repeat the call")
}

func (e *ownedEvent) lastRouting() *pb.Routing { return e.routings[len(e.routings)-1] }
