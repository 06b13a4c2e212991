package entitykind

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/kinds/tallykind"
	"github.com/granary-dev/granary/grains/app/kinds/trainerkind"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// copyingLookups names what the owner of a Recheck reads to decide, with the states of the other entities.
func copyingLookups(key string, message, app proto.Message) []grains.Lookup {
	return decisionLookups(key, message, app.(*pb.App), false)
}

// callingLookups is for an Event. It asks the other entities for their features instead, except for the hot ones.
func callingLookups(key string, message, app proto.Message) []grains.Lookup {
	return decisionLookups(key, message, app.(*pb.App), true)
}

func decisionLookups(key string, message proto.Message, appState *pb.App, calling bool) []grains.Lookup {
	stored := eventOf(message)
	p, _ := plan.Of(appState) // the turn reports an error
	if p != nil && stored.Ranked != nil {
		return rankingLookups(key, p, stored)
	}
	if p == nil || !p.Decides(stored.Type) {
		return nil
	}
	event := p.Active.Event(stored.Type)
	// Refusing a Recheck or a line would block all later sends of its shard, so its turn checks for the lists itself.
	_, isRecheck := message.(*pb.Recheck)
	others := max(0, len(event.Targets)-1) // usually one target is the owner
	lookups := make([]grains.Lookup, 0, 1+len(event.Decider.Models)+len(event.Labels)+others)
	lookups = append(lookups, listkind.Lookup(key, p.DecisionLists, !isRecheck && stored.Line == nil))
	for _, m := range event.Decider.Models {
		lookups = append(lookups, grains.Lookup{Grain: app.ModelRef(m.Key), MaxAge: app.MaxAge,
			IgnoreEventTime: m.Label == ""})
	}
	if calling && canPreselect(event) {
		for _, l := range event.Labels {
			if !l.Fact {
				lookups = append(lookups, trainerkind.SamplerLookup(key, l.Id))
			}
		}
	}
	row := event.ReadShared(stored)
	token := tokenOf(key, stored, event.ID(row))
	calls := make([]grains.Call, 0, others)
	for i, other := range event.AppendGrainKeys(make([]string, 0, 8), row) {
		t := event.Targets[i]
		if other == "" || other == key || t.Repeats(row) {
			continue
		}
		if values, _ := prefetched(stored, t, other); len(values) > 0 {
			continue
		}
		l := grains.Lookup{Grain: app.EntityRef(other), MaxAge: time.Duration(t.StaleMicros) * time.Microsecond, Stale: true}
		if calling {
			calls = append(calls, grains.Call{ID: token, RequestWith: func(now time.Time, last grains.LastCopy) []byte {
				if registrykind.IsHot(appState, other, now) {
					return nil
				}
				return featureRequest(p, stored, t, row, token, now.UnixMicro(), last)
			}})
			l.Call = &calls[len(calls)-1]
		}
		lookups = append(lookups, l)
	}
	return append(lookups, pendingLookups(key, appState, p, stored, token)...)
}

// generateID returns an id for an event that has none. The time tells the record from one of a deleted grain.
func generateID(r *grains.Reader) string {
	return fmt.Sprintf("%016x", xxhash.Sum64(fmt.Append(nil, r.Key(), " ", r.Seq(), " ", r.Now().UnixMicro())))
}

// routeCase adds the decision and the labels to the routing.
func (r *router) routeCase() {
	e, event, routing := r.event, r.stored.Event, r.routing
	var id string
	after := e.Applied
	if e.Undecided { // no earlier turn has reached a case
		after = 0
	}
	id, routing.Expected, routing.Labels = r.stored.Labels(after)
	if e.Undecided && e.Event.Ranked != nil {
		id = e.Event.Ranked.Ranking.Id
		r.routeRanking(id)
	} else if e.Undecided && event != nil && event.Decider != nil {
		id = cmp.Or(event.ID(r.stored.Row), routing.Id)
		if id == "" {
			id = generateID(r.Reader)
		}
		routing.Judgment = r.decide(id)
		decision := routing.Judgment.Decision
		// An event that an outdated copy of the app has counted cannot be taken out of its labels' series again.
		decision.Stopped = decision.Stopped && e.Applied == 0
		if !e.Event.History {
			routing.Flag = flag(r.Reader, &r.stored, decision)
		}
		for _, label := range routing.Expected {
			label.Probability = event.Decider.Probability(decision, label.Label)
		}
		r.index(id)
	}
	for _, l := range routing.Labels {
		l.Label.Publish = r.publishes(l.Label)
	}
	SetOrigins(routing.Labels, e.Event)
	routing.Id = cmp.Or(id, routing.Id)
	if routing.Id == "" {
		routing.Expected = nil
	}
}

// routePendingCase gives the labels of a pending version their own case, if that version has changed the event's id.
func (r *router) routePendingCase() {
	p, routing := r.plan, r.routing
	if p.Pending == nil || r.event.Applied >= p.Pending.Applied && !r.event.Undecided {
		return
	}
	if id, expected, _ := r.stored.Labels(p.Active.Applied); id != "" && id != routing.Id {
		routing.PendingId, routing.PendingExpected = id, expected
		routing.Expected = slices.DeleteFunc(routing.Expected, func(l *pb.Expected) bool {
			return l.Since > p.Active.Applied
		})
	}
}

