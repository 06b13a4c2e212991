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
	Name: EntityKind, Version: 1, Doc: "An entity of an app, with the key APP/ENTITY/KEY. See granary app.",
	Handlers: grains.Handlers[*pb.Entity]{
		grains.OnRead(readApp[*pb.Event], routeEvent, event),
		grains.OnRead(rereadApp, routeRecheck, recheck),
		grains.On(recheckDue),
		grains.OnRead(readApp[*pb.Update], newLayout[*pb.Update], update),
		grains.OnRead(readApp[*pb.Combined], newLayout[*pb.Combined], combined),
	},
}

func appRef(key string) grains.Ref {
	app, _, _ := strings.Cut(key, "/")
	return grains.Ref{Kind: RegistryKind, Key: app}
}

func readApp[E proto.Message](key string, _ E) []grains.Lookup {
	return []grains.Lookup{{Grain: appRef(key), MaxAge: MaxAge, IgnoreEventTime: true}}
}

// rereadApp accepts no cached copy: after a clock jump, that may be the one that made the event provisional.
func rereadApp(key string, _ *pb.Recheck) []grains.Lookup {
	return []grains.Lookup{{Grain: appRef(key)}}
}

func newLayout[E proto.Message](r *grains.Reader, s *pb.Entity, _ E) (*pb.NewLayout, error) {
	return layoutAfter(grains.Other[*pb.App](r, appRef(r.Key())).State, r.Key(), s.Layout)
}

// begin starts every turn that adds samples.
func begin(t *grains.Turn, s *pb.Entity, layout []byte) {
	s.Born = cmp.Or(s.Born, t.Now().UnixMicro())
	aggregate.SetLayout(s, sharedLayout(layout))
}

func routeEvent(r *grains.Reader, s *pb.Entity, e *pb.Event) (*pb.Routing, error) {
	routing, known, err := route(r, s, &pb.Recheck{Event: e, Arrived: r.Now().UnixMicro()})
	routing.Provisional = routing.Provisional || !known // the gateway's copy was newer
	return routing, err
}

func routeRecheck(r *grains.Reader, s *pb.Entity, e *pb.Recheck) (*pb.Routing, error) {
	routing, _, err := route(r, s, e)
	return routing, err
}

// route also reports whether the app has the event's type.
func route(r *grains.Reader, s *pb.Entity, e *pb.Recheck) (_ *pb.Routing, known bool, err error) {
	app := grains.Other[*pb.App](r, appRef(r.Key()))
	routing := &pb.Routing{Applied: e.Applied, Time: e.Arrived, Provisional: app.Degraded || r.Waited() > maxWaited}
	p, err := plan.Of(app.State)
	if p == nil || e.Applied != 0 && e.Applied < app.State.Created { // the event is of a deleted app
		return routing, false, err
	}
	routing.Applied = max(e.Applied, p.Newest().Applied)
	deliveries, at := p.Route(e.Event, e.Arrived, e.Applied)
	routing.Time, routing.Deliveries = at, make([]byte, 0, 96*len(deliveries))
	for _, d := range deliveries {
		if d.Key == r.Key() {
			routing.Own = d.Update.Samples
			continue
		}
		data := protowire.AppendVarint(routing.Deliveries, protowire.EncodeBool(isHot(app.State, d.Key, r.Now())))
		routing.Deliveries = protowire.AppendBytes(protowire.AppendString(data, d.Key), d.Update.Samples)
	}
	layout, err := layoutAfter(app.State, r.Key(), s.Layout)
	routing.Layout, routing.Revised = layout.GetLayout(), layout.GetRevised()
	return routing, p.Event(e.Event.GetType()) != nil, err
}

func event(t *grains.Turn, s *pb.Entity, e *pb.Event, routing *pb.Routing) error {
	if routing.Provisional {
		t.Reply(&pb.Provisional{})
	}
	deliver(t, s, &pb.Recheck{Event: e, Arrived: t.Now().UnixMicro()}, routing)
	return nil
}

func recheck(t *grains.Turn, s *pb.Entity, e *pb.Recheck, routing *pb.Routing) error {
	if s.Rechecks == 0 { // the grain was deleted while its Recheck was on the way
		return grains.Reject("the entity has no provisional event")
	}
	s.Rechecks--
	deliver(t, s, &pb.Recheck{Event: e.Event, Arrived: e.Arrived, Attempts: e.Attempts + 1}, routing)
	return nil
}

func deliver(t *grains.Turn, s *pb.Entity, next *pb.Recheck, routing *pb.Routing) {
	begin(t, s, routing.Layout)
	u := &pb.Update{Samples: routing.Own}
	aggregate.Of(s).Apply(u)
	for data := routing.Deliveries; len(data) > 0; {
		key, n := protowire.ConsumeBytes(data[1:])
		samples, m := protowire.ConsumeBytes(data[1+n:])
		if u.Samples = samples; data[0] == 1 {
			t.Send(combinerOf(t), &pb.Delivery{Key: string(key), Update: u})
		} else {
			t.Send(EntityGrain(string(key)), u)
		}
		data = data[1+n+m:]
	}
	if routing.Provisional {
		s.Rechecks, next.Applied = s.Rechecks+1, routing.Applied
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
