package app

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// A part's grain moves its cursors and sends the samples in one turn, so each event counts once. The app's grain starts
// it and deletes it, which also erases its copies of the samples.
var part = grains.Kind[*pb.Part]{
	Name: BackfillKind, Version: 2, Doc: "The progress of one part of a backfill.",
	Handlers: partHandlers(),
	Earlier:  []grains.Logic[*pb.Part]{{Version: 1, Handlers: partHandlers()}},
}

func partHandlers() grains.Handlers[*pb.Part] {
	return grains.Handlers[*pb.Part]{grains.On(startPart), grains.On(advance), grains.On(noteDeletion), grains.On(discard)}
}

// PartGrain returns the grain of one part of a backfill.
func PartGrain(app string, since int64, index int) string {
	return fmt.Sprintf("%s/%s/%d/%d", BackfillKind, app, since, index)
}

// PartRange returns the grain hashes of a part.
func PartRange(b *pb.Backfill, index int) (first, last uint64) {
	if index+1 < len(b.Bounds) {
		return b.Bounds[index], b.Bounds[index+1] - 1
	}
	return b.Bounds[index], math.MaxUint64
}

// setBackfill replaces an app's backfill. Either may be nil.
func setBackfill(t *grains.Turn, s *pb.App, next *pb.Backfill) {
	for i := range s.Backfill.GetBounds() {
		t.Send(PartGrain(t.Key(), s.Backfill.Since, i), &pb.Discard{})
	}
	for i := range next.GetBounds() {
		first, last := PartRange(next, i)
		t.Send(PartGrain(t.Key(), next.Since, i), &pb.StartPart{FirstHash: first, LastHash: last})
	}
	s.Backfill = next
}

// incompleteBefore returns the journal time before which the backfill of a pending series has missed events, or 0.
func incompleteBefore(t *grains.Turn, s *pb.App, series *pb.SeriesSpec) int64 {
	now := t.Now().UnixMicro()
	before := max(s.Backfill.ExpiredBefore, ExpiredWithOwners(s, s.Pending, series, now))
	if by := plan.FeatureOf(s.Pending.Spec, series).By; by != "" { // an expired visitor sends no pairs
		before = max(before, idleBefore(s, ttlOf(s.Pending, by), now))
	}
	if hasNewGrains(s, s.Pending, series.Entity) {
		// A new entity or generation has no keys that show which older events its TTL would have kept.
		return max(before, idleBefore(s, ttlOf(s.Pending, series.Entity), now))
	}
	return before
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
			slices.ContainsFunc(e.Deliveries, func(to *pb.Delivery) bool { return KeyHash(to.Key) == d.Hash }) ||
			slices.ContainsFunc(e.Openings, func(o *pb.Opening) bool { return KeyHash(o.Open.Owner) == d.Hash }))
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
		t.Send(RegistryGrain(key[0]), &pb.PartFilled{Since: since, Part: uint32(index), ExpiredBefore: s.ExpiredBefore,
			Cutoffs: s.Cutoffs})
	}
	for _, d := range e.Deliveries {
		t.Send(EntityGrain(d.Key), d.Update)
	}
	for _, o := range e.Openings {
		t.Send(CaseGrain(o.Key), o.Open)
	}
	for _, l := range e.Labels {
		t.Send(CaseGrain(l.Key), l.Label)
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

var advanceType, applyType = string(proto.MessageName(&pb.Advance{})), string(proto.MessageName(&pb.Apply{}))

// Observed returns the ends of the entries that a consistent cut of the journals must contain with a record: those
// that a part had read, and those that stored the models of a version or the rows of a list.
func Observed(r *entry.Record) (ends []entry.Position, err error) {
	var entries []*pb.EntryRef
	if r.Kind == BackfillKind && r.Event == advanceType {
		var e pb.Advance
		if err = e.UnmarshalVTUnsafe(r.Payload); e.Index != 0 {
			entries = []*pb.EntryRef{{Shard: e.Shard, Index: e.Index}}
		}
	} else if r.Kind == RegistryKind && r.Event == applyType {
		var e pb.Apply
		err = e.UnmarshalVTUnsafe(r.Payload)
		entries = e.Models
	} else if r.Kind == ListsKind && r.Event == installListType {
		var e pb.InstallList
		err = e.UnmarshalVTUnsafe(r.Payload)
		entries = e.Entries
	}
	for _, e := range entries {
		ends = append(ends, entry.Position{Lineage: e.Shard, Index: e.Index, Ordinal: math.MaxUint32})
	}
	return ends, err
}
