// Package mirror is a kind for tests of turns that read other grains. Its state is a list of numbers:
//
//   - Measured appends its amount.
//   - Question appends and replies with the last number of the mirror To, from a copy at most Value seconds old. The
//     reply's Count is the copy's seq, and By is [Degraded] or empty.
//   - Passed sends a Question for the mirror Token to the mirror "relay".
package mirror

import (
	"time"

	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// Degraded marks the reply of a turn with a degraded copy.
const Degraded = "degraded"

// Kind takes no snapshots in a short test, so that an activation replays.
var Kind = grains.Kind[*probev1.Probe]{Name: "mirror", Version: 1, SnapshotEvery: 1000,
	Handlers: grains.Handlers[*probev1.Probe]{
		grains.On(func(_ *grains.Turn, s *probev1.Probe, e *probev1.Measured) error {
			s.Values = append(s.Values, uint64(e.Amount))
			return nil
		}),
		grains.On(func(t *grains.Turn, _ *probev1.Probe, e *probev1.Passed) error {
			t.Send("mirror/relay", &probev1.Question{To: e.Token})
			return nil
		}),
		grains.OnRead(lookups, evaluate, handle),
	}}

func lookups(_ string, e *probev1.Question) []grains.Lookup {
	return []grains.Lookup{{Grain: grains.Ref{Kind: "mirror", Key: e.To},
		MaxAge: time.Duration(e.Value) * time.Second, Timeout: grains.MaxLookupTimeout}}
}

func evaluate(r *grains.Reader, _ *probev1.Probe, e *probev1.Question) (*probev1.Reply, error) {
	other := grains.Other[*probev1.Probe](r, grains.Ref{Kind: "mirror", Key: e.To})
	value := &probev1.Reply{Count: other.Seq}
	if n := len(other.State.Values); n > 0 {
		value.Value = other.State.Values[n-1]
	}
	if other.Degraded {
		value.By = Degraded
	}
	return value, nil
}

func handle(t *grains.Turn, s *probev1.Probe, _ *probev1.Question, value *probev1.Reply) error {
	s.Values = append(s.Values, value.Value)
	t.Reply(value)
	return nil
}
