package metrics

import (
	"math"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/actors/heat"
	"github.com/granary-dev/granary/cluster/capacity/flow"
	"github.com/granary-dev/granary/cluster/replication/engine"
	"github.com/granary-dev/granary/cluster/replication/replica"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/telemetry/overview"
	"github.com/granary-dev/granary/internal/resources"
	granaryv1 "github.com/granary-dev/granary/proto/granary/v1"
)

const (
	// halfLife of the moving averages, in seconds.
	halfLife = 2.0
	// negligible is the value below which an average becomes 0.
	negligible = 1e-3
)

// Meter turns the replicas' counters into smoothed rates. It is also the collector of a node's own metrics.
type Meter struct {
	// Tuning returns the node's tuning, or nil if it is off. The owner may replace it before the node starts.
	Tuning func() *granaryv1.NodeTuning
	// Flow admits the bulk work of the node's gateway.
	Flow *flow.Controller
	// Pool is the memory for grains. The owner sets it before the node starts.
	Pool *actors.Pool
	// Limits are what the load is measured against. The owner may lower them before the node starts.
	Limits resources.Limits

	engine *engine.Engine
	latest atomic.Pointer[sample]

	// Owned by the caller of Sample.
	sampled time.Time
	cpuTime int64
	shards  []shardMeter
	thrash  thrashing

	// Owned by the caller of Annotate.
	sizes map[uint64]diskSize
	hot   map[uint64]<-chan []heat.Grain
}

type sample struct {
	total        overview.ShardLoad
	shards       []overview.ShardLoad // by shard id - 1
	cpu, queue   float64              // fractions
	memory       uint64
	refused      float64 // calls per second
	refusedTotal uint64
	thrashing    bool
}

type shardMeter struct {
	last    actors.Stats
	load    overview.ShardLoad
	commits histogram
	reloads float64 // per second
}

// NewMeter returns a meter for an engine that need not be open yet.
func NewMeter(e *engine.Engine) *Meter {
	m := &Meter{engine: e, Limits: resources.Current(), sampled: time.Now(), cpuTime: cpuTime(),
		sizes: map[uint64]diskSize{}, hot: map[uint64]<-chan []heat.Grain{}}
	m.Tuning = func() *granaryv1.NodeTuning { return nil }
	m.Flow = newFlow()
	m.latest.Store(&sample{memory: residentMemory()})
	return m
}

// CPUTime returns the CPU time that the process has used, or 0 if that is unknown.
func CPUTime() time.Duration { return time.Duration(cpuTime()) * time.Microsecond }

// interval is the time between two samples, in seconds.
type interval float64

// decay is the weight that older values keep.
func (i interval) decay() float64 { return math.Exp2(-float64(i) / halfLife) }

func (i interval) average(old, current float64) float64 {
	if v := current + (old-current)*i.decay(); v > negligible {
		return v
	}
	return 0
}

// Sample updates the rates. It should run every second.
func (m *Meter) Sample() { m.sample(m.engine.All(), m.refused()) }

func (m *Meter) refused() uint64 { return m.engine.Refused.Load() + m.Flow.Refused.Load() }

func (m *Meter) sample(replicas []*replica.Replica, refused uint64) {
	elapsed, cpu := interval(time.Since(m.sampled).Seconds()), cpuTime()
	last, next := m.latest.Load(), &sample{memory: residentMemory()}
	// GOMAXPROCS alone is not enough: Go rounds the quota up, and to at least 2.
	cpus := min(m.Limits.CPUs, float64(runtime.GOMAXPROCS(0)))
	next.cpu = elapsed.average(last.cpu, min(1, float64(cpu-m.cpuTime)/1e6/float64(elapsed)/cpus))
	m.sampled, m.cpuTime = time.Now(), cpu
	m.shards = append(m.shards, make([]shardMeter, len(replicas)-len(m.shards))...)
	var commits histogram
	fullest, reloads, sum := 0.0, 0.0, &next.total
	for i, r := range replicas {
		l := m.shards[i].update(r, elapsed)
		next.shards = append(next.shards, l)
		commits.add(&m.shards[i].commits)
		reloads += m.shards[i].reloads
		fullest = max(fullest, float64(l.Queued)/replica.MaxQueued, float64(l.QueuedBytes)/replica.MaxQueuedBytes)
		sum.Events, sum.Turns, sum.Bytes = sum.Events+l.Events, sum.Turns+l.Turns, sum.Bytes+l.Bytes
		sum.Queued, sum.QueuedBytes = sum.Queued+l.Queued, sum.QueuedBytes+l.QueuedBytes
	}
	sum.Commit, sum.CommitP99 = commits.summary()
	next.queue = elapsed.average(last.queue, min(1, fullest))
	next.refused = elapsed.average(last.refused, float64(refused-last.refusedTotal)/float64(elapsed))
	next.refusedTotal, next.thrashing = refused, m.thrash.update(elapsed, reloads, sum.Turns)
	m.latest.Store(next)
}

