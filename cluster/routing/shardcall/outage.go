package shardcall

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/granary-dev/granary/cluster/routing/answer"
)

var outageReasons = []string{answer.ShardUnavailable, answer.NoLeader, answer.NotLeader}

type outagesKey struct{}

// outages has the errors of the shards that were unavailable.
type outages struct {
	timeout time.Duration
	byShard sync.Map
}

// SkipUnavailable returns a context for a job that continues after failed reads. Under it, a caller with a clock waits
// at most timeout for a grain's state, and further reads of a shard that was unavailable fail at once.
func SkipUnavailable(ctx context.Context, timeout time.Duration) context.Context {
	return context.WithValue(ctx, outagesKey{}, &outages{timeout: timeout})
}

func (o *outages) wait(ctx context.Context, p Pending) error {
	if err, failed := o.byShard.Load(p.shard); failed {
		return err.(error)
	}
	if p.isGet && p.caller.Clock != nil {
		ctx = WithDeadline(ctx, p.caller.Clock.Now().Add(o.timeout))
	}
	err := p.wait(ctx)
	if err != nil && slices.Contains(outageReasons, answer.Of(err).Reason) {
		o.byShard.Store(p.shard, err)
	}
	return err
}
