package training

import (
	"cmp"
	"context"
	"sync"

	"github.com/granary-dev/granary/grains/app/eval"
)

// Workers calls read for each of some disjoint parts of the events, and may do so concurrently. Each call passes its
// part's final rows to take. [Query.RowsOf] yields the others afterwards.
type Workers func(ctx context.Context, read func(ctx context.Context, part Source, take func(*Row) error) error) error

// readParts gives each worker a copy of the selection. They share its sorts.
func (s *selection) readParts(ctx context.Context, ranges []Range) error {
	var mu sync.Mutex
	return s.Workers(ctx, func(ctx context.Context, part Source, take func(*Row) error) error {
		var takeErr error
		mu.Lock()
		w := &selection{computation: new(*s.computation), hasLabels: s.hasLabels, yield: func(row *Row, _ error) bool {
			takeErr = take(row)
			return takeErr == nil
		}}
		mu.Unlock()
		w.journal = eval.Journal{}
		err := w.take(ctx, part.Read(ctx, ranges...), func(ctx context.Context, e *parsed) error {
			mu.Lock()
			defer mu.Unlock()
			s.exchange(w)
			return s.sort(ctx, e)
		})
		mu.Lock()
		defer mu.Unlock()
		s.exchange(w)
		return cmp.Or(takeErr, err)
	})
}

// exchange counts a worker's rows, and tells it what the others have read.
func (s *selection) exchange(w *selection) {
	s.rows, w.rows = s.rows+w.rows, 0
	s.last, s.now = max(s.last, w.last), max(s.now, w.now)
	w.now, w.hasLabels, w.labelled = s.now, s.hasLabels, s.labelled
}
