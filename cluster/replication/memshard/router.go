package memshard

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/internal/entry"
)

var table = routing.NewTable(1)

// Table implements [routing.Router].
func (s *Shard) Table() routing.Table { return table }

// Publish implements [routing.Router].
func (s *Shard) Publish(_ context.Context, _ uint64, b *actors.Batch, _ bool) error { return s.run(b) }

// Read implements [routing.Router].
func (s *Shard) Read(_ uint64, r *actors.Read) error { return s.run(r) }

// Settle implements [routing.Router].
func (s *Shard) Settle(_ uint64, in *actors.Settle) error { return s.run(in) }

// GiveUp implements [routing.Router]. The next call returns any error.
func (s *Shard) GiveUp(_ uint64, b *actors.Batch) { _ = s.run(actors.GiveUp{Batch: b}) }

// GiveUpRead implements [routing.Router]. The next call returns any error.
func (s *Shard) GiveUpRead(_ uint64, r *actors.Read) { _ = s.run(actors.GiveUpRead{Read: r}) }

// Entries implements [routing.Router].
func (s *Shard) Entries(ctx context.Context, shard uint64, after routing.Place, upto uint64, maxBytes int,
) ([]*entry.Reader, routing.Place, error) {
	return s.store.ReadCommitted(ctx, shard, after, upto, maxBytes, routing.FilterOf(ctx))
}

// lookupRouter only queues its reads, because the shard is running when a lookup makes one.
type lookupRouter struct{ *Shard }

func (l lookupRouter) Read(_ uint64, r *actors.Read) error {
	l.inbox = append(l.inbox, r)
	return nil
}
