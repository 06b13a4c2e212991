package outbox

import (
	"context"
	"time"

	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// All nodes share an endpoint's pause through one grain. Attempts go on without it while its shard is unavailable.

const (
	// maxPause keeps one wrong header from stopping an endpoint for days.
	maxPause     = time.Hour
	pauseTimeout = 500 * time.Millisecond
)

// readPause returns the pause of an outbox's endpoint, which is empty if there is none.
func (s *Service) readPause(ctx context.Context, key string) *pb.Outbox {
	state := &pb.Outbox{}
	_ = s.Grains.Get(s.briefly(ctx), pauseGrain(key), state)
	return state
}

// pause stops the attempts for an outbox's endpoint for a time, and shows the reason in the app's status.
func (s *Service) pause(ctx context.Context, key, reason string, duration time.Duration) {
	_, _ = s.Grains.CommitToAll(s.briefly(ctx), &pb.Pause{Reason: reason, Duration: duration.Microseconds()},
		pauseGrain(key))
}

func pauseGrain(key string) string { return app.OutboxKind + "/" + actorkind.PauseKey(key) }

func (s *Service) briefly(ctx context.Context) context.Context {
	return shardcall.WithDeadline(ctx, s.Grains.Clock.Now().Add(pauseTimeout))
}
