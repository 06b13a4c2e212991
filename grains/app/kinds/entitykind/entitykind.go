// Package entitykind has the kind that stores an app's events and keeps their features, and the combiners that batch
// the updates of hot keys.
//
// An event is journaled by its owner, one of the entities that it reaches. That turn reads the app's grain, journals
// what each entity takes from the event, and sends it to them. It also reads the other entities and the models, and
// decides. Start with routing.go, which computes the turn's value; the handlers in entitykind.go only apply it.
//
// Invariant: an entity replays from its own records, without any version of its app.
package entitykind

import (
	"cmp"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/memo"
	"github.com/granary-dev/granary/internal/retry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// By the first recheck, a short outage of the app's shard has usually ended.
const firstRecheck, lastRecheck = 2 * app.MaxAge, 10 * time.Minute

// Kind is one key of an entity, with its features and the events that it owns.
var Kind = grains.Kind[*pb.Entity]{
	Name: app.EntityKind, Version: uint32(compact), SmallUpdates: true, RarelyUsed: true,
	Doc:      "An entity of an app, with the key APP/ENTITY/KEY. See granary app.",
	Streams:  []string{app.DecisionStream, app.LabelStream}, // the kinds that publish labels are hidden from clients
	Handlers: compact.handlers(),
	Earlier: []grains.Logic[*pb.Entity]{
		{Version: uint32(openLoop), Handlers: openLoop.handlers()},
		{Version: uint32(closedLoop), Handlers: closedLoop.handlers()},
		{Version: uint32(correctable), Handlers: correctable.handlers()},
		{Version: uint32(reorderable), Handlers: reorderable.handlers()},
		{Version: uint32(dating), Handlers: dating.handlers()},
		{Version: uint32(notifying), Handlers: notifying.handlers()},
	},
	Serve: serveFeatures, Fingerprint: fingerprint,
}

// ownerVersion is a version of the entity kind. Earlier ones only replay their journaled values, so they differ only in
// what a turn does with its value.
type ownerVersion uint32

const (
	openLoop ownerVersion = 1
	// closedLoop packs small states, journals a decision only in the turn's value, and gives a Recheck its outcome.
	closedLoop ownerVersion = 2
	// correctable counts the units of lists.
	correctable ownerVersion = 3
	// reorderable gives a Recheck all that features use of its decision.
	reorderable ownerVersion = 4
	// dating and notifying differ from it only in their values.
	dating    ownerVersion = 5
	notifying ownerVersion = 6
	// compact journals layouts in their compact form.
	compact ownerVersion = 7
)

func (v ownerVersion) handlers() grains.Handlers[*pb.Entity] {
	event := grains.OnRead(eventLookups, v.routeEvent, v.event)
	if v >= closedLoop {
		event = event.ReplyWithValue()
	}
	return grains.Handlers[*pb.Entity]{
		event,
		grains.OnRead(recheckLookups, v.routeRecheck, v.recheck),
		grains.On(recheckDue), grains.On(returnCase),
		grains.OnRead(readApp[*pb.Update], v.layoutOfUpdate, v.update),
		grains.OnRead(readApp[*pb.Combined], v.layoutOfCombined, v.combined),
		grains.OnRead(readApp[*pb.RetractEvent], checkVersion, retractEvent),
		grains.On(retract), grains.On(forget), grains.On(rebuild), grains.On(freeID), grains.On(expandLines),
	}
}

// appLookups returns a function that names the app of a grain key. All grains of an app share its result.
func appLookups(then func(key string, event, app proto.Message) []grains.Lookup) func(key string) []grains.Lookup {
	byApp := memo.New(func(name string) []grains.Lookup {
		return []grains.Lookup{{Grain: app.RegistryRef(name), MaxAge: app.MaxAge, IgnoreEventTime: true, Then: then}}
	})
	return func(key string) []grains.Lookup { return byApp.Get([]byte(app.RegistryRef(key).Key)) }
}

var (
	onlyApp      = appLookups(nil)
	appThenMarks = appLookups(markLookups)
	appThenCalls = appLookups(callingLookups)
)

func readApp[E proto.Message](key string, _ E) []grains.Lookup { return onlyApp(key) }

func eventLookups(key string, e *pb.Event) []grains.Lookup {
	switch {
	case e.Mark != nil:
		return appThenMarks(key)
	case e.ForActors:
		return requireApp(appThenCalls(key))
	}
	return appThenCalls(key)
}

// eventOf takes an Event or a Recheck.
func eventOf(message proto.Message) *pb.Event {
	if e, ok := message.(*pb.Event); ok {
		return e
	}
	return message.(*pb.Recheck).Event
}

// recheckLookups accepts no cached copy: after a clock jump, that may be the one that made the event provisional.
func recheckLookups(key string, e *pb.Recheck) []grains.Lookup {
	lookups := []grains.Lookup{{Grain: app.RegistryRef(key)}}
	if e.Undecided {
		lookups[0].Then = copyingLookups
	} else if e.Event.GetMark() != nil {
		lookups[0].Then = markLookups
	}
	return lookups
}

// add is the part of every turn that adds samples.
func (v ownerVersion) add(t *grains.Turn, s *pb.Entity, layout, samples []byte, merged []*pb.Series) {
	s.Born = cmp.Or(s.Born, t.Now().UnixMicro())
	pairs := aggregate.Change(s, v >= closedLoop, layout, samples, merged)
	if aggregate.Removes(samples) {
		s.LastRemoval = t.Seq()
	}
	for _, d := range pairs {
		sender, _ := t.Sender()
		d.Update.Backfill = sender.Kind == app.BackfillKind
		t.Send(app.EntityGrain(app.RegistryRef(t.Key()).Key+"/"+d.Key), d.Update)
	}
}

// Readable returns an encoded entity with its layout and series unpacked, as clients know it.
func Readable(state []byte) ([]byte, error) {
	e := &pb.Entity{}
	err := e.UnmarshalVT(state)
	if err == nil {
		err = aggregate.Unpack(e)
	}
	if err != nil {
		return nil, err
	}
	return e.MarshalVT()
}

// Reply returns the reply to an Event whose turn had a routing.
func Reply(routing *pb.Routing) *pb.Stored {
	reply := &pb.Stored{Judgment: routing.Judgment, Provisional: routing.Provisional}
	if progressOf(routing) == undecided {
		reply.UndecidedId = routing.Id
	}
	return reply
}

func (v ownerVersion) event(t *grains.Turn, s *pb.Entity, e *pb.Event, routing *pb.Routing) error {
	e.Prefetched, e.RowLabels, e.Attempt = nil, nil, nil // a replay lacks them, and the effects copy the event
	switch progress := progressOf(routing); {
	case progress == orphaned && e.Mark == nil:
		return dropChild(t, s)
	case progress == orphaned:
		dropOrphan(t, s, e.Mark)
		return nil
	case progress != settled, v < closedLoop && routing.Judgment != nil:
		t.Reply(Reply(routing))
	}
	v.deliver(t, s, &pb.Recheck{Event: e, Arrived: t.Now().UnixMicro()}, routing)
	passValues(t, e.Mark)
	confirmTimer(t, e)
	return nil
}

func (v ownerVersion) recheck(t *grains.Turn, s *pb.Entity, e *pb.Recheck, routing *pb.Routing) error {
	if s.Rechecks == 0 { // the grain was deleted while its Recheck was on the way
		return grains.Reject("the entity has no provisional event")
	}
	s.Rechecks--
	next := &pb.Recheck{Event: e.Event, Arrived: e.Arrived, Attempts: e.Attempts + 1, Decision: e.Decision,
		Values: e.Values, Notified: e.Notified}
	v.deliver(t, s, next, routing)
	return nil
}

// deliver carries out a routing. A Recheck follows e if the event is not settled.
func (v ownerVersion) deliver(t *grains.Turn, s *pb.Entity, e *pb.Recheck, routing *pb.Routing) {
	v.add(t, s, routing.Layout, routing.Own, nil)
	for d := range deliveries(routing.Deliveries) {
		d.send(t, routing.Token)
	}
	v.publish(t, e, routing)
	v.deliverCase(t, e, routing)
	sendLines(t, routing.Lines)
	signalTimers(t, routing.Timers)
	notify(t, e.Event, routing.Notice)
	if progressOf(routing) == settled {
		return
	}
	s.Rechecks++
	next := &pb.Recheck{Event: e.Event, Arrived: e.Arrived, Attempts: e.Attempts, Decision: e.Decision,
		Applied: routing.Applied, Id: routing.Id, Undecided: routing.Undecided,
		Notified: e.Notified || routing.Notice != nil}
	if d := DecisionOf(next, routing); v >= reorderable {
		next.Decision, next.Values = plan.ForFeatures(d), ValuesOf(e, routing)
	} else if d != nil && v >= closedLoop {
		next.Decision = &appv1.Decision{Outcome: d.Outcome, Matched: d.Matched, Stopped: d.Stopped}
	}
	t.After(retry.Nth(int(next.Attempts), firstRecheck, lastRecheck), &pb.RecheckDue{Recheck: next})
}

func recheckDue(t *grains.Turn, _ *pb.Entity, e *pb.RecheckDue) error {
	t.Send(t.Grain().String(), e.Recheck)
	return nil
}

func (v ownerVersion) update(t *grains.Turn, s *pb.Entity, e *pb.Update, layout *pb.NewLayout) error {
	switch {
	case e.OnlyExisting && s.Born == 0: // the key expired while the update was on its way
		t.Delete()
		return nil
	case e.BornBefore != 0 && s.Born >= e.BornBefore:
		return grains.Reject("the key has expired since the labelled event")
	case e.Arrived != 0:
		s.Born = min(cmp.Or(s.Born, e.Arrived), e.Arrived)
	}
	v.add(t, s, layout.Layout, e.Samples, nil)
	if e.Token != 0 {
		noteArrival(s, e.Token, t.Now().UnixMicro())
	}
	if !e.Backfill {
		countRate(t, s, 1, becomesHot)
	}
	return nil
}

func (v ownerVersion) combined(t *grains.Turn, s *pb.Entity, e *pb.Combined, layout *pb.NewLayout) error {
	if sender, _ := t.Sender(); sender.Kind != app.CombinerKind {
		return grains.Reject("only a combiner may send this event")
	}
	v.add(t, s, layout.Layout, nil, e.Series)
	if v >= closedLoop {
		forgetArrivals(s, t.Now().UnixMicro())
	}
	countRate(t, s, e.Updates, staysHot)
	return nil
}
