package backtest

import (
	"context"
	"errors"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A part ends at either limit.
const partRows, partBytes = 4096, 256 << 10

// Share is some of the events of a backtest.
type Share struct {
	// Sources are disjoint. Partial says that they lack some owners.
	Sources []training.Source
	Partial bool
	// ForEach calls work with each index below n, and may do so concurrently.
	ForEach func(ctx context.Context, n int, work func(context.Context, int) error) error
	// Emit takes each part of the results, and must be safe for concurrent use.
	Emit func(*pb.BacktestPart) error
}

// TestShare does the work of [Query.Spread]. It needs the query and the output of [Compare], and a source of all events
// for their labels and for the features that their decisions lack.
func TestShare(ctx context.Context, q Query, source training.Source, out Output, s Share) error {
	c, err := newComparison(q, source, out)
	if err != nil {
		return err
	}
	err = c.testPart(ctx, s, func(rest *tester) error {
		rest.rows.Partial, rest.rows.Workers = s.Partial, c.workers(s)
		return rest.addAll(ctx)
	})
	switch {
	case errors.Is(err, errNeedsOrder):
		return s.Emit(&pb.BacktestPart{Pass: uint32(sorted)})
	case errors.Is(err, errNeedsHistory):
		return s.Emit(&pb.BacktestPart{Pass: uint32(full)})
	}
	return err
}

func (c *comparison) workers(s Share) training.Workers {
	return func(ctx context.Context, read func(context.Context, training.Source, func(*training.Row) error) error) error {
		return s.ForEach(ctx, len(s.Sources), func(ctx context.Context, i int) error {
			return c.testPart(ctx, s, func(t *tester) error { return read(ctx, s.Sources[i], t.add) })
		})
	}
}

// testPart emits the results of a tester of its own, to which fill adds rows.
func (c *comparison) testPart(ctx context.Context, s Share, fill func(*tester) error) error {
	own := *c
	own.earlier = map[uint32]*plan.Event{}
	t := own.newTester(ctx, streamed)
	defer t.close()
	w := &shareWriter{emit: s.Emit, sorters: t.reporter.sorters()}
	w.start()
	t.reporter.share = w
	err := fill(t)
	if err != nil {
		return err
	}
	w.part.Counts = t.reporter.counts()
	return w.emit(w.part)
}

// shareWriter collects a reporter's records for the sorts, and passes them on.
type shareWriter struct {
	emit    func(*pb.BacktestPart) error
	sorters []*sorter
	part    *pb.BacktestPart
}

func (w *shareWriter) start() {
	w.part = &pb.BacktestPart{Sorted: make([][]byte, len(w.sorters))}
	for i, s := range w.sorters {
		s.forwarded = &w.part.Sorted[i]
	}
}

// count follows each tested event.
func (w *shareWriter) count() error {
	full := w.part
	full.Tested++
	if full.Tested < partRows && full.SizeVT() < partBytes {
		return nil
	}
	w.start()
	return w.emit(full)
}
