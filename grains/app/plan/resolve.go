package plan

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/duration"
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
	// Backfilled has the labels that need it, the features as ENTITY.FEATURE, and the aliases as EVENT.FIELD.
	Backfilled []string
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
	isNewLabel := func(l *appv1.LabelSpec) bool {
		return cmp.Or(labelIn(app.Active, labelID(s, l)), labelIn(app.Pending, labelID(s, l))) == nil
	}
	reopened := reopenedLabels(app.Active, s, features)
	startsNow := func(id uint32) bool { return since == 0 || labelIn(app.Pending, id).GetSince() != since }
	if slices.ContainsFunc(features, isNew) || slices.ContainsFunc(s.Labels, isNewLabel) ||
		slices.ContainsFunc(reopened, startsNow) || hasNewScheme(app, s) {
		// One backfill runs at a time, so a half-filled series starts again together with the new ones.
		known, since = map[string]*pb.SeriesSpec{}, r.Version.Applied
	}
	r.resolveLabels(app, since, reopened)
	r.resolveSchemes(app, since)
	resolveTimers(app, r.Version)
	maps.Copy(known, active)
	byID, bySource := map[uint32]*pb.SeriesSpec{}, map[string]*pb.SeriesSpec{}
	for _, f := range features {
		series := known[f.definition]
		if series == nil {
			if series = bySource[f.source]; series == nil {
				shape := &pb.Shape{Id: app.LastSeries + uint32(len(bySource)) + 1}
				series = &pb.SeriesSpec{Shape: shape, Since: since, Entity: f.entity}
				if f.Decided && !f.Score && MayHaveEvents(app, f.Event) {
					series.UnsuppliedFrom = 1
				}
				bySource[f.source], byID[shape.Id] = series, series
			}
			require(series.Shape, f.Feature)
		}
		id := series.Shape.Id
		if byID[id] == nil {
			byID[id] = proto.CloneOf(series)
			byID[id].Entity, byID[id].Features = f.entity, nil
		}
		byID[id].Features = append(byID[id].Features, f.Name)
		byID[id].Shape.KeepLast = max(byID[id].Shape.KeepLast, keptForBounds(f.Feature))
		if active[f.definition] == nil && MayHaveEvents(app, f.Event) {
			r.Since, r.Backfilled = since, append(r.Backfilled, f.entity+"."+spec.DeclaredName(f.Name))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byID)) {
		r.Version.Series = append(r.Version.Series, byID[id])
	}
	for _, event := range s.Events {
		if event.ShownBy != "" {
			owners := &appv1.Ownership{Event: event.Name, Entities: OwnersOf(r.Version, event.ShownBy).Entities}
			r.Version.Owners = append(r.Version.Owners, owners)
			continue
		}
		earlier := RenameOwners(earlierOwners(app, event), app, s)
		r.Version.Owners = append(r.Version.Owners, chooseOwners(s, event, earlier))
	}
	inheritOwners(s, r.Version.Owners)
	r.Version.LineGaps = LineGaps(app, s, r.Version.Applied)
	return r
}

// MayHaveEvents reports whether an app may have stored events of a type.
func MayHaveEvents(app *pb.App, event string) bool {
	return len(app.EventTypes) >= MaxEventTypes || slices.Contains(app.EventTypes, event)
}

func labelIn(v *pb.Version, id uint32) *pb.LabelVersion {
	if i := slices.IndexFunc(v.GetLabels(), func(l *pb.LabelVersion) bool { return l.Id == id }); i >= 0 {
		return v.Labels[i]
	}
	return nil
}

// resolveLabels gives the labels that the active version lacks, and the reopened ones, to the backfill since.
func (r *Resolution) resolveLabels(app *pb.App, since int64, reopened []uint32) {
	s := r.Version.Spec
	for _, l := range s.Labels {
		version := &pb.LabelVersion{Id: labelID(s, l), Since: since}
		version.Rebuilt = slices.Contains(reopened, version.Id)
		hasEvents := func(source *appv1.LabelSource) bool { return MayHaveEvents(app, source.Event) }
		if known := labelIn(app.Active, version.Id); known != nil && !version.Rebuilt {
			version.Since, version.Rebuilt = known.Since, known.Rebuilt
		} else if MayHaveEvents(app, l.Event) || slices.ContainsFunc(l.Sources, hasEvents) {
			r.Since, r.Backfilled = since, append(r.Backfilled, l.Name)
		}
		r.Version.Labels = append(r.Version.Labels, version)
	}
}

