// Package metrics measures a node's load and exports its counters. It only reads them, off the path of an event.
package metrics

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/replication/lookup"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
)

type figure struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(*reading) float64
}

// reading is one look at a node.
type reading struct {
	stats                                             replica.Stats
	diskBytes, walBytes, flushes, compactions, layers float64
	full, damaged                                     bool
	checks, differences, dropped                      float64
	load                                              *overview.Load
	waiting, held                                     float64
	flow                                              flow.Stats
	pool                                              *actors.Pool
	refused                                           uint64
	lookups                                           *lookup.Reader
}

func counter(name, help string, value func(*reading) float64) figure {
	return figure{prometheus.NewDesc("granary_"+name, help, nil, nil), prometheus.CounterValue, value}
}

func gauge(name, help string, value func(*reading) float64) figure {
	return figure{prometheus.NewDesc("granary_"+name, help, nil, nil), prometheus.GaugeValue, value}
}

var figures = []figure{
	counter("turns_total", "Turns run for client events, sends and reminders.",
		func(r *reading) float64 { return float64(r.stats.Turns) }),
	counter("rejected_total", "Events that their grain rejected.",
		func(r *reading) float64 { return float64(r.stats.Rejected) }),
	counter("dead_letters_total", "Events whose turn failed.",
		func(r *reading) float64 { return float64(r.stats.DeadLetters) }),
	counter("abandoned_turns_total", "Turns abandoned for exceeding the turn limit.",
		func(r *reading) float64 { return float64(r.stats.Abandoned) }),
	gauge("open_dead_letters", "Dead letters not yet retried or dropped.",
		func(r *reading) float64 { return float64(r.stats.OpenDeadLetters) }),
	gauge("suspended_grains", "Suspended grains in the shards that this node leads.",
		func(r *reading) float64 { return float64(r.stats.Suspended) }),
	counter("duplicates_total", "Duplicate events detected.",
		func(r *reading) float64 { return float64(r.stats.Duplicates) }),
	counter("sends_total", "Sends dispatched to their target shard.",
		func(r *reading) float64 { return float64(r.stats.Sends) }),
	counter("answers_total", "Deferred replies received.",
		func(r *reading) float64 { return float64(r.stats.Answers) }),
	gauge("asking", "Callers waiting for a deferred reply.",
		func(r *reading) float64 { return float64(r.stats.Asking) }),
	counter("lookup_reads_total", "Reads of other grains for turns, including refreshes and retries.",
		func(r *reading) float64 { return float64(r.lookups.Reads.Load()) }),
	counter("lookup_hits_total", "Lookups served from the node's copy, once per grain and batch.",
		func(r *reading) float64 { return float64(r.lookups.Hits.Load()) }),
	counter("lookup_degraded_total", "Lookups whose grain could not be read in time, once per grain and batch.",
		func(r *reading) float64 { return float64(r.lookups.Degraded.Load()) }),
	counter("reminders_total", "Reminders that fired.", func(r *reading) float64 { return float64(r.stats.Reminders) }),
	counter("snapshots_total", "Grain snapshots taken.",
		func(r *reading) float64 { return float64(r.stats.Snapshots) }),
	counter("activations_total", "Grains loaded.", func(r *reading) float64 { return float64(r.stats.Activations) }),
	counter("index_entries_total", "Grains created without an activation, such as those of an app's event ids.",
		func(r *reading) float64 { return float64(r.stats.IndexEntries) }),
	counter("head_lookups_total", "Loads of grains that have searched the store.",
		func(r *reading) float64 { return float64(r.stats.HeadLookups) }),
	counter("passivations_total", "Grains evicted from memory.",
		func(r *reading) float64 { return float64(r.stats.Passivations) }),
	counter("evictions_total", "Grains evicted because the memory pool was full.",
		func(r *reading) float64 { return float64(r.stats.Evictions) }),
	counter("reloads_total", "Loads of recently evicted grains.",
		func(r *reading) float64 { return float64(r.stats.Reloads) }),
	gauge("thrashing", "1 while reloads are a tenth of the turns or more.",
		func(r *reading) float64 { return one(r.load.Thrashing) }),
	gauge("pool_budget_bytes", "Size of the memory pool for grains.",
		func(r *reading) float64 { return float64(r.pool.Budget()) }),
	gauge("pool_used_bytes", "Used part of the memory pool for grains.",
		func(r *reading) float64 { return float64(r.pool.Used()) }),
	counter("overload_refusals_total", "Calls refused by an overloaded shard or by flow control, once per shard.",
		func(r *reading) float64 { return float64(r.refused) }),
	gauge("flow_window_bytes", "Bulk work that the gateway may have in flight, at 512 bytes per event plus payload.",
		func(r *reading) float64 { return float64(r.flow.Window) }),
	gauge("flow_target_seconds", "Latency of bulk work that flow control aims for.",
		func(r *reading) float64 { return r.flow.Target.Seconds() }),
	counter("flow_wait_seconds_total", "Time that bulk work waited for admission at the gateway.",
		func(r *reading) float64 { return r.flow.Waited.Seconds() }),
	gauge("sealing_debt_segments", "How far sealing has fallen behind in the worst shard led here.",
		func(r *reading) float64 { return r.load.SealingDebt }),
	counter("entries_total", "Entries proposed.", func(r *reading) float64 { return float64(r.stats.Entries) }),
	counter("checkpoints_total", "Checkpoints of derived keys.",
		func(r *reading) float64 { return float64(r.stats.Checkpoints) }),
	gauge("resident_grains", "Grains in memory.", func(r *reading) float64 { return float64(r.stats.Resident) }),
	gauge("resident_bytes", "Estimated memory of the grains in memory.",
		func(r *reading) float64 { return float64(r.stats.Bytes) }),
	counter("cut_grains_total", "Grains snapshotted by a version migration.",
		func(r *reading) float64 { return float64(r.stats.Cut) }),
	gauge("unfit_shards", "Shards that this node cannot lead because the binary lacks a kind version that their "+
		"journal needs.", func(r *reading) float64 { return float64(r.stats.Unfit) }),
	gauge("quarantined_shards", "Shards out of service because their journal is corrupt.",
		func(r *reading) float64 { return float64(r.stats.Quarantined) }),
	gauge("apply_waiting_bytes", "Bytes of committed entries waiting to be applied on this node.",
		func(r *reading) float64 { return r.waiting }),
	counter("apply_held_total", "Times that delivery of committed entries to a shard was paused because its queue "+
		"was full.", func(r *reading) float64 { return r.held }),
	counter("agreement_checks_total", "Replica consistency checks of the shards that this node leads.",
		func(r *reading) float64 { return r.checks }),
	counter("agreement_differences_total", "Divergent replicas found by consistency checks.",
		func(r *reading) float64 { return r.differences }),
	counter("dropped_replicas_total", "Removed or faulty replicas whose data was deleted from this node.",
		func(r *reading) float64 { return r.dropped }),
	counter("events_total", "Turns run for client events.",
		func(r *reading) float64 { return float64(r.stats.Events) }),
	counter("event_bytes_total", "Payload bytes of all turns.",
		func(r *reading) float64 { return float64(r.stats.EventBytes) }),
	gauge("queued_events", "Client events waiting to be processed.",
		func(r *reading) float64 { return float64(r.load.Work.Queued) }),
	gauge("load_ratio", "Node load as a fraction of capacity: the larger of granary_cpu_ratio and "+
		"granary_queue_ratio.", func(r *reading) float64 { return r.load.Fraction() }),
	gauge("cpu_ratio", "Fraction of the available CPU that the process used over the last few seconds.",
		func(r *reading) float64 { return r.load.CPU }),
	gauge("queue_ratio", "Fill ratio of the fullest shard queue over the last few seconds.",
		func(r *reading) float64 { return r.load.Queue }),
	gauge("commit_lag_seconds", "99th percentile of the time from an entry's first turn to its commit, "+
		"over the last few seconds.", func(r *reading) float64 { return r.load.Work.CommitP99 }),
	gauge("memory_bytes", "Memory used by the process.",
		func(r *reading) float64 { return float64(r.load.MemoryBytes) }),
	gauge("memory_limit_bytes", "Memory limit of the process; 0 if unknown.",
		func(r *reading) float64 { return float64(r.load.MemoryLimit) }),
	gauge("memory_headroom_ratio", "Unused fraction of granary_memory_limit_bytes; 1 if unknown.",
		func(r *reading) float64 { return r.load.MemoryHeadroom() }),
	gauge("disk_free_bytes", "Free bytes on the disk of the data directory.",
		func(r *reading) float64 { return float64(r.load.DiskFree) }),
	gauge("disk_headroom_ratio", "Fraction of the disk that can still be written before new events are refused; "+
		"1 if unknown.", func(r *reading) float64 { return r.load.DiskHeadroom() }),
	gauge("disk_full", "1 while new events are refused because free disk space is down to the reserve.",
		func(r *reading) float64 { return one(r.full) }),
	gauge("store_damaged", "1 while new events are refused because a table of the store is corrupt.",
		func(r *reading) float64 { return one(r.damaged) }),
	gauge("store_disk_bytes", "Size of the store on disk.", func(r *reading) float64 { return r.diskBytes }),
	gauge("store_layers", "Read amplification: layers of tables that a lookup may search. "+
		"At most about 10 unless compactions fall behind.", func(r *reading) float64 { return r.layers }),
	counter("store_wal_bytes_total", "Bytes written to the write-ahead log.",
		func(r *reading) float64 { return r.walBytes }),
	counter("store_flushes_total", "Memtable flushes.", func(r *reading) float64 { return r.flushes }),
	counter("store_compactions_total", "Compactions of the store.", func(r *reading) float64 { return r.compactions }),
}

