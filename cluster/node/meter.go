package node

import (
	"math"
	"runtime"
	"sync/atomic"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/overview"
	"github.com/granary-dev/granary/internal/resources"
)

// meterHalfLife is the time in which what was measured comes to count half, in seconds.
const meterHalfLife = 2.0

// meter turns what the shards count into what they do a second. The path of an event knows nothing of it: the goroutine that
// ticks looks at the counters once a second.
type meter struct {
	node *Node
	// latest is what was measured last; never nil.
	latest atomic.Pointer[measured]
	limit  uint64 // of memory, in bytes; 0: not known
	cpus   float64

	// of the goroutine that ticks, from here on
	at, cpu int64 // of the last look, in microseconds
	shards  []metered
}

// measured is one look at a node.
type measured struct {
	work   overview.ShardLoad   // of all shards
	shards []overview.ShardLoad // by shard id - 1
	// cpu and queue as fractions, memory in bytes.
	cpu, queue float64
	memory     uint64
}

// metered is what was known of a shard at the last look.
type metered struct {
	events, turns, bytes uint64
	commits              actors.Latencies
	load                 overview.ShardLoad
	fading               fading
}

// fading are latencies of which older ones count less.
type fading struct {
	buckets  [actors.LatencyBuckets]float64
	sum, all float64
}

func newMeter(n *Node, shards int) *meter {
	limits := resources.Current()
	m := &meter{node: n, at: n.now(), cpu: processorTime(), limit: limits.Memory, cpus: limits.CPUs,
		shards: make([]metered, shards)}
	m.latest.Store(&measured{shards: make([]overview.ShardLoad, shards)})
	return m
}

// look measures what was done since the last look.
func (m *meter) look() {
	now, cpu := m.node.now(), processorTime()
	seconds := float64(now-m.at) / 1e6
	if seconds <= 0 { // the clock was set
		m.at, m.cpu = now, cpu
		return
	}
	keep := math.Exp2(-seconds / meterHalfLife)
	blend := func(old, rate float64) float64 {
		if v := old*keep + rate*(1-keep); v > 1e-3 {
			return v
		}
		return 0
	}
	was := m.latest.Load()
	runners := m.node.runners()
	m.shards = append(m.shards, make([]metered, len(runners)-len(m.shards))...) // by splits
	next := &measured{shards: make([]overview.ShardLoad, len(m.shards)), memory: residentMemory()}
	// GOMAXPROCS alone is not enough: Go rounds the quota up, and to at least 2.
	cpus := min(m.cpus, float64(runtime.GOMAXPROCS(0)))
	next.cpu = blend(was.cpu, min(1, float64(cpu-m.cpu)/float64(now-m.at)/cpus))
	var all fading
	fullest := 0.0
	for i, r := range runners {
		s := &m.shards[i]
		r.mu.Lock()
		stats, queued, bytes := r.stats.Stats, r.queued, r.bytes
		r.mu.Unlock()
		if stats.Turns < s.turns { // the machine is a new one
			s.events, s.turns, s.bytes, s.commits = 0, 0, 0, actors.Latencies{}
		}
		l := &s.load
		l.Events = blend(l.Events, float64(stats.Events-s.events)/seconds)
		l.Turns = blend(l.Turns, float64(stats.Turns-s.turns)/seconds)
		l.Bytes = blend(l.Bytes, float64(stats.EventBytes-s.bytes)/seconds)
		l.Queued, l.QueuedBytes = uint64(queued), uint64(bytes)
		s.fading.take(&stats.Commits, &s.commits, keep)
		l.Commit, l.CommitP99 = s.fading.mean(), s.fading.quantile(0.99)
		s.events, s.turns, s.bytes, s.commits = stats.Events, stats.Turns, stats.EventBytes, stats.Commits
		all.add(&s.fading)
		fullest = max(fullest, float64(queued)/maxQueued, float64(bytes)/maxQueuedBytes)
		w := &next.work
		w.Events, w.Turns, w.Bytes, w.Queued, w.QueuedBytes = w.Events+l.Events, w.Turns+l.Turns, w.Bytes+l.Bytes, w.Queued+l.Queued, w.QueuedBytes+l.QueuedBytes
		next.shards[i] = *l
	}
	next.work.Commit, next.work.CommitP99 = all.mean(), all.quantile(0.99)
	next.queue = blend(was.queue, min(1, fullest))
	m.at, m.cpu = now, cpu
	m.latest.Store(next)
}

// take lets what was known fade, and adds what came since.
func (f *fading) take(now, before *actors.Latencies, keep float64) {
	f.all = 0
	for i := range f.buckets {
		if f.buckets[i] = f.buckets[i]*keep + float64(now.Buckets[i]-before.Buckets[i]); f.buckets[i] < 1e-3 {
			f.buckets[i] = 0
		}
		f.all += f.buckets[i]
	}
	f.sum = f.sum*keep + float64(now.Sum-before.Sum)
}

func (f *fading) add(o *fading) {
	for i := range f.buckets {
		f.buckets[i] += o.buckets[i]
	}
	f.sum, f.all = f.sum+o.sum, f.all+o.all
}

// mean in seconds; 0 if there is nothing.
func (f *fading) mean() float64 {
	if f.all == 0 {
		return 0
	}
	return f.sum / f.all / 1e6
}

// quantile in seconds: the upper bound of the bucket that it is in; 0 if there is nothing.
func (f *fading) quantile(q float64) float64 {
	if f.all == 0 {
		return 0
	}
	left, last := q*f.all, 0
	for i, n := range f.buckets {
		if n > 0 {
			last = i
		}
		if left -= n; left <= 0 && n > 0 {
			break
		}
	}
	return float64(actors.LatencyBound(last)) / 1e6
}

// shard is what a shard that this node leads did in the last seconds; nil where another one leads it.
func (m *meter) shard(id uint64) *overview.ShardLoad {
	if s, _ := m.node.runner(id).stands(); !s.leading {
		return nil
	}
	all := m.latest.Load().shards
	if id > uint64(len(all)) {
		return &overview.ShardLoad{} // it was split off just now
	}
	l := all[id-1]
	return &l
}
