package replication

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/persistence"
)

// Loop is the commit loop of a node, one round at a time: what all groups have to write goes into one batch with one sync.
// Whoever drives it owns the goroutine and the time.
type Loop struct {
	host  *Host
	store *persistence.Store
	batch *pebble.Batch
}

// NewLoop returns the commit loop of a host over its store.
func NewLoop(host *Host, store *persistence.Store) *Loop {
	return &Loop{host: host, store: store, batch: store.NewBatch()}
}

// Round writes what the groups have to write, sends what they have to say to other nodes, and tells what happened. What need
// not be durable waits in the batch for what must. send is called with what may leave before the batch is durable, and again
// with the rest; it must not block. An error is final: nobody knows what of the batch is on disk, and going on could
// acknowledge what is lost.
func (l *Loop) Round(tell func(Event), send func([]Message)) error {
	sync, err := l.host.Collect(l.batch)
	if err != nil {
		return err
	}
	l.Send(send)
	l.Tell(tell)
	if !sync {
		return nil
	}
	if err := l.batch.Commit(pebble.Sync); err != nil {
		return fmt.Errorf("cannot write the journal: %w", err)
	}
	if err := l.batch.Close(); err != nil {
		return err
	}
	l.batch = l.store.NewBatch()
	if err := l.host.Persisted(); err != nil {
		return err
	}
	l.Send(send)
	return nil
}

// Send calls send with the messages since the last call, if there are any.
func (l *Loop) Send(send func([]Message)) {
	if m := l.host.Messages(); len(m) > 0 {
		send(m)
	}
}

// Tell calls tell with each event since the last call.
func (l *Loop) Tell(tell func(Event)) {
	for _, e := range l.host.Events() {
		tell(e)
	}
}

// Close gives up the batch that waits.
func (l *Loop) Close() error { return l.batch.Close() }
