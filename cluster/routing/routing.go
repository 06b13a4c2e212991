// Package routing finds the shard of a grain and hands requests to its leader.
//
// Here live the table of shards and the interface by which the gateway reaches them. Here never live turns or storage.
//
// Invariant: the shard of a grain depends on the grain's name and the table alone.
package routing

import (
	"context"
	"errors"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// ErrOverloaded is returned by a Router whose shard has no room for more at the moment.
var ErrOverloaded = errors.New("the shard's event queue is full")

// ErrStopping is returned by a Router that takes no more events because its node stops.
var ErrStopping = errors.New("the node is stopping")

// ErrDiskFull is returned by a Router that takes no more events because its disk is down to the reserve.
var ErrDiskFull = errors.New("free disk space is down to the reserve")

// ErrDamaged is returned by a Router that takes no more events because a file of its store is damaged.
var ErrDamaged = errors.New(
	"a file in this node's store is corrupt; the node refuses events until an operator restores the file")

// OutcomeError is returned by a Router that asked a shard, or looked for its leader, and was told this instead of an answer.
type OutcomeError struct {
	Outcome actors.Outcome
	Why     string
}

// Error says why.
func (e *OutcomeError) Error() string { return e.Why }

// Takes tells why a node whose store is this takes no new events at the moment; nil if it does.
func Takes(store *persistence.Store) error {
	switch {
	case store.Full():
		return ErrDiskFull
	case store.Damaged() != nil:
		return ErrDamaged
	}
	return nil
}

// Router takes requests for shards. All methods may be called from any goroutine.
type Router interface {
	// Table of shards.
	Table() Table
	// Publish hands a batch to a shard. With wait it waits for room until ctx is done, else it returns ErrOverloaded when
	// there is none. When it returns nil, b.Done will be called; when it returns an error (ErrOverloaded, ErrStopping,
	// ErrDiskFull, ErrDamaged, or that of ctx) it will not, and nothing happened.
	Publish(ctx context.Context, shard uint64, b *actors.Batch, wait bool) error
	// GiveUp tells a shard that the reply to an ask, which it was given by Publish, is not waited for any more; see
	// [actors.GiveUp]. b.Done is still called, once.
	GiveUp(shard uint64, b *actors.Batch)
	// Read hands a read to a shard. When it returns nil, r.Done will be called.
	Read(shard uint64, r *actors.Read) error
	// GiveUpRead tells a shard that nobody waits any more for a read that it was handed; r.Done is called soon.
	GiveUpRead(shard uint64, r *actors.Read)
	// Entries reads the committed data entries of a shard behind a place up to index upto, which an [actors.Tail] told of,
	// without those that have no effect. It reads maxBytes or one entry more, at least one, and returns the place behind
	// them. What cannot be read is an [EntryError], with the entries before it; other errors are ErrStopping, ErrOverloaded,
	// an [OutcomeError], and that of ctx.
	Entries(ctx context.Context, shard uint64, after Place, upto uint64, maxBytes int) ([]*entry.Reader, Place, error)
	// Settle hands a settlement of a dead letter to a shard. When it returns nil, in.Done will be called; when it returns an
	// error (those of Publish, or ErrTooLarge), nothing happened.
	Settle(shard uint64, in *actors.Settle) error
}

// ErrTooLarge refuses a call that is too large to forward to another node.
var ErrTooLarge = errors.New("the request is too large to forward to the shard's leader")

// Place is a moment of a shard's journal.
type Place = persistence.Place

// AnyData in a [Place] accepts the next data entry, whichever one came before it.
const AnyData = persistence.AnyData

// EntryError tells which entry of a shard's journal could not be read.
type EntryError = persistence.EntryError
