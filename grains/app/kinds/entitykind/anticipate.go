package entitykind

import (
	"cmp"
	"time"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Decisions journal the new values of a pending version, so that its limits miss no event. See [plan.App.Anticipated].

// canReadPending reports whether a decision has room for the lookups of a pending event's features. History has none,
// because only a prefetch would put its reads in order.
func canReadPending(p *plan.App, pending *plan.Event, stored *pb.Event) bool {
	e := p.Active.Event(stored.Type)
	return !stored.History && len(e.Decider.Models)+len(e.Labels)+len(e.Targets)+len(pending.Unread) < grains.MaxLookups
}

// pendingLookups asks other entities for the features of the pending version. The calls hold nothing.
func pendingLookups(owner string, appState *pb.App, p *plan.App, stored *pb.Event, token uint64,
) (lookups []grains.Lookup) {
	e := p.Anticipated(stored.Type)
	if e == nil || !canReadPending(p, e, stored) {
		return nil
	}
	row := e.Read(stored.Json)
	for _, t := range e.Unread {
		key := t.GrainKey(row)
		if key == "" || key == owner {
			continue
		}
		request := func(now time.Time, _ grains.LastCopy) []byte {
			if registrykind.IsHot(appState, key, now) {
				return nil
			}
			req := &pb.EvaluateRequest{Queries: filledQueries(t), At: e.Time(row, cmp.Or(stored.Time, noTime)),
				Started: now.UnixMicro(), Token: token, Stamp: uint64(p.Pending.Applied)}
			data, _ := req.MarshalVT() // it cannot fail
			return data
		}
		lookups = append(lookups, grains.Lookup{Grain: app.EntityRef(key), Stale: true,
			MaxAge: time.Duration(t.StaleMicros) * time.Microsecond, Call: &grains.Call{ID: ^token, RequestWith: request}})
	}
	return lookups
}

// filledQueries removes [plan.CatchingUp], because a stage uses only the series that have caught up.
func filledQueries(t *plan.Target) (queries []*pb.Query) {
	for _, q := range t.QueriesFor(false) {
		queries = append(queries, plan.MissingBefore(q, q.IncompleteBefore))
	}
	return queries
}

// holdPending adds the samples of the pending version's series to those that an entity holds.
func holdPending(b *aggregate.Builder, p *plan.App, stored *pb.Event, key string, at int64, lists func() *plan.Lists) {
	e := p.Pending.Event(stored.Type)
	if e == nil {
		return
	}
	row := e.WithTime(e.Read(stored.Json), at)
	for _, t := range e.Targets {
		if t.GrainKey(row) == key {
			t.Sample(b, row, e.HeldFact(row, lists), e.Time(row, at), p.Active.Applied)
		}
	}
}

// withAnticipated adds the pending version's values to a decision's. If it cannot read one of their features, it leaves
// them to the backfill.
func (r *router) withAnticipated(values []byte) []byte {
	e := r.plan.Anticipated(r.event.Event.Type)
	if e == nil {
		return values
	}
	var row eval.Row
	row.Reset(e, e.DefaultTime(e.Read(r.event.Event.Json), cmp.Or(r.event.Event.Time, r.event.Arrived)))
	for _, t := range e.Unread {
		ok := r.readPending(e, t, row)
		if !ok {
			return values
		}
	}
	return e.AppendAnticipated(values, row.Values, row.Precisions, &r.lists)
}

// readPending sets the features of a target in a row of the pending version.
func (r *router) readPending(e *plan.Event, t *plan.Target, row eval.Row) (ok bool) {
	key, at := t.GrainKey(row.Values), e.Time(row.Values, cmp.Or(r.event.Event.Time, r.event.Arrived))
	if key == "" {
		return true
	}
	late := r.event.Arrived-at > aggregate.MinLateness // the backfill may have skipped the events of its windows
	if late || r.event.Applied != 0 || !canReadPending(r.plan, e, r.event.Event) {
		return false
	}
	first, end := t.FirstColumn, t.FirstColumn+len(t.Queries)
	into := columns{Values: row.Values[first:end], Precisions: row.Precisions[first:end]}
	if response, called := r.Response(app.EntityRef(key), ^r.token); called {
		into.fromResponse(response, uint64(r.plan.Pending.Applied), r.token, at)
		return !response.Degraded
	}
	other, held := r.stateOf(key)
	into.fromCopy(other, held, filledQueries(t), at)
	return !other.Degraded
}
