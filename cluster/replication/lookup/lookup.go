// Package lookup reads other grains for the turns of [grains.OnRead] handlers. A [Queue] holds a shard's inputs back
// until the node's [Reader] has the copies that they need.
//
// Invariant: no read ever waits in a Queue, so grains that read each other cannot deadlock.
package lookup

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/lru"
)

// Bounds of the cache, in bytes of memory.
const (
	cacheBytes = 64 << 20
	// immutableBytes is the size of the separate cache for immutable states.
	immutableBytes = 256 << 20
	// keptBytes is the size of the separate cache for the mutable states of [Reader.Keep].
	keptBytes = 256 << 20
	// maxCached keeps one state from displacing all others.
	maxCached = cacheBytes / 4
	// entryOverhead is what an entry takes besides its key and state.
	entryOverhead = 384
)

// Config connects a [Reader] to its node.
type Config struct {
	// Catalog may be nil, for a node without kinds.
	Catalog *grains.Catalog
	// Now returns the time since any moment. It never runs back.
	Now func() time.Duration
	// After runs a function later, and not on the caller's goroutine. It drops the function once the node has stopped.
	After func(time.Duration, func())
	// CacheIdle is how long an unused copy stays, at least. With 0 it stays until it is displaced.
	CacheIdle time.Duration
	// MinTimeout extends the shorter timeouts of lookups.
	MinTimeout time.Duration
}

// Shards is the part of [routing.Router] that a [Reader] uses.
type Shards interface {
	Table() routing.Table
	Read(shard uint64, r *actors.Read) error
}

// Reader reads grains and caches their states for all shards of a node. It is safe for concurrent use.
type Reader struct {
	// Reads counts the reads sent to shards. Hits and Degraded count the copies that were served from the cache and
	// that could not be read in time, once per grain and input.
	Reads, Hits, Degraded atomic.Uint64

	cfg     Config
	shards  Shards
	reading map[string][]*grains.Definition // by kind, the versions with an OnRead handler, newest first

	mu         sync.Mutex
	kept       map[cacheKey]*keptGrain
	keptCopies lru.Cache[cacheKey, *cached]
	cache      lru.Cache[cacheKey, *cached]
	immutable  lru.Cache[cacheKey, *cached]
	fetches    map[cacheKey]*fetch
	lanes      map[uint64]*lane // by shard
	// responses has each grain's last one, for the calls that are degraded later.
	responses, recentCalls notes
	expiring               bool
}

// NewReader returns a reader with an empty cache.
func NewReader(cfg Config, shards Shards) *Reader {
	return &Reader{cfg: cfg, shards: shards, reading: readingVersions(cfg.Catalog), fetches: map[cacheKey]*fetch{},
		lanes: map[uint64]*lane{}, cache: lru.New[cacheKey, *cached](cacheBytes).ExpireIdle(cfg.CacheIdle),
		immutable: lru.New[cacheKey, *cached](immutableBytes).ExpireIdle(cfg.CacheIdle),
		kept:      map[cacheKey]*keptGrain{}, keptCopies: lru.New[cacheKey, *cached](keptBytes)}
}

func (r *Reader) cacheOf(key cacheKey) lru.Cache[cacheKey, *cached] {
	switch k := r.kept[key]; {
	case key.immutable:
		return r.immutable
	case k != nil && !k.spilled:
		return r.keptCopies
	}
	return r.cache
}

// store never evicts from keptCopies.
func (r *Reader) store(key cacheKey, c *cached) {
	size := entryOverhead + int64(len(key.grain.Key)) + c.size
	if k := r.kept[key]; k != nil && !key.immutable {
		r.cacheOf(key).Delete(key)
		k.spilled = size > r.keptCopies.Free()
	}
	r.cacheOf(key).Put(key, c, size)
}

// cacheKey keeps a deposed leader's answer from serving a linearizable lookup.
type cacheKey struct {
	grain     grains.Ref
	seq       uint64 // of a record
	stale     bool
	immutable bool
}

// cached is immutable.
type cached struct {
	freshness
	revision actors.Revision
	changed  time.Duration // when the node first saw the revision
	took     time.Duration // its read
	live     bool          // as in [need]
	state    proto.Message // nil for the empty state
	record   *grains.Record
	size     int64
}

// freshness is when a read started, and the newest event time that it was made for, in Unix microseconds.
type freshness struct {
	started   time.Duration
	eventTime int64
}

func (f freshness) satisfies(n *need, now time.Duration) bool {
	return f.started >= n.notBefore && now-f.started < n.MaxAge && n.eventTime-f.eventTime <= n.MaxAge.Microseconds()
}

// request is the copies of one input. The reader's lock guards it until pending is 0.
type request struct {
	copies  map[grains.Ref]grains.Copy[proto.Message]
	parts   map[grains.Part]grains.Fetched
	waits   []*wait
	changed time.Duration // the latest of the copies that have a Then
	pending atomic.Int32
	queue   *Queue
	// uncopied are the fetches of the required grains of which the node had no copy.
	uncopied []*fetch
}

