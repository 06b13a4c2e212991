package apps

import (
	"cmp"
	"context"
	"iter"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/kinds/app"
)

// records yields all that a read of history selects, page by page. The default kind is that of entities.
func (s *Service) records(ctx context.Context, shard uint64, h actors.History) iter.Seq2[*actors.HistoryRecord, error] {
	return func(yield func(*actors.HistoryRecord, error) bool) {
		var err error
		if h.Kind == nil {
			h.Kind, err = s.Grains.Kind(app.EntityKind)
		}
		for more := true; more && err == nil; {
			page := h
			page.Limit = cmp.Or(h.Limit, MaxEvents)
			err = s.Grains.Fetch(ctx, shard, &actors.Read{History: &page})
			for i := 0; err == nil && i < len(page.Records); i++ {
				r := &page.Records[i]
				if !yield(r, nil) || h.NewestFirst && r.Seq == 1 {
					return
				}
				if h.NewestFirst {
					h.To = r.Seq - 1
				} else {
					h.From = r.Seq + 1
				}
			}
			more = err == nil && page.More
		}
		if err != nil {
			yield(nil, err)
		}
	}
}
