// Package plan compiles the versions of an app: it reads events, routes them to entities and decides on them. Live
// turns, backfills and training sets all use it.
//
// Invariant: a compiled plan is immutable, and safe for concurrent use.
package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const maxCached = 1024

// CatchingUp is the SkippedBefore of a query whose series still lacks the values of some decisions.
const CatchingUp = math.MaxInt64

// App is the versions of an app that take events.
type App struct {
	// Active is served. Pending is nil unless a backfill runs.
	Active, Pending *Version
	// DecisionLists declares the lists that decisions read.
	DecisionLists *appv1.Spec
	// NewLists are those that the backfill reads, and that the active version lacks or has with fewer columns.
	NewLists []*appv1.ListSpec
	// LastStage is the stage of the backfill from which decisions journal all the values that they can.
	LastStage uint32

	layouts map[string]*pb.Layout
	encoded map[string][]byte
	former  []formerOwners
	// formerTriggers has them by type of event.
	formerTriggers map[string][]formerTrigger
	// lines has the types of lines by their parent.
	lines map[string][]*Event
	// generations compute the keys that the app's entities have, or once had.
	generations []*Version
}

// Version is one compiled version.
type Version struct {
	*pb.Version
	// Events and Entities are in the order of the file.
	Events   []*Event
	Entities []*Entity
	Labels   []*Label
	Actors   []*Actor
	// SourceFilters has one element for each source.
	SourceFilters []spec.SourceFilter

	// queues has that of each timer.
	queues map[string]string
}

// Entity is a type of entity.
type Entity struct {
	*appv1.EntitySpec
	// Prefix starts the keys of its grains.
	Prefix string
	// Queries has one element for each feature.
	Queries []*pb.Query
	// liveQueries are those of a decision on an event that is not history.
	liveQueries []*pb.Query
	// guarded has the indexes of the features of limits. See [Entity.Guards].
	guarded []int
	// encoded and liveEncoded are for [Entity.EncodedQueriesFor].
	encoded, liveEncoded []byte
	// others compute the keys of its other generations.
	others []*Version

	file *appv1.Spec
}

// QueriesFor returns the queries of a decision. History comes in order, so its decisions never look ahead.
func (e *Entity) QueriesFor(history bool) []*pb.Query {
	if history {
		return e.Queries
	}
	return e.liveQueries
}

// EncodedQueriesFor returns an EvaluateRequest with only [Entity.QueriesFor], in wire form.
func (e *Entity) EncodedQueriesFor(history bool) []byte {
	if history {
		return e.encoded
	}
	return e.liveEncoded
}

func encodeQueries(queries []*pb.Query) []byte {
	data, _ := (&pb.EvaluateRequest{Queries: queries}).MarshalVT() // it cannot fail
	return data
}

var (
	cache    sync.Map // digest to *App
	compiled atomic.Int64
)

// Of returns the plan of an app's state, or nil if the app does not exist.
func Of(state *pb.App) (*App, error) {
	if state.Active == nil {
		return nil, nil
	} else if a, ok := cache.Load(state.Digest); ok {
		return a.(*App), nil
	}
	a, err := compileApp(state)
	if err != nil {
		return nil, err
	}
	if compiled.Add(1)%maxCached == 0 {
		cache.Clear()
	}
	cache.Store(state.Digest, a)
	return a, nil
}

// Draft returns the plan of an app that has only one spec, without applying it.
func Draft(s *appv1.Spec) (*App, error) {
	return compileApp(&pb.App{Active: Resolve(&pb.App{}, s, 1).Version})
}

// DraftIn is [Draft] for a further version of an app, whose entities continue their generations.
func DraftIn(app *pb.App, s *appv1.Spec) (*App, error) {
	s = WithLabelPaths(app, s)
	s = WithExperiments(app, WithLineage(app, s))
	version := Resolve(&pb.App{}, WithGenerations(app, s), 1).Version
	version.Salt = app.Active.GetSalt()
	version.LineGaps = LineGaps(app, s, notApplied)
	return compileApp(&pb.App{Active: version, Generations: Generations(app)})
}

// Redraft is [Draft] for the spec of an applied version, and holds out the same events.
func (v *Version) Redraft() (*App, error) {
	version := Resolve(&pb.App{}, v.Spec, 1).Version
	version.Salt, version.LineGaps = v.Salt, v.LineGaps
	return compileApp(&pb.App{Active: version})
}

