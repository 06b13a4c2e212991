package persistence

import (
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// compactionScheduler runs as many compactions as Pebble allows, and none while the store has a corrupt table. Pebble's
// own scheduler would retry that table's compaction in a busy loop. It also serves as the handle of every grant.
type compactionScheduler struct {
	found    *damageFound
	db       pebble.DBForCompaction
	granting sync.WaitGroup

	mu      sync.Mutex // acquired after Pebble's locks
	running int
	closed  bool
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
	return !s.closed && s.found.get() == nil && s.running < s.db.GetAllowedWithoutPermission()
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
