package importer

import (
	"slices"
	"time"

	appplan "github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/bloom"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

// schedule puts the events of a batch into few requests, which are sent one after the other. Each decision still sees
// exactly the earlier events and labels, because an event overtakes only those that it cannot affect or be affected by.
//
// A label never overtakes a row, since it also trains the models. A decided row overtakes only the labels that change
// no feature; without that, almost every row would need a request of its own.
type schedule struct {
	// mixed says that there are decisions and several files. The node orders the events within a request.
	mixed bool
	// tied says that the batch has few different times. The rows of one key and time commit one after another.
	tied bool

	closed []*appRequest
	// The requests of one round share no key that a decision needs. The labels follow the last round.
	rounds [][]*appRequest
	labels []*appRequest
	// due says that the next decision needs one of those labels.
	due   bool
	lanes map[string][]*lane // by grain key
}

// appRequest has events of one type.
type appRequest struct {
	event string
	batch *batch
	// items has the index in the batch of each event.
	items []int
	bytes int
}

// lane is the events of one type and key since the last labels.
type lane struct {
	event *appplan.Event
	// next is the first round after all of them, and last the time of the latest.
	next int
	last time.Time
	// floor was next at the event time since. It lags only for an entity with stale.
	floor int
	since time.Time
}

func split(b *batch, mixed bool) []*appRequest {
	s := &schedule{mixed: mixed, tied: 4*distinctTimes(b.items) < len(b.items), lanes: map[string][]*lane{}}
	for i := range b.items {
		s.add(b, i)
	}
	s.close()
	return s.closed
}

func distinctTimes(sorted []item) (n int) {
	for i := range sorted {
		if i == 0 || !sorted[i].at.Equal(sorted[i-1].at) {
			n++
		}
	}
	return n
}

func (s *schedule) add(b *batch, index int) {
	it := &b.items[index]
	event := it.part.event
	switch {
	case it.label != "":
		s.labels = addTo(s.labels, b, index, requestEvents)
	case event.Decider != nil:
		if s.due {
			s.close()
		}
		s.addRow(b, index, s.decidedPerRequest(it.part))
	case s.mixed && len(event.Gives) > 0:
		s.labels = addTo(s.labels, b, index, requestEvents)
		s.due = s.due || len(event.Targets) > 0
	default:
		s.addRow(b, index, requestEvents)
	}
	s.due = s.due || it.urgent
}

// decidedPerRequest is larger if the node can prefetch the features of all entities.
func (s *schedule) decidedPerRequest(p *part) int {
	countsDecisions := slices.ContainsFunc(p.event.Targets, (*appplan.Target).CountsDecisions)
	if p.History && !s.tied && p.app.GetPending() == nil && !countsDecisions && !p.event.ReachesOtherKeys() {
		return requestEvents
	}
	return decidedEvents
}

func (s *schedule) close() {
	s.closed = append(append(s.closed, slices.Concat(s.rounds...)...), s.labels...)
	s.rounds, s.labels, s.due = nil, nil, false
	clear(s.lanes)
}

func (s *schedule) addRow(b *batch, index, limit int) {
	round := 0
	if s.mixed {
		round = s.reserve(&b.items[index])
	}
	if round == len(s.rounds) {
		s.rounds = append(s.rounds, nil)
	}
	s.rounds[round] = addTo(s.rounds[round], b, index, limit)
}

// reserve returns the first round that keeps a row after those that it must follow.
func (s *schedule) reserve(it *item) (round int) {
	event := it.part.event
	row := event.Read(it.json)
	var own []*lane
	for _, t := range event.Targets {
		key := t.GrainKey(row)
		if key == "" || t.Repeats(row) {
			continue
		}
		if !slices.ContainsFunc(s.lanes[key], func(l *lane) bool { return l.event.Name == event.Name }) {
			s.lanes[key] = append(s.lanes[key], &lane{event: event})
		}
		features := it.part.app.features[t.Name]
		for _, l := range s.lanes[key] {
			if l.event.Name == event.Name {
				own = append(own, l)
				round = max(round, l.forSameType(it.at))
			} else if sees(event, l.event, features) || sees(l.event, event, features) {
				round = max(round, l.forOtherType(it.at, time.Duration(t.StaleMicros)*time.Microsecond))
			}
		}
	}
	for _, l := range own {
		l.next, l.last = max(l.next, round+1), it.at
	}
	return round
}

// forSameType lets an event share the request of the one before. Without a decision, only ties need their order.
func (l *lane) forSameType(at time.Time) (round int) {
	if l.event.Decider != nil || at.Equal(l.last) {
		return l.next - 1
	}
	return 0
}

func (l *lane) forOtherType(at time.Time, stale time.Duration) (round int) {
	if at.Sub(l.since) >= stale {
		l.floor, l.since = l.next, at
	}
	return l.floor
}

// sees reports whether the decisions on one type of event use another type through some features.
func sees(decided, other *appplan.Event, features []*appv1.Feature) bool {
	return decided.Decider != nil &&
		slices.ContainsFunc(features, func(f *appv1.Feature) bool { return f.Event == other.Name })
}

// addTo adds an event to the request of its type that has room.
func addTo(requests []*appRequest, b *batch, index, limit int) []*appRequest {
	it := &b.items[index]
	event := it.eventType()
	n := slices.IndexFunc(requests, func(r *appRequest) bool {
		return r.event == event && len(r.items) < limit && r.bytes <= requestBytes
	})
	if n < 0 {
		n, requests = len(requests), append(requests, &appRequest{event: event, batch: b})
	}
	requests[n].items = append(requests[n].items, index)
	requests[n].bytes += it.size
	return requests
}

// labelValue is a value of one label of one event.
type labelValue struct {
	// id is a hash of the label's name and the event's id.
	id    int64
	value bool
}

func newLabelValue(label, id string, value bool) labelValue {
	return labelValue{hash(record().Text(label).Text(id)), value}
}

// trueLabels has the labels that have been true. A false positive costs only a request.
type trueLabels struct{ bloom.Filter }

// add reports whether some values may change a feature: they are true, or withdraw one that was.
func (f *trueLabels) add(values []labelValue) (urgent bool) {
	for _, v := range values {
		if v.value {
			f.AddHash(uint64(v.id))
		}
		urgent = urgent || f.MayHaveHash(uint64(v.id))
	}
	return urgent
}
