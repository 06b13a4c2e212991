// Package locate proves where and how an app's events are stored, so that a reader can skip most of their history.
package locate

import (
	"context"
	"math"
	"slices"
	"unicode/utf8"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/write/barrier"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/lru"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Service caches what it has derived from the histories of versions and deletions.
type Service struct {
	Grains  *shardcall.Grains
	Apps    *registry.Registry
	Barrier *barrier.Waiter

	versions   lru.Cache[string, *versionSummary]
	losses     lru.Cache[string, *caseLosses]
	references lru.Cache[string, referenceLog]
}

// New returns a service with empty caches.
func New(apps *registry.Registry, waiter *barrier.Waiter) *Service {
	return &Service{Grains: apps.Grains, Apps: apps, Barrier: waiter,
		references: lru.New[string, referenceLog](registry.MaxApps),
		versions:   lru.New[string, *versionSummary](registry.MaxApps),
		losses:     lru.New[string, *caseLosses](registry.MaxApps)}
}

// Locator tells one query where the events of one type are stored. It covers the events that were acknowledged before
// it was made, and is not safe for concurrent use.
type Locator struct {
	Invariants
	service    *Service
	app, event string
	known      *registry.App

	cases caseState
	// lostOwners says that an owner may have been deleted.
	lostOwners bool
	// repeated says for the tallies that were read whether they have counted a repeated id.
	repeated map[int]bool
}

// caseState says whether every stored event that has a case is known to have reached it.
type caseState uint8

const (
	casesIncomplete caseState = iota
	casesUnchecked
	casesComplete
)

// NewLocator takes an event of a copy of the app, which may be outdated.
func (s *Service) NewLocator(ctx context.Context, known *registry.App, e *plan.Event) (*Locator, error) {
	l := &Locator{service: s, app: known.Active.Spec.App, event: e.Name, known: known, repeated: map[int]bool{}}
	a, err := s.Apps.LoadFresh(ctx, l.app)
	if err != nil {
		return nil, err
	}
	sum, err := s.summarizeVersions(ctx, a)
	if err != nil {
		return nil, err
	}
	if sum == nil || sum.created != known.State.Created {
		return l, nil
	}
	rules, owner := sum.events[e.Name], known.FirstOwner(e)
	if !sum.hasExpiringOwner() { // an owner that gets an event while it expires loses only its cases
		l.cases = casesUnchecked
	}
	l.Invariants = Invariants{
		Time:  rules.time != "",
		ID:    rules.id != "",
		Owner: rules.owner != "" && owner != nil && len(plan.GenerationsOf(a.State, owner.GrainName())) == 1,
		Cases: rules.cases != "" && a.Active.Event(e.Name) != nil,

		Labelling: rules.labelling != "",
	}
	return l, nil
}

// Find returns the only event that has reached the case of an id. It returns nil if it cannot name exactly one.
func (l *Locator) Find(ctx context.Context, id string) (*pb.Open, error) {
	if l.cases == casesIncomplete || id == "" || !utf8.ValidString(id) || !plan.ValidID(id) {
		return nil, nil
	}
	key, c := plan.CaseKey(l.app, l.event, id), &pb.Case{}
	if l.cases == casesUnchecked {
		complete, err := l.checkCases(ctx)
		if err != nil || !complete {
			l.cases = casesIncomplete
			return nil, err
		}
		l.cases = casesComplete
	}
	err := l.service.Grains.Get(ctx, app.CaseGrain(key), c)
	if err != nil || c.Opened == nil || c.Repeats > 0 {
		return nil, err
	}
	forgot, err := l.mayHaveForgotten(ctx, key)
	if err != nil || forgot {
		return nil, err
	}
	return c.Opened, nil
}

// checkCases waits for what is on its way to the cases.
func (l *Locator) checkCases(ctx context.Context) (complete bool, _ error) {
	s := l.service
	losses, err := s.caseLosses(ctx, l.known)
	if err != nil || losses.retention || len(losses.unfinished) > 0 {
		return false, err
	}
	l.lostOwners = losses.deletions > 0
	const hops = 2 // a Recheck to its owner, and from there to the case
	for range hops {
		rechecks, err := s.Barrier.Reminders(ctx, app.EntityKind, l.app+"/", s.Grains.AllShards())
		if err != nil {
			return false, err
		}
		for _, r := range rechecks {
			due := &pb.RecheckDue{}
			err := due.UnmarshalVTUnsafe(r.Payload)
			if err != nil || due.Recheck.GetUndecided() && due.Recheck.GetEvent().GetType() == l.event {
				return false, err
			}
		}
		if err := s.Barrier.AwaitAll(ctx); err != nil {
			return false, err
		}
	}
	return true, nil
}

// mayHaveForgotten reports whether a case may have had repeats before it was deleted with the owner of its first
// event. Those repeats are still stored, and only the case's tally remembers that there were any.
func (l *Locator) mayHaveForgotten(ctx context.Context, key string) (bool, error) {
	if !l.lostOwners {
		return false, nil
	}
	n := int(routing.Hash(app.CaseKind, []byte(key)) / (math.MaxUint64/app.Tallies + 1))
	if repeated, ok := l.repeated[n]; ok {
		return repeated, nil
	}
	tally := &pb.Tally{}
	if err := l.service.Grains.Get(ctx, app.TallyKind+"/"+app.TallyKey(l.app, n), tally); err != nil {
		return false, err
	}
	isRepeat := func(m *pb.Mismatch) bool { return m.Event == l.event && m.Label == 0 }
	l.repeated[n] = slices.ContainsFunc(tally.Mismatches, isRepeat)
	return l.repeated[n], nil
}
