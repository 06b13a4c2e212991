package ingest

import (
	"fmt"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// offerRowLabels lets the owners store the request's false labels with their events. A label that none stores is sent
// as an event, which gets the checks of one.
func (b *Batch) offerRowLabels() error {
	latest := b.service.Apps.Now().Add(plan.MaxAhead)
	usable := b.request.History && b.routed.Decider != nil
	for i, l := range b.request.FalseLabels {
		if int(l.Index) >= len(b.events) || !l.Time.IsValid() {
			return answer.Invalid(registry.InvalidEvent, fmt.Sprintf("false_labels[%d]", i),
				"needs the index of an event and a valid time")
		}
		e, at := &b.events[l.Index], l.Time.AsTime()
		m := e.Message.(*pb.Event)
		if spec.Find(m.RowLabels, l.Name) != nil {
			return answer.Invalid(registry.InvalidEvent, fmt.Sprintf("false_labels[%d]", i), "repeats a label of its event")
		}
		dated := e.Time != 0 && at.UnixMicro() > 0 && !at.After(latest)
		if usable && dated && spec.Find(b.routed.Labels, l.Name) != nil {
			m.RowLabels = append(m.RowLabels, &pb.RowLabel{Name: l.Name, Time: at.UnixMicro()})
			setTransient(e)
		}
	}
	return nil
}

// setTransient leaves the payload as it is, so that a retry is still a duplicate.
func setTransient(e *actors.Event) {
	m := e.Message.(*pb.Event)
	transient := &pb.Event{Prefetched: m.Prefetched, RowLabels: m.RowLabels, Attempt: m.Attempt}
	e.Transient, _ = transient.MarshalVT() // it cannot fail
}

// storedLabels returns the indexes of the request's false labels that the records of their events hold.
func (b *Batch) storedLabels() (indexes []uint32, _ error) {
	for i, l := range b.request.FalseLabels {
		_, labels, err := eventlog.DecodeReply(b.results[l.Index].Reply)
		if err != nil {
			return nil, err
		}
		same := func(held *pb.RowLabel) bool { return held.Name == l.Name }
		if slices.ContainsFunc(labels, same) {
			indexes = append(indexes, uint32(i))
		}
	}
	return indexes, nil
}
