package lookup

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/sharedstate"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/internal/retry"
)

const (
	minBackoff = 2 * time.Millisecond
	maxBackoff = 200 * time.Millisecond
	// hedgeAfter is the age at which a read gets a successor without having ended: it may have gone to a dead node.
	hedgeAfter = time.Second
	// smallState is the size in bytes up to which decoding a state is quicker than starting a goroutine for it.
	smallState = 16 << 10
)

// fetch is the reading of one grain. It sends one read at a time, and the next one serves all lookups that came too
// late for it. The load on a hot grain therefore does not grow with the number of lookups.
type fetch struct {
	key       cacheKey
	kind      *grains.Definition
	newest    *attempt
	waits     []*wait
	eventTime int64         // the newest of its lookups
	live      bool          // any of them is
	since     time.Duration // when it began or last succeeded
	wanted    time.Duration // the last lookup
	failures  int
	failure   string // why a read has failed since the last success, if one has
}

// failing tells an outage from a slow read.
func (f *fetch) failing(now time.Duration) bool {
	return f.failure != "" || now-f.since >= grains.MaxLookupTimeout
}

// attempt is one read.
type attempt struct {
	freshness
	fetch  *fetch
	number int
	known  *cached // may be nil
	get    actors.Get
	read   actors.Read
}

// want returns the fetch of a grain, or nil for an unknown kind. The caller sends the attempt, if there is one.
func (r *Reader) want(n *need, now time.Duration) (*fetch, *attempt) {
	f := r.fetches[n.key()]
	if f == nil {
		kind, ok := r.cfg.Catalog.Kind(n.Grain.Kind)
		if !ok {
			return nil, nil
		}
		// The cache and the shard keep the key, which may be part of a larger message.
		key := n.key()
		key.grain = grains.Ref{Kind: kind.Name, Key: strings.Clone(n.Grain.Key)}
		f = &fetch{key: key, kind: kind, eventTime: n.eventTime, since: now}
		r.fetches[key] = f
	}
	f.eventTime, f.wanted = max(f.eventTime, n.eventTime), now
	f.live = f.live || n.live
	if f.newest == nil || now-f.newest.started >= hedgeAfter {
		return f, r.next(f, now)
	}
	return f, nil
}

func (r *Reader) next(f *fetch, now time.Duration) *attempt {
	a := &attempt{freshness: freshness{now, f.eventTime}, fetch: f, known: r.cacheOf(f.key).Get(f.key)}
	if f.newest != nil {
		a.number = f.newest.number + 1
	}
	f.newest = a
	f.waits = slices.DeleteFunc(f.waits, func(w *wait) bool { return w.ended }) // they pile up in an outage
	return a
}

// send must be called without the lock, because a router may answer at once.
func (r *Reader) send(a *attempt) {
	if a == nil {
		return
	}
	r.Reads.Add(1)
	key := a.fetch.key
	a.get = actors.Get{Kind: a.fetch.kind, Key: key.grain.Key}
	if a.known != nil {
		a.get.Known = &a.known.revision
	}
	a.read = actors.Read{Stale: key.stale, Get: &a.get, Done: func(*actors.Read) { r.answered(a) }}
	if key.seq != 0 {
		a.read.Get = nil
		a.read.History = &actors.History{Kind: a.fetch.kind, Key: key.grain.Key, From: key.seq, To: key.seq, Limit: 1}
	}
	if err := r.shards.Read(r.shards.Table().Shard("", key.grain.Kind, key.grain.Key), &a.read); err != nil {
		r.failed(a, err.Error(), errors.Is(err, routing.ErrOverloaded))
	}
}

