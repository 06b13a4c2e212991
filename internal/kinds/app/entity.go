package app

import (
	"cmp"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/base/retry"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// By the first recheck, a short outage of the app's shard has usually ended.
const firstRecheck, lastRecheck = 2 * MaxAge, 10 * time.Minute

var entity = grains.Kind[*pb.Entity]{
	Name: EntityKind, Version: uint32(closedLoop),
	Doc:      "An entity of an app, with the key APP/ENTITY/KEY. See granary app.",
	Streams:  []string{DecisionStream},
	Handlers: closedLoop.handlers(),
	Earlier:  []grains.Logic[*pb.Entity]{{Version: uint32(openLoop), Handlers: openLoop.handlers()}},
}

// ownerVersion is a version of the entity kind. The versions differ only in the values that their turns journal. Every
// kind acts on a new field of such a value as soon as it is set, which happens only once all nodes know it.
type ownerVersion uint32

const (
	openLoop ownerVersion = 1
	// closedLoop marks stopped events and imported labels. With it, files may use the keys of [spec.HasNewKeys], and
	// events the forms that [plan.Event.CheckPlain] refuses.
	closedLoop ownerVersion = 2
)

// Upgraded reports whether every node of a cluster runs the newest version of the app kinds.
func Upgraded(catalog *grains.Catalog) bool {
	kind, ok := catalog.Kind(EntityKind)
	return ok && catalog.ActiveVersion(kind) >= kind.Version
}

func (v ownerVersion) handlers() grains.Handlers[*pb.Entity] {
	return grains.Handlers[*pb.Entity]{
		grains.OnRead(eventLookups, v.routeEvent, event),
		grains.OnRead(recheckLookups, v.routeRecheck, recheck),
		grains.On(recheckDue), grains.On(returnCase),
		grains.OnRead(readApp[*pb.Update], newLayout[*pb.Update], update),
		grains.OnRead(readApp[*pb.Combined], newLayout[*pb.Combined], combined),
	}
}

func appRef(key string) grains.Ref {
	app, _, _ := strings.Cut(key, "/")
	return grains.Ref{Kind: RegistryKind, Key: app}
}

func readApp[E proto.Message](key string, _ E) []grains.Lookup {
	return []grains.Lookup{{Grain: appRef(key), MaxAge: MaxAge, IgnoreEventTime: true}}
}

func eventLookups(key string, e *pb.Event) []grains.Lookup {
	lookups := readApp(key, e)
	if lookups[0].Then = decisionLookups; e.Mark != nil {
		lookups[0].Then = markLookups
	}
	return lookups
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
	lookups := []grains.Lookup{{Grain: appRef(key)}}
	if e.Undecided {
		lookups[0].Then = decisionLookups
	} else if e.Event.GetMark() != nil {
		lookups[0].Then = markLookups
	}
	return lookups
}

func newLayout[E proto.Message](r *grains.Reader, s *pb.Entity, _ E) (*pb.NewLayout, error) {
	return layoutAfter(grains.Other[*pb.App](r, appRef(r.Key())).State, r.Key(), s.Layout, r.Now())
}

// begin starts every turn that adds samples.
func begin(t *grains.Turn, s *pb.Entity, layout []byte) {
	s.Born = cmp.Or(s.Born, t.Now().UnixMicro())
	aggregate.SetLayout(s, sharedLayout(layout))
}

func (v ownerVersion) routeEvent(r *grains.Reader, s *pb.Entity, e *pb.Event) (*pb.Routing, error) {
	if e.Mark != nil && (s.Born == 0 || s.Born > e.Mark.Arrived) {
		return &pb.Routing{Orphaned: true}, nil
	}
	routing, known, err := v.route(r, s, &pb.Recheck{Event: e, Arrived: r.Now().UnixMicro(), Undecided: e.Mark == nil})
	routing.Provisional = routing.Provisional || !known && e.Mark == nil // the gateway's copy was newer
	return routing, err
}

func (v ownerVersion) routeRecheck(r *grains.Reader, s *pb.Entity, e *pb.Recheck) (*pb.Routing, error) {
	routing, _, err := v.route(r, s, e)
	routing.Undecided = routing.Undecided && routing.Provisional
	return routing, err
}

// Flags of a delivery in a [pb.Routing].
const (
	toHotKey = 1 << iota
	toExisting
)

// route also reports whether the app has the event's type.
func (v ownerVersion) route(r *grains.Reader, s *pb.Entity, e *pb.Recheck) (_ *pb.Routing, known bool, err error) {
	app := grains.Other[*pb.App](r, appRef(r.Key()))
	routing := &pb.Routing{Applied: e.Applied, Time: e.Arrived, Id: e.Id,
		Provisional: app.Degraded || r.Waited() > maxWaited}
	p, err := plan.Of(app.State)
	if p != nil && e.Applied != 0 && e.Applied < app.State.Created { // the event is of a deleted app
		return routing, false, nil
	} else if p == nil {
		routing.Undecided = e.Undecided
	} else if event := p.Event(e.Event.GetType()); event == nil || routing.Provisional && !p.Decides(event.Name) {
		routing.Undecided = e.Undecided // a newer version may decide
	}
	if routing.Undecided && routing.Id == "" {
		routing.Id = generateID(r)
	}
	if p == nil {
		return routing, false, err
	}
	stored := p.Read(e.Event, e.Arrived)
	if !routing.Undecided {
		v.routeCase(r, s, e, &stored, routing)
		routePendingCase(p, e, &stored, routing)
	}
	stored.Stopped = Stopped(e, routing)
	deliveries := stored.Deliveries(e.Applied)
	if mark := e.Event.Mark; mark != nil {
		if deliveries, known = toSameLife(r, p, mark, deliveries); !known {
			routing.Provisional = true
			return routing, false, nil
		}
	}
	routing.Applied, routing.Time = max(e.Applied, p.Newest().Applied), stored.Time
	routing.Deliveries = make([]byte, 0, 96*len(deliveries))
	for _, d := range deliveries {
		if d.Key == r.Key() {
			routing.Own = d.Update.Samples
			continue
		}
		var flags byte
		if d.Update.OnlyExisting {
			flags = toExisting
		} else if isHot(app.State, d.Key, r.Now()) {
			flags = toHotKey
		}
		data := protowire.AppendString(append(routing.Deliveries, flags), d.Key)
		if routing.Deliveries = protowire.AppendBytes(data, d.Update.Samples); flags == toExisting {
			routing.Deliveries = protowire.AppendVarint(routing.Deliveries, uint64(d.Update.BornBefore))
		}
	}
	layout, err := layoutAfter(app.State, r.Key(), s.Layout, r.Now())
	if routing.Layout = layout.GetLayout(); app.State.Revision > s.Layout.GetRevision() {
		routing.Revised = app.State.Revised
	}
	return routing, p.Event(e.Event.GetType()) != nil, err
}

// Stopped reports whether the turn of a routing, or one before its recheck, has stopped the event. e may be nil.
func Stopped(e *pb.Recheck, routing *pb.Routing) bool {
	return e.GetStopped() || routing.Judgment.GetDecision().GetStopped()
}

func event(t *grains.Turn, s *pb.Entity, e *pb.Event, routing *pb.Routing) error {
	if routing.Orphaned {
		dropOrphan(t, s, e.Mark)
		return nil
	}
	if reply := (&pb.Stored{Judgment: routing.Judgment, Provisional: routing.Provisional}); routing.Undecided {
		reply.UndecidedId = routing.Id
		t.Reply(reply)
	} else if reply.Provisional || reply.Judgment != nil {
		t.Reply(reply)
	}
	deliver(t, s, &pb.Recheck{Event: e, Arrived: t.Now().UnixMicro()}, routing)
	return nil
}

func recheck(t *grains.Turn, s *pb.Entity, e *pb.Recheck, routing *pb.Routing) error {
	if s.Rechecks == 0 { // the grain was deleted while its Recheck was on the way
		return grains.Reject("the entity has no provisional event")
	}
	s.Rechecks--
	deliver(t, s, &pb.Recheck{Event: e.Event, Arrived: e.Arrived, Attempts: e.Attempts + 1, Stopped: e.Stopped}, routing)
	return nil
}

func deliver(t *grains.Turn, s *pb.Entity, next *pb.Recheck, routing *pb.Routing) {
	begin(t, s, routing.Layout)
	u := &pb.Update{Samples: routing.Own}
	aggregate.Of(s).Apply(u)
	for data := routing.Deliveries; len(data) > 0; {
		key, n := protowire.ConsumeBytes(data[1:])
		samples, m := protowire.ConsumeBytes(data[1+n:])
		if u.Samples, u.OnlyExisting, u.BornBefore = samples, data[0] == toExisting, 0; u.OnlyExisting {
			born, size := protowire.ConsumeVarint(data[1+n+m:])
			u.BornBefore, m = int64(born), m+size
		}
		if data[0] == toHotKey {
			t.Send(combinerOf(t), &pb.Delivery{Key: string(key), Update: u})
		} else {
			t.Send(EntityGrain(string(key)), u)
		}
		data = data[1+n+m:]
	}
	deliverCase(t, next, routing)
	if routing.Provisional {
		s.Rechecks, next.Applied, next.Id, next.Undecided = s.Rechecks+1, routing.Applied, routing.Id, routing.Undecided
		next.Stopped = Stopped(next, routing)
		t.After(retry.Nth(int(next.Attempts), firstRecheck, lastRecheck), &pb.RecheckDue{Recheck: next})
	}
}

func recheckDue(t *grains.Turn, _ *pb.Entity, e *pb.RecheckDue) error {
	t.Send(t.Grain().String(), e.Recheck)
	return nil
}

func update(t *grains.Turn, s *pb.Entity, e *pb.Update, v *pb.NewLayout) error {
	if e.OnlyExisting && s.Born == 0 { // the key expired while the update was on its way
		t.Delete()
		return nil
	} else if e.BornBefore != 0 && s.Born >= e.BornBefore {
		return grains.Reject("the key has expired since the labelled event")
	} else if e.Arrived != 0 {
		s.Born = min(cmp.Or(s.Born, e.Arrived), e.Arrived)
	}
	begin(t, s, v.Layout)
	if aggregate.Of(s).Apply(e); !e.Backfill {
		countRate(t, s, 1, becomesHot)
	}
	return nil
}

func combined(t *grains.Turn, s *pb.Entity, e *pb.Combined, v *pb.NewLayout) error {
	if sender, _ := t.Sender(); sender.Kind != CombinerKind {
		return grains.Reject("only a combiner may send this event")
	}
	begin(t, s, v.Layout)
	aggregate.Of(s).Merge(e.Series, forever)
	countRate(t, s, e.Updates, staysHot)
	return nil
}
