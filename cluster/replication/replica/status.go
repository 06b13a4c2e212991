package replica

import (
	"errors"

	"github.com/granary-dev/granary/actors"
)

// Status is the state of a replica after its last Run.
type Status struct {
	// ID is the replica whose data the store holds, or 0.
	ID uint64
	// Err is the reason for a quarantine. If Permanent, this replica id never serves again.
	Err       error
	Permanent bool
	// Unfit is set if the binary lacks logic that the journal needs.
	Unfit *actors.Unfit
	// Paused is set during a leadership transfer, and Drained once nothing is uncommitted.
	Paused, Drained bool
	Evacuating      bool
	// Replayed counts the log entries after the checkpoint from which the replica was opened.
	Replayed uint64
	Progress
}

// Progress is the position of a state machine.
type Progress struct {
	Leading                 bool
	Term, Applied, Proposed uint64
	// TakenIn is the index up to which all sends are acknowledged.
	TakenIn uint64
	// Ahead is the lead of journal time over the clock, in microseconds.
	Ahead int64
}

// Unavailable returns why the replica cannot serve, or "".
func (s Status) Unavailable() string {
	switch {
	case s.Err != nil:
		return "its journal is corrupt: " + s.Err.Error()
	case s.Unfit != nil:
		return s.Unfit.Error()
	}
	return ""
}

// Stats are the counters of one or more replicas. node.Stats documents the fields.
type Stats struct {
	actors.Stats
	OpenDeadLetters, Resident int
	Bytes                     int64
	Suspended, Asking         int
	Abandoned                 uint64
	Quarantined, Unfit        int
}

// Status returns the replica's state.
func (r *Replica) Status() Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.status
}

// Stats returns the replica's counters.
func (r *Replica) Stats() Stats {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.stats
	if r.status.Err != nil && !errors.Is(r.status.Err, ErrMissedSplit) {
		s.Quarantined = 1
	}
	if r.status.Unfit != nil {
		s.Unfit = 1
	}
	return s
}

// Statuses returns the state of all replicas in shard order.
func (s *Set) Statuses() []Status {
	all := s.All()
	out := make([]Status, len(all))
	for i, r := range all {
		out[i] = r.Status()
	}
	return out
}

// Stats sums the counters of all replicas.
func (s *Set) Stats() (sum Stats) {
	for _, r := range s.All() {
		t := r.Stats()
		sum.Add(t.Stats)
		sum.OpenDeadLetters += t.OpenDeadLetters
		sum.Resident += t.Resident
		sum.Bytes += t.Bytes
		sum.Suspended += t.Suspended
		sum.Asking += t.Asking
		sum.Abandoned += t.Abandoned
		sum.Quarantined += t.Quarantined
		sum.Unfit += t.Unfit
	}
	return sum
}

// Accepting reports whether the replica leads and is not about to give up its leadership.
func (r *Replica) Accepting() bool { return r.accepting.Load() }

// Awake reports whether the replica needs the next tick.
func (r *Replica) Awake() bool { return r.awake.Load() }

// Started is closed once the replica has led or has turned out to be unable to.
func (r *Replica) Started() <-chan struct{} { return r.started }

func (r *Replica) update(change func(*Status)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	change(&r.status)
}

// publish updates what other goroutines see. paused is the state at the start of the run.
func (r *Replica) publish(now int64, paused bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m, st, q, restarting := r.machine, &r.status, &r.inbox, r.restart != nil
	switch {
	case m != nil:
		r.stats.Stats, r.stats.OpenDeadLetters = m.Stats, m.OpenDeadLetters()
		r.stats.Resident, r.stats.Bytes = m.Activations()
		r.stats.Asking, r.stats.Suspended = m.Asking(), m.Suspended()
		st.Progress = Progress{Leading: m.Leading() && st.Unfit == nil, Term: m.Term(), Applied: m.Applied(),
			Proposed: m.Proposed(), TakenIn: m.TakenIn(), Ahead: m.Ahead()}
	case st.Err != nil:
		r.stats.Suspended = 0
	default:
		r.stats, st.Progress = Stats{Abandoned: r.stats.Abandoned}, Progress{}
	}
	r.publishHistoryLocked()
	st.Drained = paused && !restarting && !r.waiting() && (m == nil || m.Settled())
	r.accepting.Store(m != nil && m.Leading() && !st.Paused && !st.Evacuating)
	r.awake.Store(restarting || m != nil && m.Awake(now))
	q.acksWait = r.Awake() && r.Accepting() && !m.AwaitsAcks()
	if r.serving() && m.Term() == 0 && !r.pendingCopy.Load().Active() { // only a split waits for a follower
		q.entryRoom = maxWaitingEntries
	}
	q.overloaded = restarting || r.parkedFull() || m != nil && m.Overloaded()
	if q.room != nil && !q.overloaded && q.events < MaxQueued && q.bytes < MaxQueuedBytes {
		close(q.room)
		q.room = nil
	}
	if r.hasLed || st.Err != nil {
		r.startOnce.Do(func() { close(r.started) })
	}
}
