// Package actorsystem creates protoactor-go systems.
package actorsystem

import (
	"log/slog"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// New returns a system that logs nothing: its users report their own failures.
func New() *actor.ActorSystem {
	system := actor.NewActorSystemWithConfig(actor.Configure(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger { return slog.New(slog.DiscardHandler) }),
		actor.WithDeadLetterRequestLogging(false), actor.WithDeadLetterThrottleCount(0),
		// A dead letter starts a goroutine that runs for this long, even after a shutdown.
		actor.WithDeadLetterThrottleInterval(time.Millisecond)))
	thinOut(system.ProcessRegistry.LocalPIDs)
	return system
}

// keptBuckets of the 1,024 that the actors' registry has, each with 32 maps of its own. They are there against callers
// who wait for each other's locks, which those of a node's shards hardly do, and the garbage collector looks at all of
// them each time: they were a fifth of what it found in a node with a few thousand grains.
const keptBuckets = 32

// thinOut leaves a registry that nobody uses yet keptBuckets. The place of a name is its hash modulo their number,
// which divides the number before.
func thinOut(pids *actor.SliceMap) {
	for i, bucket := range pids.LocalPIDs[keptBuckets:] {
		bucket.IterCb(pids.LocalPIDs[i%keptBuckets].Set) // Items would start 34 goroutines for each bucket
	}
	pids.LocalPIDs = slices.Clone(pids.LocalPIDs[:keptBuckets])
}
