package actors

import "github.com/granary-dev/granary/grains"

// slumber is how long a shard may go without a tick (µs), and somewhat more.
const slumber = 5.5e6

// JournalEnd describes the applied end of a shard's journal.
type JournalEnd struct {
	Shard, Index uint64
	// Time of the last record, in Unix microseconds.
	Time int64
	// Parent is the shard that this one was split from at SplitIndex, and NewestChild the last one split from it.
	Parent, SplitIndex, NewestChild uint64
}

// JournalEnd returns how far the journal is applied.
func (s *Shard) JournalEnd() JournalEnd {
	end := JournalEnd{Shard: s.cfg.Shard, Index: s.Applied(), Time: s.index.LastTime(), NewestChild: s.index.Splits.Gave()}
	end.Parent, end.SplitIndex, _ = s.index.Splits.Parent()
	return end
}

// Asking is how many askers wait for deferred replies.
func (s *Shard) Asking() int { return s.asks.count }

// Ahead returns how far journal time was ahead of the node's clock at the last step, in microseconds.
func (s *Shard) Ahead() int64 { return s.journal.time - s.journal.wall }

// LastTime returns the journal time of the last applied record, or 0.
func (s *Shard) LastTime() int64 { return s.index.LastTime() }

// Settled tells whether nothing that the shard took is open or under way: then a hand-over of its leadership loses nothing.
// Reads that wait for a confirmation are refused by it, and asked again by the client.
func (s *Shard) Settled() bool {
	return s.proposals.builder.Len() == 0 && len(s.proposals.flights) == 0
}

// Repeats reports whether a batch's event would be answered as a duplicate, a conflict or moved, without a turn.
func (s *Shard) Repeats(now int64, b *Batch, i int) bool {
	e := &b.Events[i]
	if s.gave(e.Kind.Name, []byte(e.Key)) { // only its new shard knows whether it is stored
		return true
	}
	if b.Link != nil {
		p, err := s.dedup.producer(b.Link.Producer)
		return err == nil && e.Sequence <= p.Watermark
	} else if e.ID == "" {
		return false
	}
	_, known, _ := s.dedup.known(now, s.dedup.idHash(e.Kind.Name, e.Key, e.Source, e.ID), e.Kind)
	return known
}

// Running returns the version of a kind that runs new turns. It never falls while the shard leads.
func (s *Shard) Running(kind *grains.Definition) *grains.Definition { return s.versions.running(kind) }

// JournalTime returns the time that a turn would have at a reading of the node's clock.
func (s *Shard) JournalTime(now int64) int64 { return s.clock(now) }

// Leading tells whether the shard takes events.
func (s *Shard) Leading() bool { return s.leading }

// Term in which this replica was elected; 0 while it follows.
func (s *Shard) Term() uint64 { return s.term }

// Proposed is the index of the last entry that was proposed or applied.
func (s *Shard) Proposed() uint64 { return s.Applied() + uint64(len(s.proposals.flights)) }

// Overloaded tells whether the shard wants no more client events for now: too much is uncommitted, or a target of its
// sends takes them in too slowly.
func (s *Shard) Overloaded() bool { return s.proposals.overloaded() }

// Quiet tells whether everything that came in is committed and answered.
func (s *Shard) Quiet() bool {
	return s.proposals.builder.Len() == 0 && len(s.proposals.flights) == 0 && len(s.reads.waiting) == 0 && s.outbox.quiet()
}

// Awake tells whether the shard has something to do by the clock before long: sends under way, or a reminder that is due.
func (s *Shard) Awake(now int64) bool {
	return s.leading && (!s.outbox.quiet() || s.proposals.builder.Len() > 0 || s.reminders.due || s.reminders.flying > 0 ||
		s.index.Timers.NextDue() <= s.clock(now)+slumber)
}

// Activations is the number of grains in memory, and their estimated size in bytes.
func (s *Shard) Activations() (n int, bytes int64) {
	return s.cache.residents.count, s.cache.residents.bytes
}

// OpenDeadLetters is the number of committed dead letters that nobody retried or dropped.
func (s *Shard) OpenDeadLetters() int { return s.index.DeadLetters.Count() }
