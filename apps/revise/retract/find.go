package retract

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ownedEvent is a stored event that a call retracts.
type ownedEvent struct {
	eventlog.Event
	// rowLabel, if set, is all that is retracted of the event. The seq is then an [entitykind.RowLabelSeq].
	rowLabel *pb.RowLabel
	// remainingLabels counts the labels that the record held before this call.
	remainingLabels uint32
	// retractedNow says that this call has retracted it.
	retractedNow bool
	// lines are retracted with it.
	lines []*ownedEvent
}

// idSearch finds the events of one type that have some ids.
type idSearch struct {
	grains  *shardcall.Grains
	barrier *barrier.Waiter
	app     *registry.App
	event   *plan.Event
	// owner is as in the request.
	owner string
	// wanted maps a stored id to those of the request for which it stands.
	wanted map[string][]string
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
		seen: map[entities.RecordID]*ownedEvent{}, wanted: map[string][]string{}}
	for _, id := range ids {
		f.found[id] = nil
		f.want(id, id)
	}
	f.repeated, f.owner = f.byTarget(), owner
	err := f.addAliases(ctx, ids)
	if err != nil {
		return nil, err
	}
	if event.Decider != nil || len(event.Labels) > 0 {
		if err := f.askCases(ctx, slices.Sorted(maps.Keys(f.wanted))); err != nil {
			return nil, err
		}
	}
	if f.complete() {
		return f, nil
	}
	return f, f.scan(ctx)
}

// byTarget reports whether the events go by the ids that they label, because they have none of their own.
func (f *idSearch) byTarget() bool { return f.event.Id == "" && f.event.ReachesCases() }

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

// isEventOf reports whether a record, which may be nil, is the first one of an app's event.
func isEventOf(a *registry.App, e *eventlog.Event) bool {
	return e != nil && e.Mark == nil && !e.IsRecheck() && e.BelongsTo(a.State)
}

func (f *idSearch) consider(event *eventlog.Event) {
	if !isEventOf(f.app, event) || event.Type != f.event.Name || f.seen[event.RecordID] != nil {
		return
	}
	e := &ownedEvent{Event: *event}
	ids := []string{cmp.Or(f.event.ID(f.event.Read(e.Json)), e.ID), e.CaseID}
	if f.byTarget() {
		for _, source := range f.event.Gives {
			target, _ := source.Read(e.Json, e.Arrived)
			ids = append(ids, target)
		}
		for _, source := range f.event.Claims {
			_, target := source.Read(f.event.Read(e.Json))
			ids = append(ids, target)
		}
	}
	var requested []string
	for _, id := range ids {
		requested = append(requested, f.wanted[id]...)
	}
	slices.Sort(requested)
	for _, id := range slices.Compact(requested) {
		f.found[id], f.seen[e.RecordID] = append(f.found[id], e), e
	}
}

// scan reads all history, because an id is stored again once it is no longer remembered.
func (f *idSearch) scan(ctx context.Context) error {
	pages := func(yield func(*scan.Page, error) bool) {
		for page, err := range scan.Serial(f.grains.Caller).Pages(ctx, eventRequest(f.app, f.event.Name)) {
			f.expired = f.expired || page.ExpiredBefore >= f.app.State.Created
			if !yield(page, err) {
				return
			}
		}
	}
	for e, err := range (eventlog.Join{}).Events(ctx, pages) {
		if err != nil {
			return err
		}
		f.consider(e)
	}
	return nil
}

// eventRequest returns the scan of the first records of one type of event, or of all types for "".
func eventRequest(a *registry.App, event string) scan.Request {
	r := eventlog.Request(a.Active.Spec.App, app.EventType)
	r.AppEvents = []scan.AppEvents{{App: a.Active.Spec.App, Type: event}}
	return r
}

func (f *idSearch) askCases(ctx context.Context, ids []string) error {
	if err := f.barrier.AwaitAll(ctx); err != nil {
		return err
	}
	cases, err := openedCases(ctx, f.grains, f.caseKeys(f.event.Name, ids))
	for i := 0; err == nil && i < len(cases); i++ {
		f.repeated = f.repeated || cases[i].Repeats > 0
		err = f.readOwner(ctx, cases[i].Opened)
	}
	return err
}

func (f *idSearch) caseKeys(event string, ids []string) []string {
	keys := make([]string, len(ids))
	for i, id := range ids {
		keys[i] = plan.CaseKey(f.app.Active.Spec.App, event, id)
	}
	return keys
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
		var e *eventlog.Event
		e, err = eventlog.DecodeRecord(r)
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
