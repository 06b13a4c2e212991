package actors

import (
	"github.com/asynkron/protoactor-go/actor"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Config of a shard.
type Config struct {
	// Shard id, of Shards 1 to n.
	Shard, Shards uint64
	// Catalog of kinds.
	Catalog *grains.Catalog
	// Guard may be nil. A kind that the catalog lacks then counts as retired.
	Guard Guard
	// LeaderTerm returns the term of a shard's latest known leader, or 0. It may be nil.
	LeaderTerm func(shard uint64) uint64
	// MaxStateBytes is the largest encoded state that a grain may grow to; 64 MiB by default.
	MaxStateBytes int64
	// Index is the derived state of the shard, open at its last checkpoint.
	Index *persistence.Index
	// System that the activations are actors of.
	System *actor.ActorSystem
	// Route returns the shard of a grain.
	Route func(kind string, key []byte) uint64
	// Split is called when the shard has applied the entry, at an index, by which it gives half of its grains away, on every
	// replica: before it applies anything behind it, or writes anything of it. It may be called again after a restart. An error
	// ends the shard. May be nil.
	Split func(d entry.Division, index uint64) error
	// Pool is the memory for activations, shared with the node's other shards.
	Pool *Pool
	// MemoryBudget is the size in bytes of the shard's own pool, which it uses if Pool is nil.
	MemoryBudget int64
	// CheckpointRecords after which derived keys are written; 4,096 by default.
	CheckpointRecords int
	// CutGrains that a step snapshots at most when the version of their logic was raised; 16 by default.
	CutGrains int
	// FloorStepBytes of the log are passed by one floor record; by default 1 MiB, and more under load.
	FloorStepBytes int
	// Flights are how many entries may be under way while they are small; 4 by default.
	Flights int
	// BatchSize, if set, returns the current size at which an entry is closed, in place of 64 KiB. It also replaces
	// Flights, which then falls as the size rises.
	BatchSize func() int64
	// OneLog tells that the entries of all shards that this one sends to stand in one log, in the order in which they are proposed,
	// and are committed by being written there: on a node without others. Then sends leave with the proposal of their entry and not
	// after its commit, as long as entries are small (docs/adr/0002).
	OneLog bool
	// Linger lets an entry with only sends that nobody awaits wait for the next Tick.
	Linger bool
	// ExactTime is for a simulated clock, with a leader that never changes. A deletion then moves the journal time
	// ahead of that clock only if the grain has an unanswered reply token.
	ExactTime bool
	// Watch is told of each turn; may be nil. Condemned are events whose turns are not to run; nil with Watch.
	Watch     Watch
	Condemned *Condemned
	// Pacer may be nil, which leaves floor steps and scans unthrottled.
	Pacer Pacer
	// Tracer may be nil.
	Tracer Tracer
	// Observe, if set, is called for each committed record that this replica made as leader, so for no record twice.
	// It must not block, or keep the record.
	Observe func(*entry.Record)
}

// withDefaults fills in the fields that are not set.
func (cfg Config) withDefaults() Config {
	if cfg.CheckpointRecords == 0 {
		cfg.CheckpointRecords = checkpointRecords
	}
	if cfg.CutGrains == 0 {
		cfg.CutGrains = cutGrains
	}
	if cfg.Flights == 0 {
		cfg.Flights = smallFlights
	}
	if cfg.MaxStateBytes == 0 {
		cfg.MaxStateBytes = defaultMaxState
	}
	if cfg.Pool == nil {
		cfg.Pool = NewPool(cfg.MemoryBudget)
	}
	return cfg
}
