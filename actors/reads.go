package actors

import (
	"slices"

	"github.com/granary-dev/granary/persistence"
)

// reads orders reads among the turns, and holds each answer until it is safe to give.
//
// take queues a read, confirm asks Raft at the next Idle whether this replica still leads, and answer follows each
// commit and confirmation. Unless a read is stale or calls [ServeMethod], it is answered only after all earlier records
// are applied, and after a confirmation that was requested after its arrival.
type reads struct {
	*core
	versions  *versions
	proposals *proposals
	cache     *grainCache
	shard     *Shard // only for registered methods and jobs, which take the whole shard

	history historyReader
	scanner scanner
	server  server

	waiting []*Read
	tails   []*Read // that wait for an entry beyond the last applied
	// reads that arrived since the last request to confirm leadership wait for the next token
	token, confirmed uint64
	asked            bool
}

// take lets a read take its place: behind all turns that ran before it.
func (rs *reads) take(r *Read, fx *Effects) {
	if !rs.leading {
		r.Failed, r.Why, r.Lack = rs.versions.absent()
		fx.Reads = append(fx.Reads, r)
		return
	}
	if rs.gaveRead(r) {
		failRead(r, failf(Moved, errGave), fx)
		return
	}
	if r.Call != nil && r.Call.Method == ServeMethod {
		err := rs.server.serve(r.Call, fx)
		if err != nil {
			failRead(r, err, fx)
			return
		}
		fx.Reads = append(fx.Reads, r)
		return
	}
	if g := r.Get; g != nil && g.AtSeq == 0 && g.AtTime == 0 {
		if err := rs.cache.getNow(g); err != nil {
			failRead(r, err, fx)
			return
		}
		if r.Stale {
			rs.staleGet(r, fx)
			return
		}
	}
	if c := r.Call; c != nil && peekMethods[c.Method] != nil {
		var err error
		if c.Response, err = peekMethods[c.Method](Peeker{rs.shard}, c.Request); err != nil {
			failRead(r, err, fx)
			return
		}
	}
	r.wait, r.token = rs.proposals.last(), 0
	if !r.Stale {
		r.token = rs.token + 1 // a confirmation asked for from now on
	}
	rs.waiting = append(rs.waiting, r)
	if r.Stale {
		rs.answer(fx)
	}
}

// enqueue queues the read of a settlement, after all records so far and for the next confirmation.
func (rs *reads) enqueue(r *Read) {
	r.wait, r.token = rs.proposals.last(), rs.token+1
	rs.waiting = append(rs.waiting, r)
}

// staleGet answers a read of a resident grain as soon as that grain's own records are committed.
func (rs *reads) staleGet(r *Read, fx *Effects) {
	a := rs.cache.grains[r.Get.Kind.Name][r.Get.Key]
	if r.wait, r.token = max(a.last, a.deleted), 0; r.wait <= rs.Applied() {
		fx.Reads = append(fx.Reads, r)
	} else {
		rs.waiting = append(rs.waiting, r)
	}
}

// confirm asks to confirm leadership when a read waits for it and no answer is outstanding.
func (rs *reads) confirm(fx *Effects) {
	if rs.asked || len(rs.waiting) == 0 {
		return
	}
	if !slices.ContainsFunc(rs.waiting, func(r *Read) bool { return r.token > rs.token }) {
		return
	}
	rs.token++
	if rs.cfg.OneLog { // a standalone node is its own quorum
		rs.confirmed = rs.token
		rs.answer(fx)
		return
	}
	rs.asked, fx.Confirm = true, rs.token
}

// takeConfirmation handles the response to confirm.
func (rs *reads) takeConfirmation(token uint64, fx *Effects) {
	rs.asked = false
	rs.confirmed = max(rs.confirmed, token)
	rs.answer(fx)
}