// answered runs on the goroutine of a shard or a peer link, so it leaves large states to another.
func (r *Reader) answered(a *attempt) {
	switch c := (&cached{freshness: a.freshness, revision: a.get.Revision(), changed: r.cfg.Now()}); {
	case a.read.History != nil && (a.read.Failed == actors.Folded || a.read.Failed == actors.Expired):
		c.record, c.size = recordOf(a.read.History)
		r.succeeded(a, c)
	case a.read.Failed != actors.Folded:
		r.failed(a, cmp.Or(a.read.Why, a.read.Failed.String()), transient(a.read.Failed))
	case a.get.Unchanged():
		c.state, c.size, c.changed = a.known.state, a.known.size, a.known.changed
		r.succeeded(a, c)
	case len(a.get.State) == 0:
		r.succeeded(a, c)
	case len(a.get.State) <= smallState:
		r.decode(a, c)
	default:
		r.cfg.After(0, func() { r.decode(a, c) })
	}
}

// recordOf copies the record, which would otherwise keep its entry in memory.
func recordOf(h *actors.History) (_ *grains.Record, size int64) {
	if len(h.Records) == 0 || h.Records[0].Type != entry.Input && h.Records[0].Type != entry.Timer {
		return nil, 0
	}
	r := &h.Records[0]
	record := &grains.Record{Event: strings.Clone(r.Event), Payload: slices.Clone(r.Payload),
		Value: slices.Clone(r.Value()), Time: time.UnixMicro(r.Time)}
	return record, int64(len(record.Event) + len(record.Payload) + len(record.Value))
}

func (r *Reader) decode(a *attempt, c *cached) {
	var err error
	if c.state, c.size, err = sharedstate.Decode(a.fetch.kind, slices.Clone(a.get.State)); err != nil {
		r.failed(a, err.Error(), false)
	} else {
		r.succeeded(a, c)
	}
}

func transient(o actors.Outcome) bool {
	switch o {
	case actors.Unavailable, actors.Overloaded, actors.NotLeader, actors.NoLeader, actors.Stopping, actors.Moved:
		return true
	}
	return false
}

func (r *Reader) succeeded(a *attempt, c *cached) {
	f, now := a.fetch, r.cfg.Now()
	var successor *attempt
	r.mu.Lock()
	c.took, c.live = now-c.started, f.live
	switch last := r.cacheOf(f.key).Get(f.key); {
	case last != nil && last.started > c.started:
	case c.size > maxCached:
		r.cacheOf(f.key).Delete(f.key)
	default:
		r.store(f.key, c)
	}
	f.since, f.failures, f.failure = now, 0, ""
	serves := a.number
	if f.key.immutable && c.state != nil { // no later read would find anything else
		serves = math.MaxInt
	}
	ready := r.endWaits(f, serves, c)
	if f.newest == a && len(f.waits) > 0 {
		successor = r.next(f, r.cfg.Now())
	} else if f.newest == a {
		delete(r.fetches, f.key)
	}
	r.mu.Unlock()
	wake(ready)
	r.send(successor)
}

// failed retries for as long as the grain is wanted, also after every wait has timed out. An outage thus keeps its
// fetch overdue, and its end is noticed without an event having to wait.
func (r *Reader) failed(a *attempt, why string, again bool) {
	f := a.fetch
	var ready []*Queue
	r.mu.Lock()
	f.failure = why
	switch {
	case f.newest != a:
	case again && r.cfg.Now()-f.wanted < grains.MaxLookupTimeout:
		f.failures++
		r.cfg.After(retry.Nth(f.failures, minBackoff, maxBackoff), func() { r.send(r.repeat(a)) })
	default:
		ready = r.endWaits(f, a.number+1, nil)
		delete(r.fetches, f.key)
	}
	r.mu.Unlock()
	wake(ready)
}

// repeat returns the successor of a failed attempt, or nil if it has one already.
func (r *Reader) repeat(a *attempt) *attempt {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a.fetch.newest != a {
		return nil
	}
	return r.next(a.fetch, r.cfg.Now())
}

// endWaits ends the waits that an attempt serves, and returns the queues to wake.
func (r *Reader) endWaits(f *fetch, attempt int, c *cached) (ready []*Queue) {
	f.waits = slices.DeleteFunc(f.waits, func(w *wait) bool {
		if w.attempt <= attempt {
			ready = r.end(w, c, ready)
		}
		return w.ended
	})
	return ready
}

func wake(queues []*Queue) {
	for _, q := range queues {
		q.wake()
	}
}
