package eval

import (
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Memory holds what the entity grains of an app would. It takes records in order of arrival.
type Memory struct {
	// Now is the journal time.
	Now int64

	app      *plan.App
	entities map[string]*entity
}

type entity struct {
	state pb.Entity
	life  Life
}

// NewMemory returns an app without entities.
func NewMemory(app *plan.App) *Memory { return &Memory{app: app, entities: map[string]*entity{}} }

// find returns a new entity for a key that is unknown or has expired.
func (m *Memory) find(key string) (_ *entity, exists bool) {
	if e := m.entities[key]; e != nil && !e.life.Expired(m.Now) {
		return e, true
	}
	_, name, _ := plan.SplitKey(key)
	return &entity{state: pb.Entity{Layout: m.app.Layout(name)}, life: Life{TTL: m.app.TTL(key), Born: m.Now}}, false
}

// Update adds samples to a key, and their pairs to the items. Even a nil update renews the key.
func (m *Memory) Update(key string, update *pb.Update) {
	e, exists := m.find(key)
	if !exists && update.GetOnlyExisting() {
		return
	}
	m.entities[key] = e
	e.life.Renew(m.Now)
	pairs := aggregate.Change(&e.state, false, nil, update.GetSamples(), nil)
	for _, d := range pairs {
		m.Update(m.app.Active.Spec.App+"/"+d.Key, d.Update)
	}
}

// Mark delivers the changed label of an event that arrived at a journal time. An expired owner has taken the event
// with it. Any other key that has since expired rejects the mark, which is still a record of its next life.
func (m *Memory) Mark(owner string, arrived int64, deliveries []*pb.Delivery) {
	if m.expiredSince(owner, arrived) {
		return
	}
	m.Update(owner, nil)
	for _, d := range deliveries {
		if m.expiredSince(d.Key, arrived) {
			m.Update(d.Key, &pb.Update{OnlyExisting: true})
		} else {
			m.Update(d.Key, d.Update)
		}
	}
}

// expiredSince reports whether a key has lost the events that arrived at a journal time.
func (m *Memory) expiredSince(key string, arrived int64) bool {
	e, _ := m.find(key)
	return Predates(arrived, e.life.Born, e.life.TTL)
}

// At returns the store for a live decision at an event time. It sets the features of some series, or of all for nil.
func (m *Memory) At(time int64, only Series) Store { return memoryStore{m, time, only} }

type memoryStore struct {
	*Memory
	at   int64
	only Series
}

func (s memoryStore) Read(t *plan.Target, key string, features Row) {
	e, _ := s.find(key)
	for i, q := range t.QueriesFor(false) {
		if s.only == nil || s.only[q.Series] {
			features.Values[i], features.Precisions[i] = Feature(&e.state, q, s.at)
		}
	}
}
