package actors

import (
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// maxHops is how many sends may follow from one event.
const maxHops = 64

// inbox takes in the sends of other shards, in each source's order. A watermark per source filters repetitions, so a
// send is journaled once. Its acknowledgement waits for the commit.
type inbox struct {
	*core
	versions  *versions
	asks      *asks
	proposals *proposals
	cache     *grainCache
	turns     *turns

	marks   map[uint64]persistence.Mark // the last send taken in, committed or not, by the source's lineage
	decoded []Decoded                   // of the running input, if it is a [Prepared]
}

// decodeSend decodes send i of the running input.
func (ib *inbox) decodeSend(e *grains.EventType, i int, payload []byte) (proto.Message, error) {
	if i < len(ib.decoded) && ib.decoded[i].Type == e {
		return ib.decoded[i].Message, nil
	}
	return e.Decode(payload)
}

// step handles an Inbound. An empty one ends the wait of the open entry; see [Shard.Hurry].
func (ib *inbox) step(now int64, in *Inbound, fx *Effects) error {
	ib.proposals.delivering = true
	err := ib.take(now, in, fx)
	ib.proposals.delivering = false
	if len(in.Sends) == 0 {
		ib.proposals.endLinger()
	}
	return err
}

// take takes the sends of another shard in.
func (ib *inbox) take(now int64, in *Inbound, fx *Effects) error {
	ack := &Ack{From: ib.cfg.Shard, To: in.From, Lineage: in.Lineage, Gave: ib.index.Splits.Gave()}
	if !ib.leading {
		ack.Refused, ack.Mark = true, ib.index.Inbox.Mark(in.Lineage)
		fx.Acks = append(fx.Acks, ack)
		return nil
	}
	mark, ok := ib.marks[in.Lineage]
	if !ok {
		mark = ib.index.Inbox.Mark(in.Lineage)
	}
	if mark.Less(in.Previous) || ib.gaveSome(in, mark) || ib.versions.holdsBack(in, mark) {
		ack.Refused, ack.Mark = true, ib.index.Inbox.Mark(in.Lineage) // what is not committed yet may still be lost
		fx.Acks = append(fx.Acks, ack)
		return nil
	}
	for i := range in.Sends {
		if m := &in.Sends[i]; mark.Less(m.Mark) {
			if err := ib.sent(now, in, i, fx); err != nil {
				return err
			}
			mark = m.Mark
		}
	}
	ib.marks[in.Lineage] = mark
	ack.Mark = mark
	// what was there before may still be on its way to the disk, so even then the newest entry is waited for
	if f := ib.proposals.flightAt(ib.proposals.last()); f != nil {
		f.acks = append(f.acks, ack)
	} else {
		fx.Acks = append(fx.Acks, ack)
	}
	return nil
}

// sent takes one send in. It is never refused: what cannot be handled is journaled as a dead letter. It fails, and the
// shard with it, only when storage cannot be read.
func (ib *inbox) sent(now int64, in *Inbound, i int, fx *Effects) error {
	rec, m := &ib.proposals.rec, &in.Sends[i]
	*rec = entry.Record{} // cleared in place, as in batches.event
	rec.Event, rec.EventTime, rec.Payload, rec.Trace = m.Event, m.EventTime, m.Payload, m.Trace
	rec.Hops = rerun.Hops(m.Kind, m.Hops)
	rec.Time = ib.advance(now, m.Time)
	rec.Cause = entry.Position{Lineage: in.Lineage, Index: m.Index, Ordinal: m.Ordinal}
	rec.Sender = entry.Sender{Shard: in.From, Effect: m.Effect, Kind: m.SenderKind, Key: m.SenderKey}
	if len(m.Token) > 0 {
		return ib.answerTo(m, fx)
	}
	kind, ok := ib.cfg.Catalog.Kind(m.Kind)
	if !ok {
		return ib.turns.deadLetter(m, nil, fmt.Sprintf("unknown kind %q", m.Kind), fx)
	}
	e, ok := ib.versions.running(kind).Event(m.Event)
	if !ok {
		return ib.turns.deadLetter(m, kind, fmt.Sprintf("kind %q has no handler for event %q", m.Kind, m.Event), fx)
	}
	if ib.proposals.rec.Hops > maxHops {
		return ib.turns.deadLetter(m, kind, fmt.Sprintf("the chain of sends from one event exceeds %d hops", maxHops), fx)
	}
	msg, err := ib.decodeSend(e, i, m.Payload)
	if err != nil {
		return ib.turns.deadLetter(m, kind, err.Error(), fx)
	}
	a, err := ib.cache.target(kind, m.Key)
	if kindFault(err) {
		return ib.turns.deadLetter(m, kind, err.Error(), fx)
	}
	if err != nil {
		// a replica with intact storage can still apply the send
		return fmt.Errorf("cannot deliver a send to %s/%s: %w", m.Kind, m.Key, err)
	}
	if _, err = ib.turns.run(a, e, msg, grains.Ref{Kind: m.SenderKind, Key: string(m.SenderKey)}, fx); err != nil {
		return fmt.Errorf("shard %d: %s/%s: %w", ib.cfg.Shard, m.Kind, m.Key, err)
	}
	return nil
}

func (ib *inbox) reset() { ib.marks = map[uint64]persistence.Mark{} }
