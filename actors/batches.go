package actors

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// searched is among how many of a grain's records the first result of an old duplicate is looked for.
const searched = 4096

// batches takes in the events of clients. take runs the turns of a batch and attaches it to the newest entry that its
// results depend on; finish answers it once that entry is applied. Each batch is answered exactly once.
type batches struct {
	*core
	versions  *versions
	asks      *asks
	proposals *proposals
	cache     *grainCache
	dedup     *dedup
	turns     *turns
}

// duplicate is an event of a batch whose result is that of an earlier one.
type duplicate struct {
	event   int
	index   uint64
	ordinal uint32 // where byOrdinal
	found   bool   // the place is known by ordinal, else the sequence is looked for in the entry
}

// take takes the events of a client in.
func (bs *batches) take(now int64, b *Batch, fx *Effects) {
	b.duplicates = b.duplicates[:0]
	b.Refused, b.Lack, b.Untaken, b.wait = Folded, nil, false, 0
	if !bs.leading {
		o, why, lack := bs.versions.absent()
		b.Lack, b.Untaken = lack, o == Unavailable
		refuse(b, o, why, fx)
		return
	}
	if bs.gaveAny(b) {
		refuse(b, Moved, errGave, fx)
		return
	}
	if cap(b.Results) < len(b.Events) {
		b.Results = make([]Result, len(b.Events))
	}
	b.Results = b.Results[:len(b.Events)]
	clear(b.Results)
	var p *producer
	if b.Link != nil {
		var err error
		if p, err = bs.dedup.producer(b.Link.Producer); err != nil {
			refuse(b, Corrupt, err.Error(), fx)
			return
		}
		if !bs.accept(now, p, b, fx) {
			return
		}
	}
	bs.turns.postponed.allowed = p == nil
	for i := range b.Events {
		err := bs.event(now, p, b, i, fx)
		if err != nil && p != nil {
			// what the shard holds of a producer has no gaps. The events before this one stay; their results are known to
			// nobody until they come again
			refuse(b, outcomeOf(err), err.Error(), fx)
			return
		}
		if err != nil {
			b.Results[i] = Result{Outcome: outcomeOf(err), Reason: err.Error()}
		}
	}
	bs.turns.postponed = postponement{}
	if p != nil {
		p.link = b.Events[len(b.Events)-1].Sequence
	}
	bs.await(b, fx)
}

// await lets a batch wait for the entries that its results rest on.
func (bs *batches) await(b *Batch, fx *Effects) {
	if f := bs.proposals.flightAt(b.wait); f != nil {
		f.batches = append(f.batches, b)
		return
	}
	bs.finish(b, fx)
}

// outcomeOf is what callers are told of an error.
func outcomeOf(err error) Outcome {
	var f *failure
	if errors.As(err, &f) {
		return f.outcome
	}
	return Corrupt
}

// lackOf is the version for want of which an error is, nil if it is for something else.
func lackOf(err error) *Lack {
	for f := (*failure)(nil); errors.As(err, &f); err = f.err {
		if f.lack != nil {
			return f.lack
		}
	}
	return nil
}

// accept decides whether a producer's batch follows what the shard has, and opens a newer epoch.
func (bs *batches) accept(now int64, p *producer, b *Batch, fx *Effects) bool {
	l := b.Link
	b.Watermark, b.Epoch = p.Watermark, p.Epoch
	switch {
	case l.Epoch < p.Epoch:
		refuse(b, Fenced, fmt.Sprintf("producer %q has a newer epoch %d", l.Producer, p.Epoch), fx)
		return false
	case l.Epoch == p.Epoch && l.Previous == p.link && l.Previous != 0:
		return true
	case l.Epoch == p.Epoch || l.Previous != 0:
		refuse(b, Gap, fmt.Sprintf("the batch follows sequence %d of producer %q in epoch %d, "+
			"but the shard's last sequence is %d", l.Previous, l.Producer, l.Epoch, p.link), fx)
		return false
	}
	// the first batch of a newer epoch: from now on an older stream of this producer is refused, also behind a crash
	p.Epoch, p.link, p.Time = l.Epoch, 0, bs.advance(now, 0)
	bs.proposals.rec = entry.Record{Type: entry.Session, Producer: l.Producer, Epoch: l.Epoch, Time: p.Time}
	bs.proposals.room(fx)
	bs.proposals.append(&bs.proposals.rec)
	b.wait = bs.proposals.next
	return true
}

