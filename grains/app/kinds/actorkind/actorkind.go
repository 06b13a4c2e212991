// Package actorkind has the kinds that run the scripted actors of apps.
//
// A turn reads its app, runs the script, and journals the outcome as its value. The handler only applies that outcome.
// What must outlast an actor goes to other grains: its messages and the counts of its failures to one of the app's
// outlets, and its events and HTTP requests to outboxes.
//
// Invariant: an actor replays from its own records, without a script. A call that fails changes no state. Its caller
// gets the error, or else it becomes a dead letter; another actor never gets the error of a bug.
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

// logic is a version of the actor's kind.
type logic uint32

// version1 knows no schedules, timeouts or migrations, and passes the error of a bug to a waiting actor.
const version1, version2 logic = 1, 2

// Kinds returns the kinds for one node, which share its counts of calls. Scripts print to output, if it is set.
func Kinds(output func(actor, text string)) []*grains.Definition {
	n := &node{output: output, chains: newChains(), families: &families{counts: lru.New[familyID, *family](maxChains)}}
	handlers := func(v logic, more ...grains.Handler[*pb.Actor]) grains.Handlers[*pb.Actor] {
		return append(more,
			grains.OnRead(lookupsOf[*pb.Call], n.evaluateCall, v.called),
			grains.OnRead(lookupsOf[*pb.Result], n.evaluateResult, v.gotResult),
			grains.OnRead(lookupsOf[*pb.Timer], n.evaluateTimer, v.timerFired),
			grains.OnRead(lookupsOf[*pb.Failed], n.evaluateFailed, v.retried),
			grains.On(gotAnswer), grains.On(wake), grains.On(v.erase))
	}
	actors := grains.Kind[*pb.Actor]{
		Name: app.ActorKind, Version: uint32(version2), Doc: "A scripted actor of an app.",
		ExpectedStateBytes: MaxStateBytes, FastReplay: true, OnDrop: onDrop,
		Streams:  []string{app.ActorStream}, // the outlets that publish it are hidden from clients
		Handlers: handlers(version2, grains.On(withdrawn), grains.On(dropped), grains.On(gotStep)),
		Earlier:  []grains.Logic[*pb.Actor]{{Version: uint32(version1), Handlers: handlers(version1)}},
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

// nameOf returns the ACTOR/KEY of a grain key.
func nameOf(grainKey string) string {
	_, name, _ := strings.Cut(grainKey, "/")
	return name
}

// sibling returns the grain key of ACTOR/KEY in the app of another grain.
func sibling(grainKey, name string) string {
	app, _, _ := strings.Cut(grainKey, "/")
	return app + "/" + name
}
