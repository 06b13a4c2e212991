package engine

import (
	"time"

	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/sharedstate"
)

// lookupConfig uses the monotonic clock, so that setting the node's clock back cannot extend the life of a copy.
func (e *Engine) lookupConfig(catalog *grains.Catalog) lookup.Config {
	start := time.Now()
	return lookup.Config{Catalog: catalog, CacheIdle: sharedstate.CacheIdle, After: e.after,
		MinTimeout: e.MinLookupTimeout, Now: func() time.Duration { return time.Since(start) }}
}

func (e *Engine) after(d time.Duration, f func()) {
	task := func() {
		if e.Tasks.Enter() {
			defer e.Tasks.Leave()
			f()
		}
	}
	if d > 0 {
		time.AfterFunc(d, task)
	} else {
		go task()
	}
}
