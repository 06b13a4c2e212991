package grains

import statelessv1 "github.com/granary-dev/granary/proto/granary/stateless/v1"

// NoState is the state type of a stateless kind. Its events are journaled like any others, but a node stores no states
// or snapshots for it and replays nothing to activate a grain.
type NoState = *statelessv1.NoState

// Stateless reports whether the kind's state type is [NoState].
func (d *Definition) Stateless() bool { return d.state.Name == "granary.stateless.v1.NoState" }
