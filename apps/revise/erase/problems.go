package erase

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/problem"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

const (
	unfinishedCondition = "erasure_unfinished"
	// An erasure that has been silent for stalledAfter is shown, before a worker takes it over.
	stalledAfter = silentAfter / 2
)

// Monitor shows the erasures that were interrupted or have failed, until they end.
type Monitor struct {
	*Service
	Problems *problem.Board
	// Selects reports whether this node does the work with a name.
	Selects func(name string) bool

	seen  map[string]*sighting // by app and id
	shown []string             // subjects
}

// sighting is when this node first saw an erasure's last report. The clocks of two nodes may differ.
type sighting struct {
	reported    int64
	since       time.Time
	interrupted bool
}

// Run checks each second until ctx ends.
func (m *Monitor) Run(ctx context.Context) {
	for ; ctx.Err() == nil; m.Grains.Clock.Wait(ctx, nil, reportEvery) {
		if !m.Selects("erasures") {
			m.show(nil, time.Time{})
		} else if all, err := m.Unfinished(ctx); err == nil {
			m.show(all, m.Grains.Clock.Now())
		}
	}
}

func (m *Monitor) show(all []*appv1.ErasureStatus, now time.Time) {
	seen, shown, counts := map[string]*sighting{}, map[string]bool{}, map[string]int{}
	before := m.shown
	m.shown = nil
	for _, e := range all {
		s := cmp.Or(m.seen[e.App+"/"+e.Id], &sighting{since: now})
		if s.reported != e.Reported {
			s.reported, s.since = e.Reported, now
		}
		s.interrupted = s.interrupted || now.Sub(s.since) >= stalledAfter
		seen[e.App+"/"+e.Id] = s
		if !s.interrupted && !e.Restored && e.Failure == "" {
			continue
		}
		// The id would let a reader confirm a guessed key.
		name := e.App + "/" + cmp.Or(typeOf(e), GrainsID)
		counts[name]++
		p := problemOf(e, counts[name])
		p.Subject = fmt.Sprint(name, "/", counts[name])
		m.Problems.Set(p)
		m.shown, shown[p.Subject] = append(m.shown, p.Subject), true
	}
	for _, subject := range before {
		if !shown[subject] {
			m.Problems.Clear(unfinishedCondition, subject)
		}
	}
	m.seen = seen
}

// typeOf returns the name of the entity or the type of actor.
func typeOf(e *appv1.ErasureStatus) string { return strings.TrimPrefix(e.Entity, app.ActorGrain("")) }

// problemOf describes the n-th erasure of its entity.
func problemOf(e *appv1.ErasureStatus, n int) problem.Problem {
	what := fmt.Sprintf("app %s: erasure %d of a key of %s", e.App, n, typeOf(e))
	if e.App == noApp {
		what = "the deletion of grains"
	} else if e.Entity == "" {
		what = "app " + e.App + ": the deletion of grains"
	}
	if e.Restored {
		what += ", which a restore repeats,"
	}
	progress := fmt.Sprintf("(%s, %.0f%% done)", cmp.Or(e.Phase, "not started"), 100*e.Done)
	if e.Failure == "" {
		return problem.Problem{Condition: unfinishedCondition, Message: what + " was interrupted " + progress,
			Remedy: "it continues by itself; if its progress stands still, bring back unavailable shards or free disk space"}
	}
	remedy := "repeat it with granary app delete " + e.App + " " + typeOf(e) + " KEY"
	if e.WithOwners {
		remedy += " --with-owners"
	}
	return problem.Problem{Condition: unfinishedCondition, Remedy: remedy,
		Message: what + " has failed " + progress + ": " + e.Failure}
}