// event takes one event of a batch in: as a duplicate, or as a turn.
func (bs *batches) event(now int64, p *producer, b *Batch, i int, fx *Effects) error {
	e, r := &b.Events[i], &b.Results[i]
	r.Deduplicated = true
	var hash uint64
	switch {
	case p != nil:
		if e.Sequence <= p.Watermark {
			bs.Stats.Duplicates++
			r.Duplicate = true
			index := p.Find(e.Sequence)
			b.wait = max(b.wait, index)
			if index == 0 && len(p.Recent) > 0 {
				b.wait = max(b.wait, p.Recent[0].Index) // it is in this entry or in one before
			}
			b.duplicates = append(b.duplicates, duplicate{event: i, index: index})
			return nil
		}
	case e.ID != "":
		hash = bs.dedup.idHash(e.Kind.Name, e.Key, e.Source, e.ID)
		known, ok, err := bs.dedup.known(now, hash, e.Kind)
		if err != nil {
			return err
		}
		if ok {
			bs.Stats.Duplicates++
			b.wait = max(b.wait, known.Index)
			r.Duplicate = e.repeats(known)
			if !r.Duplicate {
				r.Outcome, r.Reason = Conflict, fmt.Sprintf("id %q was already published with a different body", e.ID)
			}
			b.duplicates = append(b.duplicates, duplicate{event: i, index: known.Index, ordinal: known.Ordinal, found: true})
			return nil
		}
	default:
		r.Deduplicated = false
	}
	handler, err := bs.versions.handler(e)
	if err != nil {
		return err
	}
	a, err := bs.cache.activate(e.Kind, e.Key)
	if p != nil && kindFault(err) { // refusing it would block the producer's events for all other grains
		a, err = bs.cache.bare(e.Kind, e.Kind.Name, e.Key)
	}
	if err != nil {
		return err
	}
	if bs.turns.postponed.grains[a.name] {
		return errPostponed
	}
	rec := &bs.proposals.rec
	*rec = entry.Record{} // cleared in place: a record is half a kilobyte, and copying one costs as much as encoding it
	rec.Event, rec.EventTime, rec.Source, rec.Trace, rec.Headers, rec.Payload = e.Type.Name, e.Time, e.Source, e.Trace, e.Headers, e.Payload
	bs.keyBuf = append(bs.keyBuf[:0], e.ID...)
	rec.ID, rec.Hops = bs.keyBuf, relayedHops(e)
	rec.Time = bs.advance(now, 0)
	if p != nil {
		rec.Producer, rec.Epoch, rec.Sequence = b.Link.Producer, b.Link.Epoch, e.Sequence
	}
	var remembered persistence.Known
	if hash != 0 {
		bs.dedup.addFingerprint(e)
		remembered = persistence.KnownOf(rec)
	}
	ordinal, err := bs.turns.run(a, handler, e.Message, grains.Ref{}, fx)
	if err != nil {
		return err
	}
	bs.Stats.Events++
	index := bs.proposals.next
	b.wait = index
	r.Seq, r.Position = rec.Seq, entry.Position{Lineage: bs.index.Lineage(), Index: index, Ordinal: ordinal}
	r.settled(b, e.Kind, rec)
	switch rec.Type {
	case entry.Void:
		r.Outcome, r.Reason = Rejected, string(rec.Reason)
	case entry.DeadLetter:
		r.Outcome, r.Reason = DeadLettered, string(rec.Reason)
	}
	switch {
	case p != nil:
		p.Note(b.Link.Epoch, e.Sequence, index, rec.Time)
	case hash != 0:
		remembered.Index, remembered.Ordinal = index, ordinal
		bs.dedup.noteID(hash, pendingID{Known: remembered})
	}
	return nil
}