// missing returns an error if a required grain has no copy. The request must be complete.
func (r *Reader) missing(req *request) error {
	i := slices.IndexFunc(req.uncopied, func(f *fetch) bool { return req.copies[f.key.grain].Degraded })
	if i < 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	f := req.uncopied[i]
	return fmt.Errorf("the event needs %s, which cannot be read (%s), and the node has no earlier copy of it; "+
		"retry, or see granary status", f.key.grain, cmp.Or(f.failure, "no answer in time"))
}

// set takes nil for no result.
func (req *request) set(part grains.Part, c *cached, degraded bool) {
	if c == nil {
		c = &cached{}
	}
	if isState(part) {
		req.copies[part.Grain] = grains.Copy[proto.Message]{State: c.state, Seq: c.revision.Seq, Degraded: degraded}
		return
	}
	req.parts[part] = grains.Fetched{Record: c.record, Degraded: degraded}
}

func (req *request) await(w *wait) {
	req.waits = append(req.waits, w)
	req.pending.Add(1)
}

// wait is a request's wait for one result. Once it has ended, the request may belong to another input.
type wait struct {
	request  *request
	part     grains.Part
	chained  bool // its lookup has a Then
	attempt  int  // the first one that is fresh enough
	deadline time.Duration
	ended    bool
}

// acquire fills a request from the cache and starts the reads for the rest. It returns the earliest deadline.
func (r *Reader) acquire(req *request, needs []need) (deadline time.Duration) {
	var attempts []*attempt
	lanes := make([]*lane, 0, 16)
	now := r.cfg.Now()
	r.mu.Lock()
	first := len(req.waits)
	for i := range needs {
		n := &needs[i]
		if n.request != nil && !r.prefersCopy(n, now) {
			lanes = append(lanes, r.acquireCall(req, n, now))
			continue
		}
		a := r.acquireCopy(req, n, now)
		if a != nil {
			attempts = append(attempts, a)
		}
	}
	deadline = now + grains.MaxLookupTimeout
	for _, w := range req.waits[first:] {
		deadline = min(deadline, w.deadline)
	}
	parcels := r.dispatch(lanes, now)
	r.mu.Unlock()
	for _, a := range attempts {
		r.send(a)
	}
	r.sendParcels(parcels)
	return deadline
}

// acquireCopy serves the need for a state or a record. It returns the read to send, if any.
func (r *Reader) acquireCopy(req *request, n *need, now time.Duration) *attempt {
	last := r.cacheOf(n.key()).Get(n.key())
	final := n.Immutable && last != nil && last.state != nil
	fresh := final || last != nil && last.satisfies(n, now)
	req.set(n.copyPart(), last, !fresh)
	if fresh {
		r.Hits.Add(1)
		if n.Then != nil {
			req.changed = max(req.changed, last.changed)
		}
		if final || now-last.started <= n.MaxAge/2 {
			return nil
		}
	}
	f, a := r.want(n, now)
	uncopied := n.Required && last == nil && f != nil
	if uncopied {
		req.uncopied = append(req.uncopied, f)
	}
	switch timeout := max(n.Timeout, r.cfg.MinTimeout); {
	case fresh, n.Prefetch: // the read is for later events
	case f == nil, now-f.since >= timeout && (!uncopied || f.failing(now)):
		// Waiting again would stall every event of an outage.
		r.Degraded.Add(1)
	default:
		w := &wait{request: req, part: n.copyPart(), chained: n.Then != nil, attempt: f.newest.number,
			deadline: now + timeout}
		if a == nil && !f.newest.satisfies(n, now) {
			w.attempt++
		}
		f.waits = append(f.waits, w)
		req.await(w)
	}
	return a
}

// expire ends the waits of a request that have timed out. It returns the next deadline.
func (r *Reader) expire(req *request, now time.Duration) (next time.Duration) {
	next = now + grains.MaxLookupTimeout
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, w := range req.waits {
		if w.deadline <= now {
			r.end(w, nil, nil)
		} else {
			next = min(next, w.deadline)
		}
	}
	return next
}

// end gives a wait its copy, or the degraded result if that is nil. It returns as [wait.finish] does.
func (r *Reader) end(w *wait, c *cached, ready []*Queue) []*Queue {
	switch {
	case w.ended:
		return ready
	case c != nil:
		w.request.set(w.part, c, false)
		if w.chained {
			w.request.changed = max(w.request.changed, c.changed)
		}
	case w.part.Call != 0:
		r.degradeCall(w.request, w.part)
	default: // the request has the last copy already
		r.Degraded.Add(1)
	}
	return w.finish(ready)
}

// finish ends a wait that has its result. If that completes the request, it adds its queue to those to wake.
func (w *wait) finish(ready []*Queue) []*Queue {
	w.ended = true
	queue := w.request.queue // a complete request may be reused at once
	pending := w.request.pending.Add(-1)
	if pending > 0 || slices.Contains(ready, queue) {
		return ready
	}
	return append(ready, queue)
}
