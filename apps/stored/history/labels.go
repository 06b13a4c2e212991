package history

import (
	"context"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/group"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/bloom"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Labels gives the records of decisions the labels of the training set.
type Labels struct {
	*training.LabelIndex
	// SameTime says that the active version reads the event times that the decisions have journaled.
	SameTime bool
	event    *plan.Event
}

// Labels reads those of the decisions from a journaled event time on. The caller must close them.
func (r *Reader) Labels(ctx context.Context, e *plan.Event, from int64) (*Labels, error) {
	same, err := r.Locate.HasSameTime(ctx, r.App, r.App.Active.Spec, e.Name)
	if err != nil {
		return nil, err
	}
	q := training.Query{App: r.App.App, Event: e, Reserve: r.Reserve}
	if same {
		q.From = from
	}
	index, err := q.IndexLabels(ctx, r)
	if err != nil {
		return nil, err
	}
	return &Labels{index, same, e}, nil
}

// Of takes an applied record that has a decision. Without SameTime, it must also have the event's time field.
func (l *Labels) Of(record *scan.Row) (*training.Row, error) {
	stored, err := eventlog.Decode(record)
	if err != nil {
		return nil, err
	}
	e := trainingEvent(stored, nil)
	if stored.IsRecheck() {
		e.Seq = 0
	}
	if l.SameTime {
		return l.Row(e, stored.Time)
	}
	return l.Row(e, timeOf(l.event, e))
}

// groupOtherIDs lets each page return one row for the records that [withIDs] drops. It returns nil for too many ids.
func groupOtherIDs(wanted training.Range) *scan.Grouping {
	hashes := append(wanted.IDs.Hashes(group.MaxSeparate), xxhash.Sum64(nil)) // an undecided event has no id
	if len(hashes) > group.MaxSeparate {
		return nil
	}
	for i, hash := range hashes {
		hashes[i] = group.IDHash(hash)
	}
	return &scan.Grouping{Spec: &scanv1.Grouping{Event: wanted.Type, SeparateIds: group.Filter(hashes)}}
}

// withIDs drops the events that were decided at once under an id that a filter lacks, which saves decoding them.
func withIDs(rows []scan.Row, ids *bloom.Filter) (kept []scan.Row) {
	for i := range rows {
		id := eventlog.DecidedID(&rows[i])
		if len(id) == 0 || ids.MayHave(string(id)) {
			kept = append(kept, rows[i])
		}
	}
	return kept
}
