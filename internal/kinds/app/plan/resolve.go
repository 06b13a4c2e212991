package plan

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/base/duration"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// minOwnerTTL keeps an entity that expires soon from becoming an owner by default, because its events go with it.
const minOwnerTTL = 30 * duration.Day

// MaxEventTypes bounds the event types that an app remembers having declared.
const MaxEventTypes = 1024

// Resolution is a new version, and what it takes to serve it. Turns compute it, so its logic must not change.
type Resolution struct {
	// Version has no number and source yet.
	Version *pb.Version
	// Since identifies the backfill that the version needs, which may be the running one. 0 means none.
	Since int64
	// Backfilled has the features that need it, as ENTITY.FEATURE.
	Backfilled []string
}

// feature is a feature with its identity.
type feature struct {
	*appv1.Feature
	entity string
	// source is equal for features of the same samples, and definition for those of the same value.
	source, definition string
}

var word = regexp.MustCompile(`\w+`)

func featuresOf(s *appv1.Spec) (all []feature) {
	for _, entity := range s.GetEntities() {
		for _, f := range entity.Features {
			event := spec.Find(s.Events, f.Event)
			fields := append(slices.Clip(entity.Key), f.Field, spec.Find(event.Fields, event.Time))
			for _, name := range word.FindAllString(f.Where, -1) {
				if field := spec.Find(event.Fields, name); field != nil {
					fields = append(fields, field)
				}
			}
			source := fmt.Sprintf("%s %d %s %q", entity.Name, len(entity.Key), f.Event, f.Where)
			for _, field := range fields {
				source += fmt.Sprintf(" %s:%d", field.GetName(), field.GetType())
			}
			definition := fmt.Sprintf("%s %d %d %v %d", source, f.Aggregate, f.WindowMicros, f.Q, f.N)
			all = append(all, feature{f, entity.Name, source, definition})
		}
	}
	return all
}

// seriesOf maps the definitions of a version's features to their series. The version may be nil.
func seriesOf(v *pb.Version) map[string]*pb.SeriesSpec {
	byName, byDefinition := map[[2]string]*pb.SeriesSpec{}, map[string]*pb.SeriesSpec{}
	for _, s := range v.GetSeries() {
		for _, name := range s.Features {
			byName[[2]string{s.Entity, name}] = s
		}
	}
	for _, f := range featuresOf(v.GetSpec()) {
		byDefinition[f.definition] = byName[[2]string{f.entity, f.Name}]
	}
	return byDefinition
}

// Resolve assigns series to the features of a spec that is applied at a journal time. It does not modify the app.
func Resolve(app *pb.App, s *appv1.Spec, now int64) Resolution {
	r := Resolution{Version: &pb.Version{Applied: max(now, app.Changed+1), Spec: s}}
	features, active, known := featuresOf(s), seriesOf(app.Active), seriesOf(app.Pending)
	since := app.Backfill.GetSince()
	isNew := func(f feature) bool { return cmp.Or(active[f.definition], known[f.definition]) == nil }
	if slices.ContainsFunc(features, isNew) {
		// One backfill runs at a time, so a half-filled series starts again together with the new ones.
		known, since = map[string]*pb.SeriesSpec{}, r.Version.Applied
	}
	maps.Copy(known, active)
	byID, bySource := map[uint32]*pb.SeriesSpec{}, map[string]*pb.SeriesSpec{}
	for _, f := range features {
		series := known[f.definition]
		if series == nil {
			if series = bySource[f.source]; series == nil {
				shape := &pb.Shape{Id: app.LastSeries + uint32(len(bySource)) + 1}
				series = &pb.SeriesSpec{Shape: shape, Since: since, Entity: f.entity}
				bySource[f.source], byID[shape.Id] = series, series
			}
			require(series.Shape, f.Feature)
		}
		id := series.Shape.Id
		if byID[id] == nil {
			byID[id] = proto.CloneOf(series)
			byID[id].Features = nil
		}
		byID[id].Features = append(byID[id].Features, f.Name)
		mayHaveEvents := len(app.EventTypes) >= MaxEventTypes || slices.Contains(app.EventTypes, f.Event)
		if active[f.definition] == nil && mayHaveEvents {
			r.Since, r.Backfilled = since, append(r.Backfilled, f.entity+"."+f.Name)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		r.Version.Series = append(r.Version.Series, byID[id])
	}
	for _, event := range s.Events {
		earlier := cmp.Or(ownersOf(app.Active, event.Name), ownersOf(app.Pending, event.Name))
		r.Version.Owners = append(r.Version.Owners, chooseOwners(s, event, earlier))
	}
	return r
}

// require makes a shape keep what a feature needs.
func require(shape *pb.Shape, f *appv1.Feature) {
	shape.Doubles, shape.Texts = f.Field.GetType() == appv1.Type_TYPE_DOUBLE, shape.Texts || spec.KeepsText(f)
	if i, found := slices.BinarySearch(shape.Windows, f.WindowMicros); f.WindowMicros == 0 {
		shape.AllTime = true
	} else if !found {
		shape.Windows = slices.Insert(shape.Windows, i, f.WindowMicros)
	}
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST:
	case appv1.Aggregate_AGGREGATE_DISTINCT:
		shape.Distinct = true
	case appv1.Aggregate_AGGREGATE_TOP:
		shape.Top = true
	case appv1.Aggregate_AGGREGATE_LAST:
		if f.WindowMicros == 0 {
			shape.KeepLast = max(shape.KeepLast, f.N, 1)
		}
	case appv1.Aggregate_AGGREGATE_QUANTILE:
		shape.Quantiles, shape.Moments = true, true
	default:
		shape.Moments = true
	}
}

