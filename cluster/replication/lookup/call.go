package lookup

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/retry"
)

// A parcel ends at maxParcelCalls or after maxParcelBytes, which bounds the pause of the shard that serves it.
const maxParcelCalls, maxParcelBytes = 256, 256 << 10

// callOverhead is about what the numbers and lengths of a call take in a parcel.
const callOverhead = 10

// callsPerCopy is about how many calls cost as much as one copy of a large state.
const callsPerCopy = 8

// lane carries the calls to one shard, in order. It sends one parcel at a time, and the next one takes all calls that
// came meanwhile, so the number of messages does not grow with the load.
type lane struct {
	shard    uint64
	queued   []*call
	newest   *parcel       // nil while the lane is idle
	since    time.Duration // when it last became busy or succeeded
	wanted   time.Duration // the last call
	failures int
}

type call struct {
	wait
	from actors.Caller
	data []byte
}

// parcel is one read with the calls of several grains. One without calls probes an unavailable shard.
type parcel struct {
	lane    *lane
	calls   []*call
	started time.Duration
	call    actors.Call
	read    actors.Read
}

func (r *Reader) laneOf(grain grains.Ref, now time.Duration) *lane {
	shard := r.shards.Table().Shard("", grain.Kind, grain.Key)
	l := r.lanes[shard]
	if l == nil {
		l = &lane{shard: shard}
		r.lanes[shard] = l
	}
	if l.newest == nil {
		l.since, l.failures = now, 0
	}
	l.wanted = now
	return l
}

// prefersCopy reports whether a lookup that accepts a copy is frequent enough for one. It counts the lookup.
func (r *Reader) prefersCopy(n *need, now time.Duration) bool {
	if n.MaxAge == 0 {
		return false
	} else if last := r.cacheOf(n.key()).Get(n.key()); last != nil && last.satisfies(n, now) {
		return true
	}
	recent := decodeCallCount(r.recentCalls.get(n.Grain))
	if recent.calls == 0 || !recent.satisfies(n, now) {
		recent = callCount{freshness: freshness{now, n.eventTime}}
	}
	recent.calls = min(recent.calls, callsPerCopy) + 1
	note := recent.encode()
	r.recentCalls.put(n.Grain, note[:])
	r.expireNotes()
	return recent.calls > callsPerCopy
}

// callCount is the number of calls that one copy could have served.
type callCount struct {
	freshness
	calls uint8
}

func (c callCount) encode() (note [17]byte) {
	binary.LittleEndian.PutUint64(note[:], uint64(c.started))
	binary.LittleEndian.PutUint64(note[8:], uint64(c.eventTime))
	note[16] = c.calls
	return note
}

func decodeCallCount(note []byte) (c callCount) {
	if note != nil {
		c.started = time.Duration(binary.LittleEndian.Uint64(note))
		c.eventTime = int64(binary.LittleEndian.Uint64(note[8:]))
		c.calls = note[16]
	}
	return c
}

// degradeCall gives a call the grain's last response.
func (r *Reader) degradeCall(req *request, part grains.Part) {
	r.Degraded.Add(1)
	req.parts[part] = grains.Fetched{Response: slices.Clone(r.responses.get(part.Grain)), Degraded: true}
}

// acquireCall queues a call, and returns the lane to dispatch.
func (r *Reader) acquireCall(req *request, n *need, now time.Duration) *lane {
	l, timeout := r.laneOf(n.Grain, now), max(n.Timeout, r.cfg.MinTimeout)
	if now-l.since >= timeout { // waiting again would stall every event of an outage
		r.degradeCall(req, n.part())
		return l
	}
	c := &call{wait: wait{request: req, part: n.part(), deadline: now + timeout}, from: n.caller, data: n.request}
	l.queued = append(l.queued, c)
	req.await(&c.wait)
	return l
}

// dispatch returns the parcels of the lanes that are idle, or whose parcel may have gone to a dead node. A lane may
// be listed several times.
func (r *Reader) dispatch(lanes []*lane, now time.Duration) (parcels []*parcel) {
	for _, l := range lanes {
		if l.newest == nil || now-l.newest.started >= hedgeAfter {
			parcels = append(parcels, l.next(now))
		}
	}
	return parcels
}

