package actors

import "github.com/granary-dev/granary/internal/entry"

// Limits of proposals. They are bounds of memory and latency, not tuning knobs.
const (
	// flushBytes closes the open entry.
	flushBytes = 64 << 10
	// smallFlights entries may be under way as long as they have no more than smallBytes: where there is little to do, an
	// event waits for its own sync only, and where there is much, entries fill.
	smallFlights = 4
	smallBytes   = 4 << 10
	// maxUncommitted bytes may be proposed or open before the shard asks for no more events. It stays below what Raft
	// would refuse.
	maxUncommitted = 8 << 20
)

// proposals collects a leader's records into Raft entries, and tracks each entry until it is applied.
//
// To journal a record, call room, which may close the open entry, and then append. The record is then in the entry at
// index next, and a caller that needs its commit registers in open. flush proposes that entry and makes it a flight.
//
// Flights have consecutive indexes, from the last applied entry up to next. Nothing closes an entry between two appends
// unless room or flush is called.
type proposals struct {
	*core
	outbox      *outbox
	asks        *asks
	projections *projections

	next       uint64 // index of the open entry
	prev       uint64 // index of the data entry before it
	builder    entry.Builder
	open       flight
	flights    []flight // proposed and not yet committed, consecutive
	pending    int      // bytes of both
	entryBytes int      // size that closes the open entry
	changing   uint64   // index of the flight that changes the configuration; 0: none does
	delivering bool     // the running input is an Inbound

	// rec is the record being built. The source of an event fills it in, and the turn adds the outcome.
	rec        entry.Record
	extensions [5]entry.Extension // backs rec.Extensions
}

// flight is an entry with those who wait for it.
type flight struct {
	index   uint64
	since   int64 // journal time when its first record was added
	data    []byte
	conf    bool // it changes the group's configuration, and has no data
	sends   bool // some of its turns sent something
	awaited bool // it must not linger
	batches []*Batch
	acks    []*Ack
	settles []*Settle
	ids     []uint64
	answers []asked
	claims  []claim
	// redacted is the grain of its redaction, as in [persistence.AppendGrain].
	redacted []byte
}

// begin opens the first entry of a leadership.
func (p *proposals) begin() {
	p.next, p.prev = p.Applied()+1, p.index.LastData()
	p.open.index = p.next
}

// reset drops the open entry and all flights.
func (p *proposals) reset() {
	p.open, p.flights, p.pending, p.changing = flight{}, nil, 0, 0
	p.builder.Reset(0)
}

// overloaded implements [Shard.Overloaded].
func (p *proposals) overloaded() bool { return p.pending > maxUncommitted || p.outbox.slow > 0 }

// flush closes the open entry and proposes it.
func (p *proposals) flush(fx *Effects) {
	if p.builder.Len() == 0 {
		return
	}
	p.endLinger()
	data := p.builder.Close(entry.Header{Lineage: p.index.Lineage(), Term: p.term, Index: p.next, Previous: p.prev})
	p.open.data = data
	p.flights = append(p.flights, p.open)
	sent := p.open.sends && p.outbox.early(p.next, data, fx)
	fx.Proposals = append(fx.Proposals, Proposal{Term: p.term, Round: p.round, Index: p.next, Data: data, Sent: sent})
	p.pending += len(data) - p.builder.Size()
	p.prev = p.next
	p.next++
	p.open = flight{index: p.next}
	p.builder.Reset(0)
	p.Stats.Entries++
}

// mayFlush tells whether the open entry is closed now, or collects turns until an entry before it is committed.
func (p *proposals) mayFlush() bool {
	if len(p.flights) == 0 {
		return true
	}
	return len(p.flights) < p.cfg.Flights && p.pending-p.builder.Size() < smallBytes
}

// room closes the open entry when it is full. It comes before anything that asks for the index of the next record.
func (p *proposals) room(fx *Effects) {
	if p.builder.Size() >= p.entryBytes {
		p.flush(fx)
	}
}

// roomFor is room for a record of a grain. An entry never mixes a deleted grain with its successor, so an index is
// enough to tell their records apart.
func (p *proposals) roomFor(a *activation, fx *Effects) {
	if a.deleted == p.next {
		p.flush(fx)
	}
	p.room(fx)
}

// append adds a record to the open entry, whose index is p.next. Its time is the journal time.
func (p *proposals) append(rec *entry.Record) (ordinal uint32) {
	if p.builder.Len() == 0 {
		p.builder.Reset(rec.Time)
		p.open.since = p.journal.time // snapshots and logic changes carry the time of the previous record
	}
	for i := range rec.Effects {
		switch rec.Effects[i].Type {
		case entry.Send:
			p.open.sends = true
		case entry.Defer:
			p.asks.leaves(rec, p.next)
		}
	}
	p.projections.noteChange(rec)
	before := p.builder.Size()
	ordinal = p.builder.Append(rec)
	p.pending += p.builder.Size() - before
	if !p.delivering || len(rec.Effects) > 0 || rec.Type == entry.Answer {
		p.endLinger()
	}
	return ordinal
}

// extend adds an extension to rec.
func (p *proposals) extend(id uint64, data []byte) {
	if p.rec.Extensions == nil {
		p.rec.Extensions = p.extensions[:0]
	}
	p.rec.Extensions = append(p.rec.Extensions, entry.Extension{ID: id, Data: data})
}

// flightAt returns the flight or open entry of an index that is not applied, or nil.
func (p *proposals) flightAt(index uint64) *flight {
	if index == p.open.index && p.leading {
		return &p.open
	}
	if len(p.flights) > 0 && index >= p.flights[0].index {
		if i := index - p.flights[0].index; i < uint64(len(p.flights)) {
			return &p.flights[i]
		}
	}
	return nil
}

// last is the index of the newest entry with anything in it.
func (p *proposals) last() uint64 {
	if p.builder.Len() > 0 {
		return p.next
	}
	return p.next - 1
}

// fetch reads an entry, committed or on its way.
func (p *proposals) fetch(index uint64) (*entry.Directory, error) {
	if len(p.flights) > 0 && index >= p.flights[0].index {
		if f := p.flightAt(index); f != nil && f.data != nil {
			return entry.NewDirectory(f.data)
		}
	}
	return p.index.Entries.Directory(index)
}

// proposeAlone proposes a record in an entry of its own, and returns the index.
func (p *proposals) proposeAlone(now int64, rec entry.Record, fx *Effects) uint64 {
	p.flush(fx)
	rec.Time = p.advance(now, 0)
	p.append(&rec)
	p.flush(fx)
	return p.prev
}

// split proposes to give the upper half away. Until that is committed its grains stand still.
func (p *proposals) split(now int64, in Split, fx *Effects) {
	d := entry.Division(in)
	if _, err := entry.ReadDivision(d.Append(nil)); err != nil || !p.leading || p.gives != nil {
		return
	}
	if first, last := p.index.Splits.Range(); p.index.Splits.Divided() && (first != d.First || last != d.Last) {
		return
	}
	p.proposeAlone(now, entry.Record{Type: entry.Split, Payload: d.Append(nil)}, fx)
	p.gives = &d
}