func compileApp(state *pb.App) (*App, error) {
	a := &App{layouts: map[string]*pb.Layout{}, encoded: map[string][]byte{}}
	var err error
	if a.Active, err = Compile(state.Active); err == nil && state.Pending != nil {
		a.Pending, err = Compile(state.Pending)
	}
	if err == nil {
		err = cmp.Or(a.compileGenerations(state), a.compileFormerOwners(state), a.compileFormerTimers(state))
	}
	if err != nil {
		return nil, err
	}
	a.Active.AlsoRead(state.Pending.GetSpec())
	a.Active.ignoreOtherSeries(state.LastSeries)
	a.findLines()
	a.DecisionLists = a.Active.Spec
	if a.Pending != nil {
		a.anticipate(state.Backfill.GetStage())
		_, a.NewLists = a.Pending.BackfilledLists(a.Active.Spec, state.Backfill.GetSince())
	}
	a.layouts[""] = &pb.Layout{Revision: state.Revision, LastSeries: state.LastSeries}
	for _, v := range []*pb.Version{state.Active, state.Pending} {
		for _, s := range v.GetSeries() {
			for _, entity := range EntitiesOf(v.Spec, s) {
				a.addShape(GrainName(spec.Find(v.Spec.Entities, entity)), s.Shape)
			}
		}
	}
	for entity, layout := range a.layouts {
		a.encoded[entity], _ = layout.MarshalVT() // it cannot fail
	}
	return a, nil
}

func (a *App) addShape(entity string, shape *pb.Shape) {
	if a.layouts[entity] == nil {
		a.layouts[entity] = proto.CloneOf(a.layouts[""])
	}
	// The series that only the pending version has come last, and have the highest ids.
	if l := a.layouts[entity]; len(l.Shapes) == 0 || l.Shapes[len(l.Shapes)-1].Id < shape.Id {
		l.Shapes = append(l.Shapes, shape)
	}
}

// Newest returns the pending version, or else the active one.
func (a *App) Newest() *Version { return cmp.Or(a.Pending, a.Active) }

// ByGrainName returns the entity with a [GrainName] in the active version, or else in the pending one, or nil.
func (a *App) ByGrainName(name string) *Entity {
	return cmp.Or(a.Active.ByGrainName(name), a.Newest().ByGrainName(name))
}

// TTL returns the time to live of a grain key of either version, or 0.
func (a *App) TTL(grainKey string) int64 {
	_, name, _ := SplitKey(grainKey)
	entity := a.ByGrainName(name)
	if entity == nil { // the owner of events that name no entity
		return 0
	}
	return entity.TtlMicros
}

// Layout returns the series of the entity with a [GrainName] in both versions. The caller must not modify it.
func (a *App) Layout(entity string) *pb.Layout { return cmp.Or(a.layouts[entity], a.layouts[""]) }

// EncodedLayout returns [App.Layout] in wire form.
func (a *App) EncodedLayout(entity string) []byte {
	if data, ok := a.encoded[entity]; ok {
		return data
	}
	return a.encoded[""]
}

// Event returns a type of event as the active version declares it, or else as the pending one does, or nil.
func (a *App) Event(name string) *Event { return cmp.Or(a.Active.Event(name), a.Pending.Event(name)) }

// Event returns a type of event, or nil. The version may be nil.
func (v *Version) Event(name string) *Event {
	if v == nil {
		return nil
	}
	return spec.Find(v.Events, name)
}

// Entity returns a type of entity, or nil.
func (v *Version) Entity(name string) *Entity { return spec.Find(v.Entities, name) }

// Compile compiles a version from [Resolve].
func Compile(version *pb.Version) (*Version, error) {
	actors, err := compileActors(version.Spec)
	if err != nil {
		return nil, err
	}
	v := &Version{Version: version, Actors: actors}
	for i := range version.Spec.Labels {
		v.Labels = append(v.Labels, newLabel(version, i))
	}
	for _, e := range version.Spec.Entities {
		entity := &Entity{EntitySpec: e, Prefix: Prefix(version.Spec.App, e), file: version.Spec}
		v.compileQueries(entity)
		v.Entities = append(v.Entities, entity)
	}
	for _, s := range version.Spec.Sources {
		filter, err := spec.NewSourceFilter(s.Where)
		if err != nil {
			return nil, fmt.Errorf("source %s of app %s does not compile: %w", s.Name, version.Spec.App, err)
		}
		v.SourceFilters = append(v.SourceFilters, filter)
	}
	features := featuresOf(version.Spec)
	for _, e := range version.Spec.Events {
		event, fault := v.compileEvent(e, features)
		if fault != nil {
			return nil, fmt.Errorf("version %d of app %s does not compile: %w", version.Number, version.Spec.App, fault)
		}
		v.Events = append(v.Events, event)
	}
	v.compileLookAheads(features)
	v.linkChildren()
	v.assignQueues()
	v.findItemFields()
	return v, nil
}

