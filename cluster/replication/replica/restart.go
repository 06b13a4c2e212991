package replica

import (
	"fmt"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/replication"
	"github.com/granary-dev/granary/cluster/replication/agreement"
	"github.com/granary-dev/granary/cluster/replication/multiraft"
)

// replayBatch is how many entries a restarted machine reads at a time.
const replayBatch = 64

// restart lasts from an abandoned turn until the new state machine leads or is known to follow.
type restart struct {
	previous *actors.Shard // until the new machine exists
	caughtUp bool          // Raft's events are now meant for the new machine
}

// Abandon takes the replica from a driver that hangs in a turn and will never return from Run. The caller becomes the
// driver: it sets a new Watch, carries out the effects and calls Run.
func (r *Replica) Abandon(limit time.Duration) *Effects {
	old := r.fx
	r.requeue(limit)
	stuck := r.machine.Strand(&old.Effects)
	r.Poison.Add(stuck.Identity, fmt.Sprintf("the turn ran longer than %v", limit))
	r.log.Error("turn exceeded the turn limit; abandoning it and restarting the shard",
		"grain", stuck.Grain.String(), "event", stuck.Event, "limit", limit,
		"next", "find where the handler blocks or loops: its goroutine keeps running until the process exits")
	r.restart, r.machine, r.hasLed, r.current = &restart{previous: r.machine}, nil, false, nil
	// Keep what rests on committed entries, and drop the proposals and sends.
	fx := *old
	fx.Effects = actors.Effects{Acks: old.Acks, Batches: old.Batches, Reads: old.Reads, Settles: old.Settles,
		Unrun: old.Unrun}
	r.fx = &fx
	return r.fx
}

// requeue returns the unfinished inputs to the inbox. That includes a hung batch, so its client learns the outcome.
func (r *Replica) requeue(limit time.Duration) {
	var keep []any
	for i, input := range r.unfinished() {
		switch in := input.(type) {
		case *actors.Batch:
			if err := redecode(in); err != nil {
				r.refuse(in, actors.Unavailable, err.Error())
				continue
			}
		case *actors.Read:
			if i == 0 { // it would hang again
				r.refuse(in, actors.Unavailable, "the read ran longer than "+limit.String())
				continue
			}
		case replication.Restarted: // of an earlier restart; the next machine needs its own
			continue
		case call:
			if i == 0 {
				in.done <- false
				continue
			}
		}
		keep = append(keep, input)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.inbox.inputs, r.inbox.overloaded = append(keep, r.inbox.inputs...), true
	r.stats.Abandoned++
}

// redecode replaces a batch's messages, which the hung handler may still be changing.
func redecode(b *actors.Batch) (err error) {
	for i := range b.Events {
		e := &b.Events[i]
		e.Message, err = e.Type.Decode(e.WireMessage())
		if err != nil {
			return fmt.Errorf("event %d: %w", i, err)
		}
	}
	return nil
}

// reopen creates the new state machine from the last checkpoint.
func (r *Replica) reopen(now int64) {
	index, err := r.cfg.Store.OpenIndex(r.Shard, r.cfg.Node)
	if err != nil {
		r.fail(err)
		return
	}
	r.machine, r.index, r.checker = r.restart.previous.Succeed(index, r.Watch), index, agreement.Machine{}
	r.restart.previous = nil
	routes := r.set.Table()
	r.step(now, actors.Reroute{Route: routeBy(routes), To: uint64(routes.Len())})
	r.fx.raft(multiraft.Restart{Shard: r.Shard})
}

// resync follows a restart and reports whether an input is meant for the new state machine.
func (r *Replica) resync(now int64, input any) bool {
	caughtUp := r.restart.caughtUp
	switch in := input.(type) {
	case actors.Reroute:
		return true
	case replication.Restarted:
		r.restart.caughtUp = true
		if r.replay(now, in.Delivered); !in.Leads {
			r.restart = nil
		}
		return false
	case actors.Lost:
		if caughtUp {
			r.restart = nil
		}
	}
	return caughtUp
}

// replay applies the entries that Raft delivered to the previous machine.
func (r *Replica) replay(now int64, last uint64) {
	applied, _ := r.index.Applied()
	for next := applied + 1; next <= last && r.machine != nil; {
		batch := &actors.Committed{}
		for ; next <= last && len(batch.Entries) < replayBatch; next++ {
			e, err := r.index.Entries.Raft(next)
			if err != nil {
				r.fail(err)
				return
			}
			batch.Entries = append(batch.Entries, e)
		}
		r.step(now, batch)
	}
}
