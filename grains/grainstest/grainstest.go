// Package grainstest tests a kind with scripts and random events.
//
//	func TestAccount(t *testing.T) {
//		grainstest.Check(t, grainstest.Suite{
//			Kind: account.Kind.MustDefine(), Generate: generate, Scripts: "testdata",
//		})
//	}
//
// It checks these properties:
//
//   - determinism: the same events give the same outcomes, effects and state bytes, with a used and with a fresh runner;
//   - snapshot: a grain that is encoded and decoded after every event goes on exactly like one that never was;
//   - queries: a question asked twice has the same answer, and changes neither the state nor itself;
//   - replay: a turn of [grains.OnRead] gives the same from its journaled value, so evaluate changes no state. Every
//     grain that it reads is degraded and empty here; a [Cluster] has real ones;
//   - reject: a kind with [grains.Kind.ValidatesFirst] changes no state before it refuses an event; any other kind's
//     state is restored, as on a node. No event is changed by its handler, and nothing is dead-lettered.
//
// A failing sequence is shrunk and printed with the flags that reproduce it. Scripts also catch differences between
// processes or architectures, because their expected output comes from another run.
//
// # Scripts
//
// Each directive is followed by optional input, "----" and the expected output, in which "folded" means applied.
// `go test -rewrite` updates the output; review the diff.
//
//	grain KEY
//	    Switches to a new grain. Optional at the start of a file.
//	event TYPE [at=TIME] [now=TIME] [from=KIND/KEY] [times=N]
//	    Applies the JSON input as an event and prints the outcome, effects and changed fields. at is the event time,
//	    now the journal time, from the sender, and times a repeat count. TIME is RFC 3339 or an offset from the
//	    previous time, such as +1h30m.
//	query TYPE [now=TIME]
//	    Runs the JSON input as a query and prints the reply. now defaults to the time of the last event.
//	state
//	    Prints the whole state.
//
// At the end of a file, and before each "grain", all checks are run on the events so far.
//
// Invariant: the kit hands a kind its events in wire form and takes its states in wire form, as the runtime does, so
// nothing passes here by staying in memory.
package grainstest

import (
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/grains"
)

// Suite is what the kit needs to know of a kind.
type Suite struct {
	// Kind under test.
	Kind *grains.Definition
	// Key of the grain under test. Default "1".
	Key string
	// Generate draws a sequence of events, with a share of bad ones that the kind should reject. Nil leaves out the
	// checks on random sequences.
	Generate func(*rapid.T) []Event
	// Questions are put to the kind's queries after each event, beside the empty question of each query.
	Questions []proto.Message
	// Scripts is a folder whose *.txt files are scripts, in the form that the package comment tells. Empty means none.
	Scripts string
}

// Event is one event for the grain under test.
type Event struct {
	// Message of one of the kind's event types.
	Message proto.Message
	// At is the event time. Zero means that the publisher gave none.
	At time.Time
	// Now is the journal time. Zero means the event time. It never runs backwards: what is not after the previous event's
	// means a millisecond after that.
	Now time.Time
	// From is the grain that sent the event. Zero means a client.
	From grains.Ref
}

// Check runs all scripts and checks of a suite, each as a subtest.
func Check(t *testing.T, s Suite) {
	t.Helper()
	if s.Scripts != "" {
		t.Run("scripts", func(t *testing.T) { s.runScripts(t) })
	}
	if s.Generate == nil {
		return
	}
	for _, c := range checks {
		t.Run(c.name, func(t *testing.T) {
			rapid.Check(t, func(rt *rapid.T) {
				if err := c.run(s, s.Generate(rt)); err != nil {
					rt.Fatalf("%s: %v", c.name, err)
				}
			})
		})
	}
}

// Examine runs all checks on one sequence of events and returns the first failure. [Check] is this on many sequences.
func (s Suite) Examine(events []Event) error {
	for _, c := range checks {
		if err := c.run(s, events); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return nil
}
