package actors

import (
	"bytes"
	"cmp"
	"fmt"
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

// farBehind is how many records a grain has behind an event before its answer is taken for a late one, and a snapshot is
// looked for to begin the search at.
const farBehind = 64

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
type asks struct {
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

func newAsks() asks {
	return asks{waiting: map[asked][]*Batch{}, uncommitted: map[asked]uint64{}, deferred: map[asked]deferral{}}
}

// leaves notes a record that defers its reply.
func (a *asks) leaves(rec *entry.Record, index uint64) {
	if len(a.deferred) >= maxDeferred {
		clear(a.deferred)
	}
	a.deferred[asked{rec.Kind, string(rec.Key), rec.Seq}] = deferral{index, rec.Time, rerun.TokenStamp(rec)}
}

// Asking is how many askers wait for deferred replies.
func (s *Shard) Asking() int { return s.asks.count }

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
func (s *Shard) awaits(b *Batch) bool {
	r, e := &b.Results[0], &b.Events[0]
	if r.Outcome != Folded || !r.Deferred {
		return false
	}
	if s.hasDeleted {
		through, err := s.index.ErasedThrough(persistence.AppendGrain(nil, "", e.Kind.Name, e.Key))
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
		reply, err := s.storedReply(e.Kind.Name, e.Key, r.Seq, b.askedAt)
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
	if s.asks.count >= maxAsks {
		r.Outcome, r.Reason = Overloaded, fmt.Sprintf("the event is journaled, but %d callers are already waiting "+
			"for deferred replies on this shard; ask again with the same id", s.asks.count)
		return false
	}
	at := asked{e.Kind.Name, e.Key, r.Seq}
	s.asks.waiting[at] = append(s.asks.waiting[at], b)
	s.asks.count++
	b.awaiting = true
	return true
}

// storedReply is the reply to an event that deferred it, encoded as a google.protobuf.Any; nil if it has none yet. at is the
// journal time of the event.
func (s *Shard) storedReply(kind, key string, seq uint64, at int64) ([]byte, error) {
	index, ordinal, ok, err := s.index.Reply(persistence.AppendGrain(nil, "", kind, key), seq, at, s.time)
	if err != nil || !ok {
		return nil, err
	}
	if s.belowFloor(index) {
		rec, err := s.index.Answer(persistence.AppendGrain(nil, "", kind, key), seq)
		if err != nil {
			return nil, err
		}
		return replyOf(rec)
	}
	d, err := s.index.Directory(index)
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

// answerTo takes the reply to an event in, which is in s.rec but for whom it is for. It is no turn, and never refused: one
// that comes too late, or for nothing, is journaled with the reason and has no effect.
func (s *Shard) answerTo(m *Sent, fx *Effects) error {
	rec := &s.rec
	rec.Type, rec.Kind, rec.Key = entry.Answer, m.Kind, m.Key
	at := asked{kind: m.Kind, key: string(m.Key)}
	var why string
	to, seq, err := grains.ParseToken(string(m.Token))
	if err != nil || to != (grains.Ref{Kind: at.kind, Key: at.key}) {
		why = "the reply token matches no event of this grain"
	} else {
		rec.Seq, at.seq = seq, seq
		if why, err = s.unanswerable(at, grains.TokenStamp(string(m.Token)), fx); err != nil {
			return fmt.Errorf("shard %d: cannot deliver the reply to %s/%s seq %d: %w", s.cfg.Shard, at.kind, at.key,
				seq, err)
		}
	}
	s.room(fx)
	rec.Reason = []byte(why)
	s.append(rec)
	if why == "" {
		s.asks.uncommitted[at] = s.next
		delete(s.asks.deferred, at)
		s.open.answers = append(s.open.answers, at)
		s.Stats.Answers++
	}
	return nil
}

// unanswerable tells why a reply to an event has no effect; "" when it has one. The event of a true token is committed,
// for the token left its turn by a send; where there is one log, it is at least proposed.
func (s *Shard) unanswerable(at asked, stamp int64, fx *Effects) (why string, err error) {
	const before = "the event was already answered"
	if s.asks.uncommitted[at] != 0 {
		return before, nil
	}
	d, ok := s.asks.deferred[at]
	if ok && d.stamp == stamp &&
		d.time >= s.time-s.idWindow && (d.index <= s.Applied() || s.cfg.OneLog && d.index < s.next) {
		return "", nil
	}
	grain := persistence.AppendGrain(nil, "", at.kind, at.key)
	head, err := s.index.Head(grain)
	if err != nil {
		return "", err
	}
	deleting := s.deleting(at.kind, at.key)
	if deleting {
		head = persistence.Head{}
	}
	if a := s.grains[at.kind][at.key]; a != nil && at.seq > head.Seq && s.cfg.OneLog { // on its way, and so in memory
		if a.last == s.next {
			s.flush(fx)
		}
		head.Seq, head.Last = a.seq, a.last
	}
	if at.seq > head.Seq {
		return fmt.Sprintf("the grain has %d records", head.Seq), nil
	}
	start := head.Last
	if head.Seq-at.seq > farBehind && !deleting {
		_, above, err := s.index.Snapshots(grain, at.seq)
		if err != nil {
			return "", err
		}
		if above.Index != 0 {
			start = above.Index
		}
	}
	var event *entry.Record
	err = persistence.Walk(s.fetch, start, "", at.kind, []byte(at.key), func(_ uint64, records []entry.Record) bool {
		for i := range records {
			if r := &records[i]; r.Type.Numbered() && r.Seq == at.seq {
				found := *r
				event = &found
			}
		}
		return event == nil
	})
	if archived(err) {
		if event, _, err = s.index.Outcome(grain, at.seq); err == nil && event == nil {
			return "the event's turn did not defer its reply, or is older than the deduplication window", nil
		}
	}
	switch {
	case err != nil:
		return "", err
	case event == nil:
		return "", fmt.Errorf("%w: record %d not found", entry.ErrCorrupt, at.seq)
	case !defers(event):
		return "the event's turn did not defer its reply", nil
	case rerun.TokenStamp(event) != stamp:
		return "the grain that deferred the reply was deleted", nil
	case deleting: // the index has only replies of the deleted grain
		return "", nil
	case event.Time < s.time-s.idWindow:
		return "the event is older than the deduplication window, so its reply can no longer be requested", nil
	}
	if _, _, ok, err := s.index.Reply(grain, at.seq, event.Time, s.time); err != nil || ok {
		return before, err
	}
	return "", nil
}

// answered hands a committed answer to those who wait for it.
func (s *Shard) answered(rec *entry.Record, fx *Effects) {
	if rec.Type != entry.Answer || len(rec.Reason) > 0 {
		return
	}
	at := asked{rec.Kind, string(rec.Key), rec.Seq}
	for _, b := range s.asks.waiting[at] {
		r := &b.Results[0]
		var err error
		if r.Reply, err = replyOf(rec); err != nil {
			r.Outcome, r.Reason = Corrupt, fmt.Sprintf("cannot read the event's reply: %v", err)
		}
		b.awaiting = false
		s.asks.count--
		fx.Batches = append(fx.Batches, b)
	}
	delete(s.asks.waiting, at)
}

// giveUp lets an asker go without the reply.
func (s *Shard) giveUp(b *Batch, fx *Effects) {
	b.gaveUp = true
	if !b.awaiting {
		return
	}
	at := asked{b.Events[0].Kind.Name, b.Events[0].Key, b.Results[0].Seq}
	left := slices.DeleteFunc(s.asks.waiting[at], func(o *Batch) bool { return o == b })
	if s.asks.waiting[at] = left; len(left) == 0 {
		delete(s.asks.waiting, at)
	}
	b.awaiting = false
	s.asks.count--
	fx.Batches = append(fx.Batches, b)
}

// loseAsks tells all who wait for a reply that it will not come from here.
func (s *Shard) loseAsks(fx *Effects) {
	s.leaveAsks(func(asked) bool { return true }, "the event is journaled, "+
		"but the shard lost its leader before the reply arrived; ask again with the same id", fx)
}

// leaveAsks tells those who wait for the replies to some events that these will not come from here.
func (s *Shard) leaveAsks(which func(asked) bool, why string, fx *Effects) {
	order := make([]asked, 0, len(s.asks.waiting))
	for at := range s.asks.waiting {
		if which(at) {
			order = append(order, at)
		}
	}
	slices.SortFunc(order, asked.compare)
	for _, at := range order {
		for _, b := range s.asks.waiting[at] {
			b.awaiting = false
			s.asks.count--
			s.refuse(b, Unavailable, why, fx)
		}
		delete(s.asks.waiting, at)
	}
}
