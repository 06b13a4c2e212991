package actors

import (
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

// Prepared is an input with the copies of other grains that its turns use; see [grains.OnRead]. Without it, every
// copy is degraded and empty.
type Prepared struct {
	// Input is a *Batch, *Inbound or *Settle.
	Input any
	// Reads serve all turns of the input.
	Reads grains.TurnReads
	// Decoded is empty, or has an element for each send of an Inbound. It saves decoding a send twice.
	Decoded []Decoded
}

// Decoded is the payload of a send as one handler takes it. The zero value stands for one that was not decoded.
type Decoded struct {
	Type    *grains.EventType
	Message proto.Message
}

func (s *Shard) stepPrepared(now int64, p *Prepared, fx *Effects) error {
	s.turns.copies, s.inbox.decoded = &p.Reads, p.Decoded
	err := s.Step(now, p.Input, fx)
	s.turns.copies, s.inbox.decoded = nil, nil
	return err
}

// Retried returns the dead letter that a settlement would run again. It returns false if there is none or it cannot
// be read; the settlement then reports why.
func (s *Shard) Retried(in *Settle) (entry.Record, bool) {
	at, open, err := s.index.DeadLetters.Get(in.Kind, in.Key, in.Seq)
	if err != nil || !open {
		return entry.Record{}, false
	}
	rec, err := s.letterAt(at)
	return rec, err == nil
}