func one(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// Describe implements [prometheus.Collector].
func (m *Meter) Describe(ch chan<- *prometheus.Desc) {
	for _, f := range figures {
		ch <- f.desc
	}
	ch <- problemDesc
	ch <- fsyncDesc
	for _, d := range shardDescs {
		ch <- d
	}
}

// Collect implements [prometheus.Collector].
func (m *Meter) Collect(ch chan<- prometheus.Metric) {
	e := m.engine
	store := e.Store.RecentMetrics()
	waiting, pauses := e.Scheduler.Backlog.Stats()
	r := &reading{stats: e.Stats(), load: m.Load(), waiting: float64(waiting), held: float64(pauses),
		layers: float64(store.ReadAmp()), diskBytes: float64(store.DiskSpaceUsage()),
		walBytes: float64(store.WAL.BytesWritten), flushes: float64(store.Flush.Count),
		compactions: float64(store.Compact.Count), full: e.Store.Full(), damaged: e.Store.Damaged() != nil,
		checks: float64(e.Checks.Load()), differences: float64(e.Differences.Load()), dropped: float64(e.Deleted.Load())}
	r.flow, r.pool, r.refused, r.lookups = m.Flow.Stats(), m.Pool, m.refused(), e.Lookups
	for _, f := range figures {
		ch <- prometheus.MustNewConstMetric(f.desc, f.kind, f.value(r))
	}
	collectCommits(ch, &r.stats.Commits)
	ch <- fsyncMetric(store.LogWriter.FsyncLatency)
	m.collectShards(ch)
	m.collectProblems(ch)
}

var (
	commitDesc = prometheus.NewDesc("granary_commit_seconds", "Time from an entry's first turn to its commit.",
		nil, nil)
	shardTurnsDesc = shardDesc("turns_per_second",
		"Turns per second over the last few seconds, for each shard that this node leads.")
	shardBytesDesc = shardDesc("bytes_per_second",
		"Payload bytes per second over the last few seconds, for each shard that this node leads.")
	shardQueueDesc = shardDesc("queued_events", "Client events waiting to be processed by the shard.")
	shardLagDesc   = shardDesc("commit_lag_seconds",
		"99th percentile of the time from an entry's first turn to its commit in the shard.")
	shardDescs = []*prometheus.Desc{commitDesc, shardTurnsDesc, shardBytesDesc, shardQueueDesc, shardLagDesc}
)

func shardDesc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc("granary_shard_"+name, help, []string{"shard"}, nil)
}