func ownersOf(v *pb.Version, event string) *appv1.Ownership {
	for _, o := range v.GetOwners() {
		if o.Event == event {
			return o
		}
	}
	return nil
}

// chooseOwners keeps the owners of earlier versions, because an owner is also the scope in which ids are unique.
func chooseOwners(s *appv1.Spec, event *appv1.EventSpec, earlier *appv1.Ownership) *appv1.Ownership {
	candidates := earlier.GetEntities()
	if earlier == nil {
		needed := minOwnerTTL.Microseconds()
		for _, f := range featuresOf(s) {
			if f.Event == event.Name {
				needed = max(needed, f.WindowMicros)
			}
		}
		for _, entity := range s.Entities {
			if entity.TtlMicros == 0 || entity.TtlMicros >= needed {
				candidates = append(candidates, entity.Name)
			}
		}
	}
	o := &appv1.Ownership{Event: event.Name}
	if event.Owner != "" {
		o.Entities = []string{event.Owner}
	}
	for _, name := range candidates {
		entity := spec.Find(s.Entities, name)
		if entity != nil && name != event.Owner && entity.StaleMicros == 0 && spec.Reaches(event, entity) {
			o.Entities = append(o.Entities, name)
		}
	}
	return o
}

// Warnings returns what may surprise the author of a version.
func Warnings(app *pb.App, r Resolution) (warnings []string) {
	for _, o := range r.Version.Owners {
		for i, name := range o.Entities {
			events, ttl := o.Event+" events", spec.Find(r.Version.Spec.Entities, name).TtlMicros
			if i > 0 {
				events += " without a " + strings.Join(o.Entities[:i], " or ")
			}
			if ttl > 0 {
				warnings = append(warnings, fmt.Sprintf("%s are stored with their %s, and deleted with it after %s idle",
					events, name, spec.FormatMicros(ttl)))
			}
		}
		if earlier := ownersOf(app.Active, o.Event); earlier != nil && !slices.Equal(earlier.Entities, o.Entities) {
			warnings = append(warnings, fmt.Sprintf("the owners of %s events change from [%s] to [%s]; an event that "+
				"is sent both before and after that may count twice", o.Event, strings.Join(earlier.Entities, ", "),
				strings.Join(o.Entities, ", ")))
		}
	}
	for _, before := range app.Active.GetSpec().GetEvents() {
		if after := spec.Find(r.Version.Spec.Events, before.Name); after != nil && after.Id != before.Id {
			warnings = append(warnings, fmt.Sprintf("the id of %s events changes; an event that is sent both before and "+
				"after that may count twice", before.Name))
		}
	}
	for _, before := range app.Active.GetSpec().GetEntities() {
		sameField := func(a, b *appv1.Field) bool { return proto.Equal(a, b) }
		if after := spec.Find(r.Version.Spec.Entities, before.Name); after == nil {
			warnings = append(warnings, fmt.Sprintf("the grains of %s stay until the app is deleted, without a ttl, "+
				"because they may store events", before.Name))
		} else if !slices.EqualFunc(before.Key, after.Key, sameField) {
			warnings = append(warnings, fmt.Sprintf("the key of %s changes, but its old keys stay with their events: "+
				"deleting an equal new key erases those, and an event that is sent again may count twice; "+
				"rename the entity to keep old and new keys apart", before.Name))
		}
	}
	if app.Pending != nil && r.Since != app.Backfill.GetSince() {
		warnings = append(warnings, fmt.Sprintf("this cancels the backfill of version %d", app.Pending.Number))
	}
	return warnings
}
