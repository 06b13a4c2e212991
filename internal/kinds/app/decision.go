package app

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

func entityRef(key string) grains.Ref { return grains.Ref{Kind: EntityKind, Key: key} }
func modelRef(key string) grains.Ref  { return grains.Ref{Kind: ModelKind, Key: key} }
func listsRef(key string) grains.Ref  { return grains.Ref{Kind: ListsKind, Key: appRef(key).Key} }

// decisionLookups names what the owner of an Event or a Recheck reads to decide.
func decisionLookups(key string, message, app proto.Message) []grains.Lookup {
	stored := eventOf(message)
	p, _ := plan.Of(app.(*pb.App)) // the turn reports an error
	if p == nil {
		return nil
	}
	event := p.Active.Event(stored.Type)
	if event == nil || event.Decider == nil {
		return nil
	}
	lookups := make([]grains.Lookup, 1, 1+len(event.Decider.Models)+len(event.Targets))
	lookups[0] = grains.Lookup{Grain: listsRef(key), MaxAge: MaxAge, IgnoreEventTime: true}
	for _, m := range event.Decider.Models {
		lookups = append(lookups, grains.Lookup{Grain: modelRef(m.Key), MaxAge: MaxAge, IgnoreEventTime: m.Label == ""})
	}
	row := event.Read(stored.Json)
	for _, t := range event.Targets {
		if other := t.GrainKey(row); other != "" && other != key {
			age := time.Duration(t.StaleMicros) * time.Microsecond
			lookups = append(lookups, grains.Lookup{Grain: entityRef(other), MaxAge: age, Stale: true})
		}
	}
	return lookups
}

// generateID returns an id for an event that has none. The time tells the record from one of a deleted grain.
func generateID(r *grains.Reader) string {
	return fmt.Sprintf("%016x", xxhash.Sum64(fmt.Append(nil, r.Key(), " ", r.Seq(), " ", r.Now().UnixMicro())))
}

// routeCase adds the decision and the labels to a routing.
func (v ownerVersion) routeCase(r *grains.Reader, s *pb.Entity, e *pb.Recheck, stored *plan.Stored,
	routing *pb.Routing,
) {
	var id string
	after := e.Applied
	if e.Undecided { // no earlier turn has reached a case
		after = 0
	}
	id, routing.Expected, routing.Labels = stored.Labels(after)
	if e.Undecided && stored.Event != nil && stored.Event.Decider != nil {
		id = cmp.Or(stored.Event.ID(stored.Row), routing.Id)
		if id == "" {
			id = generateID(r)
		}
		routing.Judgment = decide(r, s, e, stored, id)
		decision := routing.Judgment.Decision
		// An event that an outdated copy of the app has counted cannot be taken out of its labels' series again.
		decision.Stopped = decision.Stopped && v >= closedLoop && e.Applied == 0
		if !e.Event.History {
			routing.Flag = flag(r, stored, decision)
		}
		for _, label := range routing.Expected {
			label.Probability = stored.Event.Decider.Probability(decision, label.Label)
		}
	}
	for _, l := range routing.Labels {
		l.Label.Imported = l.Label.Imported && v >= closedLoop
	}
	if routing.Id = cmp.Or(id, routing.Id); routing.Id == "" {
		routing.Expected = nil
	}
}

// routePendingCase gives the labels of a pending version their own case, if that version has changed the event's id.
func routePendingCase(p *plan.App, e *pb.Recheck, stored *plan.Stored, routing *pb.Routing) {
	if p.Pending == nil || e.Applied >= p.Pending.Applied && !e.Undecided {
		return
	}
	if id, expected, _ := stored.Labels(p.Active.Applied); id != "" && id != routing.Id {
		routing.PendingId, routing.PendingExpected = id, expected
		routing.Expected = slices.DeleteFunc(routing.Expected, func(l *pb.Expected) bool {
			return l.Since > p.Active.Applied
		})
	}
}

// decide runs before the event is added to its owner, so the features do not include it. If an outdated copy of the
// app has counted the event already, the windows end just before it.
func decide(r *grains.Reader, s *pb.Entity, e *pb.Recheck, stored *plan.Stored, id string) *pb.Judgment {
	counted := e.Applied != 0
	var unavailable []string
	note := func(name string, degraded bool) {
		if degraded {
			unavailable = append(unavailable, name)
		}
	}
	note("app", grains.Other[*pb.App](r, appRef(r.Key())).Degraded || counted)
	event, at := stored.Event, stored.Time
	if counted {
		at--
	}
	row, precisions := event.Widen(stored.Row), make([]aggregate.Precision, len(event.Columns))
	for _, t := range event.Targets {
		key, other := t.GrainKey(row), grains.Copy[*pb.Entity]{State: s}
		if key == "" {
			continue
		} else if key != r.Key() {
			other = grains.Other[*pb.Entity](r, entityRef(key))
			note(t.Name, other.Degraded)
		}
		for i, q := range t.QueriesFor(e.Event.History || counted) {
			// An unknown value is null. A count of 0 would pass for a fact.
			unknown := other.Degraded && q.Series > other.State.Layout.GetLastSeries()
			if column := t.FirstColumn + i; unknown || aggregate.Of(other.State).Retired(q.Series) {
				precisions[column] = aggregate.Incomplete
			} else {
				row[column], precisions[column] = plan.EvaluateFor(other.State, q, at, math.MaxInt64)
			}
		}
	}
	event.DeriveWith(row, precisions)
	trained := make([]*pb.Model, len(event.Decider.Models))
	for i, m := range event.Decider.Models {
		held := grains.Other[*pb.Models](r, modelRef(m.Key))
		trained[i] = m.In(held.State)
		note(m.Name, held.Degraded)
	}
	listed := grains.Other[*pb.Lists](r, listsRef(r.Key()))
	note("lists", listed.Degraded)
	decision := event.Decider.Decide(plan.Input{ID: id, Row: row, Precisions: precisions, Models: trained,
		Lists: listed.State, Now: r.Now().UnixMicro(), History: e.Event.History})
	decision.Unavailable = unavailable
	return &pb.Judgment{Decision: decision, Values: event.EncodeValues(row, precisions)}
}

// deliverCase publishes the decision, and sends the event and its labels to their cases.
func deliverCase(t *grains.Turn, e *pb.Recheck, routing *pb.Routing) {
	app := appRef(t.Key()).Key
	if routing.Judgment != nil && !e.Event.History {
		t.Publish(DecisionStream, &appv1.Decided{App: app, Event: e.Event.Type, Json: e.Event.Json,
			Time: timestamppb.New(time.UnixMicro(routing.Time)), Decision: routing.Judgment.Decision})
	}
	if routing.Judgment != nil {
		countDecision(t, e.Event.Type, routing.Time, routing.Judgment.Decision, nil)
	}
	if routing.Judgment != nil || len(routing.Expected) > 0 {
		t.Send(CaseGrain(plan.CaseKey(app, e.Event.Type, routing.Id)), &pb.Open{Event: e.Event, Time: routing.Time,
			Arrived: e.Arrived, Owner: t.Key(), Judgment: routing.Judgment, Labels: routing.Expected, Flag: routing.Flag})
	}
	if routing.PendingId != "" {
		t.Send(CaseGrain(plan.CaseKey(app, e.Event.Type, routing.PendingId)), &pb.Open{Event: e.Event, Time: routing.Time,
			Arrived: e.Arrived, Owner: t.Key(), Judgment: routing.Judgment, Labels: routing.PendingExpected, Backfill: true})
	}
	for _, l := range routing.Labels {
		t.Send(CaseGrain(l.Key), l.Label)
	}
}
