package flow

import (
	"maps"
	"slices"
	"time"
)

const (
	// The delays of the two pools. The heavy keys get less, because the other calls wait behind theirs.
	usualDelay, heavyDelay = 100 * time.Millisecond, 50 * time.Millisecond
	// A key is heavy if it has this many calls, and a quarter of what the usual pool runs at once.
	minHeavyCalls = 16
	// minHeavyLimit calls of heavy keys may run, and minYieldedLimit during an attack.
	minHeavyLimit, minYieldedLimit = 8, 2
	// A refused key is reported for keyShown. At most maxShownKeys are.
	keyShown     = time.Minute
	maxShownKeys = 64
	// maxConnectionPause lets probes and operators connect to the slowest node.
	maxConnectionPause = 10 * time.Millisecond
)

// SlowKey is why a shard refuses an ask whose grain has too much work waiting. It is part of the peer protocol.
const SlowKey = "the grain takes more than its share of its shard's time; this attempt has stored nothing"

// Key is a grain that a call needs, such as the card or the device of a payment.
type Key struct {
	// Grain identifies it.
	Grain string
	// Name is that of its entity, or of its type of actor.
	Name  string
	Actor bool
}

// Refusal says why a call was not admitted.
type Refusal struct {
	// Key is set if that key takes more than its share. Otherwise the caller may retry after RetryDelay.
	Key        *Key
	RetryDelay time.Duration
}

// calls measures the latency-sensitive calls of a gateway, and limits the writes among them.
type calls struct {
	since, arrived time.Time // the start of the interval, and the last call
	all            latencies
	// The calls of heavy keys have their own pool, so that they fill only that.
	usual, heavy pool
	// keys counts the unfinished calls by grain.
	keys map[string]int
	// refusedKeys has the time of each one's last refusal.
	refusedKeys map[Key]time.Time
}

func newCalls() calls {
	return calls{keys: map[string]int{}, refusedKeys: map[Key]time.Time{},
		usual: pool{delay: usualDelay, minLimit: MinCallers, limit: MinCallers},
		heavy: pool{delay: heavyDelay, minLimit: minHeavyLimit, limit: minHeavyLimit, yields: true}}
}

// Admit is [Controller.Call] for a write of a few events. It reports whether the call must wait for its ticket's Grant.
// Either way the ticket then has a Refusal, or must be passed to [Controller.Done] or [Controller.Cancel].
func (c *Controller) Admit(now time.Time, t *Ticket) (wait bool) {
	c.Call(now)
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.calls
	c.dispatchCalls(now)
	p := &s.usual
	t.since, t.Parts, t.heavy = now, 1, s.heaviest(t.Keys)
	if t.heavy != nil {
		p = &s.heavy
	}
	if s.refusesAtOnce(now, t.heavy) {
		t.Refusal = c.refuse(now, p, t.heavy)
		return false
	}
	for _, key := range t.Keys {
		s.keys[key.Grain]++
	}
	p.add(t)
	if p.queued == 1 && p.active < p.limit {
		p.start(now, t)
		return false
	}
	c.dispatchCalls(now)
	return true
}

// refusesAtOnce is false for a full pool of heavy keys. That drops its oldest call instead, because its queue is long
// for its rate.
func (s *calls) refusesAtOnce(now time.Time, heavy *Key) bool {
	if heavy == nil {
		return s.usual.full(now)
	}
	return s.usual.overloaded(now) && s.keys[heavy.Grain] >= MinCallers
}

// heaviest returns nil unless one of some keys is heavy.
func (s *calls) heaviest(keys []Key) (heaviest *Key) {
	most := max(minHeavyCalls, s.usual.limit/4) - 1
	for i := range keys {
		if n := s.keys[keys[i].Grain]; n > most {
			heaviest, most = &keys[i], n
		}
	}
	return heaviest
}

// Shed refuses a write before its keys are known, if [Controller.Admit] would have no room for it.
func (c *Controller) Shed(now time.Time) *Refusal {
	c.mu.Lock()
	defer c.mu.Unlock()
	usual := &c.calls.usual
	if !usual.overloaded(now) {
		return nil
	}
	c.dispatchCalls(now)
	if !usual.full(now) {
		return nil
	}
	return c.refuse(now, usual, nil)
}

