package persistence

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/granary-dev/granary/persistence/pebbledb"
)

const (
	// noRoomPause is how long compactions pause after one did not fit on the disk.
	noRoomPause = 10 * time.Second
	pausePoll   = 100 * time.Millisecond
)

// compactionScheduler runs as many compactions as Pebble allows, and none while the store has a corrupt table or has
// just run out of room. Pebble's own scheduler would retry in a busy loop. It also serves as the handle of every grant.
type compactionScheduler struct {
	found    *damageFound
	db       pebble.DBForCompaction
	granting sync.WaitGroup

	mu      sync.Mutex // acquired after Pebble's locks
	running int
	closed  bool
	noRoom  error // set for noRoomPause
}

func (s *compactionScheduler) Register(_ int, db pebble.DBForCompaction) { s.db = db }

func (s *compactionScheduler) Unregister() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.granting.Wait()
}

func (s *compactionScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.hasRoomLocked() {
		return false, nil
	}
	s.running++
	return true, s
}

func (s *compactionScheduler) hasRoomLocked() bool {
	return !s.closed && s.noRoom == nil && s.found.get() == nil && s.running < s.db.GetAllowedWithoutPermission()
}

// UpdateGetAllowedWithoutPermission is called with Pebble's locks held, so it cannot call back.
func (s *compactionScheduler) UpdateGetAllowedWithoutPermission() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running > 0 && s.hasRoomLocked() {
		s.granting.Go(s.grant)
	}
}

// grant starts waiting compactions. After a refusal, Pebble does not ask again.
func (s *compactionScheduler) grant() {
	s.mu.Lock()
	if !s.hasRoomLocked() {
		s.mu.Unlock()
		return
	}
	s.granting.Add(1)
	defer s.granting.Done()
	s.mu.Unlock()
	for {
		if waiting, _ := s.db.GetWaitingCompaction(); !waiting {
			return
		}
		if ok, _ := s.TrySchedule(); !ok {
			return
		}
		if !s.db.Schedule(s) {
			s.release() // and look again: the unused slot may have caused a refusal
		}
	}
}

func (s *compactionScheduler) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
}

func (s *compactionScheduler) busy() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running > 0 && !s.closed
}

// paused returns why no compaction starts, or nil.
func (s *compactionScheduler) paused() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.found.get(), s.noRoom)
}

// awaitRoom pauses compactions for a while.
func (s *compactionScheduler) awaitRoom(cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noRoom = cause
	time.AfterFunc(noRoomPause, func() {
		s.mu.Lock()
		s.noRoom = nil
		s.mu.Unlock()
		s.grant()
	})
}

// compactRange compacts the keys from first to last. It fails if compactions are paused, where Pebble would wait.
func (s *Store) compactRange(ctx context.Context, first, last []byte) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	resume := s.pacer.suspend()
	defer resume()
	go func() {
		for tick := time.Tick(pausePoll); ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-tick:
				if err := s.compactions.paused(); err != nil {
					cancel(err)
				}
			}
		}
	}()
	if err := pebbledb.Unwrap(s.db).Compact(ctx, first, last, false); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// resume restarts compactions after the corruption is repaired.
func (s *compactionScheduler) resume() {
	s.found.forget()
	s.grant()
}

func (s *compactionScheduler) Done() {
	s.release()
	s.grant()
}

func (*compactionScheduler) Started()                                          {}
func (*compactionScheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*compactionScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
