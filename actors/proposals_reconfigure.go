package actors

import (
	"bytes"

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
func (p *proposals) reconfigure(in Reconfigure, fx *Effects) {
	if !p.leading || p.changing != 0 || in.For != nil && p.index.Conf().Equivalent(in.For) != nil {
		return
	}
	p.flush(fx)
	p.changing = p.next
	f := p.open
	f.conf = true
	p.flights = append(p.flights, f)
	fx.Proposals = append(fx.Proposals, Proposal{Term: p.term, Round: p.round, Index: p.next, Conf: in.Change})
	p.next++ // no data entry: the next one follows the same as this one would have
	p.open = flight{index: p.next}
}

// made tells whether an entry is what this flight became.
func (f *flight) made(e *raftpb.Entry) bool {
	normal := e.GetType() == raftpb.EntryNormal
	if !f.conf {
		return normal && bytes.Equal(f.data, e.GetData())
	}
	return !normal || len(e.GetData()) == 0 // Raft makes an empty entry of a change that it does not allow
}
