// Package backfillkind has the kind that records how far each part of a backfill has read, and delivers what it found.
package backfillkind

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Kind is one part of a backfill. A part's grain moves its cursors and sends the samples in one turn, so each event
// counts once. The app's grain starts it and deletes it, which also erases its copies of the samples.
var Kind = grains.Kind[*pb.Part]{
	Name: app.BackfillKind, Version: 2, Doc: "The progress of one part of a backfill.",
	Handlers: partHandlers(),
	Earlier:  []grains.Logic[*pb.Part]{{Version: 1, Handlers: partHandlers()}},
}

func partHandlers() grains.Handlers[*pb.Part] {
	return grains.Handlers[*pb.Part]{grains.On(startPart), grains.On(advance), grains.On(noteDeletion), grains.On(discard)}
}

// PartRange returns the grain hashes of a part.
func PartRange(b *pb.Backfill, index int) (first, last uint64) {
	if index+1 < len(b.Bounds) {
		return b.Bounds[index], b.Bounds[index+1] - 1
	}
	return b.Bounds[index], math.MaxUint64
}

func discard(t *grains.Turn, _ *pb.Part, _ *pb.Discard) error {
	t.Delete()
	return nil
}

func startPart(_ *grains.Turn, s *pb.Part, e *pb.StartPart) error {
	s.Revision, s.Ranges = 1, []*pb.Range{{Cursor: &scanv1.Cursor{FirstHash: e.FirstHash, LastHash: e.LastHash}}}
	return nil
}

func advance(t *grains.Turn, s *pb.Part, e *pb.Advance) error {
	loaded := func(d *pb.Deletion) bool { return d.Seq <= e.Deletions }
	restored := func(d *pb.Deletion) bool {
		return !loaded(d) && (slices.Contains(e.Owners, d.Hash) ||
			slices.ContainsFunc(e.Deliveries, func(to *pb.Delivery) bool { return app.KeyHash(to.Key) == d.Hash }) ||
			slices.ContainsFunc(e.Openings, func(o *pb.Opening) bool { return app.KeyHash(o.Open.Owner) == d.Hash }))
	}
	switch {
	case s.Revision == 0: // the backfill has ended, and the event must not create the grain again
		t.Delete()
		return nil
	case s.Revision != e.Revision:
		return grains.Reject("another worker has advanced the part")
	case slices.ContainsFunc(s.Deleted, restored):
		return grains.Reject("one of the entities was deleted")
	}
	if len(s.Ranges) == 0 {
		key := strings.Split(t.Key(), "/")
		since, _ := strconv.ParseInt(key[1], 10, 64) // the app's grain made the key
		index, _ := strconv.ParseUint(key[2], 10, 32)
		s.Filled = true
		t.Send(app.RegistryGrain(key[0]), &pb.PartFilled{Since: since, Part: uint32(index), ExpiredBefore: s.ExpiredBefore,
			Cutoffs: s.Cutoffs})
	}
	for _, d := range e.Deliveries {
		t.Send(app.EntityGrain(d.Key), d.Update)
	}
	for _, o := range e.Openings {
		t.Send(app.CaseGrain(o.Key), o.Open)
	}
	for _, l := range e.Labels {
		t.Send(app.CaseGrain(l.Key), l.Label)
	}
	s.Revision, s.Ranges, s.Events = s.Revision+1, e.Ranges, s.Events+e.Events
	s.ExpiredBefore, s.Deleted = max(s.ExpiredBefore, e.ExpiredBefore), slices.DeleteFunc(s.Deleted, loaded)
	s.Cutoffs = append(s.Cutoffs, e.Cutoffs...)
	t.Reply(s)
	return nil
}

func noteDeletion(t *grains.Turn, s *pb.Part, e *pb.Deletion) error {
	if s.Revision == 0 {
		t.Delete()
	} else if len(s.Ranges) > 0 {
		s.Deleted = append(s.Deleted, e)
	}
	return nil
}