// answer gives the reads their answers whose place in the order is committed and whose leadership is confirmed.
func (rs *reads) answer(fx *Effects) {
	if len(rs.waiting) == 0 {
		return
	}
	applied, _ := rs.index.Applied()
	kept := rs.waiting[:0]
	for _, r := range rs.waiting {
		if r.wait > applied || r.token > rs.confirmed {
			kept = append(kept, r)
			continue
		}
		var err error
		switch {
		case r.settle != nil && r.settle.Call != nil:
			fx.Settles = append(fx.Settles, r.settle)
			continue
		case r.Call != nil && peekMethods[r.Call.Method] != nil: // it ran on arrival
		case r.Call != nil && jobs[r.Call.Method] != nil:
			err = rs.shard.runJob(r)
		case r.Call != nil:
			err = runCall(rs.shard, r.Call, readMethods, rs.shard)
		case r.Tail != nil:
			r.Tail.Expired = rs.index.Archive.Expired(r.Tail.Filter)
			r.Tail.ErasedTombstone = rs.index.Archive.ErasedTombstone()
			if applied <= r.Tail.After {
				if rs.keepTail(r) {
					continue
				}
				err = failf(Overloaded, "shard %d has %d subscriptions waiting", rs.cfg.Shard, maxTails)
				break
			}
			r.Tail.Place = rs.index.Place()
		case r.History != nil:
			err = rs.history.read(r)
		case r.List != nil:
			err = rs.list(r.List)
		case r.DeadLetters != nil:
			err = rs.history.readLetters(r.DeadLetters)
		case r.DeadLetter != nil:
			err = rs.history.readLetter(r)
		case r.Reminders != nil:
			err = rs.listReminders(r.Reminders)
		case r.Get.AtSeq != 0 || r.Get.AtTime != 0:
			err = rs.history.read(r)
		}
		if err != nil {
			failRead(r, err, fx)
			continue
		}
		if r.settle != nil {
			unsettled(r.settle, r.DeadLetter, fx)
			continue
		}
		fx.Reads = append(fx.Reads, r)
	}
	clear(rs.waiting[len(kept):])
	rs.waiting = kept
}

// lose fails the reads that wait for a commit or a confirmation.
func (rs *reads) lose(fx *Effects) {
	for _, r := range rs.waiting {
		failRead(r, failf(Unavailable, "the shard lost its leader before the read could be confirmed"), fx)
	}
	rs.waiting = nil
}

func failRead(r *Read, err error, fx *Effects) {
	if r.settle != nil {
		failSettle(r.settle, err, fx)
		return
	}
	r.Failed, r.Why, r.Lack = outcomeOf(err), err.Error(), lackOf(err)
	fx.Reads = append(fx.Reads, r)
}

// Revision identifies a committed state of a grain by its last record. Every change of a state is a record, including
// repairs and rebuilds. Index tells a grain from a deleted one of the same name, and Time from a lost timeline.
type Revision struct {
	Seq, Index uint64
	Time       int64
}

// Revision returns the revision of the answer.
func (g *Get) Revision() Revision { return Revision{Seq: g.Seq, Index: g.Position.Index, Time: g.Time} }

// Unchanged reports whether the answer is the state that the caller has.
func (g *Get) Unchanged() bool { return g.Known != nil && *g.Known == g.Revision() }

// list reads the keys of a kind.
func (rs *reads) list(l *List) error {
	found, err := rs.index.Heads.List("", l.Kind, l.Prefix, l.After, l.Limit)
	if err != nil {
		return failf(Corrupt, "shard %d: %w", rs.cfg.Shard, err)
	}
	for _, g := range found {
		l.Grains = append(l.Grains, ListedGrain{Key: g.Key, Seq: g.Seq, Time: g.Time})
	}
	return nil
}

// listReminders reads the pending reminders of grains, each with its event.
func (rs *reads) listReminders(l *Reminders) error {
	page, err := rs.index.Timers.List(persistence.TimerRange{Kind: l.Kind, Prefix: l.Prefix, Key: l.Key,
		AfterKey: l.AfterKey, AfterID: l.AfterID}, l.Limit+1)
	if err != nil {
		return failf(Corrupt, "shard %d: %w", rs.cfg.Shard, err)
	}
	size := 0
	for i := range page {
		if i == l.Limit || i > 0 && size > l.Bytes {
			l.More = true
			return nil
		}
		t := &page[i]
		_, key := persistence.CutGrain(t.Grain)
		p := PendingReminder{Key: key, ID: t.ID, Due: t.Due, Every: t.Every}
		if p.Event, p.Payload, err = rs.index.Timers.Event(t); err != nil {
			return failf(Corrupt, "%w", err)
		}
		size += len(p.Payload)
		l.Pending = append(l.Pending, p)
	}
	return nil
}