func (s *shardMeter) update(r *replica.Replica, elapsed interval) overview.ShardLoad {
	now, l := r.Stats().Stats, &s.load
	if now.Turns < s.last.Turns || now.Reloads < s.last.Reloads { // a new state machine
		s.last = actors.Stats{}
	}
	l.Events = elapsed.average(l.Events, float64(now.Events-s.last.Events)/float64(elapsed))
	l.Turns = elapsed.average(l.Turns, float64(now.Turns-s.last.Turns)/float64(elapsed))
	l.Bytes = elapsed.average(l.Bytes, float64(now.EventBytes-s.last.EventBytes)/float64(elapsed))
	s.reloads = elapsed.average(s.reloads, float64(now.Reloads-s.last.Reloads)/float64(elapsed))
	events, size := r.Queued()
	l.Queued, l.QueuedBytes = uint64(events), uint64(size)
	s.commits.update(&now.Commits, &s.last.Commits, elapsed.decay())
	l.Commit, l.CommitP99 = s.commits.summary()
	s.last = now
	return *l
}

// Shard returns the load of a shard, or nil unless this node leads it.
func (m *Meter) Shard(id uint64) *overview.ShardLoad {
	if !m.engine.Get(id).Status().Leading {
		return nil
	}
	var l overview.ShardLoad
	if all := m.latest.Load().shards; id <= uint64(len(all)) {
		l = all[id-1]
	}
	return &l
}

// Load returns the load of the node.
func (m *Meter) Load() *overview.Load {
	store, stats, s := m.engine.Store, m.engine.Stats(), m.latest.Load()
	disk := m.engine.Archiver.NodeStorage()
	l := &overview.Load{Turns: stats.Turns, ResidentGrains: uint64(stats.Resident), ResidentBytes: uint64(stats.Bytes),
		SuspendedGrains: uint64(stats.Suspended), DiskBytes: disk.StoreBytes + disk.SegmentBytes,
		CPU: s.cpu, Queue: s.queue, Work: s.total, MemoryBytes: s.memory, MemoryLimit: m.Limits.Memory,
		StorageProblem: disk.Problem, RefusedCalls: s.refused, Thrashing: s.thrashing,
		SealingDebt: m.engine.SealingDebt(), Problems: summarize(m.Problems().List())}
	for _, st := range m.engine.Statuses() {
		if st.Leading {
			l.JournalAhead = max(l.JournalAhead, time.Duration(st.Ahead)*time.Microsecond)
		}
	}
	l.DiskFree, l.DiskTotal, l.DiskReserve = store.Space()
	if err := routing.Takes(store); err != nil {
		l.Refuses = err.Error()
	}
	return l
}

// histogram has exponentially decaying latencies.
type histogram struct {
	buckets    [actors.LatencyBuckets]float64
	sum, count float64
}

func (h *histogram) update(now, last *actors.Latencies, decay float64) {
	h.sum, h.count = h.sum*decay+float64(now.Sum-last.Sum), 0
	for i, old := range h.buckets {
		if h.buckets[i] = old*decay + float64(now.Buckets[i]-last.Buckets[i]); h.buckets[i] < negligible {
			h.buckets[i] = 0
		}
		h.count += h.buckets[i]
	}
}

func (h *histogram) add(other *histogram) {
	for i, n := range other.buckets {
		h.buckets[i] += n
	}
	h.sum, h.count = h.sum+other.sum, h.count+other.count
}

// summary is in seconds. The percentile is the upper bound of its bucket.
func (h *histogram) summary() (mean, p99 float64) {
	below := 0.0
	for i, n := range h.buckets {
		if below += n; n > 0 && below >= 0.99*h.count {
			return h.sum / h.count / 1e6, float64(actors.LatencyBound(i)) / 1e6
		}
	}
	return 0, 0
}
