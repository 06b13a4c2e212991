package actors

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// stepCommitted applies entries, and releases the sends and reads that waited for them.
func (s *Shard) stepCommitted(now int64, in *Committed, fx *Effects) error {
	for _, e := range in.Entries {
		if err := s.apply(now, e, fx); err != nil {
			return err
		}
		if e.GetType() == raftpb.EntryNormal {
			continue
		}
		if err := s.checkConf(e, in.Confs[e.GetIndex()]); err != nil {
			return err
		}
	}
	s.outbox.send(fx)
	s.reads.answer(fx)
	s.reads.answerTails(fx)
	return s.checkpoints.write(false)
}

// apply takes the next committed entry in.
func (s *Shard) apply(now int64, e *raftpb.Entry, fx *Effects) error {
	var visit func(*entry.Record)
	switch {
	case s.leading:
		visit = func(r *entry.Record) {
			s.outbox.take(e.GetIndex(), r)
			s.asks.answered(r, fx)
			s.asks.release(r, fx)
		}
	case s.cache.residents.count > 0:
		visit = func(r *entry.Record) { s.warmer.follow(e.GetIndex(), r) }
	}
	if s.cfg.Observe != nil && e.GetTerm() == s.ledTerm { // also if the next leader has committed the entry
		apply := visit
		visit = func(r *entry.Record) {
			if s.cfg.Observe(r); apply != nil {
				apply(r)
			}
		}
	}
	division, splits, err := s.prepareSplit(e)
	if err != nil {
		return err
	}
	err = s.index.Apply(e, visit)
	if errors.Is(err, persistence.ErrFenced) {
		if s.leading {
			s.startOver(fx) // of ours it can only be one that rests on others which never came to be
		}
		return nil
	}
	if err != nil {
		return err
	}
	if splits {
		if err := s.halved(division, e.GetIndex(), fx); err != nil {
			return err
		}
	}
	if len(s.proposals.flights) > 0 {
		f := &s.proposals.flights[0]
		if f.index != e.GetIndex() || e.GetTerm() != s.term || !f.made(e) {
			s.startOver(fx)
			return nil
		}
		s.land(f, fx)
		if !f.conf {
			s.Stats.Commits.Take(s.clock(now) - f.since)
		}
		if s.proposals.changing == f.index {
			s.proposals.changing = 0
		}
		s.proposals.flights = slices.Delete(s.proposals.flights, 0, 1) // there are few, and their memory is used again
	} else if s.leading {
		s.startOver(fx) // an entry that this leader did not make
		return nil
	}
	if s.term != 0 && !s.leading && e.GetTerm() == s.term && len(e.GetData()) == 0 && e.GetType() == raftpb.EntryNormal {
		return s.lead(fx)
	}
	if s.versions.examining {
		return s.lead(fx) // somebody else leads by now, and what was counted may be true no more
	}
	return nil
}

// land answers those who waited for an entry.
func (s *Shard) land(f *flight, fx *Effects) {
	s.proposals.pending -= len(f.data)
	s.cache.entries.forgetApplied(f.index)
	fx.Unrun = s.cfg.Condemned.landed(f.index, fx.Unrun)
	s.dedup.land(f)
	s.asks.land(f)
	s.reminders.land(f)
	for _, b := range f.batches {
		s.batches.finish(b, fx)
	}
	fx.Acks = append(fx.Acks, f.acks...)
	s.letters.land(f, fx)
}

// checkConf compares the configuration behind an entry with the one that Raft found.
func (s *Shard) checkConf(e *raftpb.Entry, conf *raftpb.ConfState) error {
	if conf == nil {
		return nil
	}
	if err := s.index.Conf().Equivalent(conf); err != nil {
		return fmt.Errorf("shard %d index %d: conflicting Raft configurations after one entry: %w", s.cfg.Shard,
			e.GetIndex(), err)
	}
	return nil
}