func (v *Version) compileEvent(declared *appv1.EventSpec, features []feature) (*Event, *rule.Fault) {
	e := &Event{EventSpec: declared, file: v.Spec, app: v.Spec.App, fields: map[string]int{},
		id: spec.Index(declared.Fields, declared.Id), time: spec.Index(declared.Fields, declared.Time),
		members: membersOf(declared.Fields), trims: meaningOf(v.Spec).trims}
	for i, f := range declared.Fields {
		e.fields[f.Name] = i
		e.Columns = append(e.Columns, Column{Name: f.Name, Type: f.Type, List: f.Type == appv1.Type_TYPE_LIST})
	}
	e.objects = objectReaders(declared.Fields, e.trims)
	e.selection = sync.OnceValue(e.selectFields) // after AlsoRead
	fault := e.compileComputed()
	for _, entity := range v.Entities {
		fault = cmp.Or(fault, v.compileTargets(e, entity))
	}
	if fault != nil {
		return nil, fault
	}
	e.compileVisits()
	e.ownership = OwnersOf(v.Version, declared.Name)
	for _, role := range e.ownership.GetEntities() {
		e.owners = append(e.owners, e.Target(role))
	}
	v.compileListNames(e)
	variables := spec.Variables(v.Spec, declared)
	for _, d := range v.Spec.Derived {
		if !slices.Contains(d.Events, declared.Name) {
			continue
		}
		expression, fault := e.compile(d.Expression, slices.Concat(variables, spec.ListVariables(v.Spec)))
		if fault != nil {
			return nil, fault
		}
		e.derived = append(e.derived, expression)
		variables = append(variables, rule.Variable{Name: d.Name, Type: expression.Type})
		e.Columns = append(e.Columns, Column{Name: d.Name, Type: spec.TypeOf(expression)})
	}
	e.stamp = v.stampOf(e)
	v.findListeners(e)
	fault = cmp.Or(e.identifyColumns(v.Spec, features), v.compileLabels(e), v.compileDecider(e, variables),
		v.compileRanker(e, variables), v.compileTriggers(e), v.compileClaims(e))
	e.compileAggregated()
	return e, fault
}

// compileTargets adds a target for each role in which the event names an entity.
func (v *Version) compileTargets(e *Event, entity *Entity) *rule.Fault {
	var targets []*Target
	for _, role := range spec.Roles(e.EventSpec, entity.EntitySpec) {
		t := &Target{Entity: entity, Role: role.Name, FirstColumn: len(e.Columns), earlier: targets}
		for _, key := range role.Key {
			t.KeyFields = append(t.KeyFields, e.fields[key.Name])
		}
		for _, f := range entity.Features {
			e.Columns = append(e.Columns, Column{Name: role.Name + "." + f.Name, Type: f.Type, List: spec.ReturnsList(f)})
		}
		targets = append(targets, t)
	}
	e.Targets = append(e.Targets, targets...)
	sources, fault := v.compileSources(e, entity)
	for _, t := range targets {
		t.sources = sources
	}
	return fault
}

func (v *Version) compileSources(e *Event, entity *Entity) (sources []source, fault *rule.Fault) {
	features := spec.SampledFeatures(entity.EntitySpec)
	for _, s := range v.Series {
		f := spec.Find(features, s.Features[0])
		if s.Entity != entity.Name || f.Event != e.Name {
			continue
		}
		source := source{SeriesSpec: s, field: spec.Index(e.Fields, f.Field.GetName()), role: e.Target(f.Role),
			amountOf: v.Label(f.AmountOf), unless: v.Label(f.Unless), event: e, feature: f}
		if f.Label != "" {
			source.label = v.Label(f.Label)
			source.voidedBy = v.Label(spec.VoidedBy(v.Spec, f))
		}
		if f.By != "" {
			source.kind = aggregate.Seen
		}
		source.where, fault = e.compileOptional(f.Where)
		if fault != nil {
			return nil, fault
		}
		if spec.PairsList(f) {
			source.item = elementTarget(entity)
			e.lines = append(e.lines, source)
			continue
		}
		sources = append(sources, source)
	}
	return sources, nil
}
