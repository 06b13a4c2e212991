package plan

import (
	"cmp"
	"iter"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Stored is a stored event, as the versions of its app read it.
type Stored struct {
	// Time is the event time.
	Time int64
	// Event is nil unless the active version declares the event. Row has its fields.
	Event *Event
	Row   Row
	// GrainKeys has the [Target.GrainKey] of each of its targets.
	GrainKeys []string
	// The caller sets these as in [Fact], if the event has a decision.
	Decision *appv1.Decision
	Values   []byte
	// JustDecided says that no earlier delivery had the decision, so all the series of decisions lack the event.
	JustDecided bool

	app     *App
	event   *pb.Event
	arrived int64
	pending *Event
	// fallback is the event time in a version that finds none in the JSON.
	fallback int64
}

// Decides reports whether the active version decides on a type of event.
func (a *App) Decides(event string) bool {
	e := a.Active.Event(event)
	return e != nil && e.Decider != nil
}

// Read reads a stored event that arrived at a journal time.
func (a *App) Read(event *pb.Event, arrived int64) Stored {
	return a.ReadInto(&Buffers{}, event, arrived)
}

// Buffers is the memory that the routing of one event leaves to the next. The zero value is ready for use.
type Buffers struct {
	row  Row
	keys []string
	// The first used of collected belong to the current event.
	collected  []*collected
	used       int
	deliveries []*pb.Delivery
}

// ReadInto is [App.Read] with a result that is valid until the next call with the same buffers.
func (a *App) ReadInto(b *Buffers, event *pb.Event, arrived int64) Stored {
	if event.Mark != nil {
		arrived = event.Mark.Arrived
	}
	fallback := cmp.Or(event.Time, arrived)
	s := Stored{Time: fallback, Event: a.Active.Event(event.Type), pending: a.Pending.Event(event.Type), app: a,
		event: event, arrived: arrived, fallback: fallback}
	if s.Event != nil {
		b.row = s.Event.DefaultTime(s.Event.readLast(b.row, event), fallback)
		b.keys = s.Event.AppendGrainKeys(b.keys[:0], b.row)
		s.Row, s.GrainKeys = b.row, b.keys
		s.Time = s.Event.Time(s.Row, fallback)
	} else if s.pending != nil {
		s.Time = s.pending.Time(s.pending.Read(event.Json), fallback)
	}
	return s
}

// reading is an event in one version. What the version had by the apply time after has the event already.
type reading struct {
	event *Event // not embedded: each package that uses [Stored] would compile wrappers of all its methods
	row   Row
	keys  []string
	after int64
}

// readings yields the versions that were applied after a time.
func (s *Stored) readings(after int64) iter.Seq[reading] {
	return func(yield func(reading) bool) {
		if s.Event != nil && s.app.Active.Applied > after && !yield(reading{s.Event, s.Row, s.GrainKeys, after}) {
			return
		}
		// The pending version shares its older series and labels with the active one.
		if s.pending != nil && s.app.Pending.Applied > after {
			row := s.pending.DefaultTime(s.pending.Read(s.event.Json), s.fallback)
			yield(reading{s.pending, row, s.pending.AppendGrainKeys(nil, row), max(after, s.app.Active.Applied)})
		}
	}
}

// Deliveries returns what each entity takes from the event, for the series that were added after an apply time.
func (s *Stored) Deliveries(after int64) []*pb.Delivery { return s.DeliveriesInto(&Buffers{}, after) }

// Counted returns what each entity has taken from the event, even through a key that it has lost since.
func (s *Stored) Counted() (all []*pb.Delivery) {
	for _, d := range s.event.Redacted.GetCounted() {
		all = append(all, &pb.Delivery{Key: d.Key, Update: d.Update})
	}
	return append(all, s.Deliveries(s.event.Redacted.GetApplied())...)
}

// DeliveriesInto is [Stored.Deliveries] with a result that is valid until the next call with the same buffers.
func (s *Stored) DeliveriesInto(b *Buffers, after int64) []*pb.Delivery {
	b.used, b.deliveries = 0, b.deliveries[:0]
	s.collect(b, after)
	if s.event.Ranked != nil && s.app.samples(spec.ShownEvent(s.event.Type)) {
		for i := range s.event.Ranked.Ranking.Items {
			shown := s.app.Read(Shown(s.event, i), s.arrived)
			shown.collect(b, after)
		}
	}
	for _, c := range b.collected[:b.used] {
		if len(c.update.Samples) > 0 {
			b.deliveries = append(b.deliveries, &c.delivery)
		}
	}
	return b.deliveries
}

// Keys returns the grain keys that the event names in either version, and those among them that send pairs.
func (s *Stored) Keys() (all, visitors []string) {
	for r := range s.readings(0) {
		for i, t := range r.event.Targets {
			key := r.keys[i]
			if key == "" {
				continue
			}
			all = append(all, key)
			if slices.ContainsFunc(t.sources, func(s source) bool { return s.kind == aggregate.Visit }) {
				visitors = append(visitors, key)
			}
		}
	}
	return all, visitors
}

// collected is the samples for one grain.
type collected struct {
	delivery pb.Delivery
	update   pb.Update
	builder  aggregate.Builder
}

// builder returns that of a grain's samples.
func (b *Buffers) builder(key string) *aggregate.Builder {
	for _, c := range b.collected[:b.used] {
		if c.delivery.Key == key {
			return &c.builder
		}
	}
	if b.used == len(b.collected) {
		b.collected = append(b.collected, &collected{update: pb.Update{Samples: make([]byte, 0, 64)}})
	}
	c := b.collected[b.used]
	b.used++
	c.update = pb.Update{Samples: c.update.Samples[:0]}
	c.delivery.Key, c.delivery.Update = key, &c.update
	c.builder = aggregate.Builder{Update: &c.update}
	return &c.builder
}

func (s *Stored) collect(b *Buffers, after int64) {
	fact := FactOf(s.event, s.Decision, s.Values)
	if s.JustDecided {
		fact.counted, after = after, 0
	}
	for r := range s.readings(after) {
		at := r.event.Time(r.row, s.fallback)
		fact.pending = r.event == s.pending
		for i, t := range r.event.Targets {
			if r.keys[i] != "" {
				t.Sample(b.builder(r.keys[i]), r.row, fact, at, r.after)
			}
		}
	}
}

// Labels covers the labels that were added after an apply time. It returns the event's id, if it has one, the labels
// that it can get, and those that it gives, which include its claims of aliases.
func (s *Stored) Labels(after int64) (id string, expected []*pb.Expected, given []*pb.Labelling) {
	if s.event.Mark != nil || s.Event.unlabelled() && s.pending.unlabelled() {
		return "", nil, nil
	}
	listID := s.event.Ranked.GetRanking().GetId()
	id = listID
	for r := range s.readings(after) {
		for _, label := range r.event.Labels {
			// A case has one id, so the active version's labels keep a version with another id from taking effect.
			own := cmp.Or(listID, r.event.ID(r.row))
			if label.Since > r.after && (expected == nil || own == id) && ValidID(own) {
				id, expected = own, append(expected, label.Expected())
			}
		}
		if ranking := s.event.Ranked.GetRanking(); ranking != nil && r.event.Ranker != nil {
			expected = append(expected, r.event.Ranker.expected(ranking, r.after)...)
		}
		given = append(given, s.claims(r)...)
		for _, source := range r.event.Gives {
			target, label := source.ReadAt(s.event.Json, s.event.Time, s.arrived)
			if label != nil && source.Since > r.after {
				given = append(given, &pb.Labelling{Key: source.caseOf(target), Label: label})
			}
		}
	}
	return id, slices.Clip(expected), given
}

// unlabelled accepts nil.
func (e *Event) unlabelled() bool {
	return e == nil || len(e.Labels) == 0 && !e.ReachesCases() && e.Ranker == nil
}
