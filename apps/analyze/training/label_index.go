package training

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/grains/app/eval"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// LabelSource is a source from which a [LabelIndex] can be built without reading every event.
type LabelSource interface {
	Source
	Cases
	// LatestTime returns the latest event time of a type of event, or atLeast if that is later.
	LatestTime(ctx context.Context, event string, atLeast int64) (int64, error)
}

// LabelIndex gives decided events the labels of their rows in the training set, one at a time and in any order. It is
// not safe for concurrent use.
type LabelIndex struct {
	c *computation
	// byID is as in a computation, but may lack the events.
	byID *extsort.Index
}

// IndexLabels reads the labels of the events from [Query.From] on. The caller must close the index.
func (q Query) IndexLabels(ctx context.Context, s LabelSource) (*LabelIndex, error) {
	q.WithLabels, q.Columns = true, nil
	c := newComputation(ctx, q)
	defer c.close()
	err := c.readForIndex(ctx, s)
	if err == nil {
		err = c.resolveAliases(ctx)
	}
	if err == nil && c.matureAt(0) > 0 {
		c.now, err = s.LatestTime(ctx, q.Event.Name, c.now)
	}
	if err != nil {
		return nil, err
	}
	byID, err := c.byID.Index()
	if err != nil {
		return nil, err
	}
	return &LabelIndex{c, byID}, nil
}

// readForIndex reads the labelled events too, unless each id of a label can only mean one of them.
func (c *computation) readForIndex(ctx context.Context, s LabelSource) error {
	unique, err := s.HasUniqueIDs(ctx, c.App.Active.Spec, c.Event.Name)
	if err != nil {
		return err
	}
	if unique && c.Event.AliasScheme == 0 {
		_, err = c.readLabels(ctx, s, c.From, c.From-maxLead)
		return err
	}
	_, err = c.readLabels(ctx, s, 0, 0)
	if err != nil || c.labelled == nil {
		return err
	}
	labelled := Range{Type: c.Event.Name, Needs: NeedsOf(c.Event, c.Event.Id, c.Event.EventSpec.Time), IDs: &c.labelled}
	return c.read(ctx, s.Read(ctx, labelled), func(e *parsed) error {
		if !c.labelled.MayHave(e.id) {
			return nil
		}
		return c.addToJoin(e)
	})
}

// Close releases the index's temporary file.
func (x *LabelIndex) Close() { x.byID.Close() }

// Row returns a row that has only the labels of a decided event at an event time. The event's Seq is 0 if unknown.
func (x *LabelIndex) Row(e Event, at int64) (*Row, error) {
	c := x.c
	row := &Row{Event: e, Time: at, ID: e.Judgment.GetDecision().GetId(), now: c.now,
		Labels: make([]*pb.Label, len(c.Event.Labels))}
	given, err := x.givenTo(row)
	if err != nil {
		return nil, err
	}
	row.Changes = eval.Timeline(withRowLabels(given, c.Event, e.RowLabels, e.Arrived))
	c.setLatestLabels(row)
	return row, nil
}

// givenTo is [computation.join] for one event.
func (x *LabelIndex) givenTo(row *Row) (labels []*pb.Label, _ error) {
	c := x.c
	if !c.labelled.MayHave(row.ID) {
		return nil, nil
	}
	c.record = c.record[:0].Text(row.ID).Text(c.Event.Name)
	for r, err := range x.byID.Find(c.record) {
		if err != nil {
			return nil, err
		}
		r = r[len(c.record):]
		if r.NextInt() == labelRecord {
			labels = append(labels, nextGiven(r))
			continue
		}
		_ = r.NextInt() // the arrival, which puts the first event first
		first := nextOrder(&r)
		sameSeq := row.Seq == 0 || int64(row.Seq) == first.seq
		if row.Arrived != first.arrived || ownerHash(row.Owner) != first.owner || !sameSeq {
			return nil, nil
		}
		break
	}
	return labels, nil
}

// IDs yields the id of each event that may have a label from another event, once.
func (x *LabelIndex) IDs() iter.Seq2[string, error] {
	return func(yield func(string, error) bool) {
		var previous string
		for r, err := range x.byID.Find(nil) {
			if err != nil {
				yield("", err)
				return
			}
			id := r.NextText()
			if id != previous && !yield(id, nil) {
				return
			}
			previous = id
		}
	}
}

// Cutoffs returns the first event time that is not [Row.Mature], for each label with otherwise: false.
func (x *LabelIndex) Cutoffs() (times []int64) {
	for _, l := range x.c.Event.Labels {
		if l.OtherwiseFalse {
			times = append(times, x.c.now-l.Maturity()+1)
		}
	}
	return times
}
