package actors

import (
	"bytes"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"
)

// Reconfigure asks a shard that leads to propose a change of its group's configuration. It takes its place among the
// entries and disturbs nothing: what is open before it is closed. Nobody is answered; what became of it shows in the
// committed configuration. It comes to nothing where the shard does not lead, is changing already, or has another
// configuration than the change was made for.
//
// A change that makes the configuration joint must do so explicitly, and another one leaves it: who asks for changes decides
// when (placement.Next).
type Reconfigure struct {
	// Change is a raftpb.ConfChangeV2 in wire form.
	Change []byte
	// For is the configuration that the change was made for; nil: any.
	For *raftpb.ConfState
}

// Checkpoint asks a shard, leading or not, to write what is derived from the entries up to the last one applied, now.
type Checkpoint struct{}

// reconfigure proposes a change of the configuration.
func (s *Shard) reconfigure(in Reconfigure, fx *Effects) {
	if !s.leading || s.changing != 0 || in.For != nil && s.index.Conf().Equivalent(in.For) != nil {
		return
	}
	s.flush(fx)
	s.changing = s.next
	f := s.open
	f.conf = true
	s.flights = append(s.flights, f)
	fx.Proposals = append(fx.Proposals, Proposal{Term: s.term, Round: s.round, Index: s.next, Conf: in.Change})
	s.next++ // no data entry: the next one follows the same as this one would have
	s.open = flight{index: s.next}
}

// made tells whether an entry is what this flight became.
func (f *flight) made(e *raftpb.Entry) bool {
	normal := e.GetType() == raftpb.EntryNormal
	if !f.conf {
		return normal && bytes.Equal(f.data, e.GetData())
	}
	return !normal || len(e.GetData()) == 0 // Raft makes an empty entry of a change that it does not allow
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

// Settled tells whether nothing that the shard took is open or under way: then a hand-over of its leadership loses nothing.
// Reads that wait for a confirmation are refused by it, and asked again by the client.
func (s *Shard) Settled() bool { return s.builder.Len() == 0 && len(s.flights) == 0 }
