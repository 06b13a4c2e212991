package replication

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/pebbledb"
)

// Loop is the commit loop of a node, one round at a time: what all groups have to write goes into one batch with one sync.
// Whoever drives it owns the goroutine and the time.
type Loop struct {
	host  *Host
	store *persistence.Store
	batch pebbledb.Batch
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
	sync, err := l.Collect()
	if err != nil {
		return err
	}
	l.Send(send)
	l.Tell(tell)
	if !sync {
		return nil
	}
	if err := l.commit(); err != nil {
		return err
	}
	l.Send(send)
	return nil
}

func (l *Loop) commit() error {
	a := l.Seal()
	if err := a.Commit(); err != nil {
		return err
	}
	return l.Finish(a)
}

// Collect adds the groups' writes to the open batch and reports whether a group waits for that batch.
func (l *Loop) Collect() (sync bool, err error) { return l.host.Collect(l.batch) }

// Append is a sealed batch of log writes.
type Append struct {
	batch  pebbledb.Batch
	writes []write
}

// Seal returns the open batch and starts another. The previous Append must be finished. The groups may be stepped
// and collected while it is written, but not paused or reopened.
func (l *Loop) Seal() *Append {
	a := &Append{l.batch, l.host.seal()}
	l.batch = l.store.NewBatch()
	return a
}

// Commit writes and syncs the batch. It may run on any goroutine. After an error the node must stop.
func (a *Append) Commit() error {
	if err := a.batch.Commit(pebble.Sync); err != nil {
		return fmt.Errorf("cannot write the journal: %w", err)
	}
	return a.batch.Close()
}

// Finish releases the votes and acknowledgements that waited for a committed Append.
func (l *Loop) Finish(a *Append) error { return l.host.finish(a.writes) }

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