// collectCommits sends the histogram of all shards, with a bucket for each doubling.
func collectCommits(ch chan<- prometheus.Metric, l *actors.Latencies) {
	buckets, total := map[float64]uint64{}, uint64(0)
	for i, n := range l.Buckets {
		if total += n; i%2 == 1 && i < actors.LatencyBuckets-1 { // the last one has no bound
			buckets[float64(actors.LatencyBound(i))/1e6] = total
		}
	}
	ch <- prometheus.MustNewConstHistogram(commitDesc, total, float64(l.Sum)/1e6, buckets)
}

// collectShards covers the shards that this node leads.
func (m *Meter) collectShards(ch chan<- prometheus.Metric) {
	for _, r := range m.engine.All() {
		l := m.Shard(r.Shard)
		if l == nil {
			continue
		}
		gauge := func(d *prometheus.Desc, v float64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, strconv.FormatUint(r.Shard, 10))
		}
		gauge(shardTurnsDesc, l.Turns)
		gauge(shardBytesDesc, l.Bytes)
		gauge(shardQueueDesc, float64(l.Queued))
		gauge(shardLagDesc, l.CommitP99)
	}
}

// Collectors combines several collectors.
type Collectors []prometheus.Collector

// Describe implements [prometheus.Collector].
func (all Collectors) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range all {
		c.Describe(ch)
	}
}

// Collect implements [prometheus.Collector].
func (all Collectors) Collect(ch chan<- prometheus.Metric) {
	for _, c := range all {
		c.Collect(ch)
	}
}
