package training

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// In byID, the labels of an id precede its events.
const labelRecord, eventRecord = 0, 1

// needsLabels reports whether the rows or their features depend on the labels of a type of event.
func (c *computation) needsLabels(event string) bool {
	return c.WithLabels && event == c.Event.Name || c.marked[event]
}

// addGiven adds the labels that an event gives to byID.
func (c *computation) addGiven(e *parsed) error {
	for _, source := range e.declared.Gives {
		id, label := source.ReadAt(e.JSON, e.GivenTime, e.Arrived)
		if label == nil || !c.needsLabels(source.Event) {
			continue
		} else if source.Event == c.Event.Name && !label.Untimed {
			c.now = max(c.now, label.Time)
		}
		aliased := label.AliasScheme != 0
		if c.onlyJoined && !aliased && !c.joined.MayHave(id) {
			continue
		}
		c.value = c.value[:0].Int(label.Time).Int(label.Arrived).
			Int(e.owner).Int(e.seq).Int(int64(label.Id)).Text(label.Name).Bool(label.Untimed).Bool(label.Value).
			Bool(label.Imported).Int(int64(label.Amounts))
		if label.Amounts != pb.Amounts_AMOUNTS_UNSPECIFIED {
			c.value = c.value.Int(label.Amount).Int(int64(plan.OriginOf(e.JSON)))
		}
		err := c.addLabel(id, source.Event, aliased, c.value)
		if err != nil {
			return err
		}
	}
	return nil
}

// addToJoin adds an event to byID if it can get a label.
func (c *computation) addToJoin(e *parsed) error {
	if e.id == "" || len(e.declared.Labels) == 0 || !c.needsLabels(e.Type) {
		return nil
	}
	err := c.addOwnID(e)
	if err != nil {
		return err
	}
	c.joined.Add(e.id)
	c.firstJoined = min(c.firstJoined, e.arrived)
	c.record = e.appendTo(c.record[:0].Text(e.id).Text(e.Type).Int(eventRecord).Int(e.arrived))
	c.record = appendRowLabels(c.record, e.RowLabels)
	if c.marked[e.Type] {
		c.record = c.record.Bool(e.Judgment.GetDecision().GetStopped()).Text(e.JSON).Text(strings.Join(e.Lost, " "))
	}
	if c.marked[e.Type] && slices.ContainsFunc(e.declared.Labels, func(l *plan.Label) bool { return l.Adjusts }) {
		fact := e.Fact()
		c.record = appendJudgment(c.record, &pb.Judgment{Decision: plan.ForFeatures(fact.Decision), Values: fact.Values})
	}
	return c.byID.Add(c.record)
}

