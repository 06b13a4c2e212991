package plan

import (
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Lines are made once, when their parent is stored. An edit therefore leaves a gap that no backfill closes.

const (
	// gapMargin covers the turns that still use the earlier version.
	gapMargin = 5 * time.Second
	// notApplied is the since of a draft's new gaps, which cover all stored events.
	notApplied = math.MaxInt64 / 2
)

// LineGaps returns the gaps of a spec that is applied or activated at a journal time. Turns compute them, so this logic
// must not change.
func LineGaps(app *pb.App, s *appv1.Spec, now int64) (gaps []*pb.LineGap) {
	for _, event := range s.Events {
		current := app.Active
		if spec.Index(current.GetSpec().GetEvents(), event.Name) < 0 {
			current = app.Pending
		}
		made := spec.Find(current.GetSpec().GetEvents(), event.Name)
		for _, f := range event.Fields {
			var since int64
			switch {
			case f.Origin == 0:
			case f.Origin == spec.Find(made.GetFields(), f.Name).GetOrigin():
				since = gapSince(current, event.Name, f)
			case MayHaveEvents(app, event.Parent), MayHaveEvents(app, event.Name):
				since = now
			}
			if since != 0 {
				gaps = append(gaps, &pb.LineGap{Event: event.Name, Field: f.Name, Since: since})
			}
		}
	}
	return gaps
}

// gapSince returns the latest since among the gaps of some fields, or 0.
func gapSince(v *pb.Version, event string, fields ...*appv1.Field) (since int64) {
	for _, gap := range v.LineGaps {
		if gap.Event == event && spec.Index(fields, gap.Field) >= 0 {
			since = max(since, gap.Since)
		}
	}
	return since
}

// featureGap returns the latest since among the gaps of the fields that a feature depends on, or 0.
func featureGap(v *pb.Version, entity *appv1.EntitySpec, f *appv1.Feature) int64 {
	if len(v.LineGaps) == 0 {
		return 0
	}
	event := spec.Find(v.Spec.Events, f.Event)
	fields := append(spec.FieldsIn(f.Where, event), f.Field)
	fields = append(fields, keysOf(f, event, entity)...)
	if f.By != "" {
		fields = append(fields, spec.Find(spec.RolesOf(spec.EntityOf(v.Spec, f.By)), f.By).Key...)
	}
	if f.Decided {
		fields = event.Fields
	}
	since := gapSince(v, f.Event, spec.WithInputs(event, fields...)...)
	if start := spec.Find(v.Spec.Events, f.Since); start != nil {
		since = max(since, gapSince(v, f.Since, slices.Concat(namings(start, entity)...)...))
	}
	return since
}

// linesMissingBefore returns the event time before which a feature may lack lines, or 0.
func linesMissingBefore(v *pb.Version, entity *appv1.EntitySpec, f *appv1.Feature) int64 {
	since := featureGap(v, entity, f)
	switch {
	case since == 0:
		return 0
	case spec.Find(v.Spec.Events, f.Event).Time == "":
		return since + gapMargin.Microseconds()
	}
	return since + (gapMargin + MaxAhead).Microseconds()
}

// AddsFieldGap reports whether a version or a draft adds a gap to a field of lines.
func AddsFieldGap(v *pb.Version, event string, f *appv1.Field) bool {
	return isNewGap(v, gapSince(v, event, f))
}

// AddsFeatureGap is [AddsFieldGap] for the fields that a feature depends on.
func AddsFeatureGap(v *pb.Version, entity *appv1.EntitySpec, f *appv1.Feature) bool {
	return isNewGap(v, featureGap(v, entity, f))
}

func isNewGap(v *pb.Version, since int64) bool { return since == v.Applied || since == notApplied }
