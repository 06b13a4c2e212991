package plan

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	maxFormerOwners = 256
	// ownerOverlap covers [MaxAhead], and a node that keeps routing by a replaced version during an outage.
	ownerOverlap = time.Hour
)

// FormerOwnersAfter returns an app's former owners once a version becomes active at a journal time. Turns compute
// them, so this logic must not change.
func FormerOwnersAfter(app *pb.App, next *pb.Version, now int64) []*pb.FormerOwners {
	expired := func(f *pb.FormerOwners) bool { return !RemembersIDs(f.Until, now) }
	all := slices.DeleteFunc(slices.Clone(app.FormerOwners), expired)
	for _, event := range app.Active.GetSpec().GetEvents() {
		before := ownerPart(app.Active, event.Name)
		if proto.Equal(before, ownerPart(next, event.Name)) {
			continue
		}
		all = slices.DeleteFunc(all, func(f *pb.FormerOwners) bool { return proto.Equal(f.Version, before) })
		if before != nil {
			all = append(all, &pb.FormerOwners{Version: before, Until: now})
		}
	}
	return all[max(0, len(all)-maxFormerOwners):]
}

// RemembersIDs reports whether owners may still know the ids of a version that was replaced at a journal time.
func RemembersIDs(until, now int64) bool {
	return now-until < (grains.LongIDWindow + ownerOverlap).Microseconds()
}

// ownerPart returns the part of a version that finds an event's owner, or nil if it does not store that event.
func ownerPart(v *pb.Version, name string) *pb.Version {
	event, owners := spec.Find(v.Spec.Events, name), OwnersOf(v, name)
	if event == nil || event.ShownBy != "" || event.Each != "" {
		return nil
	}
	part := &appv1.Spec{App: v.Spec.App, Edition: v.Spec.Edition}
	var used []*appv1.Field
	for _, role := range owners.Entities {
		e := spec.EntityOf(v.Spec, role)
		if spec.Index(part.Entities, e.Name) < 0 {
			part.Entities = append(part.Entities, keySpec(v.Spec, e).Entities...)
			used = append(used, slices.Concat(namings(event, e)...)...)
		}
	}
	if owners.By != "" {
		used = append(used, spec.WithInputs(event, spec.Find(event.Fields, owners.By))...)
	}
	isUnused := func(f *appv1.Field) bool { return !slices.Contains(used, f) }
	fields := spec.WithoutImplied(slices.DeleteFunc(slices.Clone(event.Fields), isUnused))
	part.Events = []*appv1.EventSpec{{Name: name, Fields: fields}}
	return &pb.Version{Spec: part, Owners: []*appv1.Ownership{owners}}
}

// formerOwners is a compiled [pb.FormerOwners].
type formerOwners struct {
	event *Event
	until int64
}

func (a *App) compileFormerOwners(state *pb.App) error {
	for _, f := range state.FormerOwners {
		v, err := Compile(f.Version)
		if err != nil {
			return err
		}
		a.former = append(a.former, formerOwners{v.Events[0], f.Until})
	}
	return nil
}

// FormerOwnerKeys returns the [Event.OwnerKey] of each earlier version that may have stored an event, and whose owner
// would still remember its id. The event time is 0 if there is none.
func (a *App) FormerOwnerKeys(event, json string, spread uint64, at, now int64) (keys []string) {
	for _, f := range a.former {
		if f.event.Name == event && at < f.until+ownerOverlap.Microseconds() && RemembersIDs(f.until, now) {
			keys = append(keys, f.event.OwnerKey(f.event.Read(json), spread))
		}
	}
	return keys
}
