// Package memshard runs grains of any kind on one shard in memory, with their sends, lookups and reminders.
//
// Invariant: a call returns once all that follows from it has committed, and only [Shard.Advance] moves the journal
// time. The same calls therefore give the same journal.
package memshard

import (
	"errors"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/actorsystem"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

const (
	shardID, term = 1, 1
	// Sizes of the store's cache and memtables, and of the active grains.
	cacheBytes, memtableBytes, activeBytes = 64 << 20, 16 << 20, 256 << 20
)

// ErrFull stops a shard whose journal has reached [Config.MaxBytes].
var ErrFull = errors.New("the journal in memory is full")

// system is shared, because creating one takes longer than most shards live.
var system = sync.OnceValue(actorsystem.New)

// Config configures a [Shard].
type Config struct {
	Catalog *grains.Catalog
	// Start is the first journal time.
	Start time.Time
	// MaxBytes is the size of the journal at which the shard fails.
	MaxBytes int
	// Observe is [actors.Config.Observe].
	Observe func(*entry.Record)
}

// Shard is a [routing.Router] for a cluster of one shard. It is not safe for concurrent use.
type Shard struct {
	// Clock is for the timeouts and caches of callers and lookups.
	Clock Clock

	store   *persistence.Store
	log     *persistence.Log
	index   *persistence.Index
	machine *actors.Shard
	parked  *lookup.Queue

	now       int64  // journal time
	last      uint64 // index of the last entry
	freeBytes int
	inbox     []any
	// woken is set if a parked input may be ready.
	woken bool
	err   error
}

// Open returns an empty shard, which the caller must close.
func Open(cfg Config) (*Shard, error) {
	store, err := persistence.Open(persistence.Options{Dir: "data", FS: vfs.NewMem(), Shards: 1,
		CacheBytes: cacheBytes, GatherBytes: memtableBytes})
	if err != nil {
		return nil, err
	}
	s := &Shard{store: store, now: cfg.Start.UnixMicro(), freeBytes: cfg.MaxBytes}
	s.log, err = store.OpenLog(shardID, 1)
	if err == nil {
		s.index, err = store.OpenIndex(shardID, 1)
	}
	if err != nil {
		return nil, errors.Join(err, store.Close())
	}
	s.machine = actors.NewShard(actors.Config{Shard: shardID, Shards: 1, Catalog: cfg.Catalog, Index: s.index,
		System: system(), Route: func(string, []byte) uint64 { return shardID }, MemoryBudget: activeBytes,
		ExactTime: true, Observe: cfg.Observe})
	reader := lookup.NewReader(lookup.Config{Catalog: cfg.Catalog, Now: s.Clock.sinceStart, After: s.Clock.after},
		lookupRouter{s})
	s.parked = reader.NewQueue(func() { s.woken = true })
	s.Clock.run = func() { _ = s.run() } // the next call returns the error

	s.step(actors.Lead{Term: term, Round: 1}, &actors.Effects{})
	s.commit(nil)
	err = s.run()
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// Close frees the shard's memory.
func (s *Shard) Close() error {
	s.machine.Abandon(&actors.Effects{})
	return s.store.Close()
}

// Err returns the error that has stopped the shard, or nil.
func (s *Shard) Err() error { return s.err }

// Stats returns the work that the shard has done.
func (s *Shard) Stats() actors.Stats { return s.machine.Stats }

// Now returns the journal time.
func (s *Shard) Now() time.Time { return time.UnixMicro(s.now).UTC() }

// Advance moves the journal time to the next reminder and fires it, or to a limit if that comes first. The same
// time passes on [Shard.Clock].
func (s *Shard) Advance(limit time.Time) error {
	next := min(max(s.now+1, s.index.Timers.NextDue()), limit.UnixMicro())
	if next > s.now {
		s.Clock.Sleep(time.Duration(next-s.now) * time.Microsecond)
		s.now = next
	}
	return s.run(actors.Tick{})
}

// run steps some inputs and all that follows from them, including the reminders that are due at once.
func (s *Shard) run(inputs ...any) error {
	s.inbox = append(s.inbox, inputs...)
	var fx actors.Effects
	for tickedAt := uint64(0); s.err == nil; fx.Reset() {
		s.stepInbox(&fx)
		s.carryOut(&fx)
		switch {
		case len(s.inbox) > 0, s.woken, fx.Again, s.Clock.runDue():
		case s.index.Timers.NextDue() <= s.machine.JournalTime(s.now) && tickedAt != s.last:
			tickedAt = s.last
			s.inbox = append(s.inbox, actors.Tick{})
		default:
			return s.err
		}
	}
	return s.err
}

func (s *Shard) stepInbox(fx *actors.Effects) {
	inputs := s.inbox
	s.inbox = nil
	for _, in := range inputs {
		switch in.(type) {
		case *actors.Batch, *actors.Inbound, *actors.Settle:
			in = s.parked.Admit(s.now, in, s.machine)
		}
		if in != nil {
			s.step(in, fx)
		}
	}
	s.woken = false
	for ready, missing := range s.parked.Ready() {
		s.fail(missing)
		s.step(ready, fx)
	}
	s.step(actors.Idle{}, fx)
}

func (s *Shard) step(in any, fx *actors.Effects) {
	if s.err == nil {
		s.err = s.machine.Step(s.now, in, fx)
	}
}

func (s *Shard) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

// carryOut does the work of Raft, the transport and the router.
func (s *Shard) carryOut(fx *actors.Effects) {
	for _, p := range fx.Proposals {
		s.commit(p.Data)
	}
	if fx.Confirm != 0 {
		s.inbox = append(s.inbox, actors.Confirmed{Token: fx.Confirm})
	}
	for _, sends := range fx.Sends {
		s.inbox = append(s.inbox, sends)
	}
	for _, ack := range fx.Acks {
		s.inbox = append(s.inbox, ack)
	}
	for _, b := range fx.Batches {
		b.Done(b)
	}
	for _, r := range fx.Reads {
		r.Done(r)
	}
	for _, settle := range fx.Settles {
		settle.Done(settle)
	}
}

// commit stores the next entry, and queues it for the state machine.
func (s *Shard) commit(data []byte) {
	s.freeBytes -= len(data)
	if s.freeBytes < 0 {
		s.fail(ErrFull)
		return
	}
	s.last++
	entries := []*raftpb.Entry{{Term: new(uint64(term)), Index: new(s.last), Data: data}}
	batch := s.store.NewBatch()
	s.fail(s.log.Append(batch, entries))
	s.fail(batch.Commit(pebble.NoSync))
	s.fail(batch.Close())
	s.log.Applied(s.last)
	s.inbox = append(s.inbox, &actors.Committed{Entries: entries})
}