// decide runs before the event is added to its owner, so the features do not include it. If an outdated copy of the
// app has counted the event already, the windows end just before it.
func (r *router) decide(id string) *pb.Judgment {
	event, counted := r.stored.Event, r.event.Applied != 0
	r.noteDegraded("app", r.app.Degraded || counted)
	listsDegraded := listkind.Read(r.Reader, r.plan.DecisionLists, &r.lists)
	r.row.Reset(event, r.stored.Row)
	r.row.Assemble(event, r.stored.GrainKeys, r, &r.lists)
	trained := make([]*pb.Model, len(event.Decider.Models))
	modelUnread := false
	for i, m := range event.Decider.Models {
		held := grains.Other[*pb.Models](r.Reader, app.ModelRef(m.Key))
		trained[i] = m.In(held.State)
		r.noteDegraded(m.Name, held.Degraded)
		modelUnread = modelUnread || held.Degraded && trained[i] == nil
	}
	r.noteDegraded("lists", listsDegraded)
	for _, name := range r.event.Event.LaggingFeeds {
		if !strings.Contains(name, ":") { // a timer comes with its prefix
			name = "feed:" + name
		}
		r.unavailable = append(r.unavailable, name)
	}
	in := plan.Input{ID: id, Row: r.row.Values, Precisions: r.row.Precisions, Models: trained,
		Lists: &r.lists, History: r.event.Event.History, Owner: r.Key()}
	decision := event.Decider.Decide(in)
	r.settleDoubts(in, decision)
	decision.Unavailable = r.unavailable
	if modelUnread { // an unread model may well be trained
		decision.Untrained = nil
	}
	values := event.EncodeValues(r.row.Values, r.row.Precisions)
	return &pb.Judgment{Decision: decision, Values: r.withAnticipated(values)}
}

func (r *router) noteDegraded(name string, degraded bool) {
	if degraded {
		r.unavailable = append(r.unavailable, name)
	}
}

// Read implements [eval.Store].
func (r *router) Read(t *plan.Target, key string, features eval.Row) {
	values, outdated := prefetched(r.event.Event, t, key)
	if len(values) > 0 {
		features.Decode(values)
		return
	}
	degraded := r.readFeatures(t, key, columns(features))
	r.noteDegraded(t.Role, degraded)
	r.noteDoubts(t, key)
	r.takeReplayed(t, key, features)
	// A Recheck has lost any prefetched features, and runs in no order with the others of its batch.
	unordered := !r.first && r.event.Event.History && len(r.stored.Event.Targets) > 1
	if outdated || unordered {
		columns(features).markIncomplete()
	}
}

// readFeatures fills the columns of one target from the owner's state, a response or a copy.
func (r *router) readFeatures(t *plan.Target, key string, into columns) (degraded bool) {
	if response, called := r.Response(app.EntityRef(key), r.token); called {
		bypassed := into.fromResponse(response, stampOf(r.plan, r.stored.Event.Name), r.token, r.stored.Time)
		if bypassed {
			r.noteBypass(t)
		}
		return response.Degraded
	}
	if h, ok := r.Memory().(*holds); ok && key == r.Key() && h.isBypassed(r.Now().UnixMicro()) {
		r.noteBypass(t)
	}
	other, held := r.stateOf(key)
	at, counted := r.stored.Time, r.event.Applied != 0
	if counted {
		at--
	}
	into.fromCopy(other, held, t.QueriesFor(r.event.Event.History || counted), at)
	return other.Degraded
}

// stateOf returns the owner's state with its held samples, or the copy of another entity.
func (r *router) stateOf(key string) (_ grains.Copy[*pb.Entity], held [][]byte) {
	if key == r.Key() {
		return grains.Copy[*pb.Entity]{State: r.owner}, heldByOwner(r.Reader, r.owner)
	}
	return grains.Other[*pb.Entity](r.Reader, app.EntityRef(key)), nil
}

// derivedMessage stands for the message that package decided derives from the record of an Event.
var derivedMessage = &appv1.Decided{}

// publish puts a live decision into the stream.
func (v ownerVersion) publish(t *grains.Turn, e *pb.Recheck, routing *pb.Routing) {
	switch {
	case routing.Judgment == nil || e.Event.History:
	case v >= closedLoop && e.Attempts == 0:
		t.Publish(app.DecisionStream, derivedMessage)
	default:
		t.Publish(app.DecisionStream, &appv1.Decided{App: app.RegistryRef(t.Key()).Key, Event: e.Event.Type,
			Json: e.Event.Json, Time: timestamppb.New(time.UnixMicro(routing.Time)), Decision: routing.Judgment.Decision})
	}
}

// deliverCase counts the decision, and sends the event and its labels to their cases.
func (v ownerVersion) deliverCase(t *grains.Turn, e *pb.Recheck, routing *pb.Routing) {
	caseOf := func(id string) string {
		return app.CaseGrain(plan.CaseKey(app.RegistryRef(t.Key()).Key, e.Event.Type, id))
	}
	if routing.Judgment != nil {
		count := tallykind.CountOf(e.Event.Type, routing.Time, routing.Judgment.Decision)
		count.FalseLabels = LabelIDs(routing.RowLabels)
		t.Send(app.TallyGrainOf(t.Grain()), count)
	}
	if routing.Ranked {
		v.countList(t, e.Event)
	}
	if opensCase(routing) {
		t.Send(caseOf(routing.Id), openOf(t, e, routing))
	}
	if routing.PendingId != "" {
		t.Send(caseOf(routing.PendingId), &pb.Open{Event: e.Event, Time: routing.Time, Arrived: e.Arrived,
			Owner: t.Key(), Judgment: routing.Judgment, Labels: routing.PendingExpected, Backfill: true})
	}
	for _, l := range routing.Labels {
		t.Send(app.CaseGrain(l.Key), l.Label)
	}
}
