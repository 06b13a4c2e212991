package backfill

import (
	"context"
	"math"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/backfillkind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Part is the share of a backfill that reads one range of grain hashes.
type Part struct {
	App   string
	Since int64
	Index int
}

// CatchUp is the index of the part that runs after the activation, for the last decisions of the replaced version.
// It has no grain.
const CatchUp = -1

// Grain returns the grain that has the part's progress.
func (p Part) Grain() string { return app.PartGrain(p.App, p.Since, p.Index) }

// String returns the key of the part's grain.
func (p Part) String() string { return p.Grain()[len(app.BackfillKind)+1:] }

// RunningParts returns the unfinished parts of an app's backfill.
func RunningParts(name string, a *registry.App) (parts []Part) {
	for i, done := range a.State.Backfill.GetDone() {
		if !done {
			parts = append(parts, Part{name, a.State.Backfill.Since, i})
		}
	}
	return parts
}

// Parts returns the parts that need a worker. It omits an app that cannot be read, so that the others go on. Each node
// polls it, so it also renews outdated copies: in an outage, an idle node must know whether its app decides.
func (s *Service) Parts(ctx context.Context) (parts []Part, _ error) {
	index, err := s.Apps.Index(ctx)
	for _, listing := range index {
		if !listing.Busy && !s.Apps.HasOutdatedCopy(listing) {
			continue
		}
		if a, err := s.Apps.Load(ctx, listing.Name); err == nil {
			parts = append(parts, RunningParts(listing.Name, a)...)
			if series := registrykind.Unsupplied(a.State.Active); len(series) > 0 {
				parts = append(parts, Part{listing.Name, series[0].Since, CatchUp})
			}
		}
	}
	return parts, err
}

// Progress returns the events that an app's backfill has read, and their share of the journal. A part that cannot be
// read counts as not started.
func (s *Service) Progress(ctx context.Context, name string, a *registry.App) (events uint64, fraction float64) {
	b := a.State.Backfill
	waits := make([]func() (*actors.Get, error), len(b.GetBounds()))
	for i := range waits {
		waits[i] = s.Grains.StartGet(ctx, app.PartGrain(name, b.Since, i))
	}
	share := func(first, last uint64) float64 { return float64(last-first) / math.MaxUint64 }
	for i, wait := range waits {
		state := &pb.Part{}
		if get, err := wait(); err == nil && state.UnmarshalVT(get.State) == nil && state.Revision > 0 || b.Done[i] {
			events, fraction = events+state.Events, fraction+share(backfillkind.PartRange(b, i))
		}
		for _, r := range state.Ranges {
			c := r.Cursor
			fraction -= share(c.FirstHash, c.LastHash) * (1 - float64(c.Index)/float64(max(1, c.End)))
		}
	}
	return events, min(1, max(0, fraction))
}
