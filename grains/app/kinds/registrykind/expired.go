package registrykind

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ExpiredWithOwners returns the journal time up to which a series' events may have been deleted with an idle owner, or
// 0. The owners are those of the active version. The series is of v, and now is a journal time.
func ExpiredWithOwners(s *pb.App, v *pb.Version, series *pb.SeriesSpec, now int64) int64 {
	entity := spec.Find(v.Spec.Entities, series.Entity)
	feature := plan.FeatureOf(v.Spec, series)
	event, own := feature.Event, feature.Role
	if feature.By != "" || hasNewGrains(s, v, entity.Name) {
		own = "" // the events of one item, or of an old key, also count in others
	} else if len(entity.Roles) == 0 {
		own = entity.Name
	}
	before := s.ExpiredBefore
	for _, role := range ownersBefore(s.Active, event, own) {
		before = max(before, idleBefore(s, ttlOf(s.Active, role), now))
	}
	return before
}

// ownersBefore returns the roles whose expiry may delete an event that reaches another role. That event is never
// stored by a later owner, and a key loses its own events anyway.
func ownersBefore(v *pb.Version, event, role string) []string {
	for _, o := range v.Owners {
		if o.Event != event {
			continue
		}
		if i := slices.Index(o.Entities, role); i >= 0 {
			return o.Entities[:i]
		}
		return slices.Concat(o.Entities, ownersBefore(v, o.Of, ""))
	}
	return nil
}

// hasNewGrains reports whether an entity of a version is not in the active one, or in another generation.
func hasNewGrains(s *pb.App, v *pb.Version, entity string) bool {
	next := spec.Find(v.Spec.Entities, entity)
	active := plan.FindByGrainName(s.Active.Spec.Entities, plan.GrainName(next))
	return active == nil || active.Generation != next.Generation
}

// ttlOf returns 0 for an entity or role that the version lacks.
func ttlOf(v *pb.Version, entity string) int64 {
	return spec.EntityOf(v.Spec, entity).GetTtlMicros()
}

// idleBefore returns the journal time up to which a time to live may have deleted records, or 0.
func idleBefore(s *pb.App, ttl, now int64) int64 {
	if ttl == 0 || now-ttl <= s.Created {
		return 0
	}
	return now - ttl
}

// activate replaces the active version, and remembers the losses that the new one no longer shows.
func activate(s *pb.App, v *pb.Version, now int64) {
	for _, o := range s.Active.GetOwners() {
		kept := slices.ContainsFunc(v.Owners, func(next *appv1.Ownership) bool {
			return next.Event == o.Event && slices.Equal(next.Entities, o.Entities)
		})
		for _, name := range o.Entities {
			if ttl := ttlOf(s.Active, name); !kept || ttlOf(v, name) != ttl {
				s.ExpiredBefore = max(s.ExpiredBefore, idleBefore(s, ttl, now))
			}
		}
	}
	if s.TableDates != nil { // every node knows these fields
		s.TableDates = plan.DateTables(s, v.Spec, now)
		s.FormerOwners = plan.FormerOwnersAfter(s, v, now)
	}
	if s.KeepsTimers {
		s.FormerTimers = plan.FormerTimersAfter(s, v, now)
	}
	s.Active, s.Pending = v, nil
}
