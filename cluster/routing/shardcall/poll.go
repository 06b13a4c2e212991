package shardcall

import (
	"context"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/internal/retry"
)

// MaxPollTime is how long [Caller.Poll] keeps trying.
const MaxPollTime = 25 * time.Second

const minPoll, maxPoll = 200 * time.Microsecond, 20 * time.Millisecond

// ErrPollTimeout ends a poll after [MaxPollTime].
var ErrPollTimeout error = answer.Outcome(actors.Unavailable, "a shard is unavailable; check granary status")

// Poll calls done until it reports true, and outlasts errors that suggest a retry.
func (c Caller) Poll(ctx context.Context, done func() (bool, error)) error {
	for pause, start := time.Duration(0), c.Clock.Now(); ; {
		ok, err := done()
		switch {
		case ok && err == nil, err != nil && answer.Of(err).RetryAfter == 0:
			return err
		case ctx.Err() != nil:
			return answer.Routing(context.Cause(ctx))
		case c.Clock.Now().Sub(start) > MaxPollTime:
			return ErrPollTimeout
		}
		pause = retry.Next(pause, minPoll, maxPoll)
		c.Clock.Wait(ctx, nil, pause)
	}
}