// next replaces the lane's parcel, and repeats those of its calls that still wait.
func (l *lane) next(now time.Duration) *parcel {
	if l.newest != nil {
		l.queued = slices.Insert(l.queued, 0, l.newest.calls...)
	}
	l.queued = slices.DeleteFunc(l.queued, func(c *call) bool { return c.ended })
	p := &parcel{lane: l, started: now, call: actors.Call{Method: actors.ServeMethod}}
	n, size := 0, 0
	for ; n < min(len(l.queued), maxParcelCalls) && size < maxParcelBytes; n++ {
		c := l.queued[n]
		size += callOverhead + len(c.part.Grain.Kind) + len(c.part.Grain.Key) + len(c.data)
	}
	p.calls, p.call.Request = slices.Clone(l.queued[:n]), make([]byte, 0, size)
	for _, c := range p.calls {
		p.call.Request = actors.AppendServed(p.call.Request, c.from, c.part.Grain, c.data)
	}
	l.queued, l.newest = slices.Delete(l.queued, 0, n), p
	return p
}

// sendParcels must be called without the lock, because a router may answer at once.
func (r *Reader) sendParcels(parcels []*parcel) {
	for _, p := range parcels {
		r.Reads.Add(1)
		p.read = actors.Read{Stale: true, Call: &p.call, Done: func(*actors.Read) { r.parcelAnswered(p) }}
		err := r.shards.Read(p.lane.shard, &p.read)
		if err != nil {
			r.parcelFailed(p, errors.Is(err, routing.ErrOverloaded))
		}
	}
}

func (r *Reader) parcelAnswered(p *parcel) {
	if p.read.Failed != actors.Folded {
		r.parcelFailed(p, transient(p.read.Failed))
		return
	}
	ready := make([]*Queue, 0, 16)
	var next []*parcel
	l, now := p.lane, r.cfg.Now()
	rest := slices.Clone(p.call.Response) // it may be part of a larger message
	r.mu.Lock()
	for i := 0; i < len(p.calls) && len(rest) > 0; i++ {
		var response []byte
		response, rest = actors.ConsumeServed(rest)
		ready = r.endCall(p.calls[i], response, ready)
	}
	r.expireNotes()
	l.since, l.failures = now, 0
	switch waiting := func(c *call) bool { return !c.ended }; {
	case l.newest != p:
	case len(l.queued) > 0 || slices.ContainsFunc(p.calls, waiting):
		next = append(next, l.next(now))
	default:
		l.newest = nil
	}
	r.mu.Unlock()
	wake(ready)
	r.sendParcels(next)
}

// endCall takes nil as the response of a failed call. It returns as [wait.finish] does.
func (r *Reader) endCall(c *call, response []byte, ready []*Queue) []*Queue {
	if response == nil {
		return r.end(&c.wait, nil, ready)
	}
	r.responses.put(c.part.Grain, response)
	if c.ended {
		return ready
	}
	c.request.parts[c.part] = grains.Fetched{Response: slices.Clip(response)}
	return c.finish(ready)
}

// parcelFailed retries for as long as the shard is wanted, as [Reader.failed] does.
func (r *Reader) parcelFailed(p *parcel, again bool) {
	var ready []*Queue
	l := p.lane
	r.mu.Lock()
	switch {
	case l.newest != p:
	case again && r.cfg.Now()-l.wanted < grains.MaxLookupTimeout:
		l.failures++
		r.cfg.After(retry.Nth(l.failures, minBackoff, maxBackoff), func() { r.sendParcels(r.repeatParcel(p)) })
	default:
		for _, c := range slices.Concat(p.calls, l.queued) {
			ready = r.end(&c.wait, nil, ready)
		}
		l.queued, l.newest = nil, nil
	}
	r.mu.Unlock()
	wake(ready)
}

// repeatParcel returns the successors of a failed parcel. After a split, some of its calls belong to another lane.
func (r *Reader) repeatParcel(p *parcel) []*parcel {
	r.mu.Lock()
	defer r.mu.Unlock()
	l, now, table := p.lane, r.cfg.Now(), r.shards.Table()
	if l.newest != p {
		return nil
	}
	var others []*lane
	calls := slices.Concat(p.calls, l.queued)
	p.calls, l.queued = nil, nil
	for _, c := range calls {
		to := l
		if grain := c.part.Grain; table.Shard("", grain.Kind, grain.Key) != l.shard {
			to = r.laneOf(grain, now)
			others = append(others, to)
		}
		to.queued = append(to.queued, c)
	}
	return append(r.dispatch(others, now), l.next(now))
}
