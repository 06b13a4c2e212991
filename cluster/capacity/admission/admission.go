// Package admission throttles a node's background work with one byte budget. The budget shrinks while calls are
// slow or the CPU or the store is overloaded, and grows while work waits for it. While calls are served, work also pays
// for its CPU time. See docs/adr/0025-admission-control.md.
//
// Invariant: every class makes progress under any load, and recovery gets at least [RecoveryRate].
package admission

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

// Class is the priority of background work. When classes compete, each gets four times the share of the next.
type Class int

// The classes, from the highest priority to the lowest.
const (
	Recovery    Class = iota // Raft snapshots that restore a shard's fault tolerance
	Rebalance                // moves and split copies
	Maintenance              // all other background work
	// Storage is the maintenance that a node needs: sealing, floor steps, erasure and consistency checks. It has a queue
	// of its own, because a backfill or a query may have dozens of requests waiting.
	Storage
	classCount
)

func (c Class) priority() Class { return min(c, Maintenance) }

func (c Class) String() string {
	return [...]string{"recovery", "rebalance", "maintenance"}[c.priority()]
}

// cost is the virtual time that bytes take in fair queuing.
func (c Class) cost(bytes int) uint64 { return uint64(bytes) << (2 * c.priority()) }

const (
	// Quantum is the largest grant in bytes. Larger requests are divided so that they do not block other classes.
	Quantum = 256 << 10
	// RecoveryRate is the number of bytes per second that recovery may use in addition to its share of the budget.
	RecoveryRate = 16 << 20

	sampleInterval     = 250 * time.Millisecond
	idleSampleInterval = 2 * time.Second
	// burstTime is how much unused budget is kept. It makes up for late timers.
	burstTime = 20 * time.Millisecond
)

// ErrStopped is returned to work that waits when the controller stops.
var ErrStopped = errors.New("the node is stopping")

type request struct {
	class   Class
	bytes   int
	start   uint64 // virtual time
	granted chan struct{}
}

// Controller shares the budget among the classes by start-time fair queuing. It is safe for concurrent use.
type Controller struct {
	// CallLatency returns the cluster's tail latency, or 0 without calls. ProcessTime returns the CPU time of the
	// process, or 0. The owner may replace both before the first use.
	CallLatency, ProcessTime func() time.Duration

	sample   func() Signals
	free     *rate.Limiter // for CPU time only
	reserved *rate.Limiter // for recovery only
	metrics  metrics
	wake     chan struct{}
	stopped  chan struct{}
	ceiling  atomic.Int64 // bytes per second; 0 for none
	granted  atomic.Uint64

	mu      sync.Mutex
	queue   []*request         // ordered by start
	owed    int                // by Storage, and not yet requested
	virtual uint64             // start of the last grant
	finish  [classCount]uint64 // virtual time at which each class's last request ends
}

// New returns a controller that reads the node's load from sample, usually a [Sampler]. Call [Controller.Run] next.
func New(sample func() Signals) *Controller {
	unknown := func() time.Duration { return 0 }
	return &Controller{
		CallLatency: unknown,
		ProcessTime: unknown,
		free:        rate.NewLimiter(freeRate, freeBurst),
		sample:      sample,
		reserved:    rate.NewLimiter(RecoveryRate, RecoveryRate/4),
		metrics:     newMetrics(),
		wake:        make(chan struct{}, 1),
		stopped:     make(chan struct{}),
	}
}

// Wait blocks until the caller may read or write the given number of bytes.
func (c *Controller) Wait(ctx context.Context, class Class, bytes int) error {
	return c.wait(ctx, class, bytes, Quantum)
}

func (c *Controller) wait(ctx context.Context, class Class, bytes, quantum int) error {
	if class == Storage {
		bytes = c.collect(bytes)
	}
	start := time.Now()
	defer func() { c.metrics.waited.WithLabelValues(class.String()).Add(time.Since(start).Seconds()) }()
	for ; bytes > 0 && ctx.Err() == nil; bytes -= quantum {
		n := min(bytes, quantum)
		if class != Recovery || !c.reserved.AllowN(time.Now(), n) {
			if err := c.await(ctx, c.enqueue(class, n)); err != nil {
				return err
			}
		}
		c.metrics.admitted.WithLabelValues(class.String()).Add(float64(n))
	}
	return ctx.Err()
}

