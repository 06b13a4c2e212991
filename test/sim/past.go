package sim

import (
	"bytes"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/actors"
)

// browse reads the histories and states of random grains until the faults end.
func (w *world) browse() {
	if w.healed {
		return
	}
	w.after(w.between(0, w.o.Virtual/30), w.browse)
	if sent := w.notes.sent; len(sent) > 0 && w.chance(0.7) {
		w.readPast(sent[w.rnd.IntN(len(sent))].Grain, func() {})
	} else if names := w.journal.names; len(names) > 0 {
		w.readPast(names[w.rnd.IntN(len(names))], func() {})
	}
}

// readAllPasts requires that every grain's history can be read once the faults are over.
func (w *world) readAllPasts() {
	left := slices.Clone(w.journal.names)
	for deadline := w.now + time.Minute; len(left) > 0 && !w.over; {
		if w.now > deadline {
			w.fail("no progress: the history of %s cannot be read", left[0])
		}
		for _, name := range slices.Clone(left) {
			w.readPast(name, func() { left = slices.DeleteFunc(left, func(other string) bool { return other == name }) })
		}
		w.until(w.now+patience, func() bool { return len(left) == 0 })
	}
}

// readPast compares a grain's history and one of its states with the journal. It calls done unless a read failed
// for a transient reason or the grain was deleted meanwhile.
func (w *world) readPast(name string, done func()) {
	n, g := w.gateway(0, true), w.journal.grains[name]
	if !n.serves() || g == nil {
		return
	}
	kindName, key, _ := strings.Cut(name, "/")
	kind, _ := w.catalog.Kind(kindName)
	if kind.Reserved() || kindName == echoKind.Name { // these are not probes; consumers check their messages
		done()
		return
	}
	committed, left := uint64(len(g.records)), 2
	read := func(r *actors.Read, check func(*actors.Read)) {
		r.Done = func(r *actors.Read) {
			w.trace("past of %s: %v", name, r.Failed)
			if g.deleted || !slices.Contains([]actors.Outcome{actors.Folded, actors.Expired, actors.OutOfRange}, r.Failed) {
				return
			}
			check(r)
			if left--; left == 0 {
				done()
			}
		}
		n.read(n.replicas.Table().Shard("", kindName, key), r)
	}
	read(&actors.Read{History: &actors.History{Kind: kind, Key: key, Limit: 1000}},
		func(r *actors.Read) { w.checkHistory(name, g, committed, r.History) })
	seq := w.rnd.Uint64N(committed + 1)
	if i := slices.IndexFunc(g.records, func(r *journaled) bool { return !w.notes.mayExpire(r) }); i > 0 && w.chance(0.7) {
		seq = uint64(i) + 1 // this state needs the base snapshot
	}
	read(&actors.Read{Get: &actors.Get{Kind: kind, Key: key, AtSeq: seq}},
		func(r *actors.Read) { w.checkState(name, g, committed, r) })
}

// checkHistory requires all records that were committed before the read, except for an expired prefix.
func (w *world) checkHistory(name string, g *incarnation, committed uint64, h *actors.History) {
	skipped := committed
	if len(h.Records) > 0 {
		skipped = h.Records[0].Seq - 1
	}
	if end := skipped + uint64(len(h.Records)); end > uint64(len(g.records)) || end < committed && !h.More {
		w.fail("the history of %s ends at seq %d, but it has %d records", name, end, committed)
		return
	}
	if skipped > 0 {
		if w.report.ExpiredReads++; !w.notes.mayExpire(g.records[skipped-1]) {
			w.fail("the history of %s lacks seq %d, which has not expired", name, skipped)
		}
	}
	for i, want := range g.records[skipped:][:len(h.Records)] {
		got := &h.Records[i]
		if got.Seq != want.Seq || got.Index != want.index || got.Ordinal != want.Ordinal || got.Time != want.Time ||
			got.Event != want.Event || !bytes.Equal(got.Payload, want.Payload) {
			w.fail("the history of %s differs from the journal at seq %d", name, want.Seq)
			return
		}
	}
}

func (w *world) checkState(name string, g *incarnation, committed uint64, r *actors.Read) {
	switch get := r.Get; {
	case r.Failed == actors.Expired && get.AtSeq != 0 && w.notes.mayExpire(g.records[get.AtSeq-1]):
	case r.Failed != actors.Folded:
		w.fail("%s at seq %d cannot be read: %s", name, get.AtSeq, r.Why)
	case get.AtSeq != 0 && get.Seq != get.AtSeq, get.AtSeq == 0 && get.Seq < committed, get.Seq > uint64(len(g.records)):
		w.fail("%s at seq %d is served at seq %d; it has %d records", name, get.AtSeq, get.Seq, committed)
	case !slices.Equal(w.decode(get.State).GetValues(), g.values(get.Seq)):
		w.fail("the state of %s at seq %d differs from the journal", name, get.Seq)
	}
}
