// Package postpone lets a built-in kind return a client's event to its gateway, which sends it again.
package postpone

import "errors"

// Err ends a turn that has changed nothing. The shard journals neither the event, nor the later ones of its grain in
// the same batch. Their outcome is "overloaded", with this text as the reason. Any other input becomes a dead letter.
var Err = errors.New("the decision waits for a concurrent one")
