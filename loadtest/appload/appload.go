// Package appload generates events for any app, sends them, and verifies the features that result.
//
// Invariant: the keys of generated events are the run's own, so other runs and real data do not affect its ledger.
package appload

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/defaults"
	"github.com/granary-dev/granary/internal/spelling"
	"github.com/granary-dev/granary/loadtest/driver"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// resendable is how many recent events a duplicate is chosen from.
const resendable = 1024

// Options shape the events of a run.
type Options struct {
	// Run makes keys and ids unique. Seed decides everything else but the event times and the references.
	Run  uint32
	Seed uint64
	// Keys is the number of values of a key field. Cardinality overrides it, or that of another field, by name.
	Keys        int
	Cardinality map[string]int
	// Skew is the exponent of a Zipf distribution of keys, above 1. With 0, they are uniform.
	Skew float64
	// Hot is the fraction of events in which a field has its first value.
	Hot map[string]float64
	// Absent is a fraction of the fields. Duplicates and Late are fractions of the events.
	Absent, Duplicates, Late float64
	// Verify is the most keys of each entity that the ledger keeps.
	Verify int
	// Timeout limits each request before and after the run, including its retries. The default is a minute.
	Timeout time.Duration
	// Deadline limits a single call. Those calls use gRPC if HTTP is nil.
	Deadline time.Duration
	HTTP     *HTTP
	// Mix has the weight of each type of event that is sent. If it is empty, all types are sent.
	Mix map[string]int
	// Replay has the rows of some files, which are sent instead of generated events.
	Replay [][]Row
}

// Event is an event of a run. A duplicate is the same *Event again. [Feed.prepare] completes it when it is sent.
type Event struct {
	kind *eventType
	row  []any // a value or nil for each field
	seq  uint32
	// items are the candidates of a ranked event.
	items []any
	// text is the JSON of a replayed event.
	text       string
	lateMicros int64
	prepared   bool

	mu sync.Mutex
	// sent and acknowledged are the times of the first attempt and the first success, in Unix microseconds, or 0.
	sent, acknowledged int64
}

type eventType struct {
	*appv1.EventSpec
	id, time int // indexes of fields, or -1
	fields   []*field
	members  []*member
	targets  []target
	reader   *plan.Event
	// rereads says that some fields are computed, or take their values from others.
	rereads bool
	ranker  *ranker // or nil
	weight  int

	references []*reference
	claims     []claim
	// names and aliases are those of the recent events of this type.
	names, aliases history
}

// target is an entity that a type of event reaches.
type target struct {
	*entity
	role string
	key  []int // indexes of fields
}

// Feed is an endless source of events, with the ledger of a sample of their keys.
type Feed struct {
	o        Options
	spec     *appv1.Spec
	random   *rand.Rand
	started  time.Time
	types    []*eventType
	entities []*entity
	windows  []int64
	recent   []*Event
	seq      int64
	clock    int64 // the latest event time

	weights int
	replay  *replay // or nil
	// picks chooses what references name. It is apart from random, because responses affect its draws.
	picks      *rand.Rand
	traffic    Traffic
	catalogued uint64 // records

	// mu guards the feed during the run, because producers prepare events and add the responses.
	mu sync.Mutex
}

// NewFeed fails if the options name something that the app lacks, or if its events cannot be generated.
func NewFeed(s *appv1.Spec, o Options) (*Feed, error) {
	defaults.Set(&o.Timeout, time.Minute)
	f := &Feed{o: o, spec: s, random: rand.New(rand.NewPCG(o.Seed, 0)), started: time.Now()}
	f.picks, f.traffic = rand.New(rand.NewPCG(o.Seed, 1)), newTraffic()
	if len(s.Events) == 0 {
		return nil, fmt.Errorf("the app %s has no events; call its actors with: granary load run actors %[1]s", s.App)
	}
	for _, e := range s.Entities {
		f.entities = append(f.entities, newEntity(e, o.Verify, ledgerValues/len(s.Entities)))
		for _, feature := range e.Features {
			if feature.WindowMicros > 0 {
				f.windows = append(f.windows, feature.WindowMicros)
			}
		}
	}
	if len(f.windows) == 0 {
		f.windows = []int64{time.Hour.Microseconds()}
	}
	events := slices.DeleteFunc(slices.Clone(s.Events), func(e *appv1.EventSpec) bool { return e.Parent != "" })
	readers, err := plan.Draft(&appv1.Spec{App: s.App, Edition: s.Edition, Events: events})
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range events {
		if e.ShownBy != "" {
			continue
		}
		t := f.newType(e)
		t.reader = readers.Event(e.Name)
		err := t.addMembers()
		if err != nil && o.Replay == nil {
			return nil, err
		}
		f.types, names = append(f.types, t), append(names, spec.Names(e.Fields)...)
	}
	for _, r := range s.Rank {
		f.addRanker(r, readers)
	}
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(o.Cardinality)), slices.Sorted(maps.Keys(o.Hot))) {
		if !slices.Contains(names, name) {
			return nil, errors.New(spelling.Unknown("field", name, names))
		}
	}
	f.addReferences()
	if o.Replay != nil {
		f.replay, err = f.newReplay()
		return f, err
	}
	return f, f.setWeights()
}