// require makes a shape keep what a feature needs.
func require(shape *pb.Shape, f *appv1.Feature) {
	shape.Doubles, shape.Texts = spec.InputType(f) == appv1.Type_TYPE_DOUBLE, shape.Texts || spec.KeepsText(f)
	shape.Adjusted = spec.IsAdjusted(f)
	if i, found := slices.BinarySearch(shape.Windows, f.WindowMicros); f.WindowMicros == 0 {
		shape.AllTime = true
	} else if !found {
		shape.Windows = slices.Insert(shape.Windows, i, f.WindowMicros)
	}
	if shape.Labels = f.Label != ""; shape.Labels {
		return
	}
	switch f.Aggregate {
	case appv1.Aggregate_AGGREGATE_COUNT, appv1.Aggregate_AGGREGATE_SINCE_FIRST, appv1.Aggregate_AGGREGATE_SINCE_LAST:
	case appv1.Aggregate_AGGREGATE_TOGETHER: // its samples need no shape
	case appv1.Aggregate_AGGREGATE_DISTINCT:
		shape.Distinct = true
	case appv1.Aggregate_AGGREGATE_TOP:
		shape.Top = true
	case appv1.Aggregate_AGGREGATE_FIRST:
		shape.First = true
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

// OwnersOf returns the owners of a type of event, or nil. The version may be nil.
func OwnersOf(v *pb.Version, event string) *appv1.Ownership {
	for _, o := range v.GetOwners() {
		if o.Event == event {
			return o
		}
	}
	return nil
}

func earlierOwners(app *pb.App, event *appv1.EventSpec) *appv1.Ownership {
	return cmp.Or(OwnersOf(app.Active, event.Name), OwnersOf(app.Pending, event.Name))
}

// RenameOwners returns each owner as the role that has its key in a new spec, or else as its entity. The events stay
// with their grains when a key becomes a role, or a role or an entity gets another name.
func RenameOwners(owners *appv1.Ownership, app *pb.App, s *appv1.Spec) *appv1.Ownership {
	owners = proto.CloneOf(owners)
	for i, name := range owners.GetEntities() {
		before := cmp.Or(spec.EntityOf(app.Active.GetSpec(), name), spec.EntityOf(app.Pending.GetSpec(), name))
		key := spec.Names(spec.Find(spec.RolesOf(before), name).GetKey())
		after := FindByGrainName(s.Entities, GrainName(before))
		owners.Entities[i] = cmp.Or(after, before).Name
		for _, role := range after.GetRoles() {
			if slices.Equal(spec.Names(role.Key), key) {
				owners.Entities[i] = role.Name
			}
		}
	}
	return owners
}

// chooseOwners keeps the owners of earlier versions, because an owner is also the scope in which ids are unique.
// It names roles. A candidate that is an entity stands for all its roles.
func chooseOwners(s *appv1.Spec, event *appv1.EventSpec, earlier *appv1.Ownership) *appv1.Ownership {
	candidates := earlier.GetEntities()
	if earlier == nil {
		needed := minOwnerTTL.Microseconds()
		for _, entity := range s.Entities {
			for _, f := range spec.SampledFeatures(entity) {
				if spec.Root(s, f.Event) == event {
					needed = max(needed, f.WindowMicros)
				}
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
		entity := spec.EntityOf(s, name)
		if entity == nil || entity.StaleMicros != 0 {
			continue
		}
		for _, role := range spec.Names(spec.Roles(event, entity)) {
			if (role == name || spec.Index(entity.Roles, name) < 0) && !slices.Contains(o.Entities, role) {
				o.Entities = append(o.Entities, role)
			}
		}
	}
	return o
}
