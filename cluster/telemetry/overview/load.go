package overview

import (
	"time"

	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

// Load is what a node does and holds.
type Load struct {
	// Turns run since it started.
	Turns uint64
	// ResidentGrains in memory, and the bytes that they take.
	ResidentGrains, ResidentBytes uint64
	// DiskBytes that its store takes.
	DiskBytes uint64
	// Refuses tells why it takes no new events; empty if it does.
	Refuses string
	// CPU is the fraction of its processors that it used in the last seconds, Queue how full the fullest queue of a shard was.
	CPU, Queue float64
	// Work of the shards that it leads, together.
	Work ShardLoad
	// MemoryBytes of the process, and the MemoryLimit that it may have; 0 where that is not known.
	MemoryBytes, MemoryLimit uint64
	// DiskFree and DiskTotal bytes of its file system, 0 where that is not known; below DiskReserve it takes no new events.
	DiskFree, DiskTotal, DiskReserve uint64
	// SuspendedGrains in the shards that it leads.
	SuspendedGrains uint64
	// JournalAhead is the largest lead of journal time over the clock in those shards.
	JournalAhead time.Duration
	// StorageProblem is why sealing, segment repair or collection keeps failing; empty if they work.
	StorageProblem string
	// RefusedCalls is the rate per second of calls refused for overload.
	RefusedCalls float64
	// Thrashing is set while it keeps reloading grains that it has just evicted.
	Thrashing bool
	// SealingDebt of the worst shard that it leads, in segments.
	SealingDebt float64
	// Problems is nil if there are none.
	Problems *Problems
}

// Fraction of what the node can do: by whatever is used most.
func (l *Load) Fraction() float64 { return max(l.CPU, l.Queue) }

// MemoryHeadroom is the fraction of its memory that is left; 1 where that is not known.
func (l *Load) MemoryHeadroom() float64 {
	if l.MemoryLimit == 0 {
		return 1
	}
	return 1 - min(1, float64(l.MemoryBytes)/float64(l.MemoryLimit))
}

// DiskHeadroom is the fraction of its disk that it may still take before it refuses events; 1 where that is not known.
func (l *Load) DiskHeadroom() float64 {
	if l.DiskTotal == 0 {
		return 1
	}
	return float64(l.DiskFree-min(l.DiskFree, l.DiskReserve)) / float64(l.DiskTotal)
}

// ShardLoad is what a shard, or several together, did in the last seconds.
type ShardLoad struct {
	// Events that clients published, Turns of all kinds, and Bytes of their payloads, each a second.
	Events, Turns, Bytes float64
	// Queued events that wait, and the bytes of their payloads.
	Queued, QueuedBytes uint64
	// Commit is the mean time from the first turn of an entry until it is committed, in seconds; CommitP99 is what one in a
	// hundred takes longer than. 0 where nothing was committed.
	Commit, CommitP99 float64
}

// HotGrain is a grain that runs many turns.
type HotGrain struct {
	// Grain as KIND/KEY.
	Grain string
	// Shard that it is in, and the node that leads it.
	Shard, Node uint64
	// AtLeast and AtMost turns a second.
	AtLeast, AtMost float64
	// Share of its shard's turns.
	Share float64
}

// Message is the load on the wire.
func (l *Load) Message() *granaryv1.NodeLoad {
	if l == nil {
		return nil
	}
	return &granaryv1.NodeLoad{Turns: l.Turns, ResidentGrains: l.ResidentGrains, ResidentBytes: l.ResidentBytes, DiskBytes: l.DiskBytes, RefusesEvents: l.Refuses != "",
		Load: l.Fraction(), Cpu: l.CPU, Queue: l.Queue, Work: l.Work.Message(), MemoryBytes: l.MemoryBytes, MemoryLimitBytes: l.MemoryLimit,
		DiskFreeBytes: l.DiskFree, DiskTotalBytes: l.DiskTotal, DiskReserveBytes: l.DiskReserve,
		SuspendedGrains: l.SuspendedGrains, JournalAheadSeconds: l.JournalAhead.Seconds(), StorageProblem: l.StorageProblem,
		RefusedCallsPerSecond: l.RefusedCalls, Thrashing: l.Thrashing, SealingDebtSegments: l.SealingDebt,
		Problems: l.Problems.warnings(0)}
}

// LoadOf is the load of another node that came over the wire.
func LoadOf(m *granaryv1.NodeLoad) *Load {
	l := &Load{Turns: m.GetTurns(), ResidentGrains: m.GetResidentGrains(), ResidentBytes: m.GetResidentBytes(), DiskBytes: m.GetDiskBytes(),
		CPU: m.GetCpu(), Queue: m.GetQueue(), MemoryBytes: m.GetMemoryBytes(), MemoryLimit: m.GetMemoryLimitBytes(),
		DiskFree: m.GetDiskFreeBytes(), DiskTotal: m.GetDiskTotalBytes(), DiskReserve: m.GetDiskReserveBytes()}
	l.SuspendedGrains, l.StorageProblem = m.GetSuspendedGrains(), m.GetStorageProblem()
	l.RefusedCalls, l.SealingDebt = m.GetRefusedCallsPerSecond(), m.GetSealingDebtSegments()
	l.Thrashing, l.Problems = m.GetThrashing(), problemsOf(m.GetProblems())
	l.JournalAhead = time.Duration(m.GetJournalAheadSeconds() * float64(time.Second))
	if w := m.GetWork(); w != nil {
		l.Work = *ShardLoadOf(w)
	}
	if m.GetRefusesEvents() {
		l.Refuses = "free disk space is below the reserve, or a data file is corrupt"
	}
	return l
}

// Message is the load on the wire.
func (l *ShardLoad) Message() *granaryv1.ShardLoad {
	if l == nil {
		return nil
	}
	return &granaryv1.ShardLoad{EventsPerSecond: l.Events, TurnsPerSecond: l.Turns, BytesPerSecond: l.Bytes, QueuedEvents: l.Queued, QueuedBytes: l.QueuedBytes,
		CommitSeconds: l.Commit, CommitP99Seconds: l.CommitP99}
}

// ShardLoadOf is the load of a shard that came over the wire.
func ShardLoadOf(m *granaryv1.ShardLoad) *ShardLoad {
	return &ShardLoad{Events: m.GetEventsPerSecond(), Turns: m.GetTurnsPerSecond(), Bytes: m.GetBytesPerSecond(), Queued: m.GetQueuedEvents(), QueuedBytes: m.GetQueuedBytes(),
		Commit: m.GetCommitSeconds(), CommitP99: m.GetCommitP99Seconds()}
}

// Message is the grain on the wire.
func (h *HotGrain) Message() *granaryv1.HotGrain {
	return &granaryv1.HotGrain{Grain: h.Grain, Shard: h.Shard, Node: h.Node, TurnsPerSecond: h.AtLeast, MostTurnsPerSecond: h.AtMost, ShareOfShard: h.Share}
}

// HotGrainOf is a grain that came over the wire.
func HotGrainOf(m *granaryv1.HotGrain) HotGrain {
	return HotGrain{Grain: m.GetGrain(), Shard: m.GetShard(), Node: m.GetNode(), AtLeast: m.GetTurnsPerSecond(), AtMost: m.GetMostTurnsPerSecond(), Share: m.GetShareOfShard()}
}
