package entitykind

import (
	"cmp"
	"slices"
	"sync"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/wire"
	"github.com/granary-dev/granary/grains/runtime/postpone"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// progress is how far an owner's turn gets with an event.
type progress uint8

const (
	// settled events need no further turn.
	settled progress = iota
	// provisional events may have missed a version of the app, so a Recheck routes them again.
	provisional
	// undecided events are provisional, and their Recheck also decides.
	undecided
	// orphaned events are marks and lines whose event was deleted with its owner. They have no effect.
	orphaned
)

func progressOf(routing *pb.Routing) progress {
	switch {
	case routing.Orphaned:
		return orphaned
	case routing.Undecided:
		return undecided
	case routing.Provisional:
		return provisional
	}
	return settled
}

func (p progress) store(routing *pb.Routing) {
	routing.Provisional = p == provisional || p == undecided
	routing.Undecided = p == undecided
	routing.Orphaned = p == orphaned
}

// DecisionOf returns the decision of a routing, or what its recheck has of an earlier one, or nil.
func DecisionOf(e *pb.Recheck, routing *pb.Routing) *appv1.Decision {
	return cmp.Or(routing.Judgment.GetDecision(), e.Decision)
}

// ValuesOf returns the values of the [DecisionOf] a routing.
func ValuesOf(e *pb.Recheck, routing *pb.Routing) []byte {
	if routing.Judgment != nil {
		return routing.Judgment.Values
	}
	return e.Values
}

// router computes the value of an owner's turn.
type router struct {
	*grains.Reader
	version ownerVersion
	owner   *pb.Entity
	// event has what earlier turns have done. first is set if there were none.
	event *pb.Recheck
	first bool

	app grains.Copy[*pb.App]
	// plan is nil if the turn knows no version of the app.
	plan    *plan.App
	stored  plan.Stored
	routing *pb.Routing
	// token identifies the event to other entities, and unavailable names what its decision could not read.
	token       uint64
	unavailable []string
	// doubts, overtaken and bypassed are the columns that concurrent decisions may change.
	doubts    []plan.Doubt
	overtaken []int
	bypassed  []int
	postponed bool
	*routerBuffers
}

// routerBuffers is the memory that a turn leaves to the next. A routing must not refer to it.
type routerBuffers struct {
	plan.Buffers
	firstTurn pb.Recheck
	router    router
	row       eval.Row
	lists     plan.Lists
	// holders are the entities that may hold the event's samples.
	holders []string
	data    []byte
}

var routerPool = sync.Pool{New: func() any { return &routerBuffers{} }}

func (b *routerBuffers) release() {
	b.router, b.holders = router{}, b.holders[:0]
	routerPool.Put(b)
}

func (v ownerVersion) routeEvent(r *grains.Reader, s *pb.Entity, e *pb.Event) (*pb.Routing, error) {
	b := routerPool.Get().(*routerBuffers)
	defer b.release()
	b.firstTurn = pb.Recheck{Event: e, Arrived: r.Now().UnixMicro(), Undecided: e.Mark == nil}
	b.router = router{Reader: r, version: v, owner: s, event: &b.firstTurn, first: true, routerBuffers: b}
	return b.router.route()
}

func (v ownerVersion) routeRecheck(r *grains.Reader, s *pb.Entity, e *pb.Recheck) (*pb.Routing, error) {
	b := routerPool.Get().(*routerBuffers)
	defer b.release()
	b.router = router{Reader: r, version: v, owner: s, event: e, routerBuffers: b}
	return b.router.route()
}

func (r *router) route() (_ *pb.Routing, err error) {
	e := r.event
	if r.first && r.isOrphan() {
		r.routing = &pb.Routing{}
		orphaned.store(r.routing)
		return r.routing, nil
	}
	r.app = grains.Other[*pb.App](r.Reader, app.RegistryRef(r.Key()))
	r.plan, err = plan.Of(r.app.State)
	if err != nil {
		return nil, err
	}
	r.routing = &pb.Routing{Applied: e.Applied, Time: cmp.Or(e.Event.GetTime(), e.Arrived), Id: e.Id}
	if r.awaitsLists() {
		undecided.store(r.routing)
		if r.first {
			r.routing.Id = generateID(r.Reader)
		}
		return r.routing, nil
	}
	progress := r.progress()
	progress.store(r.routing)
	if progress == undecided && r.routing.Id == "" {
		r.routing.Id = generateID(r.Reader)
	}
	if r.plan == nil || r.ofDeletedApp() {
		return r.routing, nil
	}
	r.stored = r.plan.ReadInto(&r.Buffers, e.Event, e.Arrived)
	if r.missesListeners() || progress == settled && !r.routeLines() {
		return nil, postpone.Err
	}
	r.findHolders()
	r.routing.Timers = r.stored.TimerSignals(r.Key(), r.Seq(), e.Applied)
	if progress != undecided {
		r.routeCase()
		r.routePendingCase()
		r.locate()
	}
	if r.postponed {
		return nil, postpone.Err
	}
	r.routeNotice()
	return r.routing, r.routeSamples()
}

// routeLines returns false for a new event with too many lines, which its gateway has checked against another version
// of the app. Once both have the same version, the event is refused or fits.
func (r *router) routeLines() bool {
	lines, fault := r.stored.CheckedLineGroups(r.Seq())
	r.routing.Lines = lines
	return fault == nil || !r.first
}

func (r *router) isOrphan() bool {
	if mark := r.event.Event.GetMark(); mark != nil {
		return r.owner.Born == 0 || r.owner.Born > mark.Arrived
	}
	return lostParent(r.owner, r.event.Event)
}

func (r *router) ofDeletedApp() bool {
	return r.plan != nil && !wire.BelongsTo(r.event.Applied, r.app.State.Created)
}

// awaitsLists reports whether a Recheck or a line must defer its decision, because it could miss a block.
func (r *router) awaitsLists() bool {
	e := r.event
	if r.first && e.Event.Line == nil || !e.Undecided || r.plan == nil || r.ofDeletedApp() {
		return false
	}
	return e.Event.Ranked == nil && r.plan.Decides(e.Event.Type) && listkind.Unavailable(r.Reader, r.plan.Active.Spec)
}

// progress says how far the turn can get with its copy of the app.
func (r *router) progress() progress {
	name := r.event.Event.GetType()
	declared := r.plan != nil && r.plan.Event(name) != nil
	outdated := r.app.Degraded || r.Waited() > app.MaxWaited
	switch {
	case r.first && r.event.Undecided && !declared: // the gateway's copy was newer
		return undecided
	case !outdated:
		return settled
	case r.event.Undecided && !r.ofDeletedApp() && (r.plan == nil || !r.plan.Decides(name)): // a newer version may decide
		return undecided
	}
	return provisional
}

// findHolders does not ask which entities this turn has called. An earlier attempt may have called others, because it
// had a newer copy of the app or no prefetched features. An update without the token would count beside that hold.
func (r *router) findHolders() {
	e, event := r.event, r.stored.Event
	mayBeDecided := e.Undecided && event != nil && (event.Decider != nil || r.routing.Undecided)
	if !mayBeDecided || e.Applied != 0 || e.Event.Ranked != nil {
		return
	}
	r.token = tokenOf(r.Key(), e.Event, event.ID(r.stored.Row))
	for i, key := range r.stored.GrainKeys {
		if key != "" && key != r.Key() && event.Targets[i].StaleMicros == 0 {
			r.holders = append(r.holders, key)
		}
	}
}

// routeSamples adds what each entity takes from the event.
func (r *router) routeSamples() error {
	e, routing := r.event, r.routing
	r.stored.Decision, r.stored.Values = DecisionOf(e, routing), ValuesOf(e, routing)
	r.stored.JustDecided = routing.Judgment != nil
	all := r.stored.DeliveriesInto(&r.Buffers, e.Applied)
	if mark := e.Event.Mark; mark != nil {
		if Retracted(r.owner, mark.Seq) {
			all = nil
		}
		var ok bool
		all, ok = toSameLife(r.Reader, r.plan, mark, markAliases(&r.stored), all)
		if !ok {
			provisional.store(routing)
			return nil
		}
	}
	routing.Applied, routing.Time = max(e.Applied, r.plan.Newest().Applied), r.stored.Time
	r.setDeliveries(r.withReleases(all))
	known := aggregate.LayoutOf(r.owner)
	if r.app.State.Revision > known.GetRevision() {
		routing.Revised = r.app.State.Revised
	}
	layout, err := encodedLayoutAfter(r.app.State, r.Key(), known, r.Now())
	routing.Layout = r.version.encodeLayout(layout)
	return err
}

// withReleases adds an empty update for each entity that holds an event which its decision has kept out. The event
// would otherwise count there until the hold ends.
func (r *router) withReleases(all []*pb.Delivery) []*pb.Delivery {
	for i := 0; len(r.holders) > 0 && i < len(r.stored.GrainKeys); i++ {
		t, key := r.stored.Event.Targets[i], r.stored.GrainKeys[i]
		delivered := slices.ContainsFunc(all, func(d *pb.Delivery) bool { return d.Key == key })
		if delivered || !slices.Contains(r.holders, key) || !t.HoldsDecisions() || r.isHot(key) {
			continue
		}
		var held aggregate.Builder
		fact := r.stored.Event.HeldFact(r.stored.Row, r.lists.Fresh).Assuming(plan.Possible)
		t.Sample(&held, r.stored.Row, fact, r.stored.Time, 0)
		if held.Update != nil {
			all = append(all, &pb.Delivery{Key: key, Update: &pb.Update{}})
		}
	}
	return all
}

// setDeliveries copies the samples into the routing.
func (r *router) setDeliveries(all []*pb.Delivery) {
	var own []byte
	r.data = r.data[:0]
	for _, d := range all {
		if d.Key == r.Key() {
			own = d.Update.Samples
			continue
		}
		next := delivery{way: r.wayOf(d), key: []byte(d.Key), samples: d.Update.Samples, bornBefore: d.Update.BornBefore}
		r.data = next.append(r.data)
		if next.way == toHolder {
			r.routing.Token = r.token
		}
	}
	both := slices.Concat(own, r.data)
	r.routing.Own, r.routing.Deliveries = both[:len(own)], both[len(own):]
}

func (r *router) wayOf(d *pb.Delivery) way {
	switch {
	case d.Update.OnlyExisting:
		return toExisting
	case r.event.Event.Mark != nil: // its removal would overtake it in a combiner
		return direct
	case r.isHot(d.Key) && aggregate.Visits(d.Update.Samples) == 0: // visits cannot be merged
		return toHotKey
	case slices.Contains(r.holders, d.Key):
		return toHolder
	}
	return direct
}

func (r *router) isHot(key string) bool { return registrykind.IsHot(r.app.State, key, r.Now()) }
