package shardcall

import (
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
)

// silentRouter answers no read of one shard.
type silentRouter struct {
	routing.Router
	silent uint64
}

func (r *silentRouter) Read(shard uint64, read *actors.Read) error {
	if shard != r.silent {
		read.Done(read)
	}
	return nil
}

func TestSkipUnavailableRemembersAShard(t *testing.T) {
	router := &silentRouter{silent: 1}
	c, job := Caller{Router: router, Clock: SystemClock{}}, SkipUnavailable(t.Context(), 50*time.Millisecond)
	for range 2 {
		err := c.Fetch(job, 1, &actors.Read{Get: &actors.Get{}})
		if err == nil || answer.Of(err).Reason != answer.ShardUnavailable {
			t.Fatalf("got %v, want %s", err, answer.ShardUnavailable)
		}
		router.silent = 0
	}
	if err := c.Fetch(job, 2, &actors.Read{}); err != nil {
		t.Errorf("another shard: %v", err)
	}
	if err := c.Fetch(SkipUnavailable(t.Context(), time.Minute), 1, &actors.Read{}); err != nil {
		t.Errorf("another job: %v", err)
	}
}
