package backfill

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/pace"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An entity keeps samples of equal times in order of arrival, but the parts of a backfill run side by side, and beside
// new events. So the last part sorts the samples of first and last, and tells the keys with ties their order.

func (w *worker) orderTies(ctx context.Context, ordered map[uint32]string) error {
	if len(ordered) == 0 {
		return nil
	}
	sorter := &extsort.Sorter{}
	defer sorter.Close()
	sorter.Work.Yield = func() { pace.Yield(ctx) }
	err := w.sortSamples(ctx, ordered, sorter)
	if err != nil {
		return err
	}
	t := tieWriter{worker: w}
	for record, err := range sorter.All() {
		if err == nil {
			err = t.add(ctx, record)
		}
		if err != nil {
			return err
		}
	}
	return t.endTie(ctx, 0)
}

// sortSamples adds records of a grain key, a series, a time, the reversed order of arrival, a value and its text.
func (w *worker) sortSamples(ctx context.Context, ordered map[uint32]string, sorter *extsort.Sorter) error {
	var ranges []training.Range
	for _, d := range w.demands() {
		for _, event := range ordered {
			wanted := training.Range{Type: d.storedType(), From: registrykind.CutoffOf(w.state.Cutoffs, event),
				Spec: w.app.Pending.Spec}
			if event == d.event.Name && !slices.Contains(ranges, wanted) {
				ranges = append(ranges, wanted)
			}
		}
	}
	var record extsort.Record
	var buffers plan.Buffers
	for e, err := range history.NewSerialReader(w.app, w.Locate).Read(ctx, ranges...) {
		if err != nil {
			return err
		}
		pace.Yield(ctx)
		event := &pb.Event{Type: e.Type, Json: e.JSON, Time: e.GivenTime, Ranked: e.Ranked}
		stored := w.app.ReadInto(&buffers, event, e.Arrived)
		stored.Decision, stored.Values = e.Judgment.GetDecision(), e.Judgment.GetValues()
		if declared := w.app.Pending.Event(e.Type); declared != nil {
			stored.Values = slices.Concat(stored.Values, declared.SuppliedTo(declared.Aggregated, e.Backfilled))
		}
		for _, d := range stored.DeliveriesInto(&buffers, w.part.Since-1) {
			index := int64(0) // the items of a list have one arrival
			aggregate.Samples(d.Update, func(series uint32, s aggregate.Sample) {
				index++
				if ordered[series] == "" || err != nil || e.Arrived <= w.deletions.Times[app.KeyHash(d.Key)] {
					return
				}
				record = record[:0].Text(d.Key).Int(int64(series)).Int(s.Time)
				record = record.Int(-e.Arrived).Int(-int64(e.Seq)).Int(-index).Int(s.Value).Text(s.Text)
				err = sorter.Add(record)
			})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// tieWriter sends the order of each group of samples that have one key, series and time.
type tieWriter struct {
	*worker
	key    string
	series uint32
	// tie has the latest arrival first.
	tie     []aggregate.Sample
	updates []actors.Event
	bytes   int
}

func (t *tieWriter) add(ctx context.Context, r extsort.Record) (err error) {
	key, series, at := r.NextText(), uint32(r.NextInt()), r.NextInt()
	_, _, _ = r.NextInt(), r.NextInt(), r.NextInt()
	if len(t.tie) > 0 && (key != t.key || series != t.series || at != t.tie[0].Time) {
		err = t.endTie(ctx, maxAdvanceBytes)
	}
	t.key, t.series = key, series
	t.tie = t.tie[:min(len(t.tie), aggregate.MaxSamples)] // the latest that a series keeps, and then the earliest
	t.tie = append(t.tie, aggregate.Sample{Time: at, Value: r.NextInt(), Text: r.NextText(), Kind: aggregate.Earliest})
	return err
}

// endTie commits the updates so far once they have a size.
func (t *tieWriter) endTie(ctx context.Context, size int) error {
	if slices.ContainsFunc(t.tie, func(s aggregate.Sample) bool { return s.Value != t.tie[0].Value }) {
		b := aggregate.Builder{Update: &pb.Update{Backfill: true, OnlyExisting: true}}
		for _, s := range t.tie {
			b.Add(t.series, s)
		}
		update, err := t.Grains.Event(app.EntityGrain(t.key), b.Update)
		if err != nil {
			return err
		}
		t.updates, t.bytes = append(t.updates, update), t.bytes+len(update.Payload)
	}
	t.tie = t.tie[:0]
	if len(t.updates) == 0 || t.bytes < size && len(t.updates) < registry.MaxEvents {
		return nil
	}
	err := t.commitAll(ctx, t.updates, t.bytes)
	t.updates, t.bytes = nil, 0
	return err
}