func (c *Controller) refuse(now time.Time, p *pool, heavy *Key) *Refusal {
	c.Refused.Add(1)
	if p.overloaded(now) {
		p.noteRefusal(now)
	}
	if heavy == nil {
		return &Refusal{RetryDelay: max(minRetryDelay, p.retryDelay)}
	}
	return c.calls.refuseKey(now, heavy)
}

// RefuseKey records that a shard has refused a call with [SlowKey].
func (c *Controller) RefuseKey(now time.Time, key Key) *Refusal {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls.refuseKey(now, &key)
}

func (s *calls) refuseKey(now time.Time, key *Key) *Refusal {
	if _, known := s.refusedKeys[*key]; !known && len(s.refusedKeys) == maxShownKeys {
		clear(s.refusedKeys) // the keys that are still refused return at once
	}
	s.refusedKeys[*key] = now
	return &Refusal{Key: key}
}

// dispatchCalls starts or refuses the waiting calls that it can.
func (c *Controller) dispatchCalls(now time.Time) {
	for _, p := range [...]*pool{&c.calls.usual, &c.calls.heavy} {
		p.expire(now, c.commit)
		p.adjust(now, c.commit)
		for t := oldest(&p.waiting, queued); t != nil; t = oldest(&p.waiting, queued) {
			switch late := p.missesDeadline(now, t); {
			case late, p.overloaded(now) && p.active+p.queued > p.room(): // the oldest callers have the least time left
				t.abandoned.Store(late)
				c.calls.remove(t)
				t.Refusal = c.refuse(now, p, t.heavy)
			case p.active < p.limit:
				p.start(now, t)
			default:
				c.wakeIn(now, min(p.expire(now, c.commit), poolInterval))
			}
			if t.state == queued {
				break
			}
			t.Grant()
		}
	}
}

func (s *calls) remove(t *Ticket) {
	t.pool.remove(t)
	for _, key := range t.Keys {
		s.keys[key.Grain]--
		if s.keys[key.Grain] == 0 {
			delete(s.keys, key.Grain)
		}
	}
}

// finishCall takes a ticket of [Controller.Admit] in any state.
func (c *Controller) finishCall(now time.Time, t *Ticket) {
	if t.state == finished {
		return
	}
	if t.state != queued && !t.unmeasured.Load() {
		t.pool.measure(now.Sub(t.started))
	}
	c.calls.remove(t)
	c.dispatchCalls(now)
}

// Hold makes an unfinished ticket wait for one more [Controller.Done].
func (t *Ticket) Hold() { t.done.Add(-1) }

// Abandon records that the caller of a write has given up.
func (t *Ticket) Abandon() { t.abandoned.Store(true) }

// SkipLatency records that the latency of a write says nothing about the load, as for a deferred answer.
func (t *Ticket) SkipLatency() { t.unmeasured.Store(true) }

// Overloaded reports whether the gateway has lately refused calls for lack of capacity.
func (c *Controller) Overloaded(now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.calls.usual.overloaded(now) || c.calls.heavy.overloaded(now)
}

// ConnectionPause returns the time between two new connections. It is 0 unless callers give up during an overload. The
// gateway then accepts one connection for each call that it answers.
func (c *Controller) ConnectionPause(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	usual := &c.calls.usual
	if usual.mode != impatient || !usual.overloaded(now) {
		return 0
	}
	return min(usual.spacing, maxConnectionPause)
}

// RefusedKeys returns some of the keys whose calls were lately refused, the latest first.
func (c *Controller) RefusedKeys(now time.Time) []Key {
	c.mu.Lock()
	defer c.mu.Unlock()
	shown := c.calls.refusedKeys
	maps.DeleteFunc(shown, func(_ Key, last time.Time) bool { return now.Sub(last) > keyShown })
	return slices.SortedFunc(maps.Keys(shown), func(a, b Key) int { return shown[b].Compare(shown[a]) })
}
