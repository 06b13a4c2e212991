package app

import (
	"cmp"
	"context"
	"iter"

	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/base/pace"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

type changedDecisions = iter.Seq2[*appv1.ChangedDecision, error]

// inEventTime sorts decisions stably. It reserves its temporary space until the backtest ends.
func inEventTime(ctx context.Context, all changedDecisions, reserve func(bytes int64) error) changedDecisions {
	return func(yield func(*appv1.ChangedDecision, error) bool) {
		var sorted extsort.Sorter
		defer sorted.Close()
		sorted.Work.Yield = func() { pace.Yield(ctx) }
		var n int64
		for d, err := range all {
			if err == nil {
				n++
				encoded, _ := d.MarshalVT() // it cannot fail
				record := append(extsort.Record{}.Int(d.Time.AsTime().UnixMicro()).Int(n), encoded...)
				err = cmp.Or(reserve(int64(len(record))), sorted.Add(record))
			}
			if err != nil {
				yield(nil, err)
				return
			}
		}
		for record, err := range sorted.All() {
			d, r := &appv1.ChangedDecision{}, extsort.Record(record)
			if err == nil {
				_, _ = r.NextInt(), r.NextInt()
				err = d.UnmarshalVT(r)
			}
			if !yield(d, err) {
				return
			}
		}
	}
}
