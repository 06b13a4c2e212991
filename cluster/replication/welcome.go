package replication

import (
	"errors"
	"fmt"

	"github.com/granary-dev/granary/persistence"
)

// Welcome is what came of a replica that a node heard of.
type Welcome uint8

const (
	// Unwelcome is one that nothing is to be done about. It is of another node, open already, older than what the node has, or over.
	Unwelcome Welcome = iota
	// Opened is one that has nothing, so that it can neither be elected nor help to elect, and waits for an image.
	Opened
	// Outdated is the shard: what an earlier replica of it held has to be deleted first ([persistence.Store.Drop]). Then ask again.
	Outdated
)

// Welcome opens a replica of this node that it hears of by a message for it. held is the replica of the shard whose data the
// store has; 0: it has none.
//
// That somebody sends to a newer replica tells that the one that is held is gone: a node has one replica of a shard at a time,
// and messages go to those of the committed configuration only. One that was removed or is in quarantine is never opened again,
// whoever sends to it: it has forgotten its votes, or is wrong. It must not overlap a round.
//
// Deprecated: nodes no longer call it. Check [persistence.Store.Usable] and call [Host.Add].
func (l *Loop) Welcome(shard, replica, held uint64) (Welcome, error) {
	if NodeOf(replica) != l.host.node {
		return Unwelcome, nil
	}
	switch err := l.store.Usable(shard, replica); {
	case errors.Is(err, persistence.ErrReplicaOver):
		return Unwelcome, nil
	case err != nil:
		return Unwelcome, err
	case held != 0 && held < replica: // of one node, so by the serial
		return Outdated, nil
	case held != 0 || l.host.Has(shard):
		return Unwelcome, nil
	}
	log, err := l.store.OpenLog(shard, 0)
	if err == nil {
		err = l.host.Add(shard, replica, log, 0)
	}
	if err != nil {
		return Unwelcome, fmt.Errorf("replica %d.%d: %w", NodeOf(replica), replica>>32, err)
	}
	return Opened, nil
}
