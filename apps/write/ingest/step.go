package ingest

import (
	"cmp"
	"iter"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// step is an event that needs an order.
type step struct {
	batch *Batch
	// index is its place in the batch, and position that among all types.
	index, position int
	row             plan.Row
	accesses        []*access
	// anywhere says that it may change the features of keys that are unknown.
	anywhere bool
	// done says that it needs no further commit.
	done bool
}

// access is what an event, or one of its lines or labels, does to one key.
type access struct {
	step *step
	key  string
	// event, target and row are unset for a mark or a case.
	event  *plan.Event
	target *plan.Target
	row    plan.Row
	// at is 0 if the event time is the arrival.
	at int64
	// own says that it happens in a turn of the key itself.
	own   bool
	reads bool
	// late says that the state may have dropped what it reads.
	late bool
	// serial says that no prefetch can replace its order.
	serial bool
	write  write
	// samples are certain only for writesSamples.
	samples []byte
	// leadsTies and followsTies order it before and after the key's other samples of the same time.
	leadsTies, followsTies bool
	// values are the prefetched features, if any.
	values []byte
}

// write says what is known of a change before its commit.
type write uint8

const (
	writesNothing write = iota
	writesSamples
	// writesDecision depends on the event's decision.
	writesDecision
	// writesMark depends on a case.
	writesMark
)

func (s *step) event() *actors.Event   { return &s.batch.events[s.index] }
func (s *step) message() *pb.Event     { return s.event().Message.(*pb.Event) }
func (s *step) result() *actors.Result { return &s.batch.results[s.index] }
func (s *step) time() int64            { return s.event().Time / 1000 }
func (s *step) isDone() bool           { return s.done }

func byPosition(a, b *step) int { return cmp.Compare(a.position, b.position) }

func (s *step) marks() bool {
	return s.anywhere || slices.ContainsFunc(s.accesses, func(a *access) bool { return a.write == writesMark })
}

// findAccesses covers the event and its lines, but not their labels.
func (s *step) findAccesses() {
	b := s.batch
	s.addAccesses(b.routed, s.row)
	for _, line := range s.lines() {
		s.addAccesses(line.Event, line.Row)
	}
}

// lines returns those that the active version declares.
func (s *step) lines() []plan.Stored {
	if s.batch.loaded.LinesOf(s.batch.routed.Name) == nil {
		return nil
	}
	return slices.DeleteFunc(s.batch.stored(s.index).Lines(), func(line plan.Stored) bool { return line.Event == nil })
}

func (s *step) addAccesses(e *plan.Event, row plan.Row) {
	isLine, decided := e != s.batch.routed, e.Decider != nil
	for _, t := range e.Targets {
		key := t.GrainKey(row)
		if key == "" || t.Repeats(row) {
			continue
		}
		a := &access{step: s, key: key, event: e, target: t, row: row, at: s.time(),
			own: !isLine && key == s.event().Key, reads: decided && len(t.Queries) > 0}
		a.sample(plan.Fact{}, s.batch.started)
		a.serial = isLine && a.reads || aggregate.Visits(a.samples) > 0
		if decided && (t.CountsDecisions() || t.SkipsStopped() && !s.batch.header.History) {
			a.write = writesDecision
		} else if len(a.samples) > 0 {
			a.write = writesSamples
		}
		s.accesses = append(s.accesses, a)
	}
}

// sample sets the samples. now stands for the arrival.
func (a *access) sample(fact plan.Fact, now int64) {
	var b aggregate.Builder
	at := cmp.Or(a.at, now)
	a.target.Sample(&b, a.event.WithTime(a.row, at), fact, at, 0)
	a.samples = b.Update.GetSamples()
}

// stale returns how old the values that it reads may be.
func (a *access) stale() int64 {
	if a.own || a.target == nil {
		return 0
	}
	return a.target.StaleMicros
}

func accessesOf(steps []*step) iter.Seq[*access] {
	return func(yield func(*access) bool) {
		for _, s := range steps {
			for _, a := range s.accesses {
				if !yield(a) {
					return
				}
			}
		}
	}
}

// attach gives the event its prefetched features. The stamps of its other keys reveal an edit of the app.
func (s *step) attach() {
	var all []*pb.Prefetched
	for _, t := range s.batch.routed.Targets {
		i := slices.IndexFunc(s.accesses, func(a *access) bool { return a.target == t })
		if i >= 0 {
			all = append(all, &pb.Prefetched{Stamp: entitykind.PrefetchStamp(t, s.accesses[i].key),
				Values: s.accesses[i].values})
		}
	}
	s.message().Prefetched = all
	setTransient(s.event())
}

// release frees the memory of a committed step.
func (s *step) release() {
	s.accesses = nil
	if e := s.event(); e.Transient != nil {
		e.Transient, s.message().Prefetched = nil, nil
	}
}
