package grains

import "google.golang.org/protobuf/types/known/emptypb"

// NoState is the state type of a stateless kind. Its events are journaled like any others, but a node stores no states
// or snapshots for it and replays nothing to activate a grain.
type NoState = *emptypb.Empty

// Stateless reports whether the kind's state type is [NoState].
func (d *Definition) Stateless() bool { return d.state.Name == "google.protobuf.Empty" }
