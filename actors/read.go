package actors

import (
	"slices"

	"github.com/granary-dev/granary/internal/entry"
)

// read lets a read take its place: behind all turns that ran before it.
func (s *Shard) read(r *Read, fx *Effects) {
	if !s.leading {
		r.Failed, r.Why, r.Lack = s.absent()
		fx.Reads = append(fx.Reads, r)
		return
	}
	if s.gaveRead(r) {
		s.failRead(r, failf(Moved, errGave), fx)
		return
	}
	if r.Call != nil && r.Call.Method == ServeMethod {
		err := s.serve(r.Call, fx)
		if err != nil {
			s.failRead(r, err, fx)
			return
		}
		fx.Reads = append(fx.Reads, r)
		return
	}
	if g := r.Get; g != nil && g.AtSeq == 0 && g.AtTime == 0 {
		if err := s.getNow(g); err != nil {
			s.failRead(r, err, fx)
			return
		}
		if r.Stale {
			s.staleGet(r, fx)
			return
		}
	}
	if c := r.Call; c != nil && peekMethods[c.Method] != nil {
		var err error
		if c.Response, err = peekMethods[c.Method](Peeker{s}, c.Request); err != nil {
			s.failRead(r, err, fx)
			return
		}
	}
	r.wait, r.token = s.last(), 0
	if !r.Stale {
		r.token = s.token + 1 // a confirmation asked for from now on
	}
	s.reads = append(s.reads, r)
	if r.Stale {
		s.answer(fx)
	}
}

// staleGet answers a read of a resident grain as soon as that grain's own records are committed.
func (s *Shard) staleGet(r *Read, fx *Effects) {
	a := s.grains[r.Get.Kind.Name][r.Get.Key]
	if r.wait, r.token = max(a.last, a.deleted), 0; r.wait <= s.Applied() {
		fx.Reads = append(fx.Reads, r)
	} else {
		s.reads = append(s.reads, r)
	}
}

// confirm asks to confirm leadership when a read waits for it and no answer is outstanding.
func (s *Shard) confirm(fx *Effects) {
	if s.asked || len(s.reads) == 0 {
		return
	}
	if !slices.ContainsFunc(s.reads, func(r *Read) bool { return r.token > s.token }) {
		return
	}
	s.token++
	if s.cfg.OneLog { // a standalone node is its own quorum
		s.confirmed = s.token
		s.answer(fx)
		return
	}
	s.asked, fx.Confirm = true, s.token
}

// answer gives the reads their answers whose place in the order is committed and whose leadership is confirmed.
func (s *Shard) answer(fx *Effects) {
	if len(s.reads) == 0 {
		return
	}
	applied, _ := s.index.Applied()
	kept := s.reads[:0]
	for _, r := range s.reads {
		if r.wait > applied || r.token > s.confirmed {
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
			err = s.runJob(r)
		case r.Call != nil:
			err = runCall(s, r.Call, readMethods, s)
		case r.Tail != nil:
			r.Tail.Expired = s.index.Expired(r.Tail.Filter)
			r.Tail.ErasedTombstone = s.index.ErasedTombstone()
			if applied <= r.Tail.After {
				if s.keepTail(r) {
					continue
				}
				err = failf(Overloaded, "shard %d has %d subscriptions waiting", s.cfg.Shard, maxTails)
				break
			}
			r.Tail.Place = s.index.Place()
		case r.History != nil:
			err = s.readHistory(r)
		case r.List != nil:
			err = s.list(r.List)
		case r.DeadLetters != nil:
			err = s.readLetters(r.DeadLetters)
		case r.DeadLetter != nil:
			err = s.readLetter(r)
		case r.Reminders != nil:
			err = s.listReminders(r.Reminders)
		case r.Get.AtSeq != 0 || r.Get.AtTime != 0:
			err = s.readHistory(r)
		}
		if err != nil {
			s.failRead(r, err, fx)
			continue
		}
		if r.settle != nil {
			s.unsettled(r.settle, r.DeadLetter, fx)
			continue
		}
		fx.Reads = append(fx.Reads, r)
	}
	clear(s.reads[len(kept):])
	s.reads = kept
}

func (s *Shard) failRead(r *Read, err error, fx *Effects) {
	if r.settle != nil {
		s.failSettle(r.settle, err, fx)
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

// getNow takes the state as it is behind all turns so far.
func (s *Shard) getNow(g *Get) error {
	a, err := s.activate(g.Kind, g.Key)
	if err != nil {
		return err
	}
	s.residents.touch(a)
	if err := s.place(a); err != nil {
		return err
	}
	g.State, g.Seq, g.Time = nil, a.seq, a.time
	if a.seq != 0 {
		g.Position = entry.Position{Lineage: s.index.LineageOf(a.last), Index: a.last, Ordinal: a.ordinal}
	}
	if g.Unchanged() {
		return nil
	}
	state, err := s.encode(a.kind, a.state)
	if err != nil {
		return s.discard(a, err)
	}
	g.State = append([]byte(nil), state...)
	return nil
}

// list reads the keys of a kind.
func (s *Shard) list(l *List) error {
	found, err := s.index.List("", l.Kind, l.Prefix, l.After, l.Limit)
	if err != nil {
		return failf(Corrupt, "shard %d: %w", s.cfg.Shard, err)
	}
	for _, g := range found {
		l.Grains = append(l.Grains, ListedGrain{Key: g.Key, Seq: g.Seq, Time: g.Time})
	}
	return nil
}
