package training

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// In byID, the labels of an id precede its events.
const labelRecord, eventRecord = 0, 1

// needsLabels reports whether the rows or their features depend on the labels of a type of event.
func (c *computation) needsLabels(event string) bool {
	return c.WithLabels && event == c.Event.Name || c.marked[event]
}

// addToJoin adds the labels that an event gives to byID, and the event itself if it can get any.
func (c *computation) addToJoin(e Event, declared *plan.Event, fields plan.Row, o order) error {
	for _, source := range declared.Gives {
		id, label := source.Read(e.JSON, e.Arrived)
		if label == nil || !c.needsLabels(source.Event) {
			continue
		} else if source.Event == c.Event.Name && !label.Untimed {
			c.now = max(c.now, label.Time)
		}
		c.record = c.record[:0].Text(id).Text(source.Event).Int(labelRecord).Int(label.Time).Int(label.Arrived).
			Int(o.owner).Int(o.seq).Int(int64(label.Id)).Text(label.Name).Bool(label.Untimed).Bool(label.Value)
		if err := c.byID.add(c.record); err != nil {
			return err
		}
	}
	id := e.id(declared, fields)
	if id == "" || len(declared.Labels) == 0 || !c.needsLabels(e.Type) {
		return nil
	}
	c.record = o.appendTo(c.record[:0].Text(id).Text(e.Type).Int(eventRecord).Int(o.arrived))
	if c.marked[e.Type] {
		c.record = c.record.Text(e.JSON)
	}
	return c.byID.add(c.record)
}

// join gives the labels of each id to the first event that had it, as its case does.
func (c *computation) join(ctx context.Context) error {
	var changes []*pb.Label
	var current [2]string
	for record, err := range c.byID.All() {
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		r := extsort.Record(record)
		if key := [2]string{r.NextText(), r.NextText()}; key != current {
			changes, current = nil, key
		}
		if r.NextInt() == labelRecord {
			label := &pb.Label{Time: r.NextInt(), Arrived: r.NextInt()}
			_, _ = r.NextInt(), r.NextInt() // they only order the labels
			label.Id, label.Name, label.Untimed, label.Value = uint32(r.NextInt()), r.NextText(), r.NextBool(), r.NextBool()
			if last := latest(changes, label.Id); last == nil || last.Value != label.Value {
				changes = append(changes, label)
			}
		} else if changes != nil {
			_ = r.NextInt() // the arrival, which puts the first event first
			if err := c.addLabels(c.App.Active.Event(current[1]), nextOrder(&r), r, changes); err != nil {
				return err
			}
			changes = nil
		}
	}
	return nil
}

func latest(changes []*pb.Label, id uint32) *pb.Label {
	for _, label := range slices.Backward(changes) {
		if label.Id == id {
			return label
		}
	}
	return nil
}

// addLabels adds the changes of an event's labels to its row, and their marks to its entities.
func (c *computation) addLabels(declared *plan.Event, o order, r extsort.Record, changes []*pb.Label) error {
	if c.WithLabels && c.isRow(declared, o) {
		c.record = o.appendTo(c.record[:0]).Int(labelsPart)
		for _, label := range changes {
			encoded, _ := label.MarshalVT() // it cannot fail
			c.record = c.record.Text(string(encoded))
		}
		if err := c.byTime.add(c.record); err != nil {
			return err
		}
	}
	var fields plan.Row
	for i, label := range changes {
		if !c.marked[declared.Name] || !label.Value && latest(changes[:i], label.Id) == nil {
			continue
		} else if fields == nil {
			fields = declared.DefaultTime(declared.Read(r.NextText()), o.arrived)
		}
		// A mark joins its entity as late as possible, because a tile cannot leave out one that came too early.
		at := order{max(o.time, label.Time), max(o.arrived, label.Arrived), o.owner, o.seq + 1 + int64(i)}
		if label.Untimed { // its time is not comparable to the times of imported events
			at.time = o.time + max(0, label.Arrived-o.arrived)
		}
		for _, t := range declared.Targets {
			if err := c.addSamples(t, fields, contribution{event: o, order: at, label: label}); err != nil {
				return err
			}
		}
	}
	return nil
}

// setLabels reads what [computation.addLabels] has written.
func (c *computation) setLabels(row *Row, r extsort.Record) error {
	for len(r) > 0 {
		label := &pb.Label{}
		if err := label.UnmarshalVT([]byte(r.NextText())); err != nil {
			return err
		}
		row.Changes = append(row.Changes, label)
	}
	for i, l := range c.Event.Labels {
		row.Labels[i] = latest(row.Changes, l.Id)
	}
	return nil
}