// collect adds up small charges, and returns those that are due. Any request waits for the grant before it, so a
// discount speeds work up only if it also makes requests rarer.
func (c *Controller) collect(bytes int) (due int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.owed += bytes
	if c.owed >= Quantum/2 {
		due, c.owed = c.owed, 0
	}
	return due
}

// SetCeiling limits the budget to a number of bytes per second, or lifts the limit if it is 0. The minimum budget and
// [RecoveryRate] hold regardless.
func (c *Controller) SetCeiling(bytesPerSecond int64) { c.ceiling.Store(bytesPerSecond) }

// Granted returns the bytes granted from the budget so far.
func (c *Controller) Granted() uint64 { return c.granted.Load() }

func (c *Controller) capped(budget float64) float64 {
	if ceiling := c.ceiling.Load(); ceiling > 0 {
		return min(budget, max(float64(ceiling), minRate))
	}
	return budget
}

func (c *Controller) enqueue(class Class, bytes int) *request {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &request{class: class, bytes: bytes, start: max(c.virtual, c.finish[class]), granted: make(chan struct{})}
	c.finish[class] = r.start + class.cost(bytes)
	i := len(c.queue)
	for i > 0 && c.queue[i-1].start > r.start {
		i--
	}
	c.queue = slices.Insert(c.queue, i, r)
	select {
	case c.wake <- struct{}{}:
	default:
	}
	return r
}

func (c *Controller) await(ctx context.Context, r *request) error {
	select {
	case <-r.granted:
		return nil
	case <-c.stopped:
		return ErrStopped
	case <-ctx.Done():
		c.cancel(r)
		return ctx.Err()
	}
}

// cancel removes a request and refunds its cost. Otherwise a class whose requests time out would fall ever further
// behind.
func (c *Controller) cancel(r *request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := slices.Index(c.queue, r)
	if i < 0 {
		return // already granted
	}
	cost := r.class.cost(r.bytes)
	c.queue = slices.Delete(c.queue, i, i+1)
	c.finish[r.class] -= cost
	for _, later := range c.queue[i:] {
		if later.class == r.class {
			later.start -= cost
		}
	}
	slices.SortStableFunc(c.queue, func(a, b *request) int { return cmp.Compare(a.start, b.start) })
}

// grant admits the first request and returns its size, or 0 if none waits.
func (c *Controller) grant() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return 0
	}
	r := c.queue[0]
	c.queue, c.virtual = slices.Delete(c.queue, 0, 1), r.start
	close(r.granted)
	return r.bytes
}

// Run grants requests and adjusts the budget until ctx ends. It takes no sample after it returns.
func (c *Controller) Run(ctx context.Context) {
	defer close(c.stopped)
	b := budget{rate: initialRate, cpus: runtime.GOMAXPROCS(0)}
	limiter := rate.NewLimiter(initialRate, Quantum)
	sampled, used := time.Now(), 0
	for ctx.Err() == nil {
		if elapsed := time.Since(sampled); elapsed >= sampleInterval {
			overloaded := b.update(c.sample(), c.CallLatency(), float64(used)/elapsed.Seconds())
			c.metrics.observe(c.capped(b.rate), overloaded, elapsed)
			sampled, used = time.Now(), 0
		}
		limit := c.capped(b.rate)
		limiter.SetLimit(rate.Limit(limit))
		limiter.SetBurst(max(Quantum, int(limit*burstTime.Seconds())))
		delay, wake := idleSampleInterval, c.wake
		if c.Contended() { // to learn the usual latency
			delay = sampleInterval
		}
		// The delay follows the grant, so its receiver can queue again before the next request is chosen.
		if n := c.grant(); n > 0 {
			used += n
			c.granted.Add(uint64(n))
			for ; n > 0; n -= Quantum { // the limiter refuses more than its burst
				delay, wake = limiter.ReserveN(time.Now(), min(n, Quantum)).Delay(), nil
			}
		}
		// A timer that is already due can crash Go's race detector under synctest.
		if delay == 0 {
			continue
		}
		select {
		case <-time.After(delay):
		case <-wake:
		case <-ctx.Done():
		}
	}
}
