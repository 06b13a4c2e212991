package scan

import (
	"context"
	"sync"

	"github.com/granary-dev/granary/cluster/routing"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// parallelism is how many shards one scan reads at once. Each holds one page.
const parallelism = 16

// rangeReader reads a range of hashes. If a split has given its upper part to another shard, it passes that to fork.
type rangeReader[T any] func(
	ctx context.Context, r *Request, cursor *scanv1.Cursor, yield func(T, error) bool, fork func(*scanv1.Cursor))

// readShards yields what read finds in each shard, until the first error.
func readShards[T any](ctx context.Context, c *Cluster, r *Request, read rangeReader[T], yield func(T, error) bool) {
	type result struct {
		value T
		err   error
	}
	var workers sync.WaitGroup
	results, slots := make(chan result), make(chan struct{}, parallelism)
	working, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		for range results { // waits for the workers
		}
	}()
	send := func(value T, err error) bool {
		results <- result{value, err}
		return true
	}
	var start func(*scanv1.Cursor)
	start = func(cursor *scanv1.Cursor) {
		workers.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			read(working, r, cursor, send, start)
		})
	}
	for _, cursor := range r.cursors(c.Router.Table()) {
		start(cursor)
	}
	go func() {
		workers.Wait()
		close(results)
	}()
	for next := range results {
		if !yield(next.value, next.err) || next.err != nil {
			return
		}
	}
}

// Shards returns the hashes of each shard, in the order of their ids.
func (c *Cluster) Shards() []Hashes {
	table := c.Router.Table()
	ranges := make([]Hashes, table.Len())
	for i := range ranges {
		ranges[i].First, ranges[i].Last = table.Range(uint64(i + 1))
	}
	return ranges
}

// cursors returns the start of each shard that a request reads.
func (r *Request) cursors(table routing.Table) (cursors []*scanv1.Cursor) {
	if r.Hashes != nil {
		return []*scanv1.Cursor{{FirstHash: r.Hashes.First, LastHash: r.Hashes.Last}}
	}
	for shard := range uint64(table.Len()) {
		first, last := table.Range(shard + 1)
		cursors = append(cursors, &scanv1.Cursor{FirstHash: first, LastHash: last})
	}
	return cursors
}
