package actors

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/runtime/rerun"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

// maxAsks is how many askers may wait for deferred replies in one shard. It is a bound of memory.
const maxAsks = 16 << 10

// maxDeferred is how many unanswered events a shard remembers: an answer mostly comes soon, or never.
const maxDeferred = 2 << 10

// GiveUp tells a shard that nobody waits for a deferred reply any more. Its batch is answered without the reply: at once if
// that is all that is missing, else when its event is committed. For a batch that is answered it does nothing; such a batch
// must not be used again.
type GiveUp struct{ Batch *Batch }

// asked is an event whose reply was deferred.
type asked struct {
	kind, key string
	seq       uint64
}

func (a asked) compare(b asked) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.key, b.key), cmp.Compare(a.seq, b.seq))
}

// asks are those who wait for deferred replies, and the replies that are on their way into the journal.
//
// awaits parks an ask whose event is committed. It leaves exactly once: through answered when the reply is committed,
// or through giveUp, release or leave.
type asks struct {
	*core

	waiting map[asked][]*Batch
	count   int
	// uncommitted answers: a second one that comes before the first is committed must find it here.
	uncommitted map[asked]uint64 // index of the entry
	// deferred are events of this leader that nobody has answered: to take an answer to one of them, the journal need not be
	// asked about it. Some may be missing.
	deferred map[asked]deferral
}

// deferral is where a record stands that deferred its reply, and its journal time.
type deferral struct {
	index uint64
	time  int64
	stamp int64 // of its token
}

func (a *asks) reset() {
	a.waiting, a.count = map[asked][]*Batch{}, 0
	a.uncommitted, a.deferred = map[asked]uint64{}, map[asked]deferral{}
}

// leaves notes a record that defers its reply.
func (a *asks) leaves(rec *entry.Record, index uint64) {
	if len(a.deferred) >= maxDeferred {
		clear(a.deferred)
	}
	a.deferred[asked{rec.Kind, string(rec.Key), rec.Seq}] = deferral{index, rec.Time, rerun.TokenStamp(rec)}
}

// settled notes in a result what its turn, journaled in rec, did about the reply.
func (r *Result) settled(b *Batch, kind *grains.Definition, rec *entry.Record) {
	if !b.Ask && !b.Replies {
		return
	}
	b.askedAt = rec.Time
	r.Reply = bytes.Clone(rec.Reply)
	if len(rec.Reply) == 0 {
		r.Reply = valueReply(kind, rec)
	}
	r.Deferred = defers(rec)
}

// valueReply returns the value of a record as a reply if its handler has [grains.Handler.ReplyWithValue], or else nil.
func valueReply(kind *grains.Definition, rec *entry.Record) []byte {
	version, ok := kind.At(rec.Logic)
	if !ok || rec.Value() == nil || defers(rec) {
		return nil
	}
	event, ok := version.Event(rec.Event)
	if !ok || !event.RepliesWithValue() {
		return nil
	}
	reply, _ := replyOf(&entry.Record{Event: event.ValueType(), Payload: rec.Value()}) // the name is valid UTF-8
	return reply
}

func defers(rec *entry.Record) bool {
	return slices.ContainsFunc(rec.Effects, func(e entry.Effect) bool { return e.Type == entry.Defer })
}

// awaits tells whether an ask, whose event is committed, has to wait for a deferred reply. If not, its result says all.
func (a *asks) awaits(b *Batch) bool {
	r, e := &b.Results[0], &b.Events[0]
	if r.Outcome != Folded || !r.Deferred {
		return false
	}
	if a.hasDeleted {
		through, err := a.index.Erasures.Through(persistence.AppendGrain(nil, "", e.Kind.Name, e.Key))
		if err != nil {
			r.Outcome, r.Reason = Corrupt, fmt.Sprintf("cannot read the event's reply: %v", err)
			return false
		}
		if r.Position.Index <= through {
			r.Deferred = false
			return false
		}
	}
	if r.Duplicate { // the answer to a new event comes behind it
		reply, err := a.storedReply(e.Kind.Name, e.Key, r.Seq, b.askedAt)
		if err != nil {
			r.Outcome, r.Reason = Corrupt, fmt.Sprintf("cannot read the event's reply: %v", err)
			return false
		}
		if r.Reply = reply; reply != nil {
			return false
		}
	}
	if b.gaveUp {
		return false
	}
	if a.count >= maxAsks {
		r.Outcome, r.Reason = Overloaded, fmt.Sprintf("the event is journaled, but %d callers are already waiting "+
			"for deferred replies on this shard; ask again with the same id", a.count)
		return false
	}
	at := asked{e.Kind.Name, e.Key, r.Seq}
	a.waiting[at] = append(a.waiting[at], b)
	a.count++
	b.awaiting = true
	return true
}

