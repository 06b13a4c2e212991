// Package actorkind has the kinds that run the scripted actors of apps.
//
// A turn reads its app, runs the script, and journals the outcome as its value. The handler only applies that outcome.
// What must outlast an actor goes to other grains: its messages and the counts of its failures to one of the app's
// outlets, and its events and HTTP requests to outboxes.
//
// Invariant: an actor replays from its own records, without a script. A call that fails changes no state, and its
// caller gets the error, or else it becomes a dead letter.
package actorkind

import (
	"strings"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/lru"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
)

// Limits of an actor.
const (
	// MaxStateBytes counts the state as [document.Size] does, and the timers and requests.
	MaxStateBytes = 8 << 20
	// MaxPending applies to the timers, to the requests and to the waiters.
	MaxPending = 10_000
	// MaxArgumentBytes is the JSON of a client's arguments.
	MaxArgumentBytes = grains.MaxValueBytes
	// RetryWindow is how long a client can get the first result of a call again.
	RetryWindow = grains.DefaultIDWindow
)

// Kinds returns the kinds for one node, which share its counts of calls. Scripts print to output, if it is set.
func Kinds(output func(actor, text string)) []*grains.Definition {
	n := &node{output: output, chains: chains{spent: lru.New[uint64, spending](maxChains)}}
	actors := grains.Kind[*pb.Actor]{
		Name: app.ActorKind, Version: 1, Doc: "A scripted actor of an app.", ExpectedStateBytes: MaxStateBytes,
		Streams: []string{app.ActorStream}, // the outlets that publish it are hidden from clients
		Handlers: grains.Handlers[*pb.Actor]{
			grains.OnRead(lookupsOf[*pb.Call], n.evaluateCall, called),
			grains.OnRead(lookupsOf[*pb.Result], n.evaluateResult, gotResult),
			grains.OnRead(lookupsOf[*pb.Timer], n.evaluateTimer, timerFired),
			grains.OnRead(lookupsOf[*pb.Failed], n.evaluateFailed, retried),
			grains.On(gotAnswer), grains.On(wake), grains.On(erase),
		},
	}
	return []*grains.Definition{actors.MustDefine(), outlets.MustDefine(), outboxes.MustDefine()}
}

// Prefix starts the grain keys of one type of actor.
func Prefix(app, actor string) string { return app + "/" + actor + "/" }

// SplitKey returns the parts of a grain key.
func SplitKey(grainKey string) (app, actor, key string) {
	app, rest, _ := strings.Cut(grainKey, "/")
	actor, key, _ = strings.Cut(rest, "/")
	return app, actor, key
}

// sibling returns the grain key of ACTOR/KEY in the app of another grain.
func sibling(grainKey, name string) string {
	app, _, _ := strings.Cut(grainKey, "/")
	return app + "/" + name
}
