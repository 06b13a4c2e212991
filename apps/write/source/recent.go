package source

import (
	"context"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
)

const (
	// refreshAfter is how long a change takes to reach every node that can read it.
	refreshAfter = 500 * time.Millisecond
	readTimeout  = time.Second
	// maxStaleness is how long a node that cannot read a change may miss it.
	maxStaleness = time.Minute
)

// recent caches what requests need before they are authenticated, so that a flood of them causes few reads.
type recent[T any] struct {
	mu    sync.Mutex
	value T
	// read is the start of the last successful read. The result of the last attempt counts until next.
	read, next time.Time
	err        error
}

func (r *recent[T]) get(ctx context.Context, clock shardcall.Clock, load func(context.Context) (T, error)) (T, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	start := clock.Now()
	if !start.Before(r.next) {
		// Other requests share the result, so one that is canceled must not end the read.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout)
		defer cancel()
		var value T
		value, r.err = load(ctx)
		if r.err == nil {
			r.value, r.read, r.next = value, start, start.Add(refreshAfter)
		} else {
			r.next = clock.Now().Add(refreshAfter)
		}
	}
	if start.Sub(r.read) <= maxStaleness {
		return r.value, nil
	}
	var none T
	return none, r.err
}