// storedReply is the reply to an event that deferred it, encoded as a google.protobuf.Any; nil if it has none yet. at is the
// journal time of the event.
func (a *asks) storedReply(kind, key string, seq uint64, at int64) ([]byte, error) {
	index, ordinal, ok, err := a.index.Replies.Find(persistence.AppendGrain(nil, "", kind, key), seq, at, a.time)
	if err != nil || !ok {
		return nil, err
	}
	if a.belowFloor(index) {
		rec, err := a.index.Receipts.Answer(persistence.AppendGrain(nil, "", kind, key), seq)
		if err != nil {
			return nil, err
		}
		return replyOf(rec)
	}
	d, err := a.index.Entries.Directory(index)
	if err != nil {
		return nil, err
	}
	reader, err := d.Reader(int(ordinal))
	if err != nil {
		return nil, err
	}
	var rec entry.Record
	more, err := reader.Next(&rec)
	if err != nil {
		return nil, err
	}
	if !more || rec.Type != entry.Answer || rec.Kind != kind || string(rec.Key) != key || rec.Seq != seq || len(rec.Reason) > 0 {
		return nil, fmt.Errorf("index %d record %d: %w: expected the reply to %s/%s seq %d", index, ordinal,
			entry.ErrCorrupt, kind, key, seq)
	}
	return replyOf(&rec)
}

// replyOf is the reply that an answer holds, in the form that a turn's own reply has.
func replyOf(rec *entry.Record) ([]byte, error) {
	return proto.MarshalOptions{Deterministic: true}.Marshal(&anypb.Any{TypeUrl: "type.googleapis.com/" + rec.Event, Value: rec.Payload})
}

// answered hands a committed answer to those who wait for it.
func (a *asks) answered(rec *entry.Record, fx *Effects) {
	if rec.Type != entry.Answer || len(rec.Reason) > 0 {
		return
	}
	at := asked{rec.Kind, string(rec.Key), rec.Seq}
	for _, b := range a.waiting[at] {
		r := &b.Results[0]
		var err error
		if r.Reply, err = replyOf(rec); err != nil {
			r.Outcome, r.Reason = Corrupt, fmt.Sprintf("cannot read the event's reply: %v", err)
		}
		b.awaiting = false
		a.count--
		fx.Batches = append(fx.Batches, b)
	}
	delete(a.waiting, at)
}

// giveUp lets an asker go without the reply.
func (a *asks) giveUp(b *Batch, fx *Effects) {
	b.gaveUp = true
	if !b.awaiting {
		return
	}
	at := asked{b.Events[0].Kind.Name, b.Events[0].Key, b.Results[0].Seq}
	left := slices.DeleteFunc(a.waiting[at], func(o *Batch) bool { return o == b })
	if a.waiting[at] = left; len(left) == 0 {
		delete(a.waiting, at)
	}
	b.awaiting = false
	a.count--
	fx.Batches = append(fx.Batches, b)
}

// lose tells all who wait for a reply that it will not come from here.
func (a *asks) lose(fx *Effects) {
	a.leave(func(asked) bool { return true }, "the event is journaled, "+
		"but the shard lost its leader before the reply arrived; ask again with the same id", fx)
}

// leave tells those who wait for the replies to some events that these will not come from here.
func (a *asks) leave(which func(asked) bool, why string, fx *Effects) {
	order := make([]asked, 0, len(a.waiting))
	for at := range a.waiting {
		if which(at) {
			order = append(order, at)
		}
	}
	slices.SortFunc(order, asked.compare)
	for _, at := range order {
		for _, b := range a.waiting[at] {
			b.awaiting = false
			a.count--
			refuse(b, Unavailable, why, fx)
		}
		delete(a.waiting, at)
	}
}

// land drops the answers of an applied entry.
func (a *asks) land(f *flight) {
	for _, at := range f.answers {
		if a.uncommitted[at] == f.index {
			delete(a.uncommitted, at) // the index knows it
		}
	}
}

// forget drops the deferrals and uncommitted answers of a deleted grain. It reports whether there was a deferral.
func (a *asks) forget(name grains.Ref) (deferred bool) {
	before := len(a.deferred)
	maps.DeleteFunc(a.deferred, func(at asked, _ deferral) bool { return at.grain() == name })
	maps.DeleteFunc(a.uncommitted, func(at asked, _ uint64) bool { return at.grain() == name })
	return len(a.deferred) < before
}

func (a asked) grain() grains.Ref { return grains.Ref{Kind: a.kind, Key: a.key} }

// release answers, without a reply, the callers that wait for a grain whose tombstone is committed.
func (a *asks) release(r *entry.Record, fx *Effects) {
	if r.Type != entry.Tombstone {
		return
	}
	var waiting []*Batch
	for at, batches := range a.waiting {
		if at.kind == r.Kind && at.key == string(r.Key) {
			waiting = append(waiting, batches...)
		}
	}
	slices.SortStableFunc(waiting, func(a, b *Batch) int { return cmp.Compare(a.Results[0].Seq, b.Results[0].Seq) })
	for _, b := range waiting {
		b.Results[0].Deferred = false
		a.giveUp(b, fx)
	}
}
