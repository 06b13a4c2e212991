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

// checkpoints decides when the index is written, and which states go with it. write follows each commit and each Idle.
// Only states of applied records may be stored.
type checkpoints struct {
	*core
	outbox  *outbox
	cache   *grainCache
	sampler *sampler

	evicted uint64 // Stats.Evictions at the last checkpoint
}

// write writes the derived keys when enough was applied, or when it is forced.
func (c *checkpoints) write(force bool) error {
	records, bytes := c.index.Pending()
	maxBytes := checkpointBytes * max(c.cfg.CheckpointRecords, checkpointRecords)
	if !force && records < c.stagger(c.cfg.CheckpointRecords) && bytes < c.stagger(maxBytes) {
		return nil
	}
	c.Stats.Checkpoints++
	clear(c.sampler.first)
	c.storeStates()
	applied, _ := c.index.Applied()
	cursor := c.index.Outbox.Delivered()
	if c.leading {
		cursor = c.outbox.cursor(applied)
	}
	return c.index.Checkpoint(cursor, c.index.LastTime()-c.idWindow)
}

// stagger shortens the first interval between checkpoints by a fraction that depends on the shard. Equally loaded
// shards would otherwise all write theirs at the same moment, and stall every node.
func (c *checkpoints) stagger(interval int) int {
	if c.Stats.Checkpoints > 0 {
		return interval
	}
	return interval - interval/256*int(bits.Reverse8(uint8(c.cfg.Shard-1)))
}

// storeStates adds states to the next checkpoint, so that a load replays fewer records. Busy grains get a key of their
// own. Small states go into their heads, but only while grains are being evicted (docs/adr/0007).
func (c *checkpoints) storeStates() {
	applied, _ := c.index.Applied()
	records, _ := c.index.Pending()
	leaving := 8*(c.Stats.Evictions-c.evicted) > uint64(records) // and not just one now and then
	c.evicted = c.Stats.Evictions
	c.index.Heads.Changed(func(grain string, seq uint64) {
		kind, key := persistence.CutGrain(grain)
		a := c.cache.grains[kind][key]
		if a == nil {
			return
		}
		often := a.unstored() >= max(stateEvery, uint64(a.encoded/stateBytesPerRecord))
		inHead := leaving && c.cache.small(a) && a.stored != seq
		// A snapshot may be uncommitted although the grain's last record is applied.
		if settled := a.seq == seq && a.snapshot.Index <= applied; settled && (often || inHead) {
			c.cache.storeState(a, inHead, often)
		}
		if a.inline && a.stored != seq {
			a.stored, a.inline = 0, false // the head is written without it
		}
	})
}

// Close writes a last checkpoint, with the states of all grains in memory.
func (s *Shard) Close() error {
	applied, _ := s.index.Applied()
	for a := range s.cache.residents.all() {
		if a.worthState() && a.last <= applied {
			s.cache.storeState(a, true, true)
		}
	}
	return s.checkpoints.write(true)
}
