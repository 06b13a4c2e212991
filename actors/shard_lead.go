package actors

import "slices"

// lead begins to lead: an empty entry of this term is applied, and with it everything that could be committed before.
// Where this binary may lack logic that the journal needs, that is found out first.
func (s *Shard) lead(fx *Effects) error {
	v := &s.versions
	if s.cfg.Guard != nil {
		s.cfg.Guard.Observe(s.index)
	}
	if v.unfit = v.choose(); v.unfit != nil {
		v.premature, fx.Unfit = true, v.unfit
		return nil
	}
	v.cuts, v.unfit = v.planCuts(), nil
	for _, c := range v.cuts {
		v.examining = v.examining || len(c.lacks) > 0
	}
	for a := range s.cache.residents.all() {
		if slices.ContainsFunc(v.cuts, func(c *cut) bool { return c.name == a.name.Kind }) {
			s.cache.drop(a) // it was loaded as if it had no snapshot but those by count
		}
	}
	if v.examining {
		fx.Again = true
		return nil
	}
	return s.begin(fx)
}

// examine counts the grains that need logic which this binary lacks, some in each step, and then leads or does not.
func (s *Shard) examine(fx *Effects) error {
	v := &s.versions
	for _, c := range v.cuts {
		if len(c.lacks) == 0 || c.counted {
			continue
		}
		fx.Again = true
		return v.count(c)
	}
	v.examining = false
	if v.unfit = v.lacking(); v.unfit != nil {
		fx.Unfit, v.cuts = v.unfit, nil
		return nil
	}
	return s.begin(fx)
}

// begin takes events from here on.
func (s *Shard) begin(fx *Effects) error {
	if err := s.deletions.recall(); err != nil {
		return err
	}
	s.leading, s.ledTerm = true, s.term
	s.cache.keepColdStates() // before any handler runs, because a hung one ends the leadership
	s.time = s.index.LastTime()
	s.proposals.begin()
	fx.Leading = true
	s.audit.checkHandlers()
	s.cache.loadSuspects()
	if _, split, made := s.index.Splits.Parent(); made && s.index.Outbox.Delivered() <= split {
		s.outbox.held = split
	}
	return s.outbox.begin(fx)
}

// lose throws away what is not committed and tells those who wait.
func (s *Shard) lose(fx *Effects) {
	s.term = 0
	for _, f := range append(s.proposals.flights, s.proposals.open) {
		for _, b := range f.batches {
			refuse(b, Unavailable, "the shard lost its leader before the events were committed", fx)
		}
		for _, a := range f.acks {
			a.Refused, a.Mark = true, s.index.Inbox.Mark(a.Lineage)
			fx.Acks = append(fx.Acks, a)
		}
		loseSettles(&f, fx)
	}
	s.reads.lose(fx)
	s.asks.lose(fx)
	s.reads.loseTails(fx)
	s.forget()
}

// forget drops all speculative state.
func (s *Shard) forget() {
	s.projections.projectors = nil
	s.cache.reset()
	s.dedup.reset()
	s.inbox.reset()
	s.letters.reset()
	s.proposals.reset()
	s.outbox.reset()
	s.reminders.reset()
	s.floor.reset()
	s.asks.reset()
	s.versions.reset()
	clear(s.turns.sampler.first)
	s.leading, s.reads.asked, s.gives = false, false, nil
	s.cfg.Condemned.lost()
}

// Abandon answers all who wait, after a step failed. The machine must not be used again.
func (s *Shard) Abandon(fx *Effects) {
	s.lose(fx)
	s.cache.empty() // a follower may hold shared states
}

// startOver throws the speculation away although nobody told that leadership is lost. The proposal fits nowhere, and so
// makes the group begin a new round.
func (s *Shard) startOver(fx *Effects) {
	again := Proposal{Term: s.term, Round: s.round}
	s.lose(fx)
	fx.Proposals = append(fx.Proposals, again)
}

// adoptVersions starts a version migration for each kind whose newer version the cluster has activated.
func (s *Shard) adoptVersions(fx *Effects) {
	v := &s.versions
	nowFit := v.premature && v.choose() == nil
	nowUnfit := s.leading && len(v.missingKinds()) > 0 // another shard has found such a grain
	if nowFit || nowUnfit {
		s.startOver(fx)
	}
	if len(v.pinned) == 0 || !s.leading || s.gives != nil {
		return
	}
	for _, kind := range s.cfg.Catalog.Kinds() {
		active, _ := s.cfg.Catalog.Active(kind)
		if active.Version <= v.running(kind).Version {
			continue
		}
		s.proposals.flush(fx) // an entry never mixes two versions of a kind
		v.pin(kind, active)
		v.cuts = slices.DeleteFunc(v.cuts, func(c *cut) bool { return c.name == kind.Name })
		v.cuts = append(v.cuts, &cut{name: kind.Name, kind: kind, from: s.proposals.next})
	}
}
