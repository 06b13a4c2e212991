package actors

import (
	"math/bits"

	"github.com/granary-dev/granary/persistence"
)

const (
	// A checkpoint is due after checkpointRecords, or after checkpointBytes for each of them. That bounds the replay
	// after a crash, and the entries that stay in memory.
	checkpointRecords = 4 << 10
	checkpointBytes   = 256
	// stateEvery is the number of records after which a checkpoint stores a resident grain's state again.
	stateEvery = 32
	// stateBytesPerRecord stretches that interval for large states, so that storing them costs no more than the log.
	stateBytesPerRecord = 128
	// recordBytes is the size of a state that costs as much to store as one record costs to replay. An evicted grain's
	// state is stored when that is cheaper.
	recordBytes = 4 << 10
)

// checkpoint writes the derived keys when enough was applied, or when it is forced.
func (s *Shard) checkpoint(force bool) error {
	records, bytes := s.index.Pending()
	maxBytes := checkpointBytes * max(s.cfg.CheckpointRecords, checkpointRecords)
	if !force && records < s.stagger(s.cfg.CheckpointRecords) && bytes < s.stagger(maxBytes) {
		return nil
	}
	s.Stats.Checkpoints++
	clear(s.sampler.first)
	s.storeStates()
	applied, _ := s.index.Applied()
	cursor := s.index.Outbox()
	if s.leading {
		cursor = s.outbox.cursor(applied)
	}
	return s.index.Checkpoint(cursor, s.index.LastTime()-s.idWindow)
}

// stagger shortens the first interval between checkpoints by a fraction that depends on the shard. Equally loaded
// shards would otherwise all write theirs at the same moment, and stall every node.
func (s *Shard) stagger(interval int) int {
	if s.Stats.Checkpoints > 0 {
		return interval
	}
	return interval - interval/256*int(bits.Reverse8(uint8(s.cfg.Shard-1)))
}

// storeStates adds states to the next checkpoint, so that a load replays fewer records. Busy grains get a key of their
// own. Small states go into their heads, but only while grains are being evicted (docs/adr/0007).
func (s *Shard) storeStates() {
	applied, _ := s.index.Applied()
	records, _ := s.index.Pending()
	leaving := 8*(s.Stats.Evictions-s.evicted) > uint64(records) // and not just one now and then
	s.evicted = s.Stats.Evictions
	s.index.Changed(func(grain string, seq uint64) {
		kind, key := persistence.CutGrain(grain)
		a := s.grains[kind][key]
		if a == nil {
			return
		}
		often := a.unstored() >= max(stateEvery, uint64(a.encoded/stateBytesPerRecord))
		inHead := leaving && s.small(a) && a.stored != seq
		// A snapshot may be uncommitted although the grain's last record is applied.
		if settled := a.seq == seq && a.snapshot.Index <= applied; settled && (often || inHead) {
			s.storeState(a, inHead, often)
		}
		if a.inline && a.stored != seq {
			a.stored, a.inline = 0, false // the head is written without it
		}
	})
}

// storeState adds a committed state to the next checkpoint. With inHead it may go into the grain's head, and with
// beside into a key of its own.
func (s *Shard) storeState(a *activation, inHead, beside bool) {
	if a.inHead || a.kind.Stateless() || a.deleted > s.Applied() {
		return
	}
	state, err := s.encode(a.kind, a.state)
	if err != nil {
		return // the next read reports it, and the journal has the records
	}
	a.size(s, int64(len(state)))
	if !beside && len(state) > s.index.InlineBytes() {
		return // the estimate was too low
	}
	s.keyBuf = persistence.AppendGrain(s.keyBuf[:0], "", a.kind.Name, a.keyBytes)
	a.inline = s.index.PutState(s.keyBuf, persistence.Head{Seq: a.seq, Last: a.last, Time: a.time},
		persistence.State{Seq: a.seq, Logic: a.logic, Snapshot: a.snapshot, Data: state}, inHead)
	a.stored = a.seq
}

// Close writes a last checkpoint, with the states of all grains in memory.
func (s *Shard) Close() error {
	applied, _ := s.index.Applied()
	for a := range s.residents.all() {
		if a.worthState() && a.last <= applied {
			s.storeState(a, true, true)
		}
	}
	return s.checkpoint(true)
}
