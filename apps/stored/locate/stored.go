package locate

import (
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// eventReading says how all versions have read an event. Unlike [storageRules], it tells a field that they all lack
// from one in which they differ, which is empty.
type eventReading struct{ time, id, cases string }

const noField = "none"

func readingOf(file *appv1.Spec, e *appv1.EventSpec) eventReading {
	define := func(name string) string {
		if name == "" {
			return noField
		}
		return fieldDefinitions(file, e, spec.Find(e.Fields, name))
	}
	r := eventReading{define(e.Time), define(e.Id), storageRulesOf(file, e, nil).cases}
	if spec.Index(file.Rank, e.Name) >= 0 {
		r.cases = "ranked"
	}
	return r
}

func (r eventReading) and(other eventReading) eventReading {
	return eventReading{ifEqual(r.time, other.time), ifEqual(r.id, other.id), ifEqual(r.cases, other.cases)}
}

// addReadings returns a copy that covers one more version.
func addReadings(earlier map[string]eventReading, file *appv1.Spec) map[string]eventReading {
	all := map[string]eventReading{}
	maps.Copy(all, earlier)
	for _, e := range file.Events {
		all[e.Name] = readingOf(file, e)
		if r, ok := earlier[e.Name]; ok {
			all[e.Name] = r.and(all[e.Name])
		}
	}
	return all
}

// commonReading covers all versions of an app and a file, which may be a draft.
func (s *Service) commonReading(ctx context.Context, a *registry.App, file *appv1.Spec, event string,
) (eventReading, error) {
	sum, err := s.summarizeVersions(ctx, a)
	if sum == nil || err != nil {
		return eventReading{}, err
	}
	return addReadings(sum.readings, file)[event], nil
}

// HasSameTime reports whether all versions are known to have read an event's time as a file does. Scans select by the
// time that was read on arrival.
func (s *Service) HasSameTime(ctx context.Context, a *registry.App, file *appv1.Spec, event string) (bool, error) {
	r, err := s.commonReading(ctx, a, file, event)
	return r.time != "", err
}

// TalliesAreCurrent waits until the tallies know the repeated ids and waiting labels among the stored events. It
// returns false if it cannot tell, and leaves the report of an unavailable shard to the caller's scan.
func (s *Service) TalliesAreCurrent(ctx context.Context, name string) bool {
	const hops = 3 // a Recheck to its owner, from there to the case, and to the tally
	for range hops + s.Barrier.AliasHops(ctx, name) {
		err := s.Barrier.AwaitProvisional(ctx, name, s.Grains.AllShards(), func(string, *pb.Event) bool { return true })
		if err == nil {
			err = s.Barrier.AwaitAll(ctx)
		}
		if err != nil {
			return false
		}
	}
	return true
}

// HasUniqueIDs reports whether no two events of a type can share an id, as a file reads it. That is known if the ids
// were generated, or if every event has opened a case and none was a repeat.
func (s *Service) HasUniqueIDs(ctx context.Context, a *registry.App, file *appv1.Spec, event string) (bool, error) {
	r, err := s.commonReading(ctx, a, file, event)
	if r.id == noField || r.id == "" || r.cases == "" {
		return r.id == noField, err
	}
	if !s.TalliesAreCurrent(ctx, file.App) {
		return false, nil
	}
	isRepeat := func(m *pb.Mismatch) bool { return m.Event == event && m.Label == 0 }
	for n := range app.Tallies {
		tally := &pb.Tally{}
		err := s.Grains.Get(ctx, app.TallyKind+"/"+app.TallyKey(file.App, n), tally)
		if err != nil || slices.ContainsFunc(tally.Mismatches, isRepeat) {
			return false, err
		}
	}
	return true, nil
}