// finish answers a batch: everything it rests on is committed.
func (bs *batches) finish(b *Batch, fx *Effects) {
	var directory *entry.Directory
	var at uint64
	var cache receipts
	for _, d := range b.duplicates {
		var err error
		if d.index == 0 {
			var all bool
			if d.index, all, err = bs.search(&b.Events[d.event], b.Link.Producer); err == nil && d.index == 0 {
				if all && !bs.hasDeleted {
					b.Results[d.event] = neverHere(b.Events[d.event].Sequence)
				}
				continue // else too old to be known in detail: it was journaled, that is all
			}
		}
		if err == nil && at != d.index && !bs.belowFloor(d.index) {
			directory, err = bs.index.Entries.Directory(d.index)
			at = d.index
		}
		r := &b.Results[d.event]
		before := *r
		if err == nil && bs.belowFloor(d.index) {
			err = bs.firstFromReceipt(b, d, &cache)
		} else if err == nil {
			err = first(r, b, d, directory)
		}
		if err != nil {
			*r = Result{Outcome: Corrupt, Duplicate: true, Deduplicated: true,
				Reason: fmt.Sprintf("cannot read the event's original result: %v", err)}
			at = 0
		} else {
			r.Position.Lineage = bs.index.Splits.LineageOf(r.Position.Index)
		}
		if before.Outcome == Conflict { // it takes only the seq of the original
			before.Seq = r.Seq
			*r = before
		}
	}
	if b.Ask && bs.asks.awaits(b) {
		return
	}
	fx.Batches = append(fx.Batches, b)
}

// search finds the entry of a producer's event among the newest records of its grain, for one that is older than what is
// remembered of the producer; 0 when it is not there. all tells that there are no older records.
func (bs *batches) search(e *Event, producer string) (found uint64, all bool, err error) {
	head, err := bs.index.Heads.Get(persistence.AppendGrain(bs.keyBuf[:0], "", e.Kind.Name, e.Key))
	if err != nil || head.Seq == 0 {
		return 0, true, err
	}
	n := 0
	visit := func(index uint64, records []entry.Record) bool {
		for i := range records {
			if r := &records[i]; r.Producer == producer && r.Sequence == e.Sequence {
				found = index
			}
		}
		n += len(records)
		return found == 0 && n < searched
	}
	err = persistence.Walk(bs.index.Entries.Directory, head.Last, "", e.Kind.Name, []byte(e.Key), visit)
	if archived(err) {
		return 0, false, nil
	}
	return found, n < searched, err
}

// neverHere is the result of an event below the watermark that is no repetition.
func neverHere(sequence uint64) Result {
	return Result{Outcome: Conflict, Deduplicated: true,
		Reason: fmt.Sprintf("sequence %d is at or below the producer's watermark but was never published to this "+
			"shard", sequence)}
}

// first fills in the result that a duplicate had the first time.
func first(r *Result, b *Batch, d duplicate, directory *entry.Directory) error {
	e, l := &b.Events[d.event], b.Link
	reader, err := directory.Reader(int(d.ordinal)) // the first record where it is not known
	if err != nil {
		return fmt.Errorf("index %d: %w", d.index, err)
	}
	for {
		var rec entry.Record
		more, err := reader.Next(&rec)
		if err != nil {
			return fmt.Errorf("index %d: %w", d.index, err)
		}
		if !more {
			*r = neverHere(e.Sequence)
			return nil
		}
		if !d.found && (rec.Producer != l.Producer || rec.Sequence != e.Sequence) {
			continue
		}
		sameBody := rec.Fingerprint() != 0 || bytes.Equal(rec.Payload, e.Payload) // the fingerprints were compared
		sameEvent := slices.Contains(e.Type.Names(), rec.Event) && sameBody
		same := string(rec.Key) == e.Key && (sameEvent || rec.Has(entry.ExtensionRedacted)) // it may have been replaced
		if !same && r.Outcome != Conflict {
			*r = Result{Outcome: Conflict, Deduplicated: true,
				Reason: fmt.Sprintf("the event was already published to %s/%s with a different body", rec.Kind,
					rec.Key)}
			return nil
		}
		r.repeat(b, e.Kind, d.index, &rec)
		return nil
	}
}

// repeat fills in the result of a duplicate from the original record.
func (r *Result) repeat(b *Batch, kind *grains.Definition, index uint64, rec *entry.Record) {
	r.Seq, r.Position = rec.Seq, entry.Position{Index: index, Ordinal: rec.Ordinal}
	r.settled(b, kind, rec)
	switch rec.Type {
	case entry.Void:
		r.Outcome = Rejected
	case entry.DeadLetter:
		r.Outcome = DeadLettered
	}
	r.Reason = string(rec.Reason)
}

func refuse(b *Batch, o Outcome, why string, fx *Effects) {
	b.Refused, b.Why, b.Results, b.duplicates = o, why, nil, nil
	fx.Batches = append(fx.Batches, b)
}
