package lookup

import (
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
)

const (
	// KeepInterval is how often a node calls [Reader.Keep].
	KeepInterval = 200 * time.Millisecond
	// keepAge is the age at which a kept copy is read again. With KeepInterval, it is below the second that a change of
	// a policy or a list waits before it is acknowledged. It is above half of that second, so that the lookups of a busy
	// node refresh the copy first: only their reads advance the event time of a backlog.
	keepAge = 600 * time.Millisecond
	// loadsPerSweep bounds the states that a starting node has in transit.
	loadsPerSweep = 16
)

// keptGrain is the reader's note on a grain that it keeps.
type keptGrain struct {
	sweep   *sweep // the last one that named it
	asked   bool
	askedAt time.Duration
	// spilled says that its copy did not fit among the kept ones, and is in the ordinary cache.
	spilled bool
	// further is the last result of its Then. It outlasts the copy, whose loss must not drop those grains too.
	further []grains.Lookup
}

// sweep is one call of [Reader.Keep].
type sweep struct {
	loads  int
	unread []grains.Ref
}

// Keep refreshes the copies of some grains, and of all that follow from their Then, which gets no event. These copies
// do not expire, and a mutable one is not displaced unless it was too large for the space left. The copies that an
// earlier call kept and this one does not are dropped.
//
// It returns the grains that still await their first copy. A grain that cannot get one, because its read fails for
// good or the cache is full, is not among them. Calls must not overlap.
func (r *Reader) Keep(roots []grains.Lookup) (unread []grains.Ref) {
	s := &sweep{}
	for queue := slices.Clone(roots); len(queue) > 0; queue = queue[1:] {
		l := queue[0]
		k, last, a := r.keep(s, &need{Lookup: l})
		r.send(a)
		switch {
		case l.Then == nil, last != nil && last.state == nil:
			k.further = nil
		case last != nil:
			k.further = l.Then(l.Grain.Key, nil, last.state)
		}
		queue = append(queue, k.further...)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.kept, func(key cacheKey, k *keptGrain) bool {
		if k.sweep != s {
			r.cacheOf(key).Delete(key)
		}
		return k.sweep != s
	})
	return s.unread
}

// keep returns a grain's note, its copy and the read to send. The last two may be nil.
func (r *Reader) keep(s *sweep, n *need) (*keptGrain, *cached, *attempt) {
	key, now := n.key(), r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	k := r.startKeeping(key)
	k.sweep = s
	last := r.cacheOf(key).Get(key)
	k.spilled = k.spilled && last != nil
	due := !k.asked || now-k.askedAt >= keepAge
	switch {
	case last != nil:
		final := n.Immutable && last.state != nil
		age := keepAge - min(last.took, keepAge-KeepInterval) // a slow read must also end before the copy expires
		due = !final && now-max(k.askedAt, last.started) >= age
		n.eventTime, n.live = last.eventTime, last.live
		if n.live {
			n.eventTime += (now - last.started).Microseconds()
		}
	case r.fetches[key] != nil:
		s.unread = append(s.unread, n.Grain)
	case r.cacheOf(key).Free() < maxCached: // it might displace another one, which the next sweep would read again
		due = false
	case !k.asked:
		s.unread = append(s.unread, n.Grain)
		s.loads++
		due = s.loads <= loadsPerSweep
	}
	if !due {
		return k, last, nil
	}
	k.asked, k.askedAt = true, now
	_, a := r.want(n, now)
	return k, last, a
}

// startKeeping moves the copy of a grain that is not kept yet to the cache of the kept ones.
func (r *Reader) startKeeping(key cacheKey) *keptGrain {
	if k := r.kept[key]; k != nil {
		return k
	}
	r.kept[key] = &keptGrain{}
	if last := r.cache.Get(key); last != nil {
		r.cache.Delete(key)
		r.store(key, last)
	}
	return r.kept[key]
}

// Last returns the node's last copy of a grain, of any age, or nil. The caller must not modify it.
func (r *Reader) Last(grain grains.Ref) (proto.Message, actors.Revision) {
	state, revision, _ := r.LastWithAge(grain)
	return state, revision
}

// LastWithAge is [Reader.Last], and also returns how long ago the copy's linearizable read started.
func (r *Reader) LastWithAge(grain grains.Ref) (proto.Message, actors.Revision, time.Duration) {
	key := cacheKey{grain: grain}
	r.mu.Lock()
	defer r.mu.Unlock()
	last := r.cacheOf(key).Get(key)
	if last == nil {
		return nil, actors.Revision{}, 0
	}
	return last.state, last.revision, r.cfg.Now() - last.started
}

// lastCopy is [Reader.Last] for a grain that may be immutable.
func (r *Reader) lastCopy(grain grains.Ref) proto.Message {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, key := range []cacheKey{{grain: grain}, {grain: grain, immutable: true}} {
		if last := r.cacheOf(key).Get(key); last != nil {
			return last.state
		}
	}
	return nil
}
