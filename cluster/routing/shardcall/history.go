package shardcall

import (
	"cmp"
	"context"
	"iter"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/entry"
)

const historyPage = 1000

// History returns at least one of a grain's records from a seq on.
func (g Grains) History(ctx context.Context, kind, key string, from, to uint64) ([]actors.HistoryRecord, error) {
	definition, err := g.Kind(kind)
	if err != nil {
		return nil, err
	}
	h := &actors.History{Kind: definition, Key: key, From: from, To: to, Limit: historyPage}
	if err := g.Fetch(ctx, g.Table().Shard("", kind, key), &actors.Read{History: h}); err != nil {
		return nil, err
	} else if len(h.Records) == 0 {
		return nil, answer.Outcome(actors.Expired, "the grain was deleted during the read")
	}
	return h.Records, nil
}

// Records yields all that a read of history selects, page by page. It sets the read's kind.
func (g Grains) Records(ctx context.Context, shard uint64, kind string, h actors.History,
) iter.Seq2[*actors.HistoryRecord, error] {
	return func(yield func(*actors.HistoryRecord, error) bool) {
		var err error
		h.Kind, err = g.Kind(kind)
		for more := true; more && err == nil; {
			page := h
			page.Limit = cmp.Or(h.Limit, historyPage)
			err = g.Fetch(ctx, shard, &actors.Read{History: &page})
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

// FoldInputs passes the applied events of a grain after a seq to add, and advances the seq.
func (g Grains) FoldInputs(ctx context.Context, kind, key string, seq *uint64, add func(*entry.Record) error) error {
	if _, ok := g.Catalog.Kind(kind); !ok {
		return nil
	}
	history := actors.History{Key: key, From: *seq + 1}
	for r, err := range g.Records(ctx, g.Table().Shard("", kind, key), kind, history) {
		if err == nil && r.Type == entry.Input {
			err = add(&r.Record)
		}
		if err != nil {
			return err
		}
		*seq = r.Seq
	}
	return nil
}
