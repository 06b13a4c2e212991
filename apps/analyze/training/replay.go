package training

import (
	"cmp"
	"context"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A key is replayed twice: in order of event time for the rows of the past, and in order of arrival for the live rows.
// A use says what those replays do with a record of byKey.
type use byte

const (
	// pastSamples and liveSamples add its samples in one replay.
	pastSamples use = 1 << iota
	liveSamples
	// pastRow and liveRow evaluate the features before it.
	pastRow
	liveRow
	// decided marks an event with a decision, and owned one that the key stores.
	decided
	owned
	// untimed marks a label without a time of its own that arrived after its event.
	untimed
	// paired marks the pairs that an event causes. It is the highest bit, so they follow the row of that event.
	paired
)

func (u use) has(any use) bool { return u&any != 0 }

// contactTime takes the arrival of a record's event. A mark reaches its key later, but for the rows of the past it
// belongs to the life of its event.
func (u use) contactTime(o order, event int64) int64 {
	if u.has(liveSamples) {
		return o.arrived
	}
	return event
}

// These order the records of one key and journal time. An owner takes its events one by one. Other entities get them
// only after the commit, so no decision of that commit sees them there.
const foreignDecision, ownEvent, foreignEvent, foreignPairs = 0, 1, 2, 3

// replayByTime adds the features of the past rows to byTime, and fills byArrival if there are live rows.
func (c *computation) replayByTime(ctx context.Context) error {
	defer c.byKey.Close()
	var current lives
	var currentKey string
	var held heldMarks
	for record, err := range c.byKey.All() {
		err = c.step(ctx, err)
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		key, index := r.NextText(), r.NextInt()
		if key != currentKey {
			current, currentKey, held = lives{}, key, heldMarks{}
		}
		if index == arrivalPart {
			current.arrive(r)
			continue
		}
		o, event, u, e := nextOrder(&r), r.NextInt(), use(nextByte(&r)), c.entities[index]
		life := current.at(u.contactTime(o, event))
		state := life.take(e.layout)
		if eval.Predates(event, life.Born, life.TTL) {
			continue
		}
		held.release(event)
		if u.has(pastRow) {
			err = c.addFeatures(state, nil, arrival{key, life.Born, index, o}, e.pastQueries, o.arrived)
		}
		if err == nil && c.uses.has(liveRow) && u.has(liveSamples) {
			err = c.addArrival(arrival{key, life.Born, index, o}, u, r)
		}
		if err != nil {
			return err
		}
		switch {
		case !c.uses.has(pastRow) || !u.has(pastSamples):
		case u.has(untimed):
			held.hold(o.arrived, state, r)
		default:
			aggregate.Of(state).Apply(&pb.Update{Samples: r})
		}
	}
	return nil
}

// arrival is an event or a mark that reaches one life of a key.
type arrival struct {
	key          string
	life, entity int64
	order
}

func (c *computation) addArrival(a arrival, u use, samples []byte) error {
	add := func(rank int64, isRow bool, samples []byte) error {
		c.record = c.record[:0].Text(a.key).Int(a.life).Int(a.arrived).Int(rank)
		if rank == ownEvent {
			c.record = c.record.Int(a.seq)
		}
		c.record = append(a.appendTo(c.record).Int(a.entity).Bool(isRow), samples...)
		return c.byArrival.Add(c.record)
	}
	switch {
	case u.has(paired):
		return add(foreignPairs, false, samples)
	case u.has(owned):
		return add(ownEvent, u.has(liveRow), samples)
	case u.has(liveRow) && u.has(decided):
		return cmp.Or(add(foreignDecision, true, nil), add(foreignEvent, false, samples))
	}
	return add(foreignEvent, u.has(liveRow), samples)
}

// replayByArrival adds the features of the live rows to byTime. Each key goes through the states that its grain had.
func (c *computation) replayByArrival(ctx context.Context) error {
	defer c.byArrival.Close()
	var current arrival
	var state *pb.Entity
	var past eval.Arrivals
	for record, err := range c.byArrival.All() {
		err = c.step(ctx, err)
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		key, life, _, rank := r.NextText(), r.NextInt(), r.NextInt(), r.NextInt()
		if rank == ownEvent {
			r.NextInt()
		}
		o, index, isRow := nextOrder(&r), r.NextInt(), r.NextBool()
		e := c.entities[index]
		if key != current.key || life != current.life {
			current, state = arrival{key: key, life: life}, &pb.Entity{Layout: e.layout}
			past.Reset()
		}
		if isRow {
			late := past.LateStates(state, e.liveQueries, o.time)
			err = c.addFeatures(state, late, arrival{key, life, index, o}, e.liveQueries, eval.Live)
		}
		if err != nil {
			return err
		}
		aggregate.Of(state).Apply(&pb.Update{Samples: r})
		past.Add(r)
	}
	return nil
}

// addFeatures evaluates one entity for a row. Labels without a time count if they came by the journal time arrived.
// late, if set, has another state for each query.
func (c *computation) addFeatures(state *pb.Entity, late []*pb.Entity, a arrival, queries []*pb.Query, arrived int64,
) error {
	c.record = c.rowRecord(a.order).Int(c.firstPart + a.entity)
	if len(c.entities[a.entity].roles) > 1 {
		c.record = c.record.Text(a.key)
	}
	if c.entities[a.entity].expires() {
		c.record = c.record.Int(a.life)
	}
	for i, q := range queries {
		if late != nil {
			state = late[i]
		}
		c.depth = max(c.depth, c.depthOf(state, q, a.time))
		c.record = eval.AppendFeatures(c.record, state, queries[i:i+1], a.time, arrived)
		if q.SinceSeries != 0 {
			period, _ := aggregate.PeriodOf(state, q, a.time)
			c.record = c.record.Int(period.Start).Int(period.End)
		}
	}
	return c.byTime.Add(c.record)
}