// join gives the labels of each id to the first event that had it, as its case does.
func (c *computation) join(ctx context.Context) error {
	defer c.byID.Close()
	err := c.resolveAliases(ctx)
	if err != nil {
		return err
	}
	var labels []*pb.Label
	var current [2]string
	for record, err := range c.byID.All() {
		err = c.step(ctx, err)
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		if key := [2]string{r.NextText(), r.NextText()}; key != current {
			labels, current = nil, key
		}
		if r.NextInt() == labelRecord {
			labels = append(labels, nextGiven(r))
		} else if labels != nil {
			_ = r.NextInt() // the arrival, which puts the first event first
			declared, o := c.App.Active.Event(current[1]), nextOrder(&r)
			labels = withRowLabels(labels, declared, nextRowLabels(&r), o.arrived)
			err = c.addLabels(declared, o, r, labels)
			labels = nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// nextGiven reads a label of byID.
func nextGiven(r extsort.Record) *pb.Label {
	label := &pb.Label{Time: r.NextInt(), Arrived: r.NextInt()}
	owner, seq := r.NextInt(), r.NextInt()
	label.Origin = max(1, uint32(owner^seq)) // without amounts, it only tells the values apart
	label.Id, label.Name = uint32(r.NextInt()), r.NextText()
	label.Untimed, label.Value, label.Imported = r.NextBool(), r.NextBool(), r.NextBool()
	label.Amounts = pb.Amounts(r.NextInt())
	if label.Amounts != pb.Amounts_AMOUNTS_UNSPECIFIED {
		label.Amount, label.Origin = r.NextInt(), uint32(r.NextInt())
	}
	label.Claimed = r.NextInt()
	return label
}

// addLabels adds an event's labels to its row, and their marks to its entities. The labels are in order of time.
func (c *computation) addLabels(declared *plan.Event, o order, r extsort.Record, labels []*pb.Label) error {
	arrivals := slices.Clone(labels)
	slices.SortStableFunc(arrivals, func(a, b *pb.Label) int {
		return cmp.Or(cmp.Compare(plan.KnownAt(a), plan.KnownAt(b)), cmp.Compare(a.Arrived, b.Arrived))
	})
	if c.WithLabels && c.isRow(declared, o) {
		c.record = appendLabels(c.rowRecord(o).Int(labelsPart), arrivals)
		if err := c.byTime.Add(c.record); err != nil {
			return err
		}
	}
	if !c.marked[declared.Name] {
		return nil
	}
	stopped, json, lost := r.NextBool(), r.NextText(), strings.Fields(r.NextText())
	judgment, err := nextOptionalJudgment(r)
	if err != nil {
		return err
	}
	var marks []contribution
	addMarks := func(labels []*pb.Label, u use) {
		for _, fact := range eval.Facts(declared, judgment, stopped, labels) {
			marks = append(marks, markOf(o, len(marks), fact.Effect, fact.Cause, u))
		}
	}
	if c.uses.has(pastRow) {
		addMarks(labels, pastSamples)
	}
	if c.uses.has(liveRow) || c.renews {
		addMarks(arrivals, liveSamples)
	}
	if marks == nil {
		return nil
	}
	fields := declared.DefaultTime(declared.Read(json), o.time)
	gone := c.deletedByAlias(declared, json, fields, lost, o.arrived)
	for _, mark := range marks {
		mark.fact.Gone = gone
		for _, t := range declared.Targets {
			err := c.addSamples(t, fields, mark)
			if err == nil && mark.use.has(liveSamples) {
				err = c.addVisits(t, fields, mark)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// markOf returns the mark with an index that a label causes in one replay.
func markOf(o order, index int, fact plan.Fact, cause *pb.Label, u use) contribution {
	// A mark joins its entity as late as possible, because a tile cannot leave out one that came too early.
	at := o
	at.time, at.arrived, at.seq = max(o.time, cause.Time), max(o.arrived, cause.Arrived), o.seq+1+int64(index)
	if cause.Untimed { // its time is not comparable to the times of imported events
		at.time = o.time + max(0, cause.Arrived-o.arrived)
	}
	if cause.Untimed && u.has(pastSamples) && cause.Arrived > o.arrived {
		u |= untimed
	}
	// The labels that have waited for the event or for their alias keep their order.
	if met := max(o.arrived, cause.Claimed); u.has(liveSamples) && cause.Arrived < met {
		at.time, at.arrived = o.time, met
	}
	return contribution{event: o, order: at, fact: fact, use: u}
}

func nextOptionalJudgment(r extsort.Record) (*pb.Judgment, error) {
	if len(r) == 0 {
		return nil, nil
	}
	return nextJudgment(&r)
}

func appendLabels(r extsort.Record, labels []*pb.Label) extsort.Record {
	for _, label := range labels {
		encoded, _ := label.MarshalVT() // it cannot fail
		r = r.Bool(true).Text(string(encoded))
	}
	return r.Bool(false)
}

// setLabels reads what [computation.addLabels] has written.
func (c *computation) setLabels(row *Row, r extsort.Record) error {
	for r.NextBool() {
		label := &pb.Label{}
		if err := label.UnmarshalVT([]byte(r.NextText())); err != nil {
			return err
		}
		row.Received = append(row.Received, label)
	}
	row.Changes = eval.Timeline(row.Received)
	c.setLatestLabels(row)
	return nil
}

func (c *computation) setLatestLabels(row *Row) {
	for i, l := range c.Event.Labels {
		row.Labels[i] = eval.Latest(row.Changes, l.Id)
	}
}
