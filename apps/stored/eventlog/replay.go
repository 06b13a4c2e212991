package eventlog

import (
	"context"
	"iter"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/internal/entry"
)

// Record is what a replay needs of an entity's applied record.
type Record struct {
	Type           string
	Payload, Value []byte
}

// Records yields the applied records in a range of an entity's seqs. It fails if any of them is missing.
func Records(ctx context.Context, g *shardcall.Grains, key string, from, to uint64) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		for next := from; next <= to; {
			page, err := g.History(ctx, app.EntityKind, key, next, to)
			if err != nil {
				yield(Record{}, err)
				return
			}
			for i := range page {
				r := &page[i]
				next = r.Seq + 1
				if r.Type == entry.Input && !yield(Record{r.Event, r.Payload, r.Value()}, nil) {
					return
				}
			}
		}
	}
}

// Replay continues a replay with a range of an entity's seqs.
func Replay(ctx context.Context, g *shardcall.Grains, r *aggregate.Replay, key string, from, to uint64) error {
	return replay(r, Records(ctx, g, key, from, to), Records(ctx, g, key, 1, to))
}

// ReplayAll replays a whole history that is in memory.
func ReplayAll(r *aggregate.Replay, records []Record) error {
	all := func(yield func(Record, error) bool) {
		for _, record := range records {
			if !yield(record, nil) {
				return
			}
		}
	}
	return replay(r, all, all)
}

// replay adds the next records, and then all of them again if the history needs a second pass.
func replay(r *aggregate.Replay, next, all iter.Seq2[Record, error]) error {
	for record, err := range next {
		if err == nil {
			err = entitykind.ReplayRecord(r, record.Type, record.Payload, record.Value)
		}
		if err != nil {
			return err
		}
	}
	if r.Restart() {
		return replay(r, all, all)
	}
	return nil
}
