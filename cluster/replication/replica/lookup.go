package replica

import (
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
)

// lookupShards implements lookup.Shards.
type lookupShards struct{ *Set }

// Read bypasses the router for a shard that leads here. The router would hold the read during a leadership transfer,
// which in turn waits for the parked inputs.
func (s lookupShards) Read(shard uint64, r *actors.Read) error {
	var router routing.Router = s.Set
	if !s.cfg.Standalone && !s.Get(shard).Status().Leading {
		router = s.cfg.Router()
	}
	return router.Read(shard, r)
}

func (s *Set) leaderTerm(shard uint64) uint64 {
	_, term, _ := s.cfg.Directory.LeaderTerm(shard)
	return term
}

func (r *Replica) leading() bool { return r.machine != nil && r.machine.Leading() }

// stepOrPark steps an input that may run turns, unless it has to wait for other grains.
func (r *Replica) stepOrPark(now int64, in any) {
	if r.leading() {
		in = r.parked.Admit(now, in, r.machine)
	}
	if in != nil {
		r.stepTimed(now, in)
	}
}

// resumeParked steps the parked inputs that have their copies.
func (r *Replica) resumeParked(now int64) {
	if r.parked.Empty() {
		return
	}
	for p, missing := range r.parked.Ready() {
		r.current = []any{p.Input}
		switch {
		case r.machine == nil:
			r.reject(p.Input)
		case missing != nil && r.leading() && !r.onlyRepeats(now, p.Input):
			r.postpone(p.Input, missing)
		default:
			r.stepTimed(now, p)
		}
	}
	r.current = nil
}

// onlyRepeats reports whether an input is a batch that runs no turn, such as the retry of a stored event.
func (r *Replica) onlyRepeats(now int64, in any) bool {
	b, ok := in.(*actors.Batch)
	for i := 0; ok && i < len(b.Events); i++ {
		ok = r.machine.Repeats(now, b, i)
	}
	return ok
}

// postpone refuses an input so that its client or its sending shard tries again.
func (r *Replica) postpone(in any, cause error) {
	r.refuse(in, actors.Unavailable, cause.Error())
	if sends, ok := in.(*actors.Inbound); ok {
		r.fx.Acks = append(r.fx.Acks, refusal(sends))
	}
}

// waiting reports whether an input is parked or in the fair queue.
func (r *Replica) waiting() bool { return !r.parked.Empty() || r.fair.asks > 0 }

// clearWaiting removes and returns those inputs.
func (r *Replica) clearWaiting() []any { return append(r.parked.Clear(), r.fair.clear()...) }

// refuseParked answers the waiting inputs once the replica no longer leads, before any later input is answered.
func (r *Replica) refuseParked(now int64) {
	if !r.waiting() || r.leading() {
		return
	}
	for _, in := range r.clearWaiting() {
		if r.machine != nil {
			r.step(now, in) // it tells the router that nothing was taken
		} else {
			r.reject(in)
		}
	}
}

// unfinished removes the waiting inputs, and returns them between the running input and those after it.
func (r *Replica) unfinished() []any {
	running := min(1, len(r.current))
	return slices.Concat(r.current[:running], r.clearWaiting(), r.current[running:])
}

// parkedFull reports whether as many client events are waiting as may be queued.
func (r *Replica) parkedFull() bool {
	events, bytes := r.parked.Size()
	return events+r.fair.asks >= MaxQueued || bytes+r.fair.bytes >= MaxQueuedBytes
}

// Busy reports whether the replica has accepted anything that is not yet committed, answered and delivered. Only the
// driver may call it; others use [Replica.Quiet].
func (r *Replica) Busy() bool { return r.waiting() || r.machine != nil && !r.machine.Quiet() }
