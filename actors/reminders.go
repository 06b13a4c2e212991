package actors

import (
	"fmt"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// Bounds of the firing of reminders.
const (
	// fireReminders at most in one step.
	fireReminders = 256
	// firePending is how many bytes may be uncommitted for more to fire while others that fired are not committed: so a
	// great many that are due at once do not keep clients waiting, and busy clients do not keep reminders from firing.
	firePending = 1 << 20
	// maxHeldBack bounds the held-back reminders that one leader reports.
	maxHeldBack = 1 << 10
)

// reminders is what a leading shard knows of the firing of reminders beside the index, which has the committed ones. A
// firing and its consumption are one record, so what was not committed fires again under the next leader, and nothing
// else does.
//
// tick looks for due reminders, fireSome runs their turns at the next Idle, and land follows the commit.
type reminders struct {
	*core
	versions  *versions
	proposals *proposals
	cache     *grainCache
	turns     *turns

	// claimed are the reminders, by name, that an uncommitted record fires or cancels, with the index of its entry.
	claimed map[string]uint64
	// flying is the number of uncommitted firings.
	flying int
	// skipped is set once the scan has passed a reminder that cannot fire. It then continues instead of restarting, so
	// that any number of those cost neither memory nor time. The next leader tries them again.
	skipped bool
	// rescan makes the next scan restart anyway, because a suspension has ended.
	rescan   bool
	reported int
	// due: some may be, and are looked for at the next Idle, behind the last one that was met.
	due    bool
	behind *persistence.Timer
}

// claim is a reminder that a record in an entry fires or cancels.
type claim struct {
	name  string
	fires bool
}

// tick looks whether any may be due. Where none is, it costs nothing.
func (r *reminders) tick(now int64) {
	if !r.leading || r.due && r.skipped || r.index.Timers.NextDue() > r.clock(now) {
		return // a scan that kept restarting might never get past the skipped reminders
	}
	earliest := r.index.Timers.TakeEarliestSet()
	switch {
	case !r.skipped || r.rescan:
		r.behind, r.skipped, r.rescan = nil, false, false
	case r.behind != nil && earliest <= r.behind.Due:
		r.behind = &persistence.Timer{Due: earliest}
	}
	r.due = true
}

// fireSome fires some of the reminders that are due, in their order. Only committed ones do, and none that a turn before
// has fired or canceled.
func (r *reminders) fireSome(now int64, fx *Effects) error {
	if !r.due || !r.leading {
		return nil
	}
	if r.full() {
		return nil // the next entry that lands brings an Idle with it, and so does the next tick
	}
	page, err := r.index.Timers.Due(r.clock(now), r.behind, fireReminders)
	if err != nil {
		return fmt.Errorf("reminders: %w", err)
	}
	for i := range page {
		t := &page[i]
		if _, claimed := r.claimed[t.Name()]; !claimed {
			if r.full() {
				return nil
			}
			if err := r.fire(now, t, fx); err != nil {
				return err
			}
		}
		r.behind = t
	}
	r.due = len(page) == fireReminders
	fx.Again = fx.Again || r.due
	return nil
}

// full tells whether no more should fire for now.
func (r *reminders) full() bool {
	return r.proposals.overloaded() || r.proposals.pending > firePending && r.flying > 0
}

// fire runs the turn of a reminder that is due. What cannot be handled is journaled as a dead letter, and consumes the
// reminder too. A grain that cannot be loaded keeps its reminder: that is not the event's fault.
func (r *reminders) fire(now int64, t *persistence.Timer, fx *Effects) error {
	kindName, key := persistence.CutGrain(t.Grain)
	if r.cache.deleting(kindName, key) {
		return nil
	}
	kind, known := r.cfg.Catalog.Kind(kindName)
	var a *activation
	if known {
		var err error
		if a, err = r.cache.activate(kind, key); err != nil {
			r.holdBack(t, err, fx)
			return nil
		}
	}
	event, payload, err := r.index.Timers.Event(t)
	if err != nil {
		r.holdBack(t, err, fx)
		return nil
	}
	r.proposals.rec = entry.Record{Event: event, Payload: payload, Timer: t.ID, Time: r.advance(now, 0)}
	why := ""
	if !known {
		why = fmt.Sprintf("unknown kind %q", kindName)
	}
	if known {
		e, takes := r.versions.running(kind).Event(event)
		if !takes {
			why = fmt.Sprintf("kind %q has no handler for event %q", kindName, event)
		} else if msg, err := e.Decode(payload); err != nil {
			why = err.Error()
		} else if _, err := r.turns.run(a, e, msg, grains.Ref{}, fx); err != nil {
			return fmt.Errorf("shard %d: %s/%s: reminder %d: %w", r.cfg.Shard, kindName, key, t.ID, err)
		}
	}
	if why != "" {
		if err := r.turns.deadLetter(&Sent{Kind: kindName, Key: []byte(key)}, kind, why, fx); err != nil {
			r.holdBack(t, err, fx)
			return nil
		}
	}
	r.Stats.Reminders++
	r.claim(t.Name(), true)
	return nil
}

// holdBack leaves a reminder pending. That of a suspended grain fires after the repair.
func (r *reminders) holdBack(t *persistence.Timer, why error, fx *Effects) {
	r.skipped = true
	if kindFault(why) || r.reported == maxHeldBack {
		return
	}
	r.reported++
	if r.reported == maxHeldBack {
		why = fmt.Errorf("%w; further reminders of this shard that cannot fire are not reported", why)
	}
	kind, key := persistence.CutGrain(t.Grain)
	fx.HeldBack = append(fx.HeldBack, HeldBack{Kind: kind, Key: key, Reminder: t.ID, Due: t.Due, Why: why})
}

// claim notes that the record just appended fires or cancels a reminder.
func (r *reminders) claim(name string, fires bool) {
	if r.claimed == nil {
		r.claimed = map[string]uint64{}
	}
	r.claimed[name] = r.proposals.next
	r.proposals.open.claims = append(r.proposals.open.claims, claim{name, fires})
	if fires {
		r.flying++
	}
}

// claimCanceled notes what the record just appended for a grain cancels.
func (r *reminders) claimCanceled(rec *entry.Record) {
	for i := range rec.Effects {
		if e := &rec.Effects[i]; e.Type == entry.Cancel {
			t := persistence.Timer{Grain: string(persistence.AppendGrain(nil, rec.Tenant, rec.Kind, rec.Key)), ID: e.Timer}
			r.claim(t.Name(), false)
		}
	}
}

// land gives up the claims of an entry that is committed: from here on the index knows.
func (r *reminders) land(f *flight) {
	for _, c := range f.claims {
		if r.claimed[c.name] == f.index {
			delete(r.claimed, c.name)
		}
		if c.fires {
			r.flying--
		}
	}
}

func (r *reminders) reset() {
	*r = reminders{core: r.core, versions: r.versions, proposals: r.proposals, cache: r.cache, turns: r.turns}
}