func (f *Feed) newType(e *appv1.EventSpec) *eventType {
	t := &eventType{EventSpec: e, id: spec.Index(e.Fields, e.Id), time: spec.Index(e.Fields, e.Time)}
	for _, declared := range e.Fields {
		t.fields = append(t.fields, &field{Field: declared})
	}
	for _, entity := range f.entities {
		for _, role := range spec.Roles(e, entity.EntitySpec) {
			reached, isUnique := target{entity: entity, role: role.Name}, false
			for _, part := range role.Key {
				i := spec.Index(e.Fields, part.Name)
				reached.key = append(reached.key, i)
				t.fields[i].key = true
				entity.computedKey = entity.computedKey || e.Fields[i].Value != ""
				isUnique = isUnique || part.Type != appv1.Type_TYPE_BOOL && !isAmount(e.Fields[i])
			}
			entity.commonKey = entity.commonKey || !isUnique
			t.targets = append(t.targets, reached)
		}
		for _, feature := range entity.Features {
			if feature.Event == e.Name && feature.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER {
				t.markItems(feature)
			}
		}
	}
	for _, actor := range f.spec.Actors {
		for _, listened := range actor.Events {
			if spec.Root(f.spec, listened.Name).Name == e.Name {
				t.markKey(spec.Find(f.spec.Events, listened.Name).Each, []*appv1.Field{{Name: listened.KeyField}})
			}
		}
	}
	for _, condition := range f.conditionsOn(e) {
		t.addLiterals(condition)
	}
	f.markLineKeys(t)
	for _, field := range t.fields {
		f.setDistribution(field)
	}
	return t
}

// Next returns the next event. It never fails.
func (f *Feed) Next() (*Event, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.chance(f.o.Duplicates) && len(f.recent) > 0 {
		return f.recent[f.random.IntN(len(f.recent))], nil
	}
	f.seq++
	if f.replay != nil {
		return &Event{seq: uint32(f.seq)}, nil
	}
	t := f.drawType()
	e := f.generate(t, f.o.Absent)
	if t.id >= 0 && len(f.recent) < resendable {
		f.recent = append(f.recent, e)
	} else if t.id >= 0 {
		f.recent[f.seq%resendable] = e
	}
	return e, nil
}

func (f *Feed) generate(t *eventType, absent float64) *Event {
	e := &Event{kind: t, row: make([]any, len(t.fields)), seq: uint32(f.seq)}
	for i, field := range t.fields {
		switch {
		case field.Value != "" || t.Replaces && field.Name == spec.Delisted:
		case i == t.id || field.isAlias:
			e.row[i] = f.unique(field.Type, f.seq)
		case i == t.time:
			e.row[i], e.lateMicros = firstTime, f.lateness()
		case t.Implicit && field.Name == spec.LabelValueField:
			e.row[i] = f.chance(trueShare)
		case !f.chance(absent) || field.Required || t.Implicit:
			e.row[i] = f.value(field)
		}
	}
	if !slices.ContainsFunc(e.row, func(value any) bool { return value != nil }) { // it would be refused
		first := slices.IndexFunc(t.fields, func(f *field) bool { return f.Value == "" })
		e.row[first] = f.value(t.fields[first])
	}
	if t.ranker != nil {
		f.completeRequest(e)
	}
	return e
}

// prepare gives an event its time and its references, once. The driver reads far ahead at a low rate, so Next would
// make every event late and know no recent response.
func (f *Feed) prepare(e *Event) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if e.prepared {
		return
	}
	e.prepared = true
	f.clock = max(f.clock+1, time.Now().UnixMicro())
	if f.replay != nil {
		f.completeReplayed(e)
	} else {
		f.completeGenerated(e)
	}
	f.traffic.Events[e.kind.Name]++
}

func (f *Feed) completeGenerated(e *Event) {
	t := e.kind
	if t.time >= 0 && e.row[t.time] != nil {
		e.row[t.time] = time.UnixMicro(f.clock - e.lateMicros).UTC()
	}
	for _, r := range t.references {
		f.resolve(e, r)
	}
	if t.rereads {
		e.row = t.reader.Read(e.json())
	}
	f.noteNames(e)
	for _, target := range t.targets {
		target.note(target.keyOf(e), e)
	}
}

func (f *Feed) chance(p float64) bool { return f.random.Float64() < p }

// lateness puts late events on both sides of the start of a window.
func (f *Feed) lateness() (micros int64) {
	if !f.chance(f.o.Late) {
		return 0
	}
	return f.random.Int64N(2 * f.windows[f.random.IntN(len(f.windows))])
}

// keyOf returns "" if a part of the key is absent. Generated parts need no escaping.
func (t target) keyOf(e *Event) string {
	parts := make([]string, len(t.key))
	for i, field := range t.key {
		switch v := e.row[field].(type) {
		case nil:
			return ""
		case string:
			parts[i] = v
		default:
			parts[i] = fmt.Sprint(v)
		}
	}
	return strings.Join(parts, "/")
}

// Driver returns the feed for [driver.Run]. A read gets the features of one of an event's entities.
func (f *Feed) Driver() driver.Feed[*Event] {
	return driver.Feed[*Event]{
		Next: f.Next, Owner: func(e *Event) uint32 { return e.seq }, Connect: f.newProducer, Call: f.call, Read: f.read,
	}
}

func (f *Feed) read(ctx context.Context, conn grpc.ClientConnInterface, e *Event) error {
	if len(f.entities) == 0 {
		return errors.New("the app has no entity")
	}
	f.prepare(e)
	// An event without any key reads one that has no events.
	request := &appv1.GetFeaturesRequest{App: f.spec.App, Entity: f.entities[0].Name}
	request.Keys = []string{strings.Repeat("/0", len(f.entities[0].Key))[1:]}
	for i := range e.kind.targets {
		t := e.kind.targets[(int(e.seq)+i)%len(e.kind.targets)]
		if key := t.keyOf(e); key != "" {
			request.Entity, request.Keys[0] = t.Name, key
			break
		}
	}
	_, err := appv1.NewAppServiceClient(conn).GetFeatures(ctx, request)
	return err
}
